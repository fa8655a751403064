"""Connects a Python port, or anything that Python can call, to ``hammer2-cluster conform``.

To test hammer2_cluster_resolve():

    import hammer2_conform

    def decide(question):
        ...  # call your resolve through ctypes, cffi or a subprocess
        return hammer2_conform.Answer(focus=0, error=0, flags=0x3304)

    hammer2_conform.serve("my port", "0.1", "original", decide)

    $ hammer2-cluster conform -- python port.py

To test a whole cluster, pass a class with the methods of ``Cluster``. It is instantiated for each scenario:

    hammer2_conform.serve("my port", "0.1", "original", begin=MyCluster)

To test single operations, pass a callback that sends its chain-layer calls to the oracle:

    def perform(operation, below):
        ...  # build your objects from operation.world, and call your operation
        effects = below({"f": "chain_ref", "chain": 3})  # for each call on another layer
        return hammer2_conform.Performed(state={"clusters": {"0": ...}})

    hammer2_conform.serve("my port", "0.1", "original", perform=perform)

To test flush, resync and mount in every order, pass a callback that works alike:

    def recover(recovery, disks):
        ...  # build your PFS from recovery.pfs, and call your function recovery.op
        effects = disks({"f": "sync", "slot": 0, "tid": 6}, behind=[2])  # for each call on a disk
        ...  # call your disconnect for each slot in effects.get("disconnects", []), and go on with effects["ret"]
        return hammer2_conform.Recovered(error=0, behind=[2], tid=6)

    hammer2_conform.serve("my port", "0.1", "repaired", perform=perform, recover=recover)

With ``capabilities=["move", "heal"]``, ``perform`` also gets the operation move, and ``recover`` the function heal.
``hammer2-cluster harness plain`` writes a port that has all of this. This file needs only the standard library.
"""

import json
import sys
import threading
import traceback
from collections.abc import Callable, Sequence
from functools import partial
from typing import Any, NamedTuple, Protocol

PROTOCOL = 1
_OUTPUT = threading.Lock()
FOREIGN = "foreign"
"""The focus is a chain that is not a member of the cluster."""


class Slot(NamedTuple):
    """One member of a cluster."""

    pfs_type: int
    mirror_tid: int
    """0..2^64-1"""
    error: int
    """Signed, 32 bits."""


class Question(NamedTuple):
    """The input of resolve."""

    slots: list[Slot | None]
    """None is an empty slot."""
    pfs_nmasters: int | None
    """None means that the cluster has no PFS (pmp is NULL)."""
    focus: int | str | None
    """The initial focus: a slot, FOREIGN or None."""
    flags: int
    """The initial cluster flags."""


class Answer(NamedTuple):
    """The result of resolve."""

    focus: int | str | None
    error: int
    flags: int
    outcome: str = "ok"
    """``ok``, or a failed assertion such as ``kkassert:L510``."""


class Operation(NamedTuple):
    """An operation to perform, as in an operation trace."""

    op: str
    args: dict[str, Any]
    world: dict[str, Any]
    """The initial state: pmps, inodes, chains and clusters by number, and next_cluster, the next free number.

    With the repair marked_nodes, a PFS that has marked nodes lists their slots as ``behind``.
    With the capability heal, a sequence also gives ``unflushed``, which belongs to PFS 0.
    """


class Performed(NamedTuple):
    """The result of an operation, as in an operation trace."""

    state: dict[str, Any]
    """The changed objects. ``"behind": {"0": [1, 2]}`` says that the marked slots of PFS 0 are now 1 and 2."""
    outcome: str = "ok"
    """``ok``, a failed assertion, or ``fault``."""
    result: Any = ...
    """The return value, if the operation has one."""
    unflushed: list[int] | None = None
    """Its new value, if the world has had that field."""


