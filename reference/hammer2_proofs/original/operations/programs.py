"""Small initial clusters ("worlds"), and short programs that use every operation as its callers do.

A program states no expected result itself. A ``Client`` checks each call, and a ``Caller`` lets ``lateness`` compare
runs. A program must cope with any operation failing, because the searches rerun it with different faults.
"""

from collections.abc import Callable

from hammer2_cluster.original.data import rdata
from hammer2_cluster.original.objects import Cluster
from hammer2_proofs.original.operations.caller import Caller
from hammer2_proofs.original.operations.chain_model import NodeSpec
from hammer2_proofs.original.operations.client import Client
from hammer2_proofs.original.operations.search import World
from hammer2_spec import cluster_rules as rules
from hammer2_spec.vocabulary import KEY_MAX, BrefType, Delete, Lookup, Modify, PfsType, Resolve

AnyClient = Client | Caller
Program = Callable[[AnyClient], None]

M = NodeSpec()
SLAVE = NodeSpec(type=PfsType.SLAVE)
SOFT_MASTER = NodeSpec(type=PfsType.SOFT_MASTER, tid=7)
SOFT_SLAVE = NodeSpec(type=PfsType.SOFT_SLAVE)
OTHER_SOFT_MASTER = NodeSpec(type=PfsType.SOFT_MASTER, tid=7, keys=(0, 2))
SMALL, WIDE = NodeSpec(keys=(2,)), NodeSpec(keys=(0, 1, 2))

WORLDS: dict[str, World] = {
    "a master": World((M,), 1),
    "a master with an indirect block": World((NodeSpec(indirect=True),), 1),
    "a master of two": World((M,), 2),
    "two masters": World((M, M), 2),
    "a master and a slave": World((M, SLAVE), 1),
    "a slave and a master": World((SLAVE, M), 1),
    "a master and a slave that is behind": World((M, NodeSpec(type=PfsType.SLAVE, tid=4, keys=(1,))), 1),
    "a soft master and a master": World((SOFT_MASTER, M), 1),
    "a master and a soft master with other elements": World((M, OTHER_SOFT_MASTER), 1),
    "a soft slave and a master": World((SOFT_SLAVE, M), 1),
    "two soft masters": World((SOFT_MASTER, SOFT_MASTER), 3),
    "two super-roots": World((NodeSpec(type=PfsType.SUPROOT), NodeSpec(type=PfsType.SUPROOT)), 0),
    "no PFS": World((M,), None),
    "two masters at the end of the key space": World((NodeSpec(keys=(1, KEY_MAX)),) * 2, 2),
    "two masters with embedded data": World((NodeSpec(embedded=True),) * 2, 2),
    "two masters, an indirect block on one": World((M, NodeSpec(indirect=True)), 2),
    "three masters": World((M, M, M), 3),
    "three masters, the first lacks a key": World((SMALL, M, M), 3),
    "three masters, the last lacks a key": World((M, M, SMALL), 3),
    "three masters, the first has a key too many": World((WIDE, M, M), 3),
    "three masters, the last has a key too many": World((M, M, WIDE), 3),
    "three masters, the first with an element of another type": World((NodeSpec(element=BrefType.DATA), M, M), 3),
    "two masters with data blocks": World((NodeSpec(element=BrefType.DATA),) * 2, 2),
    "three masters and a slave": World((M, M, M, SLAVE), 3),
    "two masters and a cache": World((NodeSpec(type=PfsType.CACHE), M, M), 2),
    "three masters, the last with other sizes": World((M, M, NodeSpec(bytes=2048)), 3),
    "three masters, the last is behind": World((M, M, NodeSpec(tid=4, keys=(1,))), 3),
    "three masters, the last with older elements": World((M, M, NodeSpec(element_tid=4)), 3),
    "three masters, the first is behind": World((NodeSpec(tid=4, keys=(1,)), M, M), 3),
    "three masters, the last is ahead": World((M, M, NodeSpec(tid=6, keys=(1, 2, 3))), 3),
    "three masters, the first is broken": World((NodeSpec(root_error=1), M, M), 3),
    "three masters, indirect blocks on two": World((NodeSpec(indirect=True), M, NodeSpec(indirect=True)), 3),
    "three masters of which none agree": World((NodeSpec(keys=(1,)), NodeSpec(keys=(2,)), NodeSpec(keys=(3,))), 3),
    "a master and a slave with other elements": World((M, NodeSpec(type=PfsType.SLAVE, keys=(0, 2), keybits=1)), 1),
    "three masters with a count of 0, the last is ahead": World((SMALL, SMALL, NodeSpec(tid=6)), 0),
}


