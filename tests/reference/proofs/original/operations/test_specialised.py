"""The code of the operations that is live under one semantics."""

import ast
import lzma

import pytest

from hammer2_oracle.operations.kind import decode
from hammer2_oracle.operations.replay import check_trace
from hammer2_oracle.vectors.branches import every_way, live_code
from hammer2_oracle.vectors.strength_operations import place_of
from hammer2_proofs.engines.mutation.mutants import mutate
from hammer2_proofs.original.operations.probes import modules, run_instead
from hammer2_proofs.original.operations.specialised import Code
from hammer2_proofs.support.isolation import in_subprocess
from hammer2_spec.semantics import REPAIRED, SEED
from tests.support.paths import ROOT

GOLDEN = ROOT / "data" / "golden" / "traces-public.jsonl.xz"


@pytest.fixture(scope="module")
def original_code() -> Code:
    return live_code(SEED)


@pytest.mark.long
def test_code_specialised_for_the_original_replays_the_recordings(original_code: Code) -> None:
    with lzma.open(GOLDEN) as file:
        traces = [decode(line) for line in file.read().splitlines()[::8]]

    def work() -> list[str]:
        for name, module in modules().items():
            body = [f for n, f in original_code.functions[name].items() if "." not in n]
            run_instead(module, ast.Module([*body], []))
        return [trace.id for trace in traces if check_trace(trace, SEED) is not None]

    assert in_subprocess(work) == []


@pytest.mark.long
def test_repair_only_code_is_absent_under_the_original(original_code: Code) -> None:
    repaired = live_code(REPAIRED)
    assert "believed" in repaired.functions["membership"]
    assert "believed" not in original_code.functions["membership"]
    assert every_way(SEED) - every_way(REPAIRED)
    of_believed = [mutant for mutant in mutate(modules()["membership"]) if mutant.function == "believed"]
    assert of_believed
    assert not any(original_code.is_changed_by(*place_of(mutant), mutant.text) for mutant in of_believed)
    assert (
        sum(repaired.is_changed_by(*place_of(mutant), mutant.text) for mutant in of_believed) > len(of_believed) * 0.9
    )
