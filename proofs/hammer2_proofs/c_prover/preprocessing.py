"""Preprocess a source file: with the user's compiler if there is one, and otherwise with the built-in preprocessor."""

from typing import Final

from hammer2_proofs.c_prover import compiler, prelude
from hammer2_proofs.c_prover.compiler_output import OutputReader
from hammer2_proofs.c_prover.directives import Preprocessor
from hammer2_proofs.c_prover.program import Unsupported
from hammer2_proofs.c_prover.tokens import Preprocessed, Sources

LP64: Final = {"__SIZEOF_INT__": "4", "__SIZEOF_LONG__": "8", "__SIZEOF_POINTER__": "8", "__CHAR_BIT__": "8"}


def preprocess(sources: Sources) -> Preprocessed:
    """Return the tokens of a file and its headers. Raise Unsupported or OSError."""
    source = str(sources.source)
    if sources.source.suffix == ".i":
        if any(sources[1:]):
            raise Unsupported(source, "a .i file is preprocessed, so it takes no --header, --define or --include-dir")
        result = OutputReader("none, because the file is preprocessed", sources).read_saved()
    elif command := compiler.find_compiler():
        result = compiler.preprocess(command, sources)
    else:
        result = Preprocessor(sources).preprocess()
    for name, size in LP64.items():
        if result.macros.get(name, size).strip() != size:
            raise Unsupported(source, f"only LP64 targets are supported, but {name} is {result.macros[name].strip()}")
    for name, place in result.undefined.items() if result.missing else ():
        if name in prelude.MACRO_NAMES and name not in result.macros:
            raise Unsupported(
                place, f"a condition tests {name}, whose header is missing; see --include-dir and --define"
            )
    return result
