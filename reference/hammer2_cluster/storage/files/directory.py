"""Directory entries by name, in a PFS root or in one node's super-root."""

from hammer2_cluster.core.errors import (
    ExistsError,
    FilesystemError,
    NoSpaceError,
    QuorumLostError,
)
from hammer2_cluster.core.outcomes import deref
from hammer2_cluster.original.data import rdata, wdata
from hammer2_cluster.original.locking import unlock
from hammer2_cluster.original.lookups import lookup, lookup_init, next  # noqa: A004 - the original's name
from hammer2_cluster.original.modifying import modify, modsync
from hammer2_cluster.original.objects import Chain, Cluster, Pfs
from hammer2_cluster.original.runner import Runner
from hammer2_cluster.original.topology import create, delete
from hammer2_cluster.storage.tree.chain import StoredChain
from hammer2_cluster.storage.tree.chains import dirhash
from hammer2_cluster.storage.tree.inode_data import NAME_MAX, NO_ORIGIN, TABLE_AT, FileId, InodeData
from hammer2_cluster.storage.tree.insertion import NO_SPACE
from hammer2_spec.vocabulary import DIRHASH_LOMASK, EMBEDDED_BYTES, INODE_BYTES, BrefType, ChainFlag, Error, Lookup


def check_name(name: bytes) -> None:
    """Raise FilesystemError unless the name is valid."""
    if not 0 < len(name) <= NAME_MAX:
        raise FilesystemError(f"a name has 1 to {NAME_MAX} bytes, this one {len(name)}")
    if b"\0" in name:
        raise FilesystemError("a name cannot contain a zero byte")


def printable(name: bytes) -> str:
    r"""Escape a name reversibly onto one line: \xNN for each unprintable byte, and \\ for a backslash."""

    def escaped(character: str) -> str:
        if character == "\\":
            return 2 * character
        if character.isprintable():
            return character
        return "".join(f"\\x{byte:02x}" for byte in character.encode("utf-8", "surrogateescape"))

    return "".join(map(escaped, name.decode("utf-8", "surrogateescape")))


def shown(name: bytes) -> str:
    """Quote a name for a message. One that is too long to be stored is cut short."""
    if len(name) > NAME_MAX:
        return f"'{printable(name[:NAME_MAX])}'..."
    return f"'{printable(name)}'"


def about(node: str, why: object) -> str:
    """Return an error's message without the node's name as a prefix."""
    return str(why).removeprefix(f"{node}: ")


def with_name(node: str, why: object) -> str:
    """Return an error's message, prefixed exactly once with the node's name."""
    return f"{node}: {about(node, why)}"


def trusted(cluster: Cluster) -> Cluster:
    """Return the cluster if it has a readable focus. Otherwise raise UnavailableError."""
    if cluster.focus is None or cluster.focus.error:
        raise QuorumLostError(wrong_with(cluster))
    return cluster


def wrong_with(cluster: Cluster) -> str:
    """Describe why a cluster cannot be read or written."""
    wrong = [f"{_name_of(chain)}: {Error(chain.error).name} error" for _, chain in cluster.members() if chain.error]
    return "; ".join(wrong) or "no quorum"


def _name_of(chain: Chain) -> str:
    return chain.name if isinstance(chain, StoredChain) else f"node {chain.hmp}"


def check(error: int | None, cluster: Cluster) -> None:
    """Raise NoSpaceError or UnavailableError if an operation on the cluster returned an error."""
    if error == NO_SPACE:
        raise NoSpaceError("no room on too many nodes")
    if error:
        raise QuorumLostError(wrong_with(cluster))


def inode_of(cluster: Cluster) -> InodeData:
    """Return the fields of an inode. Raises UnavailableError."""
    return InodeData.read(deref(rdata(trusted(cluster)).data))


