"""The reference's symbolic clusters and chains for CrossHair. Importing this module registers them.

By default CrossHair would build unbounded chains of parents. Here a cluster has up to MEMBERS members without parents,
and a lone chain has up to ANCESTORS ancestors.
``bounds`` tells the user about every field that is left at its default here.
"""

from inspect import Parameter, Signature
from typing import Any

from crosshair import SymbolicFactory, register_type
from crosshair.libimpl.builtinslib import ModelingDirector, PreciseIeeeSymbolicFloat
from crosshair.util import CrosshairUnsupported

from hammer2_cluster.original.objects import Blockref, Chain, Cluster, Pfs
from hammer2_cluster.original.runner import Runner
from hammer2_cluster.original.sequential import Sequential
from hammer2_proofs.original.contracts.bounds import ANCESTORS, COUNT_MAX, MEMBERS
from hammer2_proofs.symbolic.members import Symbolic, assign, blockref_fields, chain_fields, cluster_fields
from hammer2_proofs.symbolic.words import WORD_BITS, FlagWord, flag_word, number
from hammer2_spec.semantics import REPAIRED, SEED, Semantics
from hammer2_spec.vocabulary import MAXCLUSTER, NMASTERS_MAX

WORDS = frozenset({"flags", "check_algo"})
"""The arguments that are passed as flag words of WORD_BITS."""


def make_member(make: SymbolicFactory, name: str) -> Chain:
    """Return a symbolic chain without a parent."""
    choose = Symbolic(make)
    chain = Chain(0, Blockref(**blockref_fields(choose, name, "flags")))
    chain.refs = number(make, COUNT_MAX, f"{name}.refs")
    chain.locks = number(make, COUNT_MAX, f"{name}.locks")
    assign(chain, chain_fields(choose, name))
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
    assign(cluster, cluster_fields(Symbolic(make), "cluster", COUNT_MAX))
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
