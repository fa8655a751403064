"""Stored results of verification steps, each keyed on a hash of the step's inputs.

The inputs are the modules that the step's command imports and the data files that they name or include. A result is
*current* while the logic of its inputs is unchanged. It is *reused* only while their exact text is, because some steps
read docstrings or comments. The results of the latest runs are in build/, and those of the last release in data/.
"""

import json
import os
import platform
import re
import subprocess
from collections.abc import Iterable, Iterator, Mapping, Sequence
from functools import cache
from hashlib import sha256
from importlib.metadata import distributions
from itertools import groupby
from pathlib import Path
from typing import Final, NamedTuple

from hammer2_oracle.terminal.files import write_whole
from hammer2_proofs.support import paths
from hammer2_proofs.support.source_hash import Syntax, module_name, source_hash, syntax_of
from hammer2_spec._compat import present_name

ROOT: Final = paths.ROOT
HOMES: Final = ("spec", "impl", "proofs", "oracle", "tools")
"""Import roots of a checkout."""
SOURCES: Final = paths.PACKAGES if paths.INSTALLED else (*HOMES, "tests", "data")
LAST: Final = paths.cache_home().absolute() / "evidence" if paths.INSTALLED else Path("build/evidence")
KEPT: Final = paths.DATA.relative_to(ROOT) / "evidence"
DYNAMIC: Final = frozenset({"import_module", "walk_packages"})
"""Functions that load modules which no import statement names."""
RESOLVED: Final = ("hammer2_spec._compat", "hammer2_oracle.cli")
"""These load only aliases and the named command, which are both followed anyway."""
FACADE = "hammer2_cluster"
API = ("hammer2_cluster.store.api.", "hammer2_cluster.reference")
"""The package loads its API on first use, so only modules that import names from the package depend on the API."""
MAIN: Final = "hammer2_oracle/__main__.py"
"""It starts every command, although no module imports it."""
READ_BY_TESTS: Final = ("pyproject.toml", "*.md", "docs/**/*")
GIT_HEAD: Final = ("git", "rev-parse", "--short", "HEAD")
INCLUDE: Final = re.compile(r'#\s*include\s*["<](?:[^">]*/)?([^">]+)')
NOTICED: Final = re.compile(r" *(?:noticed|killed|detected) by ([^:]+): (.+)")
"""Matches the output line in which a step names the checks that killed a mutant."""
THEN: Final = "&&"
"""Separates the parts of a step's command. As in a shell, a part runs only if those before it have passed."""


def joined(first: Sequence[str], *others: Sequence[str]) -> tuple[str, ...]:
    """Return the command that has these parts."""
    return *first, *(word for part in others for word in (THEN, *part))


def parts_of(command: Sequence[str]) -> list[tuple[str, ...]]:
    """Return the parts of a command."""
    return [tuple(words) for is_separator, words in groupby(command, THEN.__eq__) if not is_separator]


class Record(NamedTuple):
    """Result of one verification step."""

    step: str
    command: Sequence[str]
    date: str
    """The end time, in UTC."""
    sources: str
    """Hash of the logic of the step's inputs."""
    outcome: str
    said: str
    cpu_seconds: float
    noticed: Mapping[str, Sequence[str]]
    """The mutants that each check killed."""
    environment: str = ""
    """Hash of the versions of Python and of the installed packages."""
    text: str = ""
    """Hash of the exact text of the step's inputs."""
    version: str = ""
    """The project's version. Versions before 0.4.0 did not store it."""
    commit: str = ""
    """The commit that was checked out, in the record of a release."""

    @property
    def is_current(self) -> bool:
        """Whether the recorded hash matches the current sources."""
        return self.sources == sources_of(self.command)


def note(line: str, noticed: dict[str, list[str]]) -> None:
    """Record a killed mutant if an output line reports one."""
    if match := NOTICED.fullmatch(line.rstrip()):
        for name in match[1].split(", "):
            noticed.setdefault(name, []).append(match[2])


def write(record: Record, directory: Path) -> None:
    """Store a record, replacing the step's previous one."""
    path = ROOT / directory / f"{record.step}.json"
    path.parent.mkdir(parents=True, exist_ok=True)
    write_whole(path, json.dumps(record._asdict(), indent=1).encode() + b"\n")


def read(directory: Path, step: str = "*") -> Iterator[Record]:
    """Yield the records in a directory, or that of one step."""
    for path in sorted((ROOT / directory).glob(f"{step}.json")):
        yield Record(**json.loads(path.read_text(encoding="utf-8")))


def latest() -> dict[str, tuple[Record, bool]]:
    """Return each step's newest record, preferring current ones, and whether it is current."""
    found: dict[str, tuple[Record, bool]] = {}
    for record in (*read(LAST), *read(KEPT)):
        one = record, record.is_current
        found[record.step] = max(one, found.get(record.step, one), key=lambda pair: (pair[1], pair[0].date))
    return found


def last_pass(step: str, command: Sequence[str]) -> Record | None:
    """Return a step's newest result for the current command, inputs and environment, if it is a pass."""
    now = [*command], text_of(command), environment()
    records = [
        record
        for record in (*read(LAST, step), *read(KEPT, step))
        if ([*record.command], record.text, record.environment) == now
    ]
    newest = max(records, key=lambda record: (record.date, record.outcome != "passed"), default=None)
    return newest if newest and newest.outcome == "passed" else None