class Recovery(NamedTuple):
    """A function of the recovery to perform: disconnect, flush, resync, mount or heal."""

    op: str
    args: dict[str, Any]
    """``slot`` or ``is_soft``."""
    pfs: dict[str, Any]
    """``types``, ``nmasters``, ``behind`` and ``tid``. The capability heal adds the other fields of ``Recovered``."""


class Recovered(NamedTuple):
    """The error of that function, or 0, and the PFS after it. Only the capability heal needs the last three."""

    error: int
    behind: list[int]
    tid: int
    unflushed: Sequence[int] = ()
    dropped: Sequence[int] = ()
    is_new: bool = False


class Below(Protocol):
    """The layers that the oracle plays."""

    def __call__(self, call: dict[str, Any], behind: object = None) -> dict[str, Any]:
        """Make a call, and return its effects. ``behind`` has the present marks, in the form of the last reply."""


class Refused(Exception):
    """The step had no effect and never will."""


class Unknown(Exception):
    """The change may or may not take effect, for example after a timeout."""


class Cluster(Protocol):
    """A cluster under test. It starts with all nodes up and in sync, and no files.

    Raise NotImplementedError(reason) to skip the rest of a scenario. ``client`` is passed only with the capability
    ``clients`` or ``concurrent``.

    With ``concurrent``, each step runs in its own thread. Client c should use node c modulo the number of nodes. The
    capability ``partition`` needs two more methods: ``partition(cut)``, where cut lists the [sender, receiver] links to
    block, and ``heal()``. The capability ``pause`` needs ``pause(node)`` and ``resume(node)``.
    """

    def put(self, name: str, content: str, client: int = 0) -> None:
        """Store a file durably. Raise Refused or Unknown."""

    def remove(self, name: str, client: int = 0) -> None:
        """Remove a file durably, if it exists. Raise Refused or Unknown."""

    def get(self, name: str, client: int = 0) -> str | None:
        """Return a file's current content, or None if it does not exist. Raise Refused."""

    def fail(self, node: int, at: str = "now") -> None:
        """Disconnect a node ``now``, before its next ``flush``, or during its next ``resync``."""

    def crash(self, node: int, at: str = "now") -> None:
        """Fail a node as ``fail`` does, and discard its memory."""

    def reconnect(self, node: int) -> None:
        """Bring a node back, and cancel its pending fault."""

    def replace(self, node: int) -> None:
        """Restart a node with empty media. Needs the capability ``replace``."""

    def resync(self) -> None:
        """Wait until all reachable nodes are in sync. Raise Refused."""

    def status(self) -> list[str]:
        """Return ``synchronized``, ``behind`` or ``away`` for each node."""