def lock(client: AnyClient) -> None:
    """Lock, inspect and unlock a cluster, then lock it again through the remaining reference."""
    top = client.top()
    if client.lock(top):
        client.look(top)
        client.load(top)
        client.unlock(top)
    client.ref(top)
    if client.lock(top, Resolve.ALWAYS | Resolve.NOREF):
        client.unlock(top)
    else:
        client.drop(top)
    if client.lock(top, Resolve.ALWAYS | Resolve.SHARED):
        client.resolve(top)
        client.unlock(top)
    client.drop(top)


def copy(client: AnyClient) -> None:
    """Copy a locked cluster, lock the copy."""
    top = client.top()
    if client.lock(top):
        new = client.copy(top)
        client.unlock(top)
        if client.lock(new):
            client.unlock(new)
        client.drop(new)
    client.drop(top)


def load(client: AnyClient) -> None:
    """Load what was locked without its data."""
    top = client.top()
    client.load(top)
    if client.lock(top, Resolve.NEVER):
        client.look(top)
        client.load(top)
        client.unlock(top)
    client.drop(top)


def never_written(client: AnyClient) -> None:
    """Load an element that was created and never written."""
    top = client.top()
    if parent := client.open(top):
        client.lookup(parent, 9, 9)
        made = None if parent.error else client.create(parent, 9, type=BrefType.DATA, flags=0)
        if made:
            client.ref(made)
            client.unlock(made)
            if client.lock(made, Resolve.NEVER):
                client.load(made)
                client.unlock(made)
            client.drop(made)
        client.close(parent)
    client.drop(top)


def look_into(client: AnyClient) -> None:
    """Scan an element as a directory. One with embedded data contains itself."""
    top = client.top()
    if parent := client.open(top):
        found, _ = client.lookup(parent, 2, 2)
        client.close(parent)
        if found:
            if not found.error and found.ddflag and (inner := client.open(found)):
                client.scan(inner)
                client.close(inner)
            client.unlock(found)
    client.drop(top)


def scan(client: AnyClient) -> None:
    """Scan a directory by next."""
    top = client.top()
    if parent := client.open(top, Lookup.SHARED):
        client.scan(parent, flags=Lookup.SHARED)
        client.close(parent)
    client.drop(top)


def scan_by_key(client: AnyClient) -> None:
    """Scan by lookups that continue at key_next, without locks."""
    top = client.top()
    if parent := client.open(top, Lookup.ALWAYS):
        client.scan(parent, 1, by_key=True, flags=Lookup.NOLOCK)
        client.close(parent)
    client.drop(top)


def scan_unlocked(client: AnyClient) -> None:
    """Scan by next without locks."""
    top = client.top()
    if parent := client.open(top):
        client.scan(parent, flags=Lookup.NOLOCK)
        client.close(parent)
    client.drop(top)


def find_what_some_lack(client: AnyClient) -> None:
    """Look up keys that not all nodes have, or none."""
    top = client.top()
    if parent := client.open(top):
        for key in (1, 0):
            found, _ = client.lookup(parent, key, key) if not parent.error else (None, 0)
            if found:
                client.unlock(found)
        client.close(parent)
    client.drop(top)


def find_and_lock(client: AnyClient) -> None:
    """Look up without locks, then lock what was found."""
    top = client.top()
    if parent := client.open(top):
        found, _ = client.lookup(parent, 2, 2, Lookup.NOLOCK, key_next=0)
        client.close(parent)
        if found:
            other = client.copy(found)
            if client.lock(found):
                client.unlock(found)
            client.drop(found)
            client.drop(other)
    client.drop(top)


def find_and_load(client: AnyClient) -> None:
    """Look up without locks, then load what was found."""
    top = client.top()
    if parent := client.open(top):
        found, _ = client.lookup(parent, 2, 2, Lookup.NOLOCK)
        client.close(parent)
        if found:
            if client.lock(found, Resolve.NEVER):
                client.load(found)
                client.unlock(found)
            client.drop(found)
    client.drop(top)