@cache
def environment() -> str:
    """Hash the versions of Python and of the installed packages, and the variables that switch contracts."""
    versions = sorted({f"{distribution.name} {distribution.version}" for distribution in distributions()})
    switches = [os.environ.get(name, "") for name in ("ICONTRACT_SLOW", "PYTHONOPTIMIZE")]
    return sha256(repr((platform.python_version(), platform.machine(), versions, switches)).encode()).hexdigest()


def commit() -> str:
    """Return the commit of the checkout, or an empty string if git cannot tell."""
    try:
        return subprocess.check_output(GIT_HEAD, cwd=ROOT, text=True, stderr=subprocess.DEVNULL).strip()  # noqa: S603 - a constant
    except (OSError, subprocess.CalledProcessError):
        return ""


def digest(files: Iterable[Path]) -> str:
    """Hash files, except the alias tables, which hold nothing but locations."""
    return source_hash((file for file in files if file.name != "_aliases.py"), with_places=True)


def every_source() -> list[Path]:
    """Return every file that a test or a step can depend on."""
    return [file for name in SOURCES for file in sorted(filter(_is_source, (ROOT / name).rglob("*")))]


def _is_source(path: Path) -> bool:
    ignored = "__pycache__" in path.parts or path.name.startswith(".") or path.suffix in (".md", ".pyi")
    return not ignored and path.is_file() and path.parent.name != KEPT.name


def sources_of(command: Sequence[str]) -> str:
    """Hash the logic of the inputs of a command."""
    return digest(files_of(command))


def text_of(command: Sequence[str]) -> str:
    """Hash the names and bytes of the files that a command may read.

    A path can be computed at run time, so this includes all data files outside tests/, not only the named ones.
    """
    every = every_source()
    inputs = files_of(command)
    if inputs == every:  # it runs tests, which also read the pages and pytest's settings
        others = [file for pattern in READ_BY_TESTS for file in ROOT.glob(pattern) if file.is_file()]
    else:
        tests = ROOT / "tests"
        others = [path for path in every if path.suffix != ".py" and not path.is_relative_to(tests)]
        others += [path for path in every if path.match(MAIN)]
    hashes = [
        (str(path.relative_to(ROOT)), sha256(path.read_bytes()).hexdigest()) for path in sorted({*inputs, *others})
    ]
    return sha256(repr(hashes).encode()).hexdigest()


def files_of(command: Sequence[str]) -> list[Path]:
    """Return the inputs of a command, or all sources if they cannot be determined."""
    every = every_source()
    inputs = {file for part in parts_of(command) for file in _inputs_of(part, every)}
    return [file for file in every if file in inputs]


def _inputs_of(command: Sequence[str], every: list[Path]) -> list[Path]:
    match command:
        case _ if any(word.startswith("tests/") for word in command):
            return every
        case ("hammer2-cluster", name, *_):
            first = f"hammer2_oracle.cli.commands.{name}"
        case ("python", "-m", name, *_):
            first = name
        case ("python", script, *_):
            first = Path(script).stem
        case _:
            return every
    modules = {
        module_name(path): path for path in every if path.suffix == ".py" and not path.is_relative_to(ROOT / "tests")
    }
    imported = _imported_from(first, modules)
    if not imported:
        return every
    strings = set(command).union(*(syntax.strings for syntax in imported.values()))
    named = {text.rpartition("/")[2] for text in strings}
    data = [file for file in every if file.suffix != ".py"]
    while more := _included_by(path for path in data if path.name in named) - named:
        named |= more
    return [file for file in every if file in imported or (file.suffix != ".py" and file.name in named)]


def _included_by(files: Iterable[Path]) -> set[str]:
    """Return the names of the headers that the C files among these include."""
    texts = (path.read_text(encoding="utf-8", errors="replace") for path in files if path.suffix in (".c", ".h"))
    return {name for text in texts for name in INCLUDE.findall(text)}


def _imported_from(first: str, modules: Mapping[str, Path]) -> dict[Path, Syntax] | None:
    """Return the modules that a module can load, or None if it can load any."""
    found: dict[Path, Syntax] = {}
    seen: set[str] = set()
    waiting = {first, f"{first}.__main__"}
    while waiting := waiting - seen:
        name = waiting.pop()
        seen.add(name)
        if name == "pytest":
            return None
        waiting |= {name.rpartition(".")[0], present_name(name)}
        if name not in modules:
            continue
        syntax = found[modules[name]] = syntax_of(modules[name].read_bytes())
        imported = {dotted for dotted, _ in syntax.imports}
        if name == FACADE:
            waiting |= {name for name in imported if not name.startswith(API)}
            continue
        if any(name == FACADE or (name.rpartition(".")[0] == FACADE and name not in modules) for name in imported):
            imported |= {name for name in modules if name.startswith(API)}
        waiting |= imported
        if syntax.names & DYNAMIC and name not in RESOLVED:
            prefixes = tuple(text.partition(":")[0] for text in syntax.strings if text.startswith("hammer2_"))
            loadable = {name for name in modules if name.startswith(prefixes)}
            if not loadable:
                return None
            waiting |= loadable
    return found