def serve(
    name: str,
    version: str,
    semantics: str,
    resolve: Callable[[Question], Answer] | None = None,
    begin: Callable[[list[str], int], Cluster] | None = None,
    capabilities: Sequence[str] = (),
    perform: Callable[[Operation, Below], Performed] | None = None,
    operations: Sequence[str] = (),
    recover: Callable[[Recovery, Below], Recovered] | None = None,
) -> None:
    """Answer requests until the oracle sends stop. Raise EOFError if it exits first.

    Args:
        name: the port's name, for reports.
        version: the port's version, for reports.
        semantics: its repairs: ``original`` (none), ``repaired`` (all), ``+name,..`` or ``-name,..``.
        resolve: performs one call of resolve.
        begin: creates a cluster from a list of ``master`` and ``slave``, and pfs_nmasters.
        capabilities: any of ``clients``, ``replace``, ``concurrent``, ``partition``, ``pause``, ``move`` and ``heal``.
        perform: performs one operation, or raises NotImplementedError(reason) to skip it.
        operations: the operations of a partial port, such as ``lock``. No others are requested.
        recover: performs one function of the recovery.
    """
    callbacks = {"resolve": resolve, "operations": perform, "recovery": recover, "scenarios": begin}
    parts = [part for part, callback in callbacks.items() if callback is not None]
    introduction = {"protocol": PROTOCOL, "name": name, "language": "Python", "version": version}
    introduction |= {"parts": parts, "semantics": semantics, "capabilities": list(capabilities)}
    if operations:
        introduction["operations"] = list(operations)
    cluster: Cluster | None = None
    for line in sys.stdin:
        message = json.loads(line)
        if "stop" in message:
            return
        said: dict[str, Any]
        if "start" in message:
            said = {"started": introduction}
        elif "resolve" in message and resolve is not None:
            said = {
                "run": message["run"],
                "result": [_answered(configuration, resolve) for configuration in message["resolve"]],
            }
        elif "scenario" in message and begin is not None:
            try:
                cluster = begin(message["scenario"]["nodes"], message["scenario"]["pfs_nmasters"])
                said = {"run": message["run"], "result": {"ended": "done"}}
            except NotImplementedError as why:
                said = {"run": message["run"], "skipped": str(why)}
        elif "operation" in message and perform is not None:
            said = {"run": message["run"], **_performed(message["run"], message["operation"], perform)}
        elif "recovery" in message and recover is not None:
            recovered = recover(Recovery(**message["recovery"]), partial(_call, message["run"]))
            said = {"run": message["run"], "result": recovered._asdict()}
        elif "step" in message and cluster is not None and "concurrent" in capabilities:
            threading.Thread(target=_step_in_thread, args=(cluster, message), daemon=True).start()
            continue
        elif "step" in message and cluster is not None:
            said = {"run": message["run"], **_stepped(cluster, message["step"])}
        else:
            said = {"run": message["run"], "skipped": f"this port supports only {' and '.join(parts)}"}
        _say(said)
    raise EOFError("the oracle exited without sending stop")


def _say(said: dict[str, Any]) -> None:
    with _OUTPUT:
        print(json.dumps(said, separators=(",", ":")), flush=True)


def _step_in_thread(cluster: Cluster, message: dict[str, Any]) -> None:
    try:
        _say({"run": message["run"], **_stepped(cluster, message["step"])})
    except Exception as error:  # noqa: BLE001 - the oracle would otherwise wait for its timeout
        traceback.print_exc()
        _say({"run": message["run"], "error": repr(error)[:1000]})


def _call(run: int, call: dict[str, Any], behind: object = None) -> dict[str, Any]:
    _say({"run": run, "call": call} | ({} if behind is None else {"behind": behind}))
    fx: dict[str, Any] = json.loads(sys.stdin.readline())["fx"]
    return fx


def _performed(run: int, asked: dict[str, Any], perform: Callable[[Operation, Below], Performed]) -> dict[str, Any]:
    try:
        performed = perform(Operation(**asked), partial(_call, run))
    except NotImplementedError as why:
        return {"skipped": str(why)}
    result = {} if performed.result is ... else {"result": performed.result}
    if performed.unflushed is not None:
        result["unflushed"] = performed.unflushed
    return {"result": {"outcome": performed.outcome, **result, "state": performed.state}}


def _answered(asked: dict[str, Any], resolve: Callable[[Question], Answer]) -> dict[str, Any]:
    slots = [None if member is None else Slot(*member) for member in asked["s"]]
    answer = resolve(Question(slots, asked["m"], asked["p"], asked["f"]))
    return {"o": answer.outcome, "F": answer.focus, "e": answer.error, "g": answer.flags}


def _stepped(cluster: Cluster, step: dict[str, Any]) -> dict[str, Any]:
    do = step.pop("do")
    try:
        came = getattr(cluster, do)(**step)
    except (Refused, Unknown) as ended:
        return {"result": {"ended": "refused" if isinstance(ended, Refused) else "unknown"}}
    except NotImplementedError as why:
        return {"skipped": str(why)}
    if do == "get":
        return {"result": {"ended": "read", "content": came}}
    if do == "status":
        return {"result": {"ended": "shown", "nodes": came}}
    return {"result": {"ended": "acknowledged" if do in ("put", "remove") else "done"}}
