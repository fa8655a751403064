"""Preprocess with the user's compiler. Nothing is compiled.

A kernel source usually includes headers that are not at hand. If ``cc -E`` fails, ``-M -MG`` lists the missing ones,
each gets a stand-in that holds only a marker pragma, and the compiler runs again. The markers show where a header was
not read. Time, memory and output are limited, because macros can expand exponentially.
"""

import codecs
import contextlib
import os
import re
import resource
import shlex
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
MAX_MEMORY: Final = 2**30
MAX_OUTPUT: Final = 16 * 2**20
MAX_MISSING: Final = 1000
MAX_PARENTS: Final = 8
"""The number of ``../`` that the name of a missing include may start with."""

QUOTED_INCLUDE: Final = re.compile(rb'^([ \t]*#[ \t]*include[ \t]*)"([^"\n]+)"', re.MULTILINE)
INDIRECT_INCLUDE: Final = re.compile(rb'^[ \t]*#[ \t]*include(?![ \t]*["<])|__has_include', re.MULTILINE)
ERROR: Final = re.compile(r"^(.+?):(\d+):(?:\d+:)? (?:fatal )?error: (.*)", re.MULTILINE)


def preprocess(command: Sequence[str], sources: Sources) -> Preprocessed:
    """Run the preprocessor, with a stand-in for each include that it cannot find. Raise Unsupported or OSError."""
    with TemporaryDirectory(prefix="hammer2-prove-") as scratch:
        return _Compiler(command, sources, Path(scratch)).preprocess()


def _limit_resources() -> None:
    for kind, limit in (
        (resource.RLIMIT_CPU, CPU_SECONDS),
        (resource.RLIMIT_DATA, MAX_MEMORY),
        (resource.RLIMIT_FSIZE, MAX_OUTPUT),
        (resource.RLIMIT_CORE, 0),
    ):
        with contextlib.suppress(ValueError, OSError):  # the limit is lower already
            resource.setrlimit(kind, (limit, limit))


def _with_includes_beside(path: Path, text: bytes) -> bytes:
    """Make the includes in a copy name the files beside the original. A search path would affect the headers too."""
    if INDIRECT_INCLUDE.search(text):
        raise Unsupported(str(path), "its includes depend on its location; save it as plain C in UTF-8")

    def located(include: re.Match[bytes]) -> bytes:
        header = path.absolute().parent / os.fsdecode(include[2])
        return b'%s"%s"' % (include[1], bytes(header)) if header.is_file() else include[0]

    return QUOTED_INCLUDE.sub(located, text)


class _Compiler:
    """The runs for one file. Every path is passed in absolute form, so only a missing include has a relative name."""

    def __init__(self, command: Sequence[str], sources: Sources, scratch: Path) -> None:
        self._command = command
        self._sources = sources
        self._scratch = scratch
        self._stand_ins = scratch.joinpath("missing", *["_"] * MAX_PARENTS)
        self._stand_ins.mkdir(parents=True)
        self._reader = OutputReader(shlex.join([*command, "-E"]), sources)
        self._arguments = [
            *(f"-D{define}" for define in sources.defines),
            *(f"-U{name}" for name in sources.undefines),
            *(f"-I{include_dir.absolute()}" for include_dir in sources.include_dirs),
        ]
        self._arguments += ["-idirafter", str(self._stand_ins), "-x", "c"]
        self._converted: list[str] = []
        for header in sources.headers:
            self._arguments += ["-include", self._readable(header)]
        # A macro that is defined as its own name reaches the translator unexpanded, and still counts for #ifdef.
        unexpanded = scratch / "assumed.h"
        if names := [name for name in sources.assumed if name.isidentifier()]:
            groups = (f"#ifdef {name}\n#undef {name}\n#define {name} {name}\n#endif\n" for name in names)
            unexpanded.write_text("".join(groups))
            self._reader.own_files.add(str(unexpanded))
            self._arguments += ["-include", str(unexpanded)]
        self._arguments.append(self._readable(sources.source))

    def _readable(self, path: Path) -> str:
        """Return the path of a file, or of a plain copy if no compiler could read it, as with a listing."""
        data = read(path)
        given = path.absolute()
        if not path.is_file() or data != path.read_bytes().removeprefix(codecs.BOM_UTF8):
            # The directory and its parents are empty, so no include is found there by accident.
            given = self._scratch.joinpath(f"copy-{len(self._converted)}", *["_"] * MAX_PARENTS, "copy.c")
            given.parent.mkdir(parents=True)
            given.write_bytes(_with_includes_beside(path, data))
            self._converted.append(str(path))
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
        result.converted = self._converted
        return result

    def _stand_in_for_missing_includes(self) -> bool:
        succeeded, rule, messages = self._run("-M", "-MG", "-MT", "/")
        if not succeeded and not rule:
            raise self._failure(messages)
        words = re.findall(r"(?:\\.|[^\s\\])+", rule.replace("\\\n", " "))
        names = [re.sub(r"\\(.)", r"\1", word).replace("$$", "$") for word in words if not word.startswith("/")]
        if len(names) > MAX_MISSING:
            raise Unsupported(str(self._sources.source), f"more than {MAX_MISSING:,} includes are missing")
        for name in names:
            path = Path(os.path.normpath(self._stand_ins / name))
            if path.is_relative_to(self._scratch / "missing"):
                path.parent.mkdir(parents=True, exist_ok=True)
                path.write_text(f"#pragma {MISSING} {name.encode().hex()}\n")
        return bool(names)

    def _run(self, *options: str) -> tuple[bool, str, str]:
        """Return whether the compiler succeeded, its output and its messages."""
        output = self._scratch / "output"
        messages = self._scratch / "messages"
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
        limits = f"{CPU_SECONDS} CPU-seconds, {MAX_MEMORY >> 30} GiB of memory or {MAX_OUTPUT >> 20} MiB of text"
        first_message = "".join(f": {line[:200]}" for line in messages.strip().splitlines()[:1])
        return Unsupported(
            str(self._sources.source), f"{self._command[0]} -E failed, or needs more than {limits}{first_message}"
        )
