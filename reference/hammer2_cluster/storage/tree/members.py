"""Matching devices to the slots of a store, without writing to them."""

from collections import Counter
from collections.abc import Sequence
from typing import NamedTuple

from hammer2_cluster.storage.device.device import Device, DeviceError
from hammer2_cluster.storage.tree.volume_header import BadVolumeError, Generations, confirmed_tid, generations

NOT_THERE = "not there"
OF_ANOTHER_STORE = "it was made for another store"


def in_one_line(trouble: Sequence[str]) -> str:
    """Say why none of the nodes takes part."""
    if len({*trouble}) == 1:
        return f"all nodes: {trouble[0]}"
    return "; ".join(f"node {node}: {cause.removeprefix(f'node {node}: ')}" for node, cause in enumerate(trouble))


class Members(NamedTuple):
    """A store's devices by slot, with one slot for each volume that was formatted, even if it is missing."""

    devices: list[Device | None]
    found: list[Generations | None]
    """Each volume's headers; None if it is excluded."""
    trouble: list[str]
    """Why each volume is excluded; empty if it is not."""

    @property
    def confirmed_tid(self) -> int:
        """The highest tid that any member has confirmed."""
        return confirmed_tid(found for found in self.found if found is not None)


async def members_of(devices: Sequence[Device | None]) -> Members:
    """Read the headers of the devices, given by slot.

    The store is the one that most correctly placed volumes belong to. A volume of another store is excluded. So is one
    in the wrong slot, because a copied image would vote twice.
    """
    members = Members(list(devices), [], [])
    for device in devices:
        try:
            members.found.append(None if device is None else await generations(device))
            members.trouble.append(NOT_THERE if device is None else "")
        except (BadVolumeError, DeviceError) as error:
            members.found.append(None)
            members.trouble.append(str(error))
    _leave_out_strangers(members)
    formatted_nodes = max((found.newest.nodes for found in members.found if found is not None), default=0)
    for _ in range(len(devices), formatted_nodes):
        members.devices.append(None)
        members.found.append(None)
        members.trouble.append(NOT_THERE)
    return members


def _leave_out_strangers(members: Members) -> None:
    """Exclude the volumes of other stores and those in the wrong slot. A tie between two stores excludes all."""
    headers = [None if found is None else found.newest for found in members.found]
    votes = Counter(header.clid for slot, header in enumerate(headers) if header is not None and header.slot == slot)
    ranking = [*votes.most_common(2), (b"", 0), (b"", 0)]  # padded, in case there are fewer than two stores
    store, top_votes = ranking[0]
    _, runner_up_votes = ranking[1]
    for slot, header in enumerate(headers):
        if header is None:
            continue
        if top_votes > runner_up_votes and header.clid != store:
            cause = OF_ANOTHER_STORE
        elif header.slot != slot:
            cause = f"it is node {header.slot}, or a copy of it"
        elif top_votes == runner_up_votes:
            cause = "it was not made together with the others, and no store has more images here than another"
        else:
            continue
        members.found[slot] = None
        members.trouble[slot] = cause
