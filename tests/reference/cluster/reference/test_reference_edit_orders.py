"""Any order of edits through two clusters is committed on each node in sync, unless it breaks the rule for edits."""

from random import Random

import pytest
from icontract import ViolationError

from hammer2_cluster.reference import ReferenceCluster
from hammer2_cluster.reference import operations as op

pytestmark = pytest.mark.slow
TEXTS = [b"old", b"new", b"nod"]
SEEDS = [*range(150), 433, 542, 565, 657]
"""The single seeds give rare orders, which were once refused or left different data on the nodes."""
REFUSED = [4, 24, 26, 27, 33, 82, 95, 122, 125, 128, 134, 136, 142, 565]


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
        return {self.cluster.entries(node).get(self.name) for node in in_sync}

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
        self.lock.call(op.snapshot, self.lock.cluster, "kept")

    def crash(self, _file):
        if len(self.cluster.mounted_nodes) > 2:
            self.end_the_reader(None)
            self.cluster.fail(self.dice.randrange(2))

    def end_the_reader(self, _file):
        if self.reader:
            self.reader.rollback()


@pytest.fixture
def editor(seed):
    dice = Random(seed)
    with ReferenceCluster(dice.choice([1, 3, 3, 3]), links=dice.random() < 0.25) as cluster:
        yield Editor(cluster, dice)


@pytest.mark.parametrize("seed", [seed for seed in SEEDS if seed not in REFUSED])
def test_the_last_edit_is_on_each_node_in_sync(editor):
    assert editor.run() == {editor.text}


@pytest.mark.parametrize("seed", REFUSED)
def test_an_edit_that_would_be_lost_is_refused(editor):
    with pytest.raises(ViolationError):
        editor.run()
