"""Compile kernels to machine code with LLVM, cache the code on disk, and load it.

A *kernel* is a function of the search, generated as source text for one model. The cache key covers that text, the
optimization level, the compiler's own source, LLVM's version and the processor's name. Arrays are passed as bare
pointers, so the caller is responsible for their types and sizes.
"""

import ctypes
import hashlib
import os
import sys
import tempfile
import time
from collections.abc import Callable
from contextlib import suppress
from functools import cache
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import llvmlite
import llvmlite.binding as llvm
import numpy as np

from hammer2_proofs.engines.explorer import compiler
from hammer2_proofs.engines.explorer.machine_code import emitting, expressions, language, statements
from hammer2_proofs.support.paths import cache_home

KEPT_DAYS = 30
"""Cached code that has been unused for this long is deleted when new code is stored."""
SPEED_LEVEL = 1
"""Level 2 compiles a third longer for no gain. Level 0 takes a fifth of the time, and runs seven times slower."""


def cache_directory() -> Path:
    """Return the directory of cached machine code."""
    return cache_home() / "explorer"


@cache
def _target(level: int) -> Any:  # noqa: ANN401  # llvmlite has no types
    llvm.initialize_native_target()
    llvm.initialize_native_asmprinter()
    return llvm.Target.from_default_triple().create_target_machine(
        cpu=llvm.get_host_cpu_name(), features=llvm.get_host_cpu_features().flatten(), opt=level, jit=True
    )


@cache
def _stamp() -> str:
    """Return the other inputs of the machine code: the compilers and the processor."""
    own = "".join(
        Path(str(module.__file__)).read_text(encoding="utf-8")
        for module in (language, emitting, expressions, statements, compiler, sys.modules[__name__])
    )
    return f"{llvmlite.__version__} {llvm.llvm_version_info} {llvm.get_host_cpu_name()} {own}"


def compile_object(text: str, level: int = SPEED_LEVEL) -> bytes:
    """Compile a source to an object file.

    Raises:
        NotCompiled: the source is outside the language.
    """
    target = _target(level)
    module = llvm.parse_assembly(compiler.compiled(text))
    module.triple = target.triple
    module.data_layout = str(target.target_data)
    module.verify()
    options = llvm.create_pipeline_tuning_options(level)
    options.slp_vectorization = options.loop_vectorization = True
    passes = llvm.create_pass_builder(target, options)
    passes.getModulePassManager().run(module, passes)
    return bytes(target.emit_object(module))


def cache_path(text: str, level: int = SPEED_LEVEL) -> Path:
    """Return the cache path for a source."""
    return cache_directory() / (hashlib.sha256(f"{_stamp()}{level}{text}".encode()).hexdigest()[:32] + ".o")


def cached_object(text: str, level: int = SPEED_LEVEL) -> bytes:
    """Return the object file of a source, from the cache if possible."""
    path = cache_path(text, level)
    with suppress(OSError):
        stored = path.read_bytes()
        code = stored[hashlib.sha256().digest_size :]
        if stored.startswith(hashlib.sha256(code).digest()):  # truncated code would crash the process
            os.utime(path)
            return code
    code = compile_object(text, level)
    with suppress(OSError):  # the cache only saves time
        _store(path, code)
    return code


def _store(path: Path, code: bytes) -> None:
    directory = path.parent
    directory.mkdir(parents=True, exist_ok=True)
    old = time.time() - KEPT_DAYS * 86_400
    for other in directory.glob("*.o"):
        if other.stat().st_mtime < old:
            other.unlink(missing_ok=True)
    # Concurrent processes write identical content to separate files, and rename atomically.
    with tempfile.NamedTemporaryFile(dir=directory, suffix=".new", delete=False) as file:
        file.write(hashlib.sha256(code).digest() + code)
    Path(file.name).replace(path)


def _as_c_argument(argument: object) -> object:
    """Convert an argument for a call of machine code."""
    return argument.ctypes.data if isinstance(argument, np.ndarray) else argument


class Machine(SimpleNamespace):
    """Loaded machine code, with an attribute for each entry point. Calls release the GIL."""

    def __init__(self, text: str, *, keep: bool = True, level: int = SPEED_LEVEL) -> None:
        super().__init__()
        code = (cached_object if keep else compile_object)(text, level)
        self._engine = llvm.create_mcjit_compiler(llvm.parse_assembly(""), _fresh_target())
        self._engine.add_object_file(llvm.ObjectFileRef.from_data(code))
        self._engine.finalize_object()
        for name, signature in compiler.entries(text).items():
            setattr(self, name, self._callable(name, signature))

    def _callable(self, name: str, signature: language.Signature) -> Callable[..., int]:
        result = ctypes.c_int64 if signature.results else None
        types = [ctypes.c_void_p if kind in language.ELEMENTS else ctypes.c_int64 for _, kind in signature.parameters]
        engine = self._engine
        function = ctypes.CFUNCTYPE(result, *types)(engine.get_function_address(name))

        def call(*arguments: object, _engine: object = engine) -> int:
            # The default argument keeps the code in memory while the function is reachable.
            return function(*map(_as_c_argument, arguments))  # type: ignore[no-any-return]  # ctypes has no types

        return call


def _fresh_target() -> Any:  # noqa: ANN401  # llvmlite has no types
    """Return a new target machine, because each engine takes ownership of its own."""
    _target(SPEED_LEVEL)
    return llvm.Target.from_default_triple().create_target_machine(jit=True)
