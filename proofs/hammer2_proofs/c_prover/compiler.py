"""Preprocess with the user's compiler. Nothing is compiled."""

import contextlib
import os
import re
import resource
import shlex
import shutil
import signal
import subprocess
from collections.abc import Sequence
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Final

from hammer2_proofs.c_prover.compiler_output import MISSING, OutputReader
from hammer2_proofs.c_prover.program import Unsupported
from hammer2_proofs.c_prover.tokens import Preprocessed, Sources, decoded, read

CPU_SECONDS: Final = 3
WALL_SECONDS: Final = 60
MOST_MEMORY: Final = 2**30
MOST_OUTPUT: Final = 16 * 2**20
MOST_MISSING: Final = 1000
MOST_PARENTS: Final = 8
"""The number of ``../`` that the name of a missing include may start with."""

HARMLESS_OPTIONS: Final = re.compile(
    r"(?!-f|-traditional|-X|-Wp,|-P$|-C|-d|@)"
    r"|-f(no-)?((un)?signed-char|freestanding|builtin|pi[ce]|PI[CE]|common|wrapv|strict-|stack-|sanitize|omit-frame"
    r"|diagnostics|color|delete-null|(function|data)-sections|visibility|lto|asynchronous-unwind)"
)
"""Other options could change the language, as -fshort-enums does, or the form of the output."""
ERROR: Final = re.compile(r"^(.+?):(\d+):(?:\d+:)? (?:fatal )?error: (.*)", re.MULTILINE)


def find_compiler() -> list[str] | None:
    """Return the command in ``$CC``, or else ``cc``, if it is installed. Raise Unsupported."""
    try:
        command = shlex.split(os.environ.get("CC", "")) or ["cc"]
    except ValueError as error:
        raise Unsupported("$CC", str(error)) from None
    for option in command[1:]:
        if not HARMLESS_OPTIONS.match(option):
            raise Unsupported("$CC", f"the option {option} may change the meaning of C, and is not supported")
    return command if shutil.which(command[0]) else None


def preprocess(command: Sequence[str], sources: Sources) -> Preprocessed:
    """Run the preprocessor, with a stand-in for each include that it cannot find. Raise Unsupported or OSError."""
    with TemporaryDirectory(prefix="hammer2-prove-") as scratch:
        return _Compiler(command, sources, Path(scratch)).preprocess()


def _limit_resources() -> None:
    for kind, most in (
        (resource.RLIMIT_CPU, CPU_SECONDS),
        (resource.RLIMIT_DATA, MOST_MEMORY),
        (resource.RLIMIT_FSIZE, MOST_OUTPUT),
        (resource.RLIMIT_CORE, 0),
    ):
        with contextlib.suppress(ValueError, OSError):  # the limit is lower already
            resource.setrlimit(kind, (most, most))


class _Compiler:
    """The runs for one file. Every path is passed in absolute form, so only a missing include has a relative name."""

    def __init__(self, command: Sequence[str], sources: Sources, scratch: Path) -> None:
        self._command, self._sources, self._scratch = command, sources, scratch
        self._stand_ins = scratch.joinpath("missing", *["_"] * MOST_PARENTS)
        self._stand_ins.mkdir(parents=True)
        self._reader = OutputReader(shlex.join([*command, "-E"]), sources)
        self._arguments = [
            *(f"-D{it}" for it in sources.defines),
            *(f"-I{it.absolute()}" for it in sources.include_dirs),
        ]
        self._arguments += ["-idirafter", str(self._stand_ins), "-x", "c"]
        headers = [self._readable(it) for it in sources.headers]
        source = self._readable(sources.source)
        self._arguments += [*(word for it in headers for word in ("-include", it)), source]

    def _readable(self, path: Path) -> str:
        """Return the path of a file, or of a plain copy if it is a listing or has another encoding."""
        data, given = read(path), path.absolute()
        if not path.is_file() or data != path.read_bytes():
            self._arguments += ["-iquote", str(given.parent)]
            given = self._scratch / f"copy-{len(self._reader.names)}.c"
            given.write_bytes(data)
        self._reader.names[str(given)] = str(path)
        return str(given)

    def preprocess(self) -> Preprocessed:
        """Return the tokens."""
        succeeded, output, messages = self._run("-E", "-dD", "-Wundef")
        if not succeeded and ERROR.search(messages) and self._stand_in_for_missing_includes():
            succeeded, output, messages = self._run("-E", "-dD", "-Wundef")
        if not succeeded:
            raise self._failure(messages)
        result = self._reader.read(output, messages)
        if "__STDC__" not in result.macros and "__STDC_VERSION__" not in result.macros:
            raise Unsupported("$CC", f"{result.preprocessor} does not answer as GCC and Clang do")
        return result

    def _stand_in_for_missing_includes(self) -> bool:
        succeeded, rule, messages = self._run("-M", "-MG", "-MT", "/")
        if not succeeded and not rule:
            raise self._failure(messages)
        words = re.findall(r"(?:\\.|[^\s\\])+", rule.replace("\\\n", " "))
        names = [re.sub(r"\\(.)", r"\1", it).replace("$$", "$") for it in words if not it.startswith("/")]
        if len(names) > MOST_MISSING:
            raise Unsupported(str(self._sources.source), f"more than {MOST_MISSING:,} includes are missing")
        for name in names:
            path = Path(os.path.normpath(self._stand_ins / name))
            if path.is_relative_to(self._scratch / "missing"):
                path.parent.mkdir(parents=True, exist_ok=True)
                path.write_text(f"#pragma {MISSING} {name.encode().hex()}\n")
        return bool(names)

    def _run(self, *options: str) -> tuple[bool, str, str]:
        """Return whether the compiler succeeded, its output and its messages."""
        output, messages = self._scratch / "output", self._scratch / "messages"
        with output.open("wb") as stdout, messages.open("wb") as stderr:
            process = subprocess.Popen(  # noqa: S603 - the user's compiler
                [*self._command, "-Wno-error", *options, *self._arguments],
                stdin=subprocess.DEVNULL,
                stdout=stdout,
                stderr=stderr,
                env=os.environ | {"LC_ALL": "C"},
                start_new_session=True,
                preexec_fn=_limit_resources,  # noqa: PLW1509 - it takes no lock
            )
        try:
            process.wait(WALL_SECONDS)
        except subprocess.TimeoutExpired:
            raise Unsupported(str(self._sources.source), f"preprocessing takes more than {WALL_SECONDS} s") from None
        finally:
            if process.poll() is None:
                os.killpg(process.pid, signal.SIGKILL)
                process.wait()
        return process.returncode == 0, decoded(output.read_bytes()), decoded(messages.read_bytes())

    def _failure(self, messages: str) -> Unsupported:
        if error := ERROR.search(messages):
            hint = "; --define sets a macro" if error[3].startswith("#error") else ""
            return Unsupported(f"{self._reader.shown(error[1])}:{error[2]}", error[3][:200] + hint)
        limits = f"{CPU_SECONDS} CPU-seconds, {MOST_MEMORY >> 30} GiB of memory or {MOST_OUTPUT >> 20} MiB of text"
        said = "".join(f": {line[:200]}" for line in messages.strip().splitlines()[:1])
        return Unsupported(
            str(self._sources.source), f"{self._command[0]} -E failed, or needs more than {limits}{said}"
        )
