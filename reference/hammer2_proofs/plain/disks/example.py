"""Import the example ``real_disks``. If the port is a copy, the files beside that copy come first."""

import os
import sys
from pathlib import Path
from typing import Any, Final
from unittest.mock import patch

import hammer2_plain
from hammer2_proofs.support.paths import EXAMPLES, PLAIN_PORT

PORT: Final = Path(hammer2_plain.__file__).parent
PACKAGES: Final = ("callers", "real_disks")


def _take_modules() -> dict[str, Any]:
    return {name: sys.modules.pop(name) for name in [*sys.modules] if name.partition(".")[0] in PACKAGES}


def _import() -> Any:
    """Leave no trace in ``sys.modules``, because the example is bound to this port. Read no bytecode of it either."""
    homes = [str(EXAMPLES / "repaired")]
    if PORT != PLAIN_PORT and PORT.name == PLAIN_PORT.name:
        homes.insert(0, str(PORT.parent))
    hidden = _take_modules()
    try:
        with patch.multiple(sys, path=[*homes, *sys.path], pycache_prefix=os.devnull, dont_write_bytecode=True):
            import real_disks  # noqa: PLC0415 - it must be found in those folders

            return real_disks
    finally:
        _take_modules()
        sys.modules.update(hidden)


real_disks: Final = _import()
