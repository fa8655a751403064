"""Either side is restored at random, between random writes, snapshots and merges. The disks are the judge."""

import itertools
import logging
import re
from contextlib import suppress
from random import Random
from unittest.mock import AsyncMock

import pytest

import hammer2_cluster as h2
from hammer2_cluster.replication.engine import Engine
from hammer2_cluster.replication.resynchronization import resync
from hammer2_cluster.replication.state.numbering import zero_sequence
from hammer2_cluster.storage.files.kept import PREFIX
from hammer2_cluster.storage.files.view import View
from hammer2_cluster.storage.tree import ancestry
from hammer2_cluster.store.api.client.connection import Connection
from hammer2_cluster.store.api.storage.media import Devices
from tests.support.soft_kit import MASTERS, SOFT_MASTER, copy_of, new_disks, seeded_host, view_of

pytestmark = pytest.mark.slow

NAMES = ("a", "b", "c")
STEPS = 30
KEPT_TREE = re.compile(PREFIX + rb"(\d+)\+*")
ONE_CONTENT = "one tid names two contents"
LAST_COPY = "the last copy is destroyed"


def files_in(view, label=None, kind=View):
    """Read a live tree or a snapshot. The default ``kind`` leaves pending writes out."""
    files = {}
    for name in kind.listing(view, label).sizes:
        file = kind.find(view, name, label)
        files[name.decode()] = view.part_of(file, 0, view.size_of(file))
    return files


class Survey:
    """The contents of one disk."""

    def __init__(self, disk):
        view = view_of(disk)
        self.tid = view.tid
        self.live = files_in(view)
        self.shown = files_in(view, kind=type(view))
        snapshots = view.catalog.snapshots.values()
        self.snapshots = {label: files_in(view, label) for label, copies in snapshots if copies}
        trees = self.live, self.shown, *self.snapshots.values()
        self.contents = {content for tree in trees for content in tree.values()}


class Run:
    """One history. Every write has a content of its own, and every command opens the store anew."""

    def __init__(self, seed):
        self.random = Random(seed)
        self.disks = new_disks()[: SOFT_MASTER + 1]
        self.surveys = [*map(Survey, self.disks)]
        self.backups = {side: [[copy_of(self.disks[node]) for node in side]] for side in (MASTERS, (SOFT_MASTER,))}
        self.numbers = itertools.count()
        self.versions = {}
        """The files that each tid has ever named."""
        self.given_up = set()
        """The contents that a user has replaced or removed."""
        self.log = []

    def step(self):
        commands = {
            self.put: 8,
            self.remove: 1,
            self.snapshot: 1,
            self.soft_put: 4,
            self.soft_remove: 1,
            self.merge: 4,
            self.resync: 1,
            self.replace: 1,
        }
        choice = self.random.random()
        side = self.random.choice([MASTERS, MASTERS, (SOFT_MASTER,)])
        if choice < 0.1:
            self.log.append(f"back up {side}")
            self.backups[side].append([copy_of(self.disks[node]) for node in side])
        elif choice < 0.25:
            self.log.append(f"restore {side}")
            for node, backup in zip(side, self.random.choice(self.backups[side]), strict=True):
                self.disks[node] = copy_of(backup)
            self.surveys = [*map(Survey, self.disks)]
        else:
            self.run(*self.random.choices([*commands], [*commands.values()]))

    def run(self, command):
        is_away = command in (self.put, self.remove, self.snapshot) and self.random.random() < 0.5
        name, auto_resync = self.random.choice(NAMES), self.random.random() < 0.7
        self.log.append(f"{command.__name__} {name}: {is_away=}, {auto_resync=}")
        media = Devices([*self.disks[:SOFT_MASTER], None if is_away else self.disks[SOFT_MASTER]])
        with (
            suppress(h2.DivergedError, h2.NotFoundError, h2.StoreError),
            h2.Cluster(Connection(media), auto_resync=auto_resync) as cluster,
        ):
            command(cluster, name)
        self.disks[SOFT_MASTER] = media.devices[SOFT_MASTER] or self.disks[SOFT_MASTER]
        before, self.surveys = self.surveys, [*map(Survey, self.disks)]
        self.check_tids()
        self.check_copies(before)

    def put(self, cluster, name):
        cluster.put(name, b"online %d" % next(self.numbers))
        self.given_up.add(self.surveys[0].live.get(name))

    def remove(self, cluster, name):
        cluster.remove(name)
        self.given_up.add(self.surveys[0].live.get(name))

    def snapshot(self, cluster, _):
        cluster.snapshot(f"snapshot {next(self.numbers)}")

    def soft_put(self, cluster, name):
        cluster.soft(SOFT_MASTER).put(name, b"soft %d" % next(self.numbers))
        self.given_up.add(self.surveys[SOFT_MASTER].shown.get(name))

    def soft_remove(self, cluster, name):
        cluster.soft(SOFT_MASTER).remove(name)
        self.given_up.add(self.surveys[SOFT_MASTER].shown.get(name))

    def merge(self, cluster, _):
        cluster.soft(SOFT_MASTER).merge()

    def resync(self, cluster, _):
        cluster.resync()

    def replace(self, cluster, _):
        cluster.replace(SOFT_MASTER)

    def check_tids(self):
        for survey in self.surveys:
            kept = [(KEPT_TREE.fullmatch(label), files) for label, files in survey.snapshots.items()]
            named = [(int(label[1]), files) for label, files in kept if label]
            for tid, files in (survey.tid, survey.live), *named:
                assert self.versions.setdefault(tid, files) == files, (ONE_CONTENT, self.log)

    def check_copies(self, before):
        def contents(surveys):
            return {content for survey in surveys for content in survey.contents}

        lost = contents(before) - contents(self.surveys) - self.given_up
        assert not lost, (LAST_COPY, lost, self.log)


def run_histories(seeds):
    logging.disable()
    try:
        for seed in seeds:
            print(f"seed {seed}")
            with seeded_host(seed):
                run = Run(seed)
                for _ in range(STEPS):
                    run.step()
    finally:
        logging.disable(logging.NOTSET)


@pytest.mark.parametrize("seeds", [range(8), pytest.param(range(8, 200), marks=pytest.mark.long)], ids=["few", "many"])
def test_a_tid_names_one_content_and_no_command_destroys_a_last_copy(seeds):
    run_histories(seeds)


def test_reused_tids_are_found(monkeypatch):
    monkeypatch.setattr(Engine, "_first_sequence", staticmethod(zero_sequence))
    with pytest.raises(AssertionError, match=ONE_CONTENT):
        run_histories(range(8))


def test_a_follower_without_a_receipt_is_found(monkeypatch):
    monkeypatch.setattr(resync, "write_receipt", AsyncMock())
    with pytest.raises(AssertionError, match=LAST_COPY):
        run_histories(range(8))


def test_a_higher_tid_that_is_taken_for_a_descendant_is_found(monkeypatch):
    monkeypatch.setattr(ancestry, "may_overwrite", lambda *_: True)
    with pytest.raises(AssertionError, match=LAST_COPY):
        run_histories(range(8))
