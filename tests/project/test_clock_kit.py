"""The tests' clock counts computing and sleeping, but no wait for a CPU or a disk."""

from importlib.util import module_from_spec
from types import SimpleNamespace

import pytest

from tests.support import clock_kit


@pytest.mark.parametrize(
    ("state", "delay", "expected"),
    [("S", 0, 10), ("S", 4, 6), ("S", 20, 1), ("R", 0, 1), ("D", 0, 1)],
    ids=["asleep", "was delayed", "was delayed for longer", "waits for a CPU", "waits for a disk"],
)
def test_ten_seconds_count_only_as_far_as_another_thread_was_not_held_up(monkeypatch, state, delay, expected):
    kit = module_from_spec(clock_kit.__spec__)  # a copy, because threads of other tests may still read the clock
    kit.__spec__.loader.exec_module(kit)
    files = {"self/task/2/stat": f"2 (python) {state} 1", "2/schedstat": f"0 {delay * 10**9} 0"}
    monkeypatch.setattr(kit, "_read_proc", lambda path: files[path].encode())
    kit.threading = SimpleNamespace(enumerate=lambda: [SimpleNamespace(native_id=2)], get_native_id=lambda: 1)
    kit.time = SimpleNamespace(monotonic=lambda: 0, process_time=lambda: 0)
    clock = kit.UnloadedClock()
    kit.time = SimpleNamespace(monotonic=lambda: 10, process_time=lambda: 1)
    assert clock.monotonic() == expected
