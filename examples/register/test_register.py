"""Test the register with the interleaving machine: ``pytest examples/register``."""

# ruff: noqa: INP001 - an example for others to copy

from register import Register, Unavailable

from hammer2_proofs.original.interleavings import check_implementation


class CheckedRegister(Register):
    """The register, with the glue for the machine."""

    refusals = (Unavailable,)

    def disk(self, node: int) -> tuple[int, bytes]:
        """Show a node's version number and data, so that the invariants of the disks are checked too."""
        return self.versions[node]


def test_the_register_keeps_the_invariants() -> None:
    """Lock, modify, unlock, fail, reconnect and resync in random order."""
    check_implementation(CheckedRegister)
