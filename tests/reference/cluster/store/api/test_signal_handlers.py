"""The exception of a signal handler comes out of every call unchanged, whatever its type."""

import gc
import inspect
import io
import itertools
import signal
import sys
from contextlib import ExitStack
from functools import partial
from pathlib import Path
from random import Random

import pytest

import hammer2_cluster as h2
from hammer2_cluster.core.interruptions import tolerate
from tests.support.network_kit import serving

pytestmark = [  # an interrupted step leaves coroutines, files and half-made objects to the garbage collector
    pytest.mark.filterwarnings("ignore::pytest.PytestUnraisableExceptionWarning"),
    pytest.mark.filterwarnings("ignore::ResourceWarning"),
    pytest.mark.filterwarnings("ignore:coroutine .* was never awaited"),
]

SIZE = 1 << 20
SOURCE = str(Path(h2.__file__).parent)
SAMPLES = 25
SUSPENDS = inspect.CO_GENERATOR | inspect.CO_COROUTINE | inspect.CO_ASYNC_GENERATOR


class AlarmError(TimeoutError, ValueError, RuntimeError, TypeError, KeyError):
    """It has the built-in types that the store handles somewhere."""


@pytest.fixture(autouse=True)
def garbage_is_collected_at_the_end():
    """Keep the finalizers of interrupted steps from taking a later signal, and from warning in a later test."""
    gc.disable()
    yield
    gc.enable()
    gc.collect()


@pytest.fixture
def install():
    """Return a function that installs a handler for SIGUSR1."""
    before = signal.getsignal(signal.SIGUSR1)
    yield partial(signal.signal, signal.SIGUSR1)
    signal.signal(signal.SIGUSR1, before)


def raiser(error):
    def handler(*_):
        raise error

    return handler


def signalled(call, moment=None):
    """Send the signal where the store first enters a function from a place. Return the places, and the exception."""
    places = {}

    def profile(frame, event, _):
        caller = frame.f_back
        if event == "call" and caller.f_code.co_filename.startswith(SOURCE) and not is_finalizer(frame):
            place = frame.f_code, caller.f_code, caller.f_lineno
            places[place] = None
            if place == moment:
                sys.setprofile(None)
                signal.raise_signal(signal.SIGUSR1)

    sys.setprofile(profile)
    try:
        call()
    except BaseException as error:  # noqa: BLE001 - the test examines it
        return [*places], error
    finally:
        sys.setprofile(None)
    return [*places], None


def is_finalizer(frame):
    """Python drops an exception in a finalizer. It also resumes an abandoned generator there, to close it."""
    is_resumed = frame.f_code.co_flags & SUSPENDS and frame.f_lineno > frame.f_code.co_firstlineno
    return is_resumed or frame.f_code.co_name == "__del__" or "weakref" in frame.f_code.co_filename


@pytest.fixture
def calls(tmp_path):
    """Yield the calls by name. Each can be repeated, however the last one has ended."""
    numbers = itertools.count()
    with ExitStack() as stack:
        cluster = stack.enter_context(h2.create(tmp_path / "open", size=SIZE))
        cluster.put("large", bytes(200_000))
        memory = stack.enter_context(h2.create(size=SIZE))
        h2.create(tmp_path / "served", size=SIZE, masters=1).close()
        address = stack.enter_context(serving(tmp_path / "served" / "0.img"))
        h2.attach(tmp_path / "served", 0, address)
        yield {
            "put": lambda: cluster.put("file", b"content"),
            "put in memory": lambda: memory.put("file", b"content"),
            "put_many": lambda: cluster.put_many({"a": iter([b"stream"]), "b": io.BytesIO(b"file")}),
            "get": lambda: cluster.get("large"),
            "write": lambda: cluster.write("large", 10, b"part"),
            "status": cluster.status,
            "resync": cluster.resync,
            "create": lambda: stack.enter_context(h2.create(tmp_path / str(next(numbers)), size=SIZE)),
            "served status": lambda: h2.status(tmp_path / "served"),
            "served rescue": lambda: stack.enter_context(h2.rescue(tmp_path / "served" / "0.node")).names(),
            "attach": lambda: h2.attach(tmp_path / "served", 0, address),
        }
        assert len(cluster.get("large")) == 200_000
        assert all(report.in_step for report in cluster.resync())


@pytest.mark.long
@pytest.mark.parametrize("kind", [SystemExit, AlarmError])
@pytest.mark.parametrize(
    "name",
    [
        *("put", "put in memory", "put_many", "get", "write", "status", "resync", "create"),
        *("served status", "served rescue", "attach"),
    ],
)
def test_the_exception_comes_out_wherever_the_signal_arrives(calls, install, run_seed, name, kind):
    calls[name]()
    places, _ = signalled(calls[name])
    reached = 0
    for moment in Random(run_seed).sample(places, min(SAMPLES, len(places))):
        calls[name]()
        install(raiser(error := kind("from the handler")))
        passed, outcome = signalled(calls[name], moment)
        if moment in passed:  # threads and caches vary the path
            reached += 1
            assert outcome is error, moment
            assert error.args == ("from the handler",)
    assert reached > 0


@pytest.mark.slow
@pytest.mark.parametrize(
    "kind",
    [
        *(SystemExit, KeyboardInterrupt, BaseException, Exception, AssertionError, MemoryError, StopIteration),
        *(TimeoutError, BlockingIOError, AlarmError),
    ],
)
@pytest.mark.parametrize("system_call", ["read", "write", "sync"])
def test_an_exception_during_disk_access_is_no_fault_of_the_disk(tmp_path, install, kind, system_call):
    with h2.create(tmp_path, size=SIZE, masters=1) as cluster:  # a single image is accessed in the caller's thread
        cluster.put("file", b"old" * 1000)

        def overwrite():
            cluster.put("file", cluster.get("file"))

        places, _ = signalled(overwrite)
        moment = next(place for place in places if place[0].co_qualname == f"Host.{system_call}")
        install(raiser(error := kind("from the handler")))
        assert signalled(overwrite, moment)[1] is error
        assert error.args == ("from the handler",)
        overwrite()
        assert cluster.status().healthy


class Handler:
    def __call__(self, *_):
        raise TimeoutError

    def method(self, _number, _frame):
        raise TimeoutError


def time_out():
    raise TimeoutError


def one_shot(number, _frame):
    signal.signal(number, signal.SIG_IGN)
    raise TimeoutError


@pytest.mark.parametrize("handler", [Handler(), Handler().method, partial(raiser(TimeoutError), 1), one_shot])
def test_every_form_of_handler_is_told_from_an_ordinary_error(install, handler):
    install(handler)
    with pytest.raises(TimeoutError), tolerate(OSError):
        signal.raise_signal(signal.SIGUSR1)
    with tolerate(OSError):
        time_out()
