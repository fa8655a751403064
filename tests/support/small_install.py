"""The environment of the small install."""

import os

import pytest

from hammer2_proofs.support.optional import FULL_INSTALL_ONLY

HIDE_PACKAGES = f"""
from importlib.machinery import PathFinder

find_spec = PathFinder.find_spec
PathFinder.find_spec = lambda name, *rest: None if name in {list(FULL_INSTALL_ONLY)} else find_spec(name, *rest)
"""


@pytest.fixture
def small(tmp_path):
    """The arguments of a subprocess in which the other packages cannot be imported, nor in its children."""
    (tmp_path / "sitecustomize.py").write_text(HIDE_PACKAGES)
    return {"cwd": tmp_path, "env": os.environ | {"PYTHONPATH": str(tmp_path)}}
