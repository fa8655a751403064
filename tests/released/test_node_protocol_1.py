"""Node protocol 1, as a released client and released nodes spoke it. The recording must never be regenerated."""

import json
import tarfile
from contextlib import ExitStack, closing
from pathlib import Path

import msgspec
import pytest

import hammer2_cluster as h2
from hammer2_cluster.storage.device.file import FileDevice
from hammer2_cluster.store.network.node import ServedNode
from tests.support.network_kit import serving

decode, encode = msgspec.msgpack.decode, msgspec.msgpack.encode
NOT_MESSAGEPACK = b"GET /"


@pytest.fixture
def release(tmp_path):
    """The images before the recording, the keys, the client's node files, and each node's requests and replies."""
    with tarfile.open(Path(__file__).with_name("cda4b16") / "network.tar.xz") as archive:
        archive.extractall(tmp_path, filter="data")
    return tmp_path


def recording(release, node):
    return decode((release / f"{node}.msgpack").read_bytes())


def is_version_1(frame):
    return frame != NOT_MESSAGEPACK and decode(frame)["version"] == 1


@pytest.mark.slow
@pytest.mark.parametrize("number", range(3))
def test_a_released_client_gets_the_released_answers(release, number):
    tokens = {b"": b""}
    stamps = {}
    replayed = set()
    with closing(ServedNode(FileDevice(release / "images" / f"{number}.img"), lambda: 0)) as node:
        for frame, recorded in recording(release, number):
            if not is_version_1(frame):
                continue
            request = decode(frame)
            expected = decode(recorded)
            question = request["question"]
            if "token" in question:
                question["token"] = tokens.get(question["token"], question["token"])
            reply = decode(node.handle(encode(request)))
            if expected["answer"]["type"] == "State":  # tokens and stamps are random, and only their equality counts
                for field, known in (("token", tokens), ("stamp", stamps)):
                    old = expected["answer"][field]
                    expected["answer"][field] = known.setdefault(old, reply["answer"][field])
            assert reply == expected
            replayed.add(question["type"])
            if question["type"] == "Replace":  # later requests hold the random id of the new volume
                break
    assert len({*stamps.values()}) == len(stamps) > 3
    assert replayed >= {"Hello", "Lock", "Read", "Commit", "Unlock", "Replace" if number == 2 else "Retire"}


def shapes(message):
    """Return the fields and their types for a message and all its parts."""
    found = {frozenset((key, value if key == "type" else type(value)) for key, value in message.items())}
    for value in message.values():
        for part in value if isinstance(value, list) else [value]:
            found |= shapes(part) if isinstance(part, dict) else set()
    return found


@pytest.mark.slow
def test_a_client_speaks_to_released_nodes_only_as_the_released_client_did(release, monkeypatch):
    exchanges = [
        exchange for node in range(3) for exchange in recording(release, node) if exchange[0] != NOT_MESSAGEPACK
    ]
    known = {shape for frame, _ in exchanges if is_version_1(frame) for shape in shapes(decode(frame))}
    refusal = next(decode(reply) for frame, reply in exchanges if not is_version_1(frame))
    handle = ServedNode.handle
    sent = set()

    def handle_as_released(node, frame):
        if not is_version_1(frame):
            return encode(refusal | {"number": decode(frame)["number"]})
        sent.update(shapes(decode(frame)))
        return handle(node, frame)

    monkeypatch.setattr(ServedNode, "handle", handle_as_released)
    with ExitStack() as stack:
        for n in range(3):
            address = stack.enter_context(serving(release / "images" / f"{n}.img", release / "keys"))
            file = release / "client" / f"{n}.node"
            file.write_text(file.read_text().replace(json.loads(file.read_text())["address"], address))
        with h2.open(release / "client") as cluster:
            cluster.put("large", b"x" * 140_000)
            assert (cluster.get("first"), cluster.get("large")) == (b"1", b"x" * 140_000)
            assert all(result.in_step for result in cluster.replace(2))
            assert cluster.status().healthy
    assert sent == known
