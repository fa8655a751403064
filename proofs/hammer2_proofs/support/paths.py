"""Locations of data files, in a checkout and in an installed package."""

import os
from pathlib import Path
from typing import Final

_PACKAGE: Final = Path(__file__).resolve().parents[1]

HOMES: Final = ("spec", "impl", "proofs", "reference", "oracle")
"""The import roots of a checkout. ``hammer2_proofs`` is a namespace package, with a portion in two of them."""
PACKAGES: Final = (
    "hammer2_spec",
    "hammer2_plain",
    "hammer2_models",
    "hammer2_cluster",
    "hammer2_proofs",
    "hammer2_oracle",
)
INSTALLED: Final = (_PACKAGE / "data").is_dir()
"""Whether this code runs from a wheel, which has a copy of data/ and no tests/ or tools/."""
ROOT: Final = _PACKAGE.parent if INSTALLED else _PACKAGE.parents[1]
"""The checkout, or the directory that the packages are installed in."""
DATA: Final = (_PACKAGE if INSTALLED else ROOT) / "data"
EXAMPLES: Final = (DATA if INSTALLED else ROOT) / "examples"
PLAIN_PORT: Final = (ROOT if INSTALLED else ROOT / "impl") / "hammer2_plain"
RESULTS: Final = (ROOT if INSTALLED else ROOT / "reference") / "hammer2_proofs" / "results"


def cache_home() -> Path:
    """Return $HAMMER2_CACHE or the user's cache directory. It may be missing or read-only."""
    import platformdirs  # noqa: PLC0415 - the build hook imports this module without it

    return Path(os.environ.get("HAMMER2_CACHE") or platformdirs.user_cache_dir("hammer2-cluster"))
