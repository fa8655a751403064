"""Addresses, and the keys that every connection needs."""

import os
import re
import socket
import struct
import tempfile
from pathlib import Path
from typing import Final, Literal, NamedTuple

from hammer2_cluster.core.interruptions import ordinary
from hammer2_cluster.core.text import utf8
from hammer2_cluster.storage.device.file import (
    PRIVATE_DIRECTORY,
    open_private,
    read_small_file,
    sync_directory,
    sync_file,
)

Role = Literal["node", "client"]
KEYS: Final = "keys"
"""The default directory of the keys: beside a served image, and in a client's store."""
_ADDRESS: Final = re.compile(r"(?:\[([0-9A-Fa-f:.]+)\]:|([A-Za-z0-9_][A-Za-z0-9._-]{0,252}):|:?)([0-9]{1,5})")
_KEY: Final = re.compile(rb"[0-9a-zA-Z.\-:+=^!/*?&<>()\[\]{}@%$#]{40}")


class Address(NamedTuple):
    """A TCP endpoint."""

    host: str
    port: int

    @classmethod
    def parse(cls, text: str) -> "Address":
        """Parse HOST:PORT, [IPV6]:PORT, or a port on loopback. Raises ValueError."""
        if not (match := _ADDRESS.fullmatch(text)) or int(match[3]) > 65535:
            raise ValueError(f"{text!r} is not an address; expected HOST:PORT, such as 127.0.0.1:7400")
        ipv6, name, port = match.groups()
        host = ipv6 or name or "localhost"
        return cls("127.0.0.1" if host == "localhost" else host, int(port))

    def __str__(self) -> str:
        return f"[{self.host}]:{self.port}" if ":" in self.host else f"{self.host}:{self.port}"

    def resolved(self) -> "Address":
        """Return the address with a numeric host, which is IPv4 if the name has both kinds. Raises ValueError."""
        try:
            found = socket.getaddrinfo(self.host, self.port, type=socket.SOCK_STREAM)
        except ordinary(OSError, UnicodeError) as error:
            raise ValueError(f"cannot resolve {self.host}: {getattr(error, 'strerror', error)}") from None
        endpoints = [endpoint for *_, endpoint in found]
        ipv4_endpoints = [endpoint for family, *_, endpoint in found if family == socket.AF_INET]
        numeric_host, *_ = (ipv4_endpoints or endpoints)[0]
        return self._replace(host=str(numeric_host))


class Keys(NamedTuple):
    """One side's CURVE key pair, and the public key of the other side, in Z85."""

    public: bytes
    secret: bytes
    peer: bytes


def make_keys(directory: Path) -> None:
    """Write a key pair for the nodes and one for the clients. Raises OSError, also if a key exists."""
    import zmq  # noqa: PLC0415 - local stores do not need it

    keys = {
        directory / f"{role}.{part}": key
        for role in ("node", "client")
        for part, key in zip(("public", "secret"), zmq.curve_keypair(), strict=True)
    }
    directory.mkdir(PRIVATE_DIRECTORY, parents=True, exist_ok=True)
    if taken := [path for path in keys if os.path.lexists(path)]:
        raise FileExistsError(0, "exists already; choose another directory", str(taken[0]))
    for path, key in keys.items():
        with open(path, "xb", opener=open_private) as file:
            file.write(key + b"\n")
            file.flush()
            sync_file(file.fileno())
    sync_directory(directory)


def keys_beside(image: Path) -> Path:
    """Return the default directory of a served image's keys, and make them if there are none. Raises ValueError."""
    directory = image.parent / KEYS
    try:
        if not os.path.lexists(directory):
            _make_keys_atomically(directory)
        owners = {directory.lstat().st_uid, directory.stat().st_uid}
        trusted = {0, os.geteuid(), image.stat().st_uid}
    except ordinary(OSError) as error:
        raise ValueError(
            f"{directory}: {error.strerror}; make keys with 'node keys DIR', and pass --keys DIR"
        ) from None
    if not owners <= trusted:  # in a directory such as /tmp, anyone could have put them there
        raise ValueError(f"{directory}: belongs to another user; name the keys to trust with --keys DIR")
    return directory


def _make_keys_atomically(directory: Path) -> None:
    """Nodes that start together must all get the same keys, so the first complete set wins."""
    with tempfile.TemporaryDirectory(prefix=f".{KEYS}-", dir=directory.parent) as scratch:
        make_keys(made := Path(scratch, KEYS))
        try:
            made.rename(directory)
        except ordinary(OSError):
            if not directory.is_dir():
                raise
    sync_directory(directory.parent)


def load_keys(directory: Path, role: Role) -> Keys:
    """Return the keys of one side. Raises ValueError, ShortageError."""
    import zmq  # noqa: PLC0415 - local stores do not need it

    public, secret, _ = paths = key_files(directory, role)
    keys = Keys(*map(_key, paths))
    if zmq.curve_public(keys.secret) != keys.public:
        raise ValueError(f"{secret} and {public} are not a pair; copy both again from the output of 'node keys DIR'")
    return keys


def key_files(directory: Path, role: Role) -> list[Path]:
    """Return the files of one side's keys, in the order of ``Keys``."""
    peer = "client" if role == "node" else "node"
    return [directory / name for name in (f"{role}.public", f"{role}.secret", f"{peer}.public")]


def _is_key(text: bytes) -> bool:
    from zmq.utils import z85  # noqa: PLC0415 - local stores do not need it

    try:
        return bool(_KEY.fullmatch(text) and z85.decode(text))
    except struct.error:  # five characters can exceed 32 bits
        return False


def _key(path: Path) -> bytes:
    try:
        key = utf8(read_small_file(path, 100)).strip()
    except ordinary(OSError) as error:
        remedy = "copy the nodes' keys there, or name their directory with --keys DIR"
        raise ValueError(f"{path}: {error.strerror}; {remedy}") from None
    except ordinary(UnicodeDecodeError):
        key = b""
    if not _is_key(key):
        raise ValueError(f"{path}: is not a key; make keys with 'node keys DIR'")
    return key
