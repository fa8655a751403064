"""The store deletes an old image only if it has set that image aside itself."""

import errno
import os
import shutil
from contextlib import closing, nullcontext, suppress
from functools import partial
from itertools import count
from pathlib import Path
from random import Random

import pytest
from click.testing import CliRunner

import hammer2_cluster as h2
from hammer2_cluster.core import host
from hammer2_cluster.storage.device.device import DeviceError
from hammer2_cluster.storage.device.file import FileDevice
from hammer2_cluster.storage.tree import ancestry
from hammer2_cluster.storage.tree.images import newest_header, old_files, retire_image, swap_image
from hammer2_oracle.cli import main
from hammer2_proofs.store.stateful.simulator.contents import first_contents, first_images
from hammer2_proofs.store.stateful.simulator.deployment import Deployment
from hammer2_proofs.store.stateful.simulator.drives import Fuse
from hammer2_proofs.store.stateful.simulator.process import Process
from hammer2_proofs.store.stateful.simulator.scheduler import Killed
from tests.support.network_kit import serving

pytestmark = pytest.mark.slow

opened = partial(h2.open, auto_resync=False)


@pytest.fixture
def store(tmp_path):
    h2.create(tmp_path / "store", size=1 << 20, masters=1, slaves=1, soft_masters=1).close()
    return tmp_path / "store"


def put(store, name):
    with opened(store) as cluster:
        cluster.put(name, b"")


def resync(store):
    with opened(store) as cluster:
        assert all(report.in_step for report in cluster.resync())


def replace(store, node=1):
    with opened(store) as cluster:
        assert all(report.in_step for report in cluster.replace(node))


def begin_to_replace(store):
    inode = (store / "1.img").stat().st_ino

    def stop(_):
        if (store / "1.img").stat().st_ino != inode:
            raise EOFError

    with opened(store) as cluster, pytest.raises(EOFError):
        cluster.replace(1, progress=stop)


def extras(directory):
    return sorted(path.name for path in directory.glob("?.img.*"))


def names_in(image):
    with h2.rescue(image) as files:
        return files.names()


def refuse_to_open(monkeypatch, file, code):
    status = file.stat()

    def refusing(path, *arguments, real=os.open, **options):
        if Path(path).exists() and os.path.samestat(status, Path(path).stat()):
            raise OSError(code, os.strerror(code))
        return real(path, *arguments, **options)

    monkeypatch.setattr(os, "open", refusing)


@pytest.mark.parametrize("is_served", [False, True])
@pytest.mark.parametrize("kind", ["copy", "pending write", "document", "unreadable"])
def test_a_file_of_the_user_stays_with_a_warning(store, kind, is_served, monkeypatch, caplog):
    image, old = store / "2.img", store / "2.img.old"
    backup = image.read_bytes()
    if kind == "pending write":
        with opened(store) as cluster:
            cluster.soft(2).put("draft", b"last copy")
    image.rename(old)
    image.write_bytes(backup)
    if kind == "document":
        old.write_bytes(b"notes")
    if kind == "unreadable":
        refuse_to_open(monkeypatch, old, errno.EACCES)
    before = old.read_bytes()
    with serving(image) if is_served else nullcontext() as address:
        if is_served:
            h2.attach(store, 2, address)
        resync(store)
        replace(store, 2)
    assert (extras(store), old.read_bytes() == before, str(old) in caplog.text) == ([old.name], True, True)


def test_a_hard_link_of_the_user_keeps_the_image_across_a_replacement(store):
    put(store, "thesis")
    (store / "1.img.old").hardlink_to(store / "1.img")
    resync(store)
    replace(store)
    assert (extras(store), len(names_in(store / "1.img.old"))) == (["1.img.old"], 1)


def test_an_image_that_is_renamed_under_its_server_stays(store):
    with serving(store / "1.img") as address:
        h2.attach(store, 1, address)
        put(store, "thesis")
        resync(store)
        (store / "1.img").rename(store / "1.img.old")
        replace(store)
    assert names_in(store / "1.img.old") == ["thesis"]


