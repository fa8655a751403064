"""The calls of ``real_disks`` on a dictionary. Each returns its result and the next tree, or raises OSError."""

import errno
from collections.abc import Mapping
from typing import Any

Path = tuple[str, ...]
Tree = Mapping[Path, bytes | None]
"""The content of each file, and None for each directory, including the root."""
Outcome = tuple[Any, Tree]


def _require(condition: object, number: int) -> None:
    if not condition:
        raise OSError(number, errno.errorcode[number])


def _require_directory_of(tree: Tree, path: Path) -> None:
    _require(path, errno.EINVAL)
    for length in range(1, len(path)):
        _require(path[:length] in tree, errno.ENOENT)
        _require(tree[path[:length]] is None, errno.ENOTDIR)


def _content(tree: Tree, path: Path) -> bytes | None:
    if path:
        _require_directory_of(tree, path)
    _require(path in tree, errno.ENOENT)
    return tree[path]


def _is_within(path: Path, top: Path) -> bool:
    return path[: len(top)] == top


def get(tree: Tree, path: Path) -> Outcome:
    """Read a file."""
    _require(_content(tree, path) is not None, errno.EISDIR)
    return tree[path], tree


def list(tree: Tree, path: Path) -> Outcome:  # noqa: A001 - the name of the call
    """Read a directory."""
    _require(_content(tree, path) is None, errno.ENOTDIR)
    return sorted(each[-1] + "/" * (tree[each] is None) for each in tree if each and each[:-1] == path), tree


def mkdir(tree: Tree, path: Path) -> Outcome:
    """Add a directory."""
    _require_directory_of(tree, path)
    _require(path not in tree, errno.EEXIST)
    return None, {**tree, path: None}


def put(tree: Tree, path: Path, data: bytes) -> Outcome:
    """Add or replace a file."""
    _require_directory_of(tree, path)
    _require(tree.get(path, b"") is not None, errno.EISDIR)
    return None, {**tree, path: data}


def remove(tree: Tree, path: Path, *, recursive: bool) -> Outcome:
    """Remove an entry."""
    _require_directory_of(tree, path)
    _require(path in tree, errno.ENOENT)
    rest = {each: content for each, content in tree.items() if not _is_within(each, path)}
    _require(recursive or len(rest) == len(tree) - 1, errno.ENOTEMPTY)
    return None, rest


def move(tree: Tree, path: Path, new: Path) -> Outcome:
    """Rename an entry."""
    _require_directory_of(tree, path)
    _require(path in tree, errno.ENOENT)
    _require_directory_of(tree, new)
    _require(new not in tree, errno.EEXIST)
    _require(not _is_within(new, path), errno.EINVAL)
    return None, {(new + each[len(path) :] if _is_within(each, path) else each): tree[each] for each in tree}
