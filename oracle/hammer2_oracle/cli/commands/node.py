"""``hammer2-cluster node``: serve one node of a store over the network."""

from contextlib import closing, suppress
from pathlib import Path
from typing import Final

import click

from hammer2_oracle.terminal.ending import Ending
from hammer2_proofs.support.status import ExitStatus

FIRST_PORT: Final = 7400


@click.group
def node() -> None:
    """Serve one node of a store over the network. 'store attach' tells a store where the node is."""


@node.command
@click.argument("image", type=click.Path(path_type=Path))
@click.option(
    "--listen",
    metavar="HOST:PORT",
    help=f"The address; port 0 picks a free one.  [default: 127.0.0.1, port {FIRST_PORT} plus the node's number]",
)
@click.option(
    "--keys",
    type=click.Path(path_type=Path),
    metavar="DIR",
    help="The keys that clients need.  [default: keys beside IMAGE, made if missing]",
)
def serve(image: Path, listen: str | None, keys: Path | None) -> ExitStatus:
    """Serve an image from 'store init' until Ctrl-C. Prints the address, and logs faults on standard error."""
    from hammer2_cluster.storage.device.device import DeviceError
    from hammer2_cluster.storage.device.file import FileDevice
    from hammer2_cluster.storage.tree.volume_header import BadVolumeError
    from hammer2_cluster.store.network import sockets
    from hammer2_cluster.store.network.address import Address, keys_beside, load_keys
    from hammer2_cluster.store.network.node import ServedNode
    from hammer2_oracle.cli.store.log import logged

    try:
        address = Address.parse(str(FIRST_PORT) if listen is None else listen)
        with (
            closing(FileDevice(image)) as device,
            closing(ServedNode(device)) as served,
            logged() as log,
            suppress(KeyboardInterrupt),
        ):
            own_keys = load_keys(keys or keys_beside(image), "node")
            if listen is None:
                address = address._replace(port=FIRST_PORT + served.number)

            def listening(bound: Address) -> None:
                click.echo(f"node {served.number} is listening on {bound}")

            sockets.serve(served, address, own_keys, listening, log.warning)
    except BadVolumeError as error:
        raise Ending(ExitStatus.BAD_INPUT, f"{image}: {error}") from None
    except (ValueError, DeviceError) as error:
        raise Ending(ExitStatus.BAD_INPUT, str(error)) from None
    return ExitStatus.AGREE


@node.command("keys")
@click.argument("directory", metavar="DIR", type=click.Path(path_type=Path))
def make_keys(directory: Path) -> ExitStatus:
    """Make the keys that authenticate and encrypt connections.

    A node needs node.secret and both public keys. A client needs client.secret and both public keys.
    """
    from hammer2_cluster.store.network import address

    address.make_keys(directory)
    return ExitStatus.AGREE