def edit_root(client: AnyClient) -> None:
    """Change the root inode and its check algorithm."""
    top = client.top()
    if client.lock(top):
        if client.modify_ip(top, 0) and client.modify_ip(top, 1) and client.edit(top, 0x40, 0x99):
            client.set_check(top, 3)
            client.look(top)
        client.unlock(top)
    client.drop(top)


def _write(client: AnyClient, parent: Cluster, key: int, write: str) -> None:
    found, _ = client.lookup(parent, key, key, Lookup.ALWAYS if write == "edit" else 0)
    if not found:
        return
    if found.error:
        client.load(found)
    if write == "edit":
        if client.modify(found, Modify.OPTDATA) and client.edit(found, 0x40, 0x99):
            client.set_check(found, 15)
            client.set_check(found, 4)
            client.load(found)
    elif write == "grow":
        if client.modify(found):
            client.edit(found, 0x40, 0x99, clear_embedded=True)
    elif write == "resize":
        if client.resize(parent, found, 11) and client.modify(found):
            client.edit(found, 0x40, 0x99)
    elif write == "resize under another parent":
        client.resize(found, found, 11)
    elif write == "delete":
        client.delete(parent, found, Delete.PERMANENT)
    elif write == "delete under another parent":
        client.delete(found, found)
    elif client.delete(parent, found):
        if write.startswith("rename"):
            client.rename(parent, found, 9 if write == "rename" else None)
        else:
            client.create(parent, 9, found, pfs=client.model.pfs)
    client.unlock(found)


def writes(write: str) -> Program:
    """Return a program that writes to an element under a locked parent."""

    def program(client: AnyClient) -> None:
        top = client.top()
        if parent := client.open(top):
            _write(client, parent, 2, write)
            client.close(parent)
        client.drop(top)

    program.__doc__ = f"{write.capitalize()} an element."
    return program


def create(client: AnyClient) -> None:
    """Create an element, write it, find it again."""
    top = client.top()
    if parent := client.open(top):
        client.lookup(parent, 9, 9)
        made = client.create(parent, 9, pfs=client.model.pfs) if not parent.error else None
        if made:
            if not made.error and client.modify(made):
                client.edit(made, 0x40, 0x99)
            client.unlock(made)
        client.close(parent)
    client.drop(top)


ATTACHING = ("move", "rename")
"""Writes that attach a deleted element."""


UNDER_A_PARENT = (*ATTACHING, "delete")
"""Writes to an element that change its parent, too."""


def _write_after_lookup(
    client: AnyClient, parent: Cluster, found: Cluster, found_key: int, write: str
) -> Cluster | None:
    """Position the parent by a lookup, and write under it. For a resize, return a copy of the element from before."""
    key = 9 if write in ATTACHING else found_key
    same, _ = client.lookup(parent, key, key)
    if same:
        client.unlock(same)
    copy = None
    if write == "resize" and same:
        copy = client.copy(found)
        client.resize(parent, found, 11)
    elif write == "delete" and same:
        client.delete(parent, found)
    elif write == "move" and not parent.error:
        client.create(parent, 9, found, pfs=client.model.pfs)
    elif write == "rename" and not parent.error:
        client.rename(parent, found, 9)
    return copy


