"""Devices store blocks, reject invalid ones, and fail exactly as injected."""

import errno
import fcntl
import os
import random
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st

from hammer2_cluster.core.waiting import NeverWaits, WouldWaitError, at_once
from hammer2_cluster.storage.device.crash import Sync, Torn, Write, apply, random_losses, whole
from hammer2_cluster.storage.device.device import (
    BusyError,
    Device,
    DeviceError,
    DisconnectedError,
    FullError,
    OutOfBoundsError,
    ReadError,
    WriteError,
)
from hammer2_cluster.storage.device.faults import EVERYWHERE, Fault, FaultyDevice, Kind
from hammer2_cluster.storage.device.file import FileDevice
from hammer2_cluster.storage.device.memory import MemoryDevice
from tests.support.journal import JournalingDevice, all_losses, cut
from tests.support.nfs import lock_as_on_nfs
from tests.support.waiting import DEADLINE_SECONDS

SIZE = 1 << 18
A, B = b"a" * 1024, b"b" * 1024

Maker = Callable[[], Device]


@pytest.fixture(params=["memory", "file", "faulty", "journaling"])
def device(request: pytest.FixtureRequest, tmp_path: Path) -> Iterator[Device]:
    makers: dict[str, Maker] = {
        "memory": lambda: MemoryDevice(SIZE),
        "file": lambda: FileDevice.make(tmp_path / "image", SIZE),
        "faulty": lambda: FaultyDevice(MemoryDevice(SIZE)),
        "journaling": lambda: JournalingDevice(MemoryDevice(SIZE), bytes(SIZE)),
    }
    made = makers[request.param]()
    yield made
    made.close()