@pytest.mark.parametrize(("code", "name"), [(errno.EACCES, "1.img"), (errno.EIO, "1.img.unrecognized")])
def test_replace_keeps_an_image_that_it_cannot_open(store, code, name, monkeypatch):
    before = (store / "1.img").read_bytes()
    refuse_to_open(monkeypatch, store / "1.img", code)
    with pytest.raises(h2.StoreError) if code == errno.EACCES else nullcontext():
        replace(store)
    assert (store / name).read_bytes() == before


def test_the_replacement_of_a_node_that_has_outlasted_the_list_leaves_nothing(store, monkeypatch, caplog):
    monkeypatch.setattr(ancestry, "MAX_SESSIONS", 1)
    put(store, "first")
    resync(store)
    for name in "abc":
        put(store, name)
    with opened(store) as cluster:
        cluster.soft(2).put("draft", b"")
    replace(store)
    assert (extras(store), caplog.text) == ([], "")


def test_a_second_replacement_keeps_the_image_that_the_first_has_filled(store):
    begin_to_replace(store)
    with opened(store) as cluster:
        cluster.put("thesis", b"")
        cluster.soft(2).merge()  # fills the slave too, without an audit
    put(store, "later")
    begin_to_replace(store)
    assert (extras(store), names_in(store / "1.img.old")) == (["1.img.old", "1.img.old.owned"], ["thesis"])
    resync(store)
    assert not extras(store)


def damage(image, text):
    image.write_bytes(image.read_bytes().replace(text, text.upper()))


@pytest.mark.parametrize(("is_served", "is_in_old_image"), [(False, True), (True, True), (False, False)])
def test_a_second_replacement_spares_the_last_copy_of_a_lost_file(store, is_served, is_in_old_image):
    with opened(store) as cluster:
        cluster.put("thesis", b"precious" * 200)
    resync(store)
    for node in (0, 2) if is_in_old_image else (0, 1, 2):
        damage(store / f"{node}.img", b"precious")
    swap_image(store / "1.img", 1, 1 << 20, header_of(store / "0.img"))
    with serving(store / "1.img") if is_served else nullcontext() as address:
        if is_served:
            h2.attach(store, 1, address)
        with opened(store) as cluster:
            cluster.soft(2).merge()  # fills the slave too, without a scrub
        begin_to_replace(store)
    if is_in_old_image:
        with h2.rescue(store / "1.img.old") as image:
            assert image.get("thesis") == b"precious" * 200
    else:
        assert extras(store) == ["1.img.old", "1.img.old.owned"]


def header_of(image):
    with closing(FileDevice(image)) as device:
        return newest_header(device)


def test_the_image_of_a_store_without_writes_is_kept(store):
    with opened(store) as cluster:
        cluster.soft(2).put("draft", b"")
    swap_image(store / "2.img", 2, 1 << 20, header_of(store / "0.img"))
    assert names_in(store / "2.img.old") == ["draft"]


def rescued(store):
    """Return the file that ``rescue --old`` says it reads, and the names in it."""
    result = CliRunner().invoke(main, ["store", "rescue", str(store), "1", "--old"])
    assert result.exit_code == 0, result.output
    return Path(result.stderr.splitlines()[0].split()[-1]).name, result.stdout.split()[1::2]


@pytest.mark.parametrize("state", ["as it is", "copied elsewhere", "without records"])
@pytest.mark.parametrize("other", ["earlier copy", "document", "image of another node"])
def test_rescue_reads_and_names_the_image_that_replace_has_kept(store, other, state):
    old = store / "1.img.old"
    old.write_bytes(b"notes" if other == "document" else (store / "1.img").read_bytes())
    put(store, "thesis")
    resync(store)
    begin_to_replace(store)
    if other == "image of another node":
        put(store, "later")
        shutil.copy(store / "0.img", old)
    if state == "copied elsewhere":
        store = shutil.copytree(store, store.with_name("copy"))
    elif state == "without records":
        (store / "1.img.old+.owned").unlink()
    assert rescued(store) == ("1.img.old+", ["thesis"])


