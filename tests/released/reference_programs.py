"""Seeded programs that use only the public names of the reference cluster, so that every release can run them.

To pin a release, run this file with its packages on the path: python reference_programs.py FOLDER/reference.json.xz
"""

import json
import lzma
import sys
from functools import partial
from pathlib import Path
from random import Random

from hammer2_cluster import reference
from hammer2_cluster.reference import operations as op

NAMES = [b"file", b"file", b"a", b"b"]
TEXTS = [b"old", b"new", b"nod"]
SEEDS_OF_HISTORIES = [*range(60), 342]
SEEDS_OF_EDITS = [*range(150), 433, 542, 565, 657]
"""The single seeds show rare differences between releases."""
RIGHT = "committed on each node in sync"


def result_of(call):
    try:
        return call()
    except Exception as error:  # noqa: BLE001 - any error is a result
        return type(error).__name__


# ---- locks, failures and resyncs


def calls_of_a_node(cluster, dice, has_links):
    node = dice.randrange(len(cluster.nodes))
    state = cluster.nodes[node].state
    if state == "failed":
        return [partial(cluster.reconnect, node)]
    calls = [partial(cluster.resync, node, halfway=dice.random() < 0.2)] * (3 if state == "in sync" else 12)
    calls += [partial(cluster.fail, node), partial(cluster.fail, node, during=str(dice.choice(list(reference.Phase))))]
    if has_links:
        calls.append(partial(cluster.cut, node, after=dice.randrange(40)))
    if dice.random() < 0.3:
        calls.append(partial(cluster.restart))
    return calls


def snapshot(lock, *, label):
    return int(lock.call(op.snapshot, lock.cluster, label))


def calls_of_a_client(cluster, dice):
    client, name, data = dice.choice([0, 0, 1]), dice.choice(NAMES), dice.choice([b"", *TEXTS])
    lock = next((lock for lock in (*cluster.locks, *cluster.soft_locks) if lock.client == client), None)
    if lock is None:
        shared, queue = dice.random() < 0.25, dice.random() < 0.3
        calls = [partial(take, client, shared=shared, queue=queue) for take in (cluster.lock, cluster.lock_directory)]
        for number, node in enumerate(cluster.nodes):
            if node.type.name == "SOFT_MASTER":
                calls += [
                    partial(cluster.lock, client, shared=shared, soft=number),
                    partial(cluster.merge, number, client),
                ]
        return [*calls, *calls, partial(cluster.lock_read_only, client, name=name, queue=queue)]
    endings = [partial(lock.unlock)] * 3 + [partial(lock.rollback)]
    if not isinstance(lock, reference.LockedDirectory):
        return [*endings, partial(getattr, lock, "data"), *[partial(lock.modify, data)] * 4]
    return [
        *endings,
        partial(lock.entries),
        partial(lock.create, dice.choice(NAMES[2:]), data),
        partial(lock.modify, name, data),
        partial(lock.delete, name),
        partial(lock.rename, name, dice.choice(NAMES)),
        partial(snapshot, lock, label=name.decode()),
    ]


def history(seed):
    """Return each call of a program with its result, and all that the cluster shows after it."""
    dice = Random(seed)
    has_links = dice.random() < 0.25
    others = {dice.choice(["slaves", "caches", "soft_masters"]): dice.choice([0, 1, 1])}
    semantics = "original" if dice.random() < 0.15 else "repaired"
    steps = []
    with reference.ReferenceCluster(
        dice.choice([1, 2, 3, 3, 3, 5]), links=has_links, semantics=semantics, **others
    ) as cluster:
        for _ in range(40):
            calls = (
                calls_of_a_node(cluster, dice, has_links) if dice.random() < 0.3 else calls_of_a_client(cluster, dice)
            )
            call = dice.choice(calls)
            step = {"call": (call.func.__name__, call.args, call.keywords), "result": result_of(call)}
            step["locks"] = [(lock, lock.focus) for lock in (*cluster.locks, *cluster.soft_locks)]
            for number, node in enumerate(cluster.nodes):
                step[f"node {number}"] = (
                    node,
                    cluster.entries(number),
                    cluster.snapshots(number),
                    cluster.pending(number),
                )
            steps.append({part: repr(value) for part, value in step.items()})
    return steps


# ---- orders of edits


class Editor:
    """Edits the file through two clusters. Each step is a method that takes one of them."""

    STEPS = (*["edit"] * 6, "modsync", "relock", "resize", "overwrite", "rename", "snapshot", "crash", "end_the_reader")

    def __init__(self, cluster, dice):
        self.cluster, self.dice = cluster, dice
        self.name, self.text = b"file", b"old"
        with cluster.lock() as file:
            file.modify(self.text)
        self.reader = cluster.lock_read_only(1) if len(cluster.nodes) > 1 and dice.random() < 0.5 else None
        self.lock = cluster.lock_directory()
        self.edited = []

    def run(self):
        files = [self.find()[1]]
        if self.dice.random() < 0.5:
            self.end_the_reader(None)
        files.append(self.find()[1])
        for _ in range(self.dice.randrange(3, 9)):
            getattr(self, self.dice.choice(self.STEPS))(self.dice.choice(files))
        if self.edited and self.dice.random() < 0.75:
            self.modsync(self.edited[-1])
        self.lock.unlock()
        self.end_the_reader(None)
        in_sync = [number for number, node in enumerate(self.cluster.nodes) if node.state == "in sync"]
        return RIGHT if {self.cluster.entries(node).get(self.name) for node in in_sync} == {self.text} else "wrong data"

    def find(self):
        parent, key = self.lock.call(op.lookup_init, self.lock.cluster, 0), op.dirhash(self.name)
        return parent, self.lock.call(op.lookup, parent, 0, key, key, op.Lookup.ALWAYS)[0]

    def edit(self, file):
        self.lock.call(op.modify, file, 0)
        self.lock.call(op.wdata, file).data[512:515] = self.text = self.dice.choice(TEXTS)
        self.edited.append(file)

    def modsync(self, file):
        if file in self.edited:
            self.lock.call(op.modsync, file)

    def relock(self, file):
        self.lock.call(op.ref, file)
        self.lock.call(op.unlock, file)
        self.lock.call(op.lock, file, op.Resolve.ALWAYS)

    def resize(self, file):
        self.lock.call(op.resize, None, self.find()[0], file, self.dice.choice([10, 11, 12]), 0)

    def overwrite(self, _file):
        self.text = self.dice.choice(TEXTS)
        self.lock.modify(self.name, self.text)

    def rename(self, _file):
        self.lock.rename(self.name, self.name + b"+")
        self.name += b"+"

    def snapshot(self, _file):
        snapshot(self.lock, label="kept")

    def crash(self, _file):
        if len(self.cluster.mounted_nodes) > 2:
            self.end_the_reader(None)
            self.cluster.fail(self.dice.randrange(2))

    def end_the_reader(self, _file):
        if self.reader:
            self.reader.rollback()


def edits(seed):
    """Return how an order of edits ends."""
    dice = Random(seed)
    with reference.ReferenceCluster(dice.choice([1, 3, 3, 3]), links=dice.random() < 0.25) as cluster:
        return result_of(Editor(cluster, dice).run)


if __name__ == "__main__":
    results = {
        "histories": {seed: history(seed) for seed in SEEDS_OF_HISTORIES},
        "edits": {seed: edits(seed) for seed in SEEDS_OF_EDITS},
    }
    Path(sys.argv[1]).write_bytes(lzma.compress(json.dumps(results).encode()))