def with_an_older_parent(write: str, *, behind: bool = False) -> Program:
    """Return a program that continues under a parent created when the PFS had one node less.

    behind: instead, the last node has missed another client's write to the parent.
    """

    def program(client: AnyClient) -> None:
        top, older = client.top(), client.top(None if behind else max(1, len(client.model.nodes) - 1))
        flags = Lookup.NOLOCK if write == "next without locks" else 0
        found = None
        earlier_copy = None
        key_next = 0
        found_key = 0
        if parent := client.open(top):
            found, key_next = client.lookup(parent, 1, KEY_MAX, flags)
            found_key = rules.chains_of(found)[0].bref.key if found else 0
            if found and not found.error and write in ATTACHING and not client.delete(parent, found):
                client.unlock(found)
                found = None
            client.close(parent)
        if behind:
            client.miss_a_write()
        if found and not found.error and (parent := client.open(older)):
            if write == "next":
                found, _ = client.next(parent, found, KEY_MAX, key_next)
            elif write == "next without locks":
                held = found
                client.ref(held)
                found, _ = client.next(parent, held, KEY_MAX, key_next, flags)
                client.drop(held)
            else:
                earlier_copy = _write_after_lookup(client, parent, found, found_key, write)
            client.close(parent)
        if found:
            (client.drop if flags & Lookup.NOLOCK else client.unlock)(found)
        if earlier_copy:
            if client.lock(earlier_copy):
                if client.modify(earlier_copy):
                    client.edit(earlier_copy, 0x40, 0x99)
                client.unlock(earlier_copy)
            client.drop(earlier_copy)
        client.drop(older)
        client.drop(top)

    parent_is = "that is behind on a node" if behind else "that has a slot less"
    program.__doc__ = f"{write.capitalize()} under a parent {parent_is}."
    return program


def with_more_references(client: AnyClient) -> None:
    """Scan and create where each cluster has three references."""
    top = client.top()
    if parent := client.open(top):
        client.ref(parent)
        client.ref(parent)
        found, after = client.lookup(parent, 1, KEY_MAX)
        if found:
            client.ref(found)
            client.ref(found)
            following, _ = client.next(parent, found, KEY_MAX, after)
            if following:
                client.unlock(following)
            client.drop(found)
            client.drop(found)
        client.lookup(parent, 9, 9)
        made = None if parent.error else client.create(parent, 9, pfs=client.model.pfs)
        if made:
            client.unlock(made)
        client.unlock(parent)
        client.drop(parent)
        client.drop(parent)
    client.drop(top)


def delete_without_a_parent(client: AnyClient) -> None:
    """Delete under NULL."""
    top = client.top()
    if parent := client.open(top):
        found, _ = client.lookup(parent, 2, 2)
        if found:
            client.delete(None, found)
            client.unlock(found)
        client.close(None)
        client.close(parent)
    client.drop(top)


def delete_two(client: AnyClient) -> None:
    """Delete two elements under one parent, which may fail on the first."""
    top = client.top()
    if parent := client.open(top):
        found = [client.lookup(parent, key, key)[0] for key in (1, 2)]
        for each in found:
            if each:
                client.delete(parent, each, Delete.PERMANENT)
                client.unlock(each)
        client.close(parent)
    client.drop(top)


def climb(client: AnyClient) -> None:
    """Find a child's parent, then use the child again."""
    top = client.top()
    parent = client.open(top)
    if parent:
        found, _ = client.lookup(parent, 2, 2)
        client.close(parent)
        if found:
            if not found.error:
                above = client.parent(found)
                if not above.error and not found.error:
                    client.look(found)
                    client.delete(above, found)
                client.unlock(above)
            client.unlock(found)
    client.drop(top)


def climb_out(client: AnyClient) -> None:
    """Find the parent of a PFS root."""
    top = client.top()
    if client.lock(top):
        above = client.parent(top)
        if not above.error:
            client.look(above)
        client.unlock(above)
        client.unlock(top)
    client.drop(top)


def use_the_parent(client: AnyClient) -> None:
    """Find a child's parent, then use the parent."""
    top = client.top()
    found = None
    if parent := client.open(top):
        found, _ = client.lookup(parent, 2, 2)
        client.close(parent)
    if found:
        if not found.error:
            above = client.parent(found)
            same, _ = (None, 0) if above.error else client.lookup(above, 1, 1)
            if same:
                client.unlock(same)
            if above.error:
                other = client.copy(above)
                if client.lock(other):  # an unreadable block may be readable now
                    client.unlock(other)
                client.drop(other)
                client.lookup(above, 1, 1)
                client.create(above, 9)
            elif len(client.model.nodes) == 1 and client.modify(above):
                client.edit(above, 0x40, 0x99)
            client.unlock(above)
        client.unlock(found)
    client.drop(top)


def freeze(how: int) -> Program:
    """Return a program that snapshots the root."""

    def program(client: AnyClient) -> None:
        top = client.top()
        if client.lock(top, how):
            client.snapshot(top)
            client.unlock(top)
        client.drop(top)

    program.__doc__ = "Make a snapshot of the root, " + ("whose data is there." if how == Resolve.ALWAYS else "unread.")
    return program


