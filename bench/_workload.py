"""The calls of ``bench.partitions``: random requests of the model, and their translation to bytes and back."""

import json
import sys
from itertools import pairwise
from random import Random
from typing import Final

import hammer2_cluster
from bench._group_history import HOLE, Content, Outcome, Request, Result
from hammer2_cluster.storage.files.view import Listing

NAMES: Final = "abcd"
EDGES: Final = (0, 100, 512, 700, 5000, 65_000, 65_536, 66_000, 131_072, 132_000)
"""The offsets between the cells of a file. They lie on and around the ends of an inode's own data and of two blocks."""
CELLS: Final = len(EDGES) - 1
GARBLED: Final = -1
"""Stands for a cell or a size that no request has written, so that the check rejects the call that returned it."""
_HEAD_BYTES: Final = 4


def random_request(rng: Random, number: int) -> Request:
    """Return a request whose data, if any, is marked with a number from 1 up."""
    name, other_name = rng.sample(NAMES, 2)
    # Most files are small, so that a fault meets many commits.
    end = rng.randint(1, rng.choice([4, 4, CELLS]))
    offset = rng.randrange(end)
    requests = {
        Request("get", name): 7,
        Request("list"): 2,
        Request("put", name, (number,) * end): 4,
        Request("write", name, (number,) * (end - offset), offset): 4,
        Request("rename", name, new_name=other_name): 3,
    }
    return rng.choices(list(requests), weights=list(requests.values()))[0]


def _cell_bytes(number: int, position: int) -> bytes:
    size = EDGES[position + 1] - EDGES[position]
    if number == HOLE:
        return bytes(size)
    # Random bytes show a piece that was moved, within the cell or from another.
    rng = Random(number * CELLS + position)  # noqa: S311 - reproducible test data
    return number.to_bytes(_HEAD_BYTES) + rng.randbytes(size - _HEAD_BYTES)


def as_bytes(cells: Content, offset: int = 0) -> bytes:
    """Return the data of some cells, of which the first is at an offset in cells."""
    return b"".join(_cell_bytes(number, position) for position, number in enumerate(cells, offset))


def as_cells(data: bytes) -> Content:
    """Return the cells of a file, after comparing each of its bytes."""
    if len(data) not in EDGES:
        return (GARBLED,)
    cells = []
    for position, (start, end) in enumerate(pairwise(EDGES[: EDGES.index(len(data)) + 1])):
        number = int.from_bytes(data[start : start + _HEAD_BYTES])
        cells.append(number if data[start:end] == _cell_bytes(number, position) else GARBLED)
    return tuple(cells)


def perform(cluster: hammer2_cluster.Cluster, request: Request) -> tuple[Outcome, Result]:
    """Make a call. Errors that kills and partitions cannot excuse, such as damage, are passed on."""
    try:
        return "ok", _call(cluster, request)
    except hammer2_cluster.NotFoundError:
        return "missing", None
    except hammer2_cluster.UnknownOutcomeError:
        return "info", None
    except hammer2_cluster.NoQuorumError, hammer2_cluster.TimedOutError:
        return "fail", None


def _call(cluster: hammer2_cluster.Cluster, request: Request) -> Result:
    match request.kind:
        case "get":
            return as_cells(cluster.get(request.name))
        case "list":
            return _cells_of_each_file(cluster.listing())
        case "put":
            cluster.put(request.name, as_bytes(request.cells))
        case "write":
            cluster.write(request.name, EDGES[request.offset], as_bytes(request.cells, request.offset))
        case "rename":
            cluster.rename(request.name, request.new_name)
    return None


def _cells_of_each_file(listing: Listing) -> dict[str, int]:
    sizes, damaged, is_complete = listing
    if damaged or not is_complete:
        raise hammer2_cluster.DamagedError(f"the listing is damaged: {listing}")
    return {name.decode(): EDGES.index(size) if size in EDGES else GARBLED for name, size in sizes.items()}


def serve_requests(directory: str, *, wait_for_quorum: bool) -> None:
    """Act as a client: perform each request from standard input, and print its outcome and its result."""
    with hammer2_cluster.open(directory, timeout=5, wait_for_quorum=wait_for_quorum) as cluster:
        for line in sys.stdin:
            print(json.dumps(perform(cluster, Request(*json.loads(line)))), flush=True)


if __name__ == "__main__":
    serve_requests(sys.argv[1], wait_for_quorum="--wait-for-quorum" in sys.argv[2:])
