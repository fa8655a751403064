"""Quorum intersection when ``pfs_nmasters`` is lower than the number of masters, as in images made by makefs.

The properties in ``properties.py`` take the stored count as the truth. The repair ``counted_masters`` raises it to the
number of slots configured as masters. Those properties then hold for the raised count, and the two here hold for any.
"""

from dataclasses import replace

from hammer2_spec.vocabulary import PfsType
from hammer2_spec.vote.configuration import Configuration, Verdict
from hammer2_spec.vote.properties import (
    PROPERTIES,
    PairProperty,
    both_served,
    having,
    masters_in_existence,
    two_views_of_one_pfs,
)


def with_raised_count(configuration: Configuration) -> Configuration:
    """Return the configuration with a count that is at least the number of its masters."""
    count = configuration.pfs_nmasters
    if count is not None and count < masters_in_existence(configuration):
        count = masters_in_existence(configuration)
    return Configuration(configuration.slots, count, configuration.prior, configuration.flags)


def two_views_with_any_count(first: Configuration, verdict: Verdict, second: Configuration, then: Verdict) -> bool:
    """Two views of one PFS without super-roots, whatever its pfs_nmasters is."""
    return (
        both_served(first, verdict, second, then)
        and not having(first, PfsType.SUPROOT)
        and not having(second, PfsType.SUPROOT)
    )


INTERSECTION = [
    replace(prop, name=f"with_any_count_{prop.name}", given=two_views_with_any_count)
    for prop in PROPERTIES
    if isinstance(prop, PairProperty) and prop.given is two_views_of_one_pfs
]
