"""Symbolic clusters, chains and flag words for CrossHair. Importing this module registers them.

By default CrossHair would build unbounded chains of parents, and try flag values one by one. Here a cluster has up to
MEMBERS members without parents, a lone chain has up to ANCESTORS ancestors, and a flag word has one Boolean per bit.
``bounds`` tells the user about every field that is left at its default here.
"""

from collections.abc import Callable, Sequence
from functools import cache
from inspect import Parameter, Signature
from typing import Any

import z3
from crosshair import NoTracing, SymbolicFactory, realize, register_type
from crosshair.libimpl.builtinslib import ModelingDirector, PreciseIeeeSymbolicFloat, SymbolicInt
from crosshair.util import CrosshairUnsupported

from hammer2_cluster.original.objects import Blockref, Chain, Cluster, Pfs
from hammer2_cluster.original.runner import Runner
from hammer2_cluster.original.sequential import Sequential
from hammer2_proofs.original.contracts.bounds import ANCESTORS, COUNT_MAX, MEMBERS
from hammer2_spec.original.semantics import REPAIRED, SEED, Semantics
from hammer2_spec.vocabulary import KEY_MAX, MAXCLUSTER, NMASTERS_MAX, TID_MAX, ChainFlag

WORDS = frozenset({"flags", "check_algo"})
"""The arguments that are passed as flag words of WORD_BITS."""
WORD_BITS = 32
CHAIN_FLAG_BITS = max(ChainFlag).bit_length() + 1
CLUSTER_FLAG_BITS = 15
"""The defined flags, plus one unknown bit that must be preserved."""


class Bits(tuple[Any, ...]):
    """Boolean terms, lowest first.

    Every path needs the same terms, and z3 builds them slowly, so they are cached. They are compared by identity,
    because z3's ``==`` builds another term.
    """

    __slots__ = ()
    __hash__ = object.__hash__

    def __eq__(self, other: object) -> bool:
        return self is other


@cache
def _known_bit(is_set: bool) -> z3.BoolRef:
    return z3.BoolVal(is_set)


@cache
def _unknown_bits(name: str, width: int) -> Bits:
    return Bits(z3.Bool(f"{name}.{k}") for k in range(width))


@cache
def _unknown_number(name: str, low: int, high: int) -> tuple[z3.ArithRef, z3.BoolRef]:
    variable = z3.Int(name)
    return variable, z3.And(variable >= low, variable <= high)


@cache
def _known_bits(number: int) -> Bits:
    return Bits(_known_bit(number >> k & 1 == 1) for k in range(number.bit_length()))


@cache
def _combined(
    operator: Callable[[Any, Any], Any], left: tuple[Bits, bool], right: tuple[Bits, bool]
) -> tuple[Bits, bool]:
    """Apply a bitwise operator. Each number is given as its bits and whether it is negative."""
    words = FlagWord(*left), FlagWord(*right)
    width = max(len(word.bits) for word in words) + 1
    pairs = zip(*(word.padded(width) for word in words), strict=True)
    *bits, sign = (z3.simplify(operator(*pair)) for pair in pairs)
    return Bits(bits), z3.is_true(sign)


@cache
def _value_of(bits: Bits, negative: bool) -> z3.ArithRef:
    above = -(1 << len(bits)) if negative else 0
    return z3.Sum([z3.IntVal(above), *(z3.If(bit, 1 << k, 0) for k, bit in enumerate(bits) if not z3.is_false(bit))])


