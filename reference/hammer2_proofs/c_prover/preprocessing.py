"""Preprocess a source file: with the user's compiler if there is one, and otherwise with the built-in preprocessor.

This is the first stage of a proof of C code. A ``.i`` file is preprocessed already, and is only read. The prover
assumes LP64, in which an int has 32 bits, and a long and a pointer have 64. It refuses a file if the target differs.
"""

from typing import Final

from hammer2_proofs.c_prover import compiler
from hammer2_proofs.c_prover.compiler_command import compiler_command
from hammer2_proofs.c_prover.compiler_output import OutputReader
from hammer2_proofs.c_prover.directives import Preprocessor
from hammer2_proofs.c_prover.program import Unsupported
from hammer2_proofs.c_prover.tokens import Preprocessed, Sources

LP64: Final = {"__SIZEOF_INT__": "4", "__SIZEOF_LONG__": "8", "__SIZEOF_POINTER__": "8", "__CHAR_BIT__": "8"}


def preprocess(sources: Sources) -> Preprocessed:
    """Return the tokens of a file and its headers. Raise Unsupported or OSError."""
    source = str(sources.source)
    if sources.is_preprocessed:
        if sources.headers or sources.defines or sources.undefines or sources.include_dirs or sources.compiler:
            options = "--header, --define, --undefine, --include-dir or --cc"
            raise Unsupported(source, f"a .i file is preprocessed, so it takes no {options}")
        result = OutputReader("none, because the file is preprocessed", sources).read_saved()
        if not shows_its_target(result):
            reason = "it does not show the sizes of its target's types, or whether char is signed"
            raise Unsupported(source, f"{reason}; make it with -E -dD, or prove the .c file with --cc")
    elif command := compiler_command(sources.compiler):
        result = compiler.preprocess(command, sources)
        if not shows_its_target(result):
            reason = f"{result.preprocessor} does not show the sizes of its target's types"
            raise Unsupported(source, f"{reason}; use GCC or Clang, without -undef")
    else:
        result = Preprocessor(sources).preprocess()
    _check_macros(result, sources)
    return result


def _check_macros(result: Preprocessed, sources: Sources) -> None:
    """Refuse a target that is not LP64, and an assumed name that the preprocessor has already expanded."""
    source = str(sources.source)
    for name, size in LP64.items():
        if result.macros.get(name, size).strip() != size:
            raise Unsupported(source, f"only LP64 targets are supported, but {name} is {result.macros[name].strip()}")
    for name in sources.assumed:
        if result.macros.get(name, name).strip() != name:
            remedy = "prove the .c file with a compiler, and give the header that provides it with --header"
            raise Unsupported(source, f"the macro {name} is expanded before --assume can replace it; {remedy}")


def shows_its_target(text: Preprocessed) -> bool:
    """Test for the compiler's predefined macros. Only with them does a lack of __CHAR_UNSIGNED__ mean anything."""
    return all(name in text.macros for name in LP64)


def describe_target(text: Preprocessed) -> str:
    """Describe the integer types that the proof uses."""
    sign = "unsigned" if "__CHAR_UNSIGNED__" in text.macros else "signed"
    origin = "as the compiler says" if shows_its_target(text) else "assumed for lack of a compiler"
    return f"LP64 with {sign} char, {origin}"
