"""`check` on records of the resynchronization thread."""

import json
import lzma
from copy import deepcopy
from functools import cache
from itertools import islice

import jsonschema
import msgspec
import pytest

from hammer2_cluster.upstream.sync.thread import synchronize
from hammer2_models.upstream.sync.repairs import REPAIRED
from hammer2_oracle import schemas
from hammer2_oracle.cli import main
from hammer2_oracle.sync.records import SyncRecord, record_of
from hammer2_proofs.upstream.sync.worlds import with_limit
from tests.support.paths import ROOT


@cache
def recordings():
    with lzma.open(ROOT / "data/golden/sync-public.jsonl.xz") as file:
        return [json.loads(line) for line in islice(file, 0, None, 25)]


@cache
def example():
    """A slave that lacks a file with one block."""
    with lzma.open(ROOT / "data/golden/sync-public.jsonl.xz") as file:
        return next(json.loads(line) for line in file if line.startswith(b'{"id":194,'))


def edited(path, value):
    record = place = deepcopy(example())
    for step in path[:-1]:
        place = place[step]
    place[path[-1]] = value
    return record


@pytest.fixture
def check(tmp_path, capsys):
    def run(records, *options):
        (tmp_path / "runs.jsonl").write_text("".join(json.dumps(record) + "\n" for record in records))
        with pytest.raises(SystemExit) as ended:
            raise SystemExit(main(["check", *options, str(tmp_path / "runs.jsonl")]))
        return ended.value.code, *capsys.readouterr()

    return run


@pytest.mark.slow
def test_recordings_agree_beside_records_of_collect(check):
    collect = {"id": 1, "k": "scan", "m": 1, "t": [6], "ev": []}
    status, out, _ = check([collect, *recordings(), collect], "--json", "--semantics", "upstream")
    assert (status, json.loads(out)["agreed"]) == (0, 242)


@pytest.mark.slow
def test_recordings_fit_the_schema_and_are_written_as_they_were_read():
    validator = jsonschema.Draft202012Validator(json.loads(schemas.text_of("sync-record")))
    for recording in recordings()[::8]:
        validator.validate(recording)
        record = msgspec.convert(recording, SyncRecord)
        assert (
            json.loads(json.dumps(record_of(record.case(), record.outcome())))
            | {"id": recording["id"], "k": recording["k"]}
            == recording
        )


@pytest.mark.parametrize(
    ("path", "value", "field", "shown"),
    [
        (["log", 4, 2], 4, "log", "log[4]: expected 'create 2 at tid 0', got 'create 2 at tid 4'"),
        (["log"], [], "log", "log[0]: expected 'ask 1', got the end of the log"),
        (["end"], "hang", "end", "end: expected done, got hang"),
        (["tree", 9, 0, 9, 0, 6], 7, "tree", "tree at /2/0: expected [3,0,16,4,1024,0,5], got [3,0,16,4,1024,0,7]"),
        (["tree", 9, 0, 9], [], "tree", "tree at /2/0: expected [3,0,16,4,1024,0,5], got no chain"),
        (["tree", 9], 3, "tree", "tree at /: expected"),
    ],
)
def test_an_edited_output_diverges(check, path, value, field, shown):
    status, out, _ = check([edited(path, value)], "--json")
    assert (status, [divergence["field"] for divergence in json.loads(out)["divergences"]]) == (1, [field])
    assert shown in check([edited(path, value)])[1]


def test_a_divergence_lists_its_fields_and_needs_no_semantics(check):
    out = check([edited(["log"], []) | {"end": "hang", "tree": nested(0)}])[1]
    assert out.splitlines()[0].endswith(": log, end and tree")
    assert "--semantics" not in out


def test_a_refused_record_is_not_reproduced_with_other_semantics(check):
    status, out, _ = check([edited(["limit"], 200_000)], "--decision", "sync", "--semantics", "upstream")
    assert (status, "Reproduce with" in out, "--semantics upstream " in out) == (2, True, True)


def test_the_optional_inputs_are_written_as_they_were_read():
    events = [["deliver", 0, [1], [2], 0, 9, [3, 0, 16, 9, 1024, 0, 5]], ["flush", 1, [0, 1]], ["flush", 2]]
    given = {key: value for key, value in example().items() if key not in ("id", "k")} | {
        "ev": events,
        "indirect": True,
    }
    record = msgspec.convert(given, SyncRecord)
    assert json.loads(json.dumps(record_of(record.case(), record.outcome()))) == given


def result(**changes):
    return {key: example()[key] for key in ("m", "t", "own", "nodes", "end", "tree")} | changes


def root(tid, *children, attr=6, rest=2):
    return [1, 0, 0, tid, 1024, 0, attr, rest, 2, [*children]]


def file(*blocks):
    return [1, 2, 0, 4, 1024, 0, 5, 5, 0, [*blocks]]


def test_a_right_result_passes_with_or_without_its_log(check):
    text = "2 records: 2 agreed, 0 diverged\npassed with restrictions: properties only (--properties-only)\n"
    assert check([result(), example()], "--properties-only")[:2] == (0, text)
    assert "--properties-only" in check([result()])[2]