class FlagWord(SymbolicInt):
    """A number held bit by bit, lowest first. ``&``, ``|``, ``^``, ``~`` and ``<<`` preserve that form."""

    def __init__(self, bits: Sequence[Any], negative: bool = False) -> None:
        self.bits = bits if isinstance(bits, Bits) else Bits(bits)
        self.negative = negative
        """Whether all higher bits are set, as in two's complement."""
        super().__init__(_value_of(self.bits, negative))

    def __copy__(self) -> "FlagWord":
        return self

    def __deepcopy__(self, _memo: object) -> "FlagWord":
        return self

    def padded(self, width: int) -> list[Any]:
        """Return the bits, sign-extended to ``width``."""
        return [*self.bits, *[_known_bit(self.negative)] * (width - len(self.bits))]

    def _with(self, other: object, operator: Callable[[Any, Any], Any]) -> Any:  # noqa: ANN401 - CrossHair has no types
        """Combine bitwise with another number. Values that are not FlagWords are enumerated."""
        with NoTracing():  # type: ignore[no-untyped-call] # CrossHair's
            word = other if isinstance(other, FlagWord) else constant(int(realize(other)))
            return FlagWord(*_combined(operator, (self.bits, self.negative), (word.bits, word.negative)))

    def __and__(self, other: object) -> Any:  # noqa: ANN401 - as above
        return self._with(other, z3.And)

    def __or__(self, other: object) -> Any:  # noqa: ANN401 - as above
        return self._with(other, z3.Or)

    def __xor__(self, other: object) -> Any:  # noqa: ANN401 - as above
        return self._with(other, z3.Xor)

    def __invert__(self) -> Any:  # noqa: ANN401 - as above
        return self._with(-1, z3.Xor)

    def __lshift__(self, other: object) -> Any:  # noqa: ANN401 - as above
        with NoTracing():  # type: ignore[no-untyped-call] # CrossHair's
            return FlagWord([*[_known_bit(False)] * int(realize(other)), *self.bits], self.negative)

    __rand__ = __and__
    __ror__ = __or__
    __rxor__ = __xor__


def constant(number: int) -> FlagWord:
    """Return a concrete flag word."""
    return FlagWord(_known_bits(number), number < 0)


def flag_word(make: SymbolicFactory, bits: int, name: str) -> Any:  # noqa: ANN401 - as number
    """Return a symbolic flag word of the given width."""
    return FlagWord(_unknown_bits(make.get_suffixed_varname(name), bits))


def number(make: SymbolicFactory, high: int, name: str, low: int = 0) -> Any:  # noqa: ANN401 - behaves as an int
    """Return a symbolic number from ``low`` to ``high``."""
    variable, is_in_range = _unknown_number(make.get_suffixed_varname(name), low, high)
    make.space.add(is_in_range)
    return SymbolicInt(variable)


def make_member(make: SymbolicFactory, name: str) -> Chain:
    """Return a symbolic chain without a parent."""
    bref = Blockref(
        type=number(make, 255, f"{name}.type"),
        methods=flag_word(make, 8, f"{name}.methods"),
        copyid=number(make, 255, f"{name}.copyid"),
        vradix=number(make, 255, f"{name}.vradix"),
        flags=flag_word(make, 8, f"{name}.bref_flags"),
        keybits=number(make, 64, f"{name}.keybits"),
        key=number(make, KEY_MAX, f"{name}.key"),
        mirror_tid=number(make, TID_MAX, f"{name}.mirror_tid"),
        modify_tid=number(make, TID_MAX, f"{name}.modify_tid"),
        data_off=number(make, 2**64 - 1, f"{name}.data_off"),
    )
    chain = Chain(0, bref)
    chain.refs = number(make, COUNT_MAX, f"{name}.refs")
    chain.locks = number(make, COUNT_MAX, f"{name}.locks")
    chain.bytes = number(make, 65536, f"{name}.bytes")
    chain.flags = flag_word(make, CHAIN_FLAG_BITS, f"{name}.flags")
    chain.error = number(make, 3, f"{name}.error")
    return chain


def make_chain(make: SymbolicFactory) -> Chain:
    """Return a symbolic chain with up to ANCESTORS ancestors."""
    top = chain = make_member(make, "chain")
    for n in range(ANCESTORS):
        if not make.space.smt_fork(desc=f"has_parent{n}"):
            break
        top.parent = make_member(make, f"parent{n}")
        top = top.parent
    return chain