@pytest.mark.parametrize("first_release", ["0.9.0", "0.10.0"])
def test_an_unfilled_image_that_an_earlier_release_has_set_aside_is_skipped_and_removed(store, first_release):
    put(store, "thesis")
    resync(store)
    begin_to_replace(store)
    if first_release == "0.9.0":
        (store / "1.img.old.owned").unlink()
    before = extras(store)
    status = shutil.copy(store / "1.img", store / "1.img.old+").stat()
    (store / "1.img.old+.owned").write_text(f"{status.st_ino} {status.st_size} {status.st_mtime_ns} \n")
    assert rescued(store) == ("1.img.old", ["thesis"])
    begin_to_replace(store)
    assert extras(store) == before
    resync(store)
    assert extras(store) == (before if first_release == "0.9.0" else [])


@pytest.mark.parametrize("is_linked", [False, True])
@pytest.mark.parametrize("code", [errno.EEXIST, errno.EPERM])
def test_a_file_that_takes_the_name_at_the_last_moment_stays(store, code, is_linked, monkeypatch):
    image = store / "1.img"
    if is_linked:
        image = image.rename(store.parent / "1.img")
        (store / "1.img").symlink_to(image)
    document = image.with_name("1.img.old")

    def refuse(*_):
        if not document.exists():
            document.write_bytes(b"notes")
            raise OSError(code, os.strerror(code))
        raise OSError(errno.EPERM, "no hard links")

    monkeypatch.setattr(os, "link", refuse)
    replace(store)
    assert document.read_bytes() == b"notes"
    assert extras(store) + extras(store.parent) == ["1.img.old"]


def test_a_record_gets_the_owner_and_mode_of_its_image(store):
    image = store / "1.img"
    image.chmod(0o660)
    owner = (os.getuid(), os.getgid()) if os.geteuid() else (1234, 5678)
    os.chown(image, *owner)
    begin_to_replace(store)
    status = (store / "1.img.old.owned").stat()
    assert (status.st_uid, status.st_gid, status.st_mode & 0o777) == (*owner, 0o660)


@pytest.mark.parametrize("state", ["missing", "unreadable", "unreadable text", "different"])
def test_the_warning_gives_the_state_of_the_record(store, state, monkeypatch, caplog):
    begin_to_replace(store)
    record = store / "1.img.old.owned"
    if state == "missing":
        record.unlink()
    elif state == "unreadable":
        refuse_to_open(monkeypatch, record, errno.EACCES)
    elif state == "unreadable text":
        record.write_text("notes\n")
    else:
        os.utime(store / "1.img.old", ns=(0, 1))
    resync(store)
    assert f"is {state.split()[0]}" in caplog.text


@pytest.mark.parametrize("text", ["", "1 2 3 \n", "notes", "1 2 3 go\n"])
@pytest.mark.parametrize("names", [["1.img.old.owned"], ["1.img.old", "1.img.old.owned"]])
def test_a_file_with_the_name_of_a_record_stays_unless_a_crash_can_have_left_it(store, text, names):
    for name in names:
        (store / name).touch()
    (store / "1.img.old.owned").write_text(text)
    replace(store)
    assert extras(store) == ([] if text in ("", "1 2 3 \n") else names)


@pytest.mark.parametrize("change", ["overwritten", "exchanged", "archived", "torn record", "FIFO", "earlier release"])
def test_an_old_image_that_no_longer_fits_a_record_stays(store, change, caplog):
    begin_to_replace(store)
    old, record = store / "1.img.old", store / "1.img.old.owned"
    if change == "overwritten":
        shutil.copy(store / "2.img", old)
        os.utime(old, ns=(0, 1))  # the clock may be coarse
    elif change == "exchanged":
        shutil.copy2(old, store / "copy").replace(old)
    elif change == "archived":
        old.symlink_to(old.rename(store.parent / "archive.old"))
    elif change == "torn record":
        record.write_bytes(record.read_bytes()[:-1])
    else:
        record.unlink()
    if change == "FIFO":
        os.mkfifo(record)
    resync(store)
    assert (old.exists(), str(old) in caplog.text) == (True, True)
    old.unlink()
    resync(store)
    assert extras(store) == ([record.name] if change == "torn record" else [])  # it could be a user's file


