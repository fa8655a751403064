"""What came of the steps of ``make verify``, ``verify-deep`` and ``verify-nightly``: a record for each.

A record speaks of the sources that its step depends on: the modules of this project that its command imports, and the
data that they or the command name. While these stay as they are it is evidence, whatever else changes. Those of the
last runs are in build/; ``--keep`` writes them where git has them, for steps that take long.
"""

import json
import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from functools import cache
from hashlib import sha256
from pathlib import Path
from typing import Final, NamedTuple

ROOT: Final = Path(__file__).resolve().parents[2]
HOMES: Final = ("spec", "impl", "proofs", "oracle", "tools")
"""Where modules are."""
SOURCES: Final = (*HOMES, "tests", "data", "pyproject.toml")
LAST: Final = Path("build/evidence")
KEPT: Final = Path("data/evidence")
IMPORTS: Final = re.compile(r"^ *(?:from ([\w.]+) )?import (\([^)]*\)|.*)", re.MULTILINE)
UNNAMED: Final = re.compile(r"""import_module\(|glob\("[^"]*\.py"\)""")
"""How a module gets at others that its text does not name."""
NOTICED: Final = re.compile(r" *noticed by ([^:]+): (.+)")
"""How a step tells which checks notice a mutant."""


class Record(NamedTuple):
    """What came of a step."""

    step: str
    command: Sequence[str]
    date: str
    """When it ended, UTC."""
    sources: str
    """The hash of what it speaks of."""
    outcome: str
    said: str
    cpu_seconds: float
    noticed: Mapping[str, Sequence[str]]
    """For each check that noticed mutants, which."""

    @property
    def is_current(self) -> bool:
        """Whether it speaks of the sources as they are."""
        return self.sources == sources_of(self.command)


def note(line: str, noticed: dict[str, list[str]]) -> None:
    """Add a mutant, if a line that a step has printed tells which checks have noticed it."""
    if told := NOTICED.fullmatch(line.rstrip()):
        for name in told[1].split(", "):
            noticed.setdefault(name, []).append(told[2])


def write(record: Record, directory: Path) -> None:
    """Keep what came of a step there, instead of what was known of it."""
    path = ROOT / directory / f"{record.step}.json"
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(json.dumps(record._asdict(), indent=1) + "\n", encoding="utf-8")


def read(directory: Path) -> Iterator[Record]:
    """What is kept there."""
    for path in sorted((ROOT / directory).glob("*.json")):
        yield Record(**json.loads(path.read_text(encoding="utf-8")))


def latest() -> dict[str, tuple[Record, bool]]:
    """Of each step the last record that speaks of the sources as they are, else the last; and whether it does."""
    found: dict[str, tuple[Record, bool]] = {}
    for record in (*read(LAST), *read(KEPT)):
        one = record, record.is_current
        found[record.step] = max(one, found.get(record.step, one), key=lambda it: (it[1], it[0].date))
    return found


# ---------------------------------------------------------------- what a step speaks of


def digest(files: Iterable[Path]) -> str:
    """A hash of files and their names."""
    found = sha256()
    for file in files:
        found.update(f"{file.relative_to(ROOT)}\0".encode())
        found.update(file.read_bytes())
    return found.hexdigest()


def every_source() -> list[Path]:
    """Whatever a test or a step may depend on."""
    parts = [ROOT / name for name in SOURCES]
    return [
        file for part in parts for file in ([part] if part.is_file() else sorted(filter(_is_source, part.rglob("*"))))
    ]


def _is_source(path: Path) -> bool:
    made = "__pycache__" in path.parts or path.name.endswith((".pyc", ".nbi", ".nbc"))
    return path.is_file() and not made and not path.is_relative_to(ROOT / KEPT)


def sources_of(command: Sequence[str]) -> str:
    """The hash of what a command speaks of."""
    return digest(files_of(command))


def files_of(command: Sequence[str]) -> list[Path]:
    """The files that a command depends on: all sources where that cannot be told from its text and theirs."""
    every = every_source()
    match command:
        case ("hammer2-cluster", name, *_):  # the command line itself only looks it up
            first = f"hammer2_oracle.commands.{name}"
        case ("python", "-m", name, *_):
            first = name
        case _:
            return every
    modules = _imported_from(first)
    text = "\n".join([*command, *(file.read_text(encoding="utf-8") for file in modules)])
    if not modules or UNNAMED.search(text):
        return every
    named = set(re.findall(r"[\w.-]+", text))
    return [file for file in every if file in modules or (file.suffix != ".py" and file.name in named)]


def _imported_from(first: str) -> set[Path]:
    found: set[Path] = set()
    looked_up: set[str] = set()
    waiting = {first, f"{first}.__main__"}
    while waiting:
        name = waiting.pop()
        looked_up.add(name)
        for file in _modules(name):
            found.add(file)
            waiting |= {name.rpartition(".")[0], *_imports(file.read_text(encoding="utf-8"))} - looked_up
    return found


def _modules(module: str) -> Iterator[Path]:
    for home in HOMES if module else ():
        path = ROOT.joinpath(home, *module.split("."))
        yield from filter(Path.is_file, (path / "__init__.py", path.with_suffix(".py")))


@cache
def _imports(text: str) -> frozenset[str]:
    """The names of all that a module imports, at whatever depth; some are of no module."""
    found: set[str] = set()
    for module, names in IMPORTS.findall(text):
        prefix = f"{module}." if module else ""
        found |= {module, *(f"{prefix}{name}" for name in re.findall(r"[\w.]+", names))}
    return frozenset(found)