def make_cluster(make: SymbolicFactory, pfs: Pfs | None = None, members: int = MEMBERS) -> Cluster:
    """Return a symbolic cluster of 0 to ``members`` slots, which may be empty or late, with or without a focus.

    Its PFS is symbolic too, and may be absent, unless ``pfs`` is given.
    """
    cluster = Cluster(0, pfs)
    cluster.refs = number(make, COUNT_MAX, "cluster.refs", low=1)
    cluster.ddflag = number(make, 1, "cluster.ddflag")
    cluster.flags = flag_word(make, CLUSTER_FLAG_BITS, "cluster.flags")
    cluster.error = number(make, 3, "cluster.error")
    if pfs is None and make.space.smt_fork(desc="has_pmp"):
        types = [number(make, 255, f"type{i}") for i in range(MAXCLUSTER)]
        cluster.pmp = Pfs(0, types, number(make, NMASTERS_MAX, "nmasters"))
    while cluster.nchains < members and make.space.smt_fork(desc=f"has_slot{cluster.nchains}"):
        if make.space.smt_fork(desc=f"has_chain{cluster.nchains}"):
            chain = make_member(make, f"chain{cluster.nchains}")
            cluster.array[cluster.nchains].chain = chain
            cluster.array[cluster.nchains].owes = number(make, COUNT_MAX, f"owes{cluster.nchains}")
            if cluster.focus is None and make.space.smt_fork(desc=f"has_focus{cluster.nchains}"):
                cluster.focus = chain
        cluster.nchains += 1
    return cluster


class _NoNodes:
    """A chain layer with only allocation and sleep. Paths that need a node are not explored."""

    def kmalloc(self) -> Cluster:
        return Cluster(0)

    def tsleep(self, ident: Chain | None, ticks: int) -> None:
        pass

    def __getattr__(self, name: str) -> Any:  # noqa: ANN401 - any other method
        if name.startswith("__"):  # probed by copy
            raise AttributeError(name)
        raise CrosshairUnsupported(name)  # type: ignore[no-untyped-call] # CrossHair's


def make_runner(make: SymbolicFactory) -> Sequential:
    """Return a sequential runner without nodes, with all repairs or none."""
    layer: Any = _NoNodes()
    return Sequential(layer, make_semantics(make))


def make_semantics(make: SymbolicFactory) -> Semantics:
    """Choose all repairs or none."""
    return REPAIRED if make.space.smt_fork(desc="is_repaired") else SEED


class _ExactFloat:
    """The annotation for any IEEE float. CrossHair prefers to approximate floats by reals, which confirms nothing."""


def _make_exact_float(make: SymbolicFactory) -> PreciseIeeeSymbolicFloat:
    director = make.space.extra(ModelingDirector)  # noqa: S610 - not Django
    director.global_representations[float] = PreciseIeeeSymbolicFloat  # for constants too
    return PreciseIeeeSymbolicFloat(make.varname, float)


def with_words(signature: Signature) -> Signature:
    """Return the signature with the arguments in WORDS annotated as FlagWord, and floats as exact ones."""
    return signature.replace(parameters=[_with_our_type(parameter) for parameter in signature.parameters.values()])


def _with_our_type(parameter: Parameter) -> Parameter:
    if parameter.name in WORDS and parameter.annotation is int:
        return parameter.replace(annotation=FlagWord)
    return parameter.replace(annotation=_ExactFloat) if parameter.annotation is float else parameter


register_type(_ExactFloat, _make_exact_float)
register_type(Chain, make_chain)
register_type(Cluster, make_cluster)
register_type(FlagWord, lambda make: flag_word(make, WORD_BITS, "word"))
register_type(Runner, make_runner)
register_type(Semantics, make_semantics)
