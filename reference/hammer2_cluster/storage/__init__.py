"""One node's disk: its ``device``, the ``tree`` of chains on it, and the ``files`` in that tree."""
