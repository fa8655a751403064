"""The stored names of the obligations of ``equivalence``.

Their names come out of lifting the decision, which takes seconds. With the stored ones, listing them or selecting
others needs no lifting. They are used only while the sources are unchanged. Running this module renews them.
"""

import json
from hashlib import sha256
from pathlib import Path
from typing import Final

import hammer2_cluster.original.resolve
import hammer2_spec.vote.resolve
from hammer2_proofs.original.decision import equivalence
from hammer2_proofs.smt.obligations import Obligation
from hammer2_proofs.support.paths import RESULTS

STORED: Final = RESULTS / "obligation_names.json"
FAMILIES: Final = {"equivalence": equivalence}


def _digest() -> str:
    """Hash the sources as text, because the names contain line numbers."""
    modules = (hammer2_cluster.original.resolve, hammer2_spec.vote.resolve, equivalence)
    files = [Path(str(module.__file__)) for module in modules]
    return sha256(b"".join(file.read_bytes() for file in files)).hexdigest()


def stored_obligations() -> dict[str, list[Obligation]]:
    """Return each family's obligations with the goal False, or no family if the sources have changed."""
    stored = json.loads(STORED.read_text())
    if stored["digest"] != _digest():
        return {}
    return {
        family: [
            Obligation(name, (), False, solvers=(*solvers.split("+"),)) for name, solvers in stored[family].items()
        ]
        for family in FAMILIES
    }


def current_text() -> str:
    """Lift the obligations, and return the text to store."""
    names = {
        family: {obligation.name: "+".join(obligation.solvers) for obligation in module.obligations()}
        for family, module in FAMILIES.items()
    }
    return json.dumps({"digest": _digest(), **names}, indent=0) + "\n"


if __name__ == "__main__":
    STORED.write_text(current_text())