def test_an_old_image_that_is_linked_back_into_service_stays(store):
    begin_to_replace(store)
    (store / "1.img").unlink()
    (store / "1.img").symlink_to("1.img.old")
    retire_image(store / "1.img")
    assert (store / "1.img").exists()


def test_a_restore_during_a_replacement_spares_the_old_image(store):
    backup = {path: path.read_bytes() for path in store.glob("?.img")}
    put(store, "thesis")
    resync(store)
    begin_to_replace(store)
    for path, content in backup.items():
        path.write_bytes(content)
    (store / "receipt").unlink()
    resync(store)
    assert (extras(store), names_in(store / "1.img.old")) == (["1.img.old"], ["thesis"])


def test_an_old_image_stays_until_its_successor_can_be_compared_with_it(store, monkeypatch, caplog):
    begin_to_replace(store)
    with monkeypatch.context() as patch:
        refuse_to_open(patch, store / "1.img", errno.EIO)
        retire_image(store / "1.img")
    assert (extras(store), len(caplog.records)) == (["1.img.old", "1.img.old.owned"], 1)
    resync(store)
    assert not extras(store)


def test_a_replacement_ends_where_a_lock_forbids_a_second_reader(store):
    def locked(path):
        raise DeviceError(f"{path}: Permission denied")

    begin_to_replace(store)
    retire_image(store / "1.img", locked)
    assert not extras(store)


@pytest.fixture
def _names_draw_power(monkeypatch):
    """Let the simulation's fuse also blow at each change of a name, and at each sync of a directory or a record."""

    def drawing_power(real):
        def call(*arguments, **options):
            if isinstance(process := host.current(), Process):
                if process.is_dead:
                    raise Killed
                process._draw_power(concerns_header=False)  # noqa: SLF001 - a further point for the fuse
            return real(*arguments, **options)

        return call

    for name in "link", "symlink", "replace", "unlink":
        monkeypatch.setattr(os, name, drawing_power(getattr(os, name)))
    monkeypatch.setattr(Process, "sync", drawing_power(Process.sync))


def has_the_first_files(image):
    with suppress(h2.ClusterError), h2.rescue(image) as files:
        return {("", name): files.get(name) for name in files.names()} == first_contents(crowded=False)
    return False


def crashes_and_recovers(site, step, variant, remedy):
    """Cut the power at one step of a replacement. Return False if it has fewer steps."""
    store, image = site.directory(0), site._path(1)  # noqa: SLF001 - the files are the subject
    disk = store.parent / "disk"
    disk.mkdir()
    site.kill_client(0)
    if variant == "linked":
        image.symlink_to(image.rename(disk / "1.img"))
    documents = [image.with_name("1.img.old")] if variant == "name taken" else []
    for document in documents:
        document.write_bytes(b"notes")
    site.drives.fuse = Fuse(step, counts_only_headers=False, blow=lambda _: site.cut_power())
    site.perform(partial(replace, store))
    has_crashed = site.drives.fuse is None
    site.cut_power()
    assert site.perform(lambda: any(map(has_the_first_files, image.parent.glob("1.img*"))))
    site.start_nodes()
    site.perform(partial(remedy, store))
    site.cut_power()
    assert site.perform(partial(has_the_first_files, image))
    assert {*extras(image.parent), *extras(disk)} - {"1.img.replacement"} == {path.name for path in documents}
    assert all(document.read_bytes() == b"notes" for document in documents)
    return has_crashed


