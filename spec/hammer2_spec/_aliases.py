"""Released names and their present locations. hammer2_spec/_compat.py describes the notation."""

from hammer2_spec._compat import moves

MOVED = moves({
    "decision": "configuration master_count notation properties resolve",
})  # fmt: skip
