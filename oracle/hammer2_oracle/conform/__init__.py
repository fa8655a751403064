"""Conformance testing of an implementation in any language, over its stdin and stdout. See ``run``."""

from typing import Final

DIRECTORY: Final = "divergences"
"""The default directory for divergences."""