def next_version_of(cluster: Cluster) -> InodeData:
    """Return the fields of a file's inode, for a change that keeps some of its blocks. Raises UnavailableError."""
    inode = inode_of(cluster)
    focus = deref(cluster.focus)
    is_new = focus.flags & ChainFlag.MODIFIED  # it has no tid yet, and no other version has its blocks
    if inode.origin == NO_ORIGIN and not is_new:
        inode.origin = FileId(focus.bref.key, focus.bref.mirror_tid)
    return inode


async def lock_again(on: Runner, cluster: Cluster, flags: int) -> Cluster:
    """Return a second locked cluster of the same chains. Raises UnavailableError."""
    again = await lookup_init(on, cluster, flags)
    if again is None:
        raise QuorumLostError(wrong_with(cluster))
    return trusted(again)


async def find(on: Runner, cparent: Cluster, name: bytes) -> tuple[Cluster | None, int]:
    """Look up a name in a locked directory. Return its locked inode and key, or None and the first free key.

    Raises UnavailableError, or FilesystemError if all keys for the name's hash are taken.
    """
    first = key = dirhash(name)
    free: int | None = None
    cluster, _ = await lookup(on, cparent, 0, first, first | DIRHASH_LOMASK, Lookup.ALWAYS)
    while cluster is not None:
        if inode_of(cluster).name == name:
            return cluster, deref(cluster.focus).bref.key
        if free is None and deref(cluster.focus).bref.key != key:
            free = key
        key = deref(cluster.focus).bref.key + 1
        cluster, _ = await next(on, cparent, cluster, 0, first, first | DIRHASH_LOMASK, Lookup.ALWAYS)
    must_have_answered(cparent)
    if free is None and key > first | DIRHASH_LOMASK:
        raise FilesystemError(f"too many names have the hash of {shown(name)}")
    return None, key if free is None else free


def must_have_answered(cparent: Cluster) -> None:
    """Raise UnavailableError unless a quorum agreed that a lookup found nothing."""
    if cparent.error or all(chain.error for _, chain in cparent.members()):
        raise QuorumLostError(wrong_with(cparent))


async def stand_at(on: Runner, cparent: Cluster, key: int) -> None:
    """Move each parent slot to the block where a free key belongs."""
    found, _ = await lookup(on, cparent, 0, key, key, Lookup.NODATA)
    if found is not None:
        await unlock(on, found)
        raise ExistsError(f"key {key:#x} is taken")
    must_have_answered(cparent)


async def remove_key(on: Runner, cparent: Cluster, key: int) -> None:
    """Remove the entry at a key, if any, without reading its inode. Raises UnavailableError."""
    found, _ = await lookup(on, cparent, 0, key, key, Lookup.NODATA)
    if found is None:
        must_have_answered(cparent)
    else:
        check(await delete(on, cparent, found, 0), found)
        await unlock(on, found)


async def create_inode(
    on: Runner,
    cparent: Cluster,
    pmp: Pfs | None,
    key: int,
    inode: InodeData,
    flags: int = 0,
    embedded: bytes | None = None,
) -> Cluster:
    """Create a locked inode at a free key of a directory, with its embedded data if given."""
    await stand_at(on, cparent, key)
    error, cluster = await create(on, pmp, cparent, None, key, 0, BrefType.INODE, INODE_BYTES, flags)
    check(error, cparent)
    await edit_inode(on, deref(cluster), inode, embedded)
    return deref(cluster)


async def edit_inode(on: Runner, cluster: Cluster, inode: InodeData, embedded: bytes | None = None) -> None:
    """Write an inode's fields, and its embedded data if given, on all members."""
    check(await modify(on, cluster, 0), cluster)
    data = deref(wdata(trusted(cluster)).data)
    inode.write(data)
    if embedded is not None:
        data[TABLE_AT : TABLE_AT + EMBEDDED_BYTES] = embedded.ljust(EMBEDDED_BYTES, b"\0")
    check(await modsync(on, cluster), cluster)
