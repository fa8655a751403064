"""A NULL that an implementation passes to the chain layer is a divergence at that call."""

import json
import lzma

import pytest
from click.testing import CliRunner

from hammer2_oracle.cli import main
from hammer2_proofs.support.paths import DATA


@pytest.mark.slow
def test_null_for_any_pointer_argument_diverges_there():
    edited = {}
    with lzma.open(DATA / "golden" / "traces-public.jsonl.xz") as lines:
        for trace in map(json.loads, lines):
            for index, call in (pair for step in trace["steps"] for pair in enumerate(step["calls"])):
                for name in ("parent", "chain", "cluster", "ip", "dip", "pmp", "hmp"):
                    if call.get(name) is not None and (call["f"], name) not in edited:
                        pointer, call[name] = call[name], None
                        edited[call["f"], name] = json.dumps(trace), f"calls[{index}].{name}"
                        call[name] = pointer
    texts, fields = zip(*edited.values(), strict=True)
    result = CliRunner().invoke(main, ["check", "--json", "--max-divergences=0", "-"], input="\n".join(texts))
    assert len(fields) > 25
    assert result.exit_code == 1, result.stderr
    assert tuple(divergence["field"] for divergence in json.loads(result.stdout)["divergences"]) == fields