@pytest.mark.parametrize(
    ("changes", "name", "shown"),
    [
        ({"end": "crash"}, "the_thread_never_panics", "got crash"),
        ({"end": "hang"}, "the_thread_never_hangs", "got hang"),
        ({"end": "limit"}, "every_pass_ends", "got limit"),
        ({"tree": root(6, file())}, "an_equal_tid_means_equal_contents", "tree at /2/0: expected [3,"),
        ({"tree": root(6, file([3, 0, 16, 4, 512, 0, 5]))}, "only_agreed_contents_are_written", "tree at /2/0: "),
        ({"tree": root(6, rest=1)}, "the_root_keeps_its_identity", "tree at /: "),
        ({"tree": root(5, attr=5)}, "an_undisturbed_pass_converges", "tree at /2: "),
        ({"tree": root(6, file(), file())}, "an_equal_tid_means_equal_contents", "tree at /2/0: "),
        ({"nodes": [root(6, file()), root(5, file())], "tree": root(5)}, "no_agreed_chain_is_lost", "got no chain"),
    ],
)
def test_a_wrong_result_names_the_property_and_the_chain(check, changes, name, shown):
    status, out, _ = check([result(**changes)], "--properties-only")
    assert status == 1
    assert shown in out.partition(f"    {name}: ")[2].splitlines()[1]
    assert "check --properties-only " in out.splitlines()[-1]
    assert name in [
        divergence["field"]
        for divergence in json.loads(check([result(**changes)], "--properties-only", "--json")[1])["divergences"]
    ]


def test_a_disturbed_pass_may_leave_its_node_behind(check):
    assert check([result(tree=root(5, attr=5), refuse=[0])], "--properties-only")[0] == 0
    assert check([result(tree=root(6), refuse=[0])], "--properties-only")[0] == 1


@pytest.mark.parametrize(
    "changes", [{"nodes": [root(6, file()), root(6)]}, {"m": 0}, {"ev": [["write", 0, [0], [], 2, 9, None]]}]
)
def test_a_result_that_the_properties_do_not_cover_is_undecided_unless_it_is_a_panic(check, changes):
    status, out, _ = check([result(**changes)], "--properties-only")
    assert (status, "runs.jsonl:1: undecided: " in out) == (3, True)
    assert check([result(**changes, end="panic")], "--properties-only")[0] == 1


@pytest.mark.parametrize("options", [["--semantics", "repaired"], ["--decision", "check"], ["--records", "2"]])
def test_properties_only_refuses_what_it_cannot_do(check, options):
    assert check([result()], "--properties-only", *options)[0] == 2


@pytest.mark.slow
def test_no_result_of_the_repaired_thread_is_blamed(check):
    cases = [with_limit(msgspec.convert(record, SyncRecord).case()) for record in recordings() if record["k"] != "wide"]
    status, out, _ = check(
        [record_of(case, synchronize(case, REPAIRED)) for case in cases], "--properties-only", "--json"
    )
    assert (status, json.loads(out)["diverged"]) == (3, 0)
    assert json.loads(out)["agreed"] > len(cases) / 2


def nested(depth):
    return [1, 2, 0, 1, 1024, 0, 0, 0, 0, [nested(depth - 1)] if depth else []]


BLOCK = [3, 0, 16, 4, 1024, 0, 5]


@pytest.mark.slow
@pytest.mark.parametrize(
    ("path", "value", "field"),
    [
        (["own"], 2, "own"),
        (["nodes", 1], None, "own"),
        (["nodes"], [None], "nodes"),
        (["nodes", 0], BLOCK, "nodes[0][0]"),
        (["nodes", 0, 9, 0, 1], 2**64, "nodes[0][9][0][1]"),
        (["nodes", 0, 9, 0, 2], 65, "nodes[0][9][0][2]"),
        (["nodes", 0, 9, 0], [*BLOCK, 1], "nodes[0][9][0]"),
        (["nodes", 0, 9, 0], BLOCK[:-1], "nodes[0][9][0]"),
        (["nodes", 0, 9], [BLOCK, BLOCK], "nodes[0][9][1][1]"),
        (["nodes", 0], nested(33), "nodes[0]"),
        (["nodes", 0, 9], [[3, key, 0, 1, 1, 0, 0] for key in range(5000)], "nodes[0]"),
        (["tree"], nested(100), "tree"),
        (["tree", 9, 0], [*BLOCK, 1], "tree[9][0]"),
        (["turns"], [], "turns"),
        (["turns", 0], [1], "turns[0]"),
        (["ev"], [["fail", 0, 2, 0, 1]], "ev[0][2]"),
        (["ev"], [["flush", 0, 1]], "ev[0][2]"),
        (["ev"], [["flush", 0, [2]]], "ev[0][2]"),
        (["ev"], [["stop", 0, 1]], "ev[0]"),
        (["ev"], [["thaw", 0]], "ev[0][0]"),
        (["ev"], [["write", 0, [0], [], 1, 9, BLOCK]], "ev[0][6][1]"),
        (["limit"], 20_001, "limit"),
        (["log", 0], ["ask"], "log[0]"),
        (["log", 0], [], "log[0]"),
        (["end"], "over", "end"),
    ],
)
def test_a_malformed_record_gets_its_line_and_field(check, path, value, field):
    status, out, error = check([example(), edited(path, value)])
    assert status == 2
    assert f"runs.jsonl:2: {field}: " in error
    assert "1 agreed" in out


def test_the_semantics_select_the_repairs(check):
    assert check([example()], "--decision", "sync", "--semantics", "+resize")[0] == 0
    status, out, _ = check([example()], "--decision", "sync", "--semantics", "repaired-vote,+stamp_last")
    assert status == 1
    assert "check --semantics repaired-vote,+stamp_last --decision sync" in out
    assert check([example()], "--semantics", "repaired")[0] == 1
    assert check([example()], "--decision", "collect")[0] == 2