def test_device_starts_zeroed_and_keeps_writes(device: Device) -> None:
    assert device.size == SIZE
    assert at_once(device.read(0, 65536)) == bytes(65536)
    chance = random.Random(1)
    expected = bytearray(SIZE)
    for _ in range(50):
        length = 1024 << chance.randrange(7)
        offset = chance.randrange(SIZE // length) * length
        data = chance.randbytes(length)
        at_once(device.write(offset, data))
        expected[offset : offset + length] = data
    at_once(device.sync())
    for offset in range(0, SIZE, 65536):
        assert at_once(device.read(offset, 65536)) == expected[offset : offset + 65536]


@pytest.mark.parametrize(
    ("offset", "length"),
    [(0, 512), (0, 1025), (0, 131072), (1024, 2048), (-1024, 1024), (SIZE, 1024), (SIZE - 1024, 2048)],
)
def test_device_rejects_invalid_blocks(device: Device, offset: int, length: int) -> None:
    with pytest.raises(OutOfBoundsError):
        at_once(device.read(offset, length))
    with pytest.raises(OutOfBoundsError):
        at_once(device.write(offset, bytes(length)))
    for at in range(0, SIZE, 65536):
        assert at_once(device.read(at, 65536)) == bytes(65536)


def test_a_file_keeps_its_content_when_it_is_opened_again(tmp_path: Path) -> None:
    first = FileDevice.make(tmp_path / "image", SIZE)
    at_once(first.write(4096, A))
    at_once(first.sync())
    first.close()
    again = FileDevice(tmp_path / "image")
    assert at_once(again.read(4096, 1024)) == A
    again.close()


def test_a_file_has_one_user_at_a_time(tmp_path: Path) -> None:
    first = FileDevice.make(tmp_path / "image", SIZE)
    with pytest.raises(BusyError, match="in use by another process"):
        FileDevice(tmp_path / "image")
    first.close()
    FileDevice(tmp_path / "image").close()


@pytest.mark.parametrize("first_writes", [False, True])
def test_on_nfs_a_reader_and_a_writer_exclude_each_other(tmp_path, monkeypatch, first_writes):
    lock_as_on_nfs(monkeypatch)
    FileDevice.make(tmp_path / "image", SIZE).close()
    first = FileDevice(tmp_path / "image", writable=first_writes)
    with pytest.raises(BusyError):
        FileDevice(tmp_path / "image", writable=not first_writes)
    first.close()
    FileDevice(tmp_path / "image", writable=not first_writes).close()


def test_lock_error_is_not_reported_as_in_use(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    def flock(_file: int, _how: int) -> None:
        raise OSError(errno.ENOLCK, os.strerror(errno.ENOLCK))

    FileDevice.make(tmp_path / "image", SIZE).close()
    monkeypatch.setattr(fcntl, "flock", flock)
    with pytest.raises(DeviceError, match="image: cannot be locked: No locks available") as caught:
        FileDevice(tmp_path / "image")
    assert not isinstance(caught.value, BusyError)


def test_missing_truncated_or_existing_file_gets_a_one_line_error(tmp_path: Path) -> None:
    path = tmp_path / "image"
    with pytest.raises(DeviceError, match="image: No such file or directory"):
        FileDevice(path)
    path.write_bytes(bytes(65535))
    with pytest.raises(DeviceError, match=r"65535 bytes, expected a multiple of 65536: truncated\?"):
        FileDevice(path)
    with pytest.raises(DeviceError, match="File exists"):
        FileDevice.make(path, SIZE)
    with path.open("r+b") as file:  # a refused file stays unlocked
        fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)


def test_file_sync_reaches_the_medium_or_raises(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Durability cannot be observed here, but the system calls can."""
    device = FileDevice.make(tmp_path / "image", SIZE)
    synced: list[bytes] = []

    def fdatasync(file: int) -> None:
        assert os.path.samestat(os.fstat(file), (tmp_path / "image").stat())
        synced.append(os.pread(file, 1024, 0))

    monkeypatch.setattr(os, "fdatasync", fdatasync)
    at_once(device.write(0, A))
    assert synced == []
    at_once(device.sync())
    assert synced == [A]
    for number, kind in ((errno.EIO, WriteError), (errno.ENOSPC, FullError)):

        def fails(_file: int, number: int = number) -> None:
            raise OSError(number, os.strerror(number))

        monkeypatch.setattr(os, "fdatasync", fails)
        with pytest.raises(kind, match=f"image: sync: {os.strerror(number)}"):
            at_once(device.sync())


def test_short_write_is_continued_until_the_system_reports_the_error(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    device = FileDevice.make(tmp_path / "image", SIZE)
    system_pwrite, room = os.pwrite, 1024 + 700

    def pwrite(file: int, data: bytes, offset: int) -> int:
        nonlocal room
        if not room:
            raise OSError(errno.ENOSPC, os.strerror(errno.ENOSPC))
        written = system_pwrite(file, data[: min(room, 400)], offset)
        room -= written
        return written

    monkeypatch.setattr(os, "pwrite", pwrite)
    at_once(device.write(1024, A))
    assert at_once(device.read(1024, 1024)) == A
    with pytest.raises(FullError, match="No space left"):
        at_once(device.write(2048, A))


def test_read_only_file_rejects_writes(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    path = tmp_path / "image"
    path.write_bytes(A + bytes(SIZE - 1024))
    system_open = os.open

    def read_only(path: Path, flags: int, mode: int = 0o777) -> int:
        if flags & (os.O_RDWR | os.O_WRONLY):
            raise PermissionError(errno.EACCES, os.strerror(errno.EACCES))
        return system_open(path, flags, mode)

    monkeypatch.setattr(os, "open", read_only)  # simulated, because root may always write
    with pytest.raises(DeviceError, match="image: Permission denied"):
        FileDevice(path)
    device = FileDevice(path, writable=False)
    assert at_once(device.read(0, 1024)) == A
    with pytest.raises(WriteError, match="image: it is read-only"):
        at_once(device.write(1024, B))
    with pytest.raises(BusyError):
        FileDevice(path, writable=False)
    device.close()


@pytest.mark.timeout(DEADLINE_SECONDS)
@pytest.mark.parametrize("writable", [False, True])
def test_special_files_are_rejected_without_blocking(tmp_path: Path, writable: bool) -> None:
    os.mkfifo(tmp_path / "pipe")
    for path in (tmp_path / "pipe", Path("/dev/null")):
        with pytest.raises(DeviceError, match=f"{path}: neither a file nor a block device"):
            FileDevice(path, writable=writable)


def test_a_file_that_shrinks_while_it_is_open_gives_a_read_error(tmp_path: Path) -> None:
    device = FileDevice.make(tmp_path / "image", SIZE)
    os.truncate(tmp_path / "image", 65536)
    with pytest.raises(ReadError, match="0 bytes instead of 1024"):
        at_once(device.read(65536, 1024))
    device.close()


def faulty(*faults: Fault) -> FaultyDevice:
    return FaultyDevice(MemoryDevice(SIZE), faults=list(faults))


def test_read_error_applies_once_always_or_to_a_range() -> None:
    once = faulty(Fault(Kind.READ_ERROR, times=1, after=1))
    at_once(once.read(0, 1024))
    with pytest.raises(ReadError, match="block 0x0"):
        at_once(once.read(0, 1024))
    at_once(once.read(0, 1024))
    ranged = faulty(Fault(Kind.READ_ERROR, where=range(4096, 4097)))
    for _ in range(3):
        at_once(ranged.read(5120, 1024))
        with pytest.raises(ReadError):
            at_once(ranged.read(0, 8192))


@pytest.mark.parametrize(("kind", "error"), [(Kind.WRITE_ERROR, WriteError), (Kind.FULL, FullError)])
def test_a_write_that_fails_writes_nothing(kind: Kind, error: type[DeviceError]) -> None:
    device = faulty(Fault(kind, times=1))
    with pytest.raises(error):
        at_once(device.write(0, A))
    assert at_once(device.read(0, 1024)) == bytes(1024)
    at_once(device.write(0, A))
    assert at_once(device.read(0, 1024)) == A


def test_a_sync_fails_with_write_errors_only() -> None:
    with pytest.raises(WriteError, match="sync"):
        at_once(faulty(Fault(Kind.WRITE_ERROR)).sync())
    at_once(faulty(Fault(Kind.READ_ERROR), Fault(Kind.FULL)).sync())


@pytest.mark.slow
@given(st.integers(0, 2**20))
def test_corruption_silently_flips_one_bit(bit: int) -> None:
    device = faulty(Fault(Kind.CORRUPTION, bit=bit, times=1))
    at_once(device.write(0, A))
    read = at_once(device.read(0, 1024))
    difference = int.from_bytes(read, "little") ^ int.from_bytes(A, "little")
    assert difference == 1 << bit % 8192
    assert at_once(device.read(0, 1024)) == A


def test_a_lost_write_reports_success() -> None:
    device = faulty(Fault(Kind.LOST_WRITE, times=1))
    at_once(device.write(0, A))
    assert at_once(device.read(0, 1024)) == bytes(1024)


def test_hang_is_rejected_by_a_runner_that_cannot_wait() -> None:
    with pytest.raises(WouldWaitError, match="cannot wait for the read of block 0x400"):
        at_once(faulty(Fault(Kind.HANG)).read(1024, 1024))


def test_a_slow_device_advances_the_clock() -> None:
    waiting = NeverWaits()
    device = FaultyDevice(MemoryDevice(SIZE), waiting, [Fault(Kind.SLOW, ticks=7)])
    at_once(device.read(0, 1024))
    at_once(device.write(0, A))
    assert waiting.now == 14


def test_a_device_that_disconnects_comes_back_with_its_content() -> None:
    device = faulty()
    at_once(device.write(0, A))
    device.connected = False
    for call in (device.read(0, 1024), device.write(0, B), device.sync()):
        with pytest.raises(DisconnectedError):
            at_once(call)
    device.connected = True
    assert at_once(device.read(0, 1024)) == A


def test_disconnect_takes_precedence_over_other_faults() -> None:
    device = faulty(Fault(Kind.READ_ERROR, times=1))
    device.connected = False
    with pytest.raises(DisconnectedError):
        at_once(device.read(0, 1024))
    assert device.faults[0].times == 1


def test_a_faulty_device_counts_its_use() -> None:
    device = faulty()
    at_once(device.write(0, bytes(4096)))
    at_once(device.read(0, 1024))
    at_once(device.read(0, 2048))
    at_once(device.sync())
    count = device.count
    assert (count.reads, count.writes, count.syncs, count.bytes_read, count.bytes_written) == (2, 1, 1, 3072, 4096)


def test_fault_of_any_range_affects_a_sync() -> None:
    assert Fault(Kind.WRITE_ERROR, where=range(1, 2)).where != EVERYWHERE
    with pytest.raises(WriteError):
        at_once(faulty(Fault(Kind.WRITE_ERROR, where=range(1, 2))).sync())


def journal_of(*entries: Write | Sync) -> list[Write | Sync]:
    device = JournalingDevice(MemoryDevice(SIZE), bytes(SIZE))
    for entry in entries:
        at_once(device.write(*entry) if isinstance(entry, Write) else device.sync())
    assert device.journal == list(entries)
    return device.journal


def test_a_crash_exposes_what_was_written_after_the_last_sync() -> None:
    first, second, third = Write(0, A), Write(1024, B), Write(0, B)
    journal = journal_of(first, Sync(), second, third)
    assert cut(journal, 0) == ([], [])
    assert cut(journal, 1) == ([], [first])
    assert cut(journal, 2) == ([first], [])
    assert cut(journal, 4) == ([first], [second, third])


def test_losses_enumerate_all_subsets_or_sample_torn_writes() -> None:
    writes = [Write(0, A), Write(1024, B), Write(0, B)]
    assert len(set(all_losses(writes))) == 8
    losses = list(random_losses(writes, seed=3, count=40))
    assert losses == list(random_losses(writes, seed=3, count=40))
    assert len(losses) == 40
    assert any(torn not in (Torn(0), whole(write)) for loss in losses for write, torn in zip(writes, loss, strict=True))


def test_a_torn_write_keeps_some_of_its_sectors() -> None:
    content = bytearray(2048)
    apply(content, [Write(1024, A)], [Torn(0b10)])
    assert content == bytes(1536) + b"a" * 512
