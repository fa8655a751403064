"""The released command `python -m hammer2_proofs.hunt_survivors`. It replays the injected bugs of the store."""

import click

from hammer2_proofs.store.stateful.__main__ import main as check_store


@click.command(help=__doc__, context_settings={"ignore_unknown_options": True})
@click.argument("released_arguments", metavar="[IGNORED]...", nargs=-1)
def main(released_arguments: tuple[str, ...]) -> None:
    """Say what runs instead of the search, and run it."""
    ignored = f"; ignoring {' '.join(released_arguments)}" if released_arguments else ""
    click.echo(f"Surviving mutants are no longer searched. Replaying the injected bugs instead{ignored}.", err=True)
    check_store(["--bugs", "--depth=0", "--runs=0"])


if __name__ == "__main__":
    main()