def create_and_go_on(client: AnyClient) -> None:
    """Create an element during a scan."""
    top = client.top()
    if parent := client.open(top):
        found, after = client.lookup(parent, 0, KEY_MAX)
        if found:
            made = client.create(parent, 9, pfs=client.model.pfs) if not parent.error else None
            if made:
                client.unlock(made)
            found, after = client.next(parent, found, KEY_MAX, after)
            if found:
                client.unlock(found)
        client.close(parent)
    client.drop(top)


def overwrite(client: AnyClient) -> None:
    """Modify a cluster that was locked without its data, in order to overwrite it."""
    top = client.top()
    if client.lock(top, Resolve.NEVER):
        if client.modify(top, Modify.OPTDATA):
            client.look(top)
            if rdata(top).data is not None:
                client.edit(top, 0x40, 0x99)
        client.unlock(top)
    if client.lock(top):
        client.look(top)
        client.unlock(top)
    client.drop(top)


def edit_while_another_locks(client: AnyClient) -> None:
    """Edit while another client's lock loads a member that was unreadable for the editor."""
    top = client.top()
    if client.lock(top):
        client.look(top)
        other = client.copy(top)
        modified = client.modify(top)
        locked = client.lock(other)
        if modified:
            client.edit(top, 0x40, 0x99)
        if locked:
            client.unlock(other)
        client.drop(other)
        client.unlock(top)
    client.drop(top)


def attach_while_another_looks(client: AnyClient) -> None:
    """Attach while another client's lock loads a directory that was unreadable for the writer."""
    top = client.top()
    if parent := client.open(top):
        other = client.open(top)
        found, _ = client.lookup(parent, 2, 2)
        if found:
            if client.delete(parent, found):
                client.rename(parent, found, 9)
            client.unlock(found)
        client.lookup(parent, 12, 12)
        made = None if parent.error else client.create(parent, 12, pfs=client.model.pfs)
        if made:
            client.unlock(made)
        if other:
            client.close(other)
        client.close(parent)
    client.drop(top)


def look_across(client: AnyClient) -> None:
    """Look up a key below an indirect block and then the first key after it, as a sequential write does."""
    top = client.top()
    if parent := client.open(top):
        for key in (2, 1 << 62):
            found, _ = client.lookup(parent, key, key) if not parent.error else (None, 0)
            if found:
                client.unlock(found)
        client.close(parent)
    client.drop(top)


def find_a_table(client: AnyClient) -> None:
    """Look up with MATCHIND, which returns a block table instead of the elements below it."""
    top = client.top()
    if parent := client.open(top):
        found, _ = client.lookup(parent, 0, KEY_MAX, Lookup.MATCHIND)
        if found:
            client.unlock(found)
        client.close(parent)
    client.drop(top)


def with_an_element(use: Callable[[AnyClient, Cluster, Cluster], object]) -> Program:
    """Return a program that calls ``use`` with the locked directory and its readable element at key 2."""

    def program(client: AnyClient) -> None:
        top = client.top()
        if parent := client.open(top):
            found, _ = client.lookup(parent, 2, 2, Lookup.ALWAYS, key_next=KEY_MAX)
            if found:
                if not found.error:
                    use(client, parent, found)
                client.unlock(found)
            client.close(parent)
        client.drop(top)

    program.__doc__ = use.__doc__
    return program


def edit_twice(client: AnyClient, _parent: Cluster, found: Cluster) -> None:
    """Edit one byte twice, with a check method below and at the present one, and read it."""
    if client.modify(found):
        client.set_check(found, 1)
        if client.edit(found, 0x40, 0x98) and client.edit(found, 0x40, 0x99, clear_embedded=True):
            client.set_check(found, 1)
            client.load(found)


def resize_down(client: AnyClient, parent: Cluster, found: Cluster) -> None:
    """Resize an element to its present size, and then to a smaller one."""
    if client.resize(parent, found, 10):
        client.resize(parent, found, 9)