@pytest.mark.usefixtures("_names_draw_power")
@pytest.mark.parametrize(
    ("nodes", "variant", "remedy", "layout"),
    [
        ((1, 1), "name taken", resync, "local"),
        pytest.param((1, 1), "linked", resync, "network", marks=pytest.mark.long),
        pytest.param((3, 0), "name taken", replace, "local", marks=pytest.mark.long),
        pytest.param((3, 0), "linked", replace, "network", marks=pytest.mark.long),
    ],
)
def test_a_crash_at_any_step_of_replace_loses_no_image_and_leaves_no_old_one(nodes, variant, remedy, layout):
    for step in count():
        print(f"step {step}")
        with closing(Deployment(first_images(*nodes, False), layout, Random(step), auto_resync=False)) as site:
            if not crashes_and_recovers(site, step, variant, remedy):
                break
    assert step > 20


class CtrlC:
    """Interrupts a command at one of its waits or syncs, or just before or after a change of a name."""

    def __init__(self, monkeypatch, *, has_links):
        self.thread, self.steps_left = None, 0
        if not has_links:
            monkeypatch.setattr(os, "link", self._refuse)
        for owner, names in (os, ("link", "symlink", "replace", "unlink")), (Process, ("sync", "block")):
            for name in names:
                monkeypatch.setattr(owner, name, self._with_steps(getattr(owner, name), both_sides=owner is os))

    def _refuse(self, *_):
        raise OSError(errno.EPERM, "no hard links")

    def _with_steps(self, real, both_sides):
        def call(*arguments, **options):
            self._step()
            result = real(*arguments, **options)
            if both_sides:
                self._step()
            return result

        return call

    def _step(self):
        if isinstance(process := host.current(), Process) and self.thread and process.scheduler.running is self.thread:
            self.steps_left -= 1
            if self.steps_left == -1:
                raise KeyboardInterrupt

    def replace(self, store, step):
        """Return whether the replacement had so many steps."""
        with opened(store) as cluster, suppress(KeyboardInterrupt):
            self.thread, self.steps_left = host.current().scheduler.running, step
            try:
                cluster.replace(1)
            finally:
                self.thread = None
        return self.steps_left < 0


def files_of(image):
    with suppress(h2.ClusterError):
        return {*names_in(image)}
    return set()


def is_interrupted_repeatedly(site, ctrl_c, steps):
    """Interrupt a replacement at each of these steps, with a write in between. Return whether the first step exists."""
    store, image = site.directory(0), site._path(1)  # noqa: SLF001 - the files are the subject
    site.kill_client(0)
    (document := image.with_name("1.img.old")).write_bytes(b"notes")

    def best_files():
        for node in site.served:  # a server locks its image
            site.stop_node(node, loses_power=False)
        files = site.perform(lambda: files_of(image) or files_of(old_files(image)[0]))
        site.start_nodes()
        return files

    outcomes = []
    for number, step in enumerate(steps):
        held = best_files()
        outcomes.append(site.perform(partial(ctrl_c.replace, store, step)))
        assert best_files() >= held > set(), "the node has lost a write"
        paths = {path for path in image.parent.glob("1.img*") if path != document and path.suffix != ".owned"}
        assert len({path.stat().st_ino for path in paths if path.stat().st_size}) <= 2, "the node has three images"
        site.perform(partial(put, store, f"write {number}"))
    site.perform(partial(replace, store))
    assert (extras(image.parent), document.read_bytes()) == ([document.name], b"notes")
    return outcomes[0]


@pytest.mark.long
@pytest.mark.parametrize(
    ("nodes", "has_links", "layout", "stride"),
    [((1, 1), False, "local", 1), ((3, 0), True, "local", 5), ((1, 1), False, "network", 7)],
    ids=["slave", "master", "served"],
)
def test_ctrl_c_at_any_steps_of_a_repeated_replace_leaves_two_images(nodes, has_links, layout, stride, monkeypatch):
    ctrl_c = CtrlC(monkeypatch, has_links=has_links)
    for step in count(0, stride):
        steps = step, step, Random(step).randint(0, 2 * step)
        print(f"steps {steps}")
        with closing(Deployment(first_images(*nodes, False), layout, Random(step), auto_resync=False)) as site:
            if not is_interrupted_repeatedly(site, ctrl_c, steps):
                break
    assert step > 20
