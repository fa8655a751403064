"""The public entry to the decision, with argument validation and contracts."""

from hammer2_cluster.core import contracts
from hammer2_cluster.core.outcomes import KernelAssert
from hammer2_cluster.original import resolve as kernel
from hammer2_spec.semantics import REPAIRED, Semantics, is_repaired
from hammer2_spec.vote import resolve as specification
from hammer2_spec.vote.configuration import Configuration, Outcome, Verdict, validate
from hammer2_spec.vote.properties import served


def the_configuration_is_valid(configuration: Configuration) -> bool:
    """Return True, or raise a ValueError that names the field, its value and the valid range."""
    validate(configuration)
    return True


def the_verdict_is_the_specified_one(configuration: Configuration, semantics: Semantics, result: Verdict) -> bool:
    """Check that the implementation agrees with the declarative specification."""
    return result == specification.resolve(*configuration, semantics)


def resolve_always_ends_when_repaired(configuration: Configuration, semantics: Semantics, result: Verdict) -> bool:
    """Check that no assertion fires when all repairs are enabled."""
    return not is_repaired(semantics) or served(configuration, result)


@contracts.require(the_configuration_is_valid)
@contracts.ensure(the_verdict_is_the_specified_one)
@contracts.ensure(resolve_always_ends_when_repaired)
def decide(configuration: Configuration, semantics: Semantics = REPAIRED) -> Verdict:
    """Decide which members to trust and which is the focus (L379-554). A failed KKASSERT is the verdict's outcome.

    Args:
        configuration: 0 to 8 slots; pfs_nmasters (0..255, or None without a PFS); the previous focus (None, the index
            of a present slot, or FOREIGN for a chain that is no longer a member); the previous flags (0..2^32-1).
        semantics: the repairs to enable.

    Raises:
        ValueError: a field is outside the range of the original's type.
    """
    slots, pfs_nmasters, prior, flags = configuration
    return kernel.resolve(tuple(slots), pfs_nmasters, prior, flags, semantics)  # the proofs pass a tuple


def resolve(configuration: Configuration, semantics: Semantics = REPAIRED) -> Verdict:
    """Decide as ``decide`` does, but raise a failed KKASSERT (L379-554).

    Args:
        configuration: the slots and the previous state, as for ``decide``.
        semantics: the repairs to enable.

    Raises:
        ValueError: a field is outside the range of the original's type.
        KernelAssert: a KKASSERT failed. This needs semantics without ranked_soft or without no_pfs_root.
    """
    verdict = decide(configuration, semantics)
    if verdict.outcome != Outcome.OK:
        raise KernelAssert(f"L{verdict.outcome.value}")
    return verdict