def attach_below(write: str) -> Program:
    """Return a program that attaches an element at a higher key, and then at a lower one."""

    def use(client: AnyClient, parent: Cluster, found: Cluster) -> None:
        for key in (12, 8):
            if not client.delete(parent, found):
                return
            client.lookup(parent, key, key)
            if parent.error:
                return
            if not (client.rename(parent, found, key) if write == "rename" else client.create(parent, key, found)):
                return

    use.__doc__ = f"{write.capitalize()} an element to a higher key, and then to a lower one."
    return with_an_element(use)


def after_a_modify(write: str) -> Program:
    """Return a program that uses an element and its parent after a call on the element alone."""

    def use(client: AnyClient, parent: Cluster, found: Cluster) -> None:
        if (write in ATTACHING and not client.delete(parent, found)) or not client.modify(found):
            return
        match write:
            case "move":
                client.create(parent, 9, found)
            case "rename":
                client.rename(parent, found, 9)
            case _:
                client.delete(parent, found)

    use.__doc__ = f"{write.capitalize()} an element that was just modified."
    return with_an_element(use)


def resize_after_a_lookup(client: AnyClient, parent: Cluster, found: Cluster) -> None:
    """Resize an element after a call on its parent alone."""
    copy = _write_after_lookup(client, parent, found, 2, "resize")
    if copy:
        client.drop(copy)


def with_an_older_element(client: AnyClient) -> None:
    """Write to an element that has a slot less than its parent."""
    top, older = client.top(), client.top(max(1, len(client.model.nodes) - 1))
    found = None
    if parent := client.open(older):
        found, _ = client.lookup(parent, 2, 2)
        client.close(parent)
    if found:
        if not found.error and (parent := client.open(top)):
            _write_after_lookup(client, parent, found, 2, "delete")
            client.close(parent)
        client.unlock(found)
    client.drop(older)
    client.drop(top)


def one_chain(client: AnyClient) -> None:
    """Make and release a cluster of one chain."""
    cluster = client.from_chain(client.model.nodes[-1].super_root)
    client.unlock(cluster)


PROGRAMS: dict[str, Program] = {
    "lock": lock,
    "copy": copy,
    "load": load,
    "from_chain": one_chain,
    "scan": scan,
    "scan by key": scan_by_key,
    "scan without locks": scan_unlocked,
    "find what some lack": find_what_some_lack,
    "find and lock": find_and_lock,
    "find and load": find_and_load,
    "edit the root": edit_root,
    "edit": writes("edit"),
    "grow": writes("grow"),
    "resize": writes("resize"),
    "delete": writes("delete"),
    "rename": writes("rename"),
    "move": writes("move"),
    "create": create,
    "create during a scan": create_and_go_on,
    "overwrite": overwrite,
    "edit while another locks": edit_while_another_locks,
    "delete without a parent": delete_without_a_parent,
    "climb": climb,
    "use the parent": use_the_parent,
    "climb out of the PFS": climb_out,
    "snapshot": freeze(Resolve.ALWAYS),
    "snapshot of what was not read": freeze(Resolve.NEVER),
    "never written": never_written,
    "look into": look_into,
    "delete under another parent": writes("delete under another parent"),
    "rename to the same key": writes("rename to the same key"),
    "next under an older parent": with_an_older_parent("next"),
    "next under an older parent, without locks": with_an_older_parent("next without locks"),
    "rename under an older parent": with_an_older_parent("rename"),
    "with more references": with_more_references,
    "delete under an older parent": with_an_older_parent("delete"),
    "move under an older parent": with_an_older_parent("move"),
    "resize under an older parent": with_an_older_parent("resize"),
    "resize under another parent": writes("resize under another parent"),
    "attach while another looks": attach_while_another_looks,
    "delete two": delete_two,
    **{f"{write} under a parent that is behind": with_an_older_parent(write, behind=True) for write in UNDER_A_PARENT},
    "look across the end of a block": look_across,
    "find a block table": find_a_table,
    "edit twice": with_an_element(edit_twice),
    "resize down": with_an_element(resize_down),
    **{f"{write} up and down": attach_below(write) for write in ATTACHING},
    **{f"{write} after a modify": after_a_modify(write) for write in UNDER_A_PARENT},
    "resize after a lookup": with_an_element(resize_after_a_lookup),
    "delete an older element": with_an_older_element,
}
