"""Run one round in a process of its own, and print each turn as a line of JSON. The campaign shrinks the failures."""

import os

if __name__ == "__main__":
    os.environ["ICONTRACT_SLOW"] = "1"  # the decorators read it when they are first imported

import signal
import sys
import zlib
from base64 import b64decode, b64encode
from collections import Counter
from collections.abc import Sequence
from contextlib import suppress
from itertools import batched
from typing import Final

import msgspec

from hammer2_oracle.selfcheck.fuzz.machines import Turn
from hammer2_oracle.selfcheck.fuzz.schedule import Round
from hammer2_proofs.support.status import ExitStatus

_ARGUMENT_CHARACTERS: Final = 100_000
"""Linux passes no argument above 128 KiB."""
_DECODER: Final = msgspec.json.Decoder(Turn, dec_hook=lambda _, counts: Counter(counts))


def turns_in(output: str) -> list[Turn]:
    """Return the turns that a job has printed. The code under test may have printed other lines."""
    turns = []
    for line in output.splitlines():
        with suppress(msgspec.DecodeError):
            turns.append(_DECODER.decode(line))
    return turns


def arguments_for(round_: Round) -> list[str]:
    """Return a round as arguments. Its places would not fit into one."""
    text = b64encode(zlib.compress(msgspec.json.encode(round_))).decode()
    return ["".join(piece) for piece in batched(text, _ARGUMENT_CHARACTERS, strict=False)]


def round_in(arguments: Sequence[str]) -> Round:
    """Undo ``arguments_for``."""
    return msgspec.json.decode(zlib.decompress(b64decode("".join(arguments))), type=Round)


def main(round_: Round) -> ExitStatus:
    """Take the turns. The status says only whether they all came to their end."""
    signal.signal(signal.SIGINT, signal.default_int_handler)  # a shell starts background jobs with it ignored
    for name, seconds in round_.turns.items():
        turn = Turn(name, round_.seed, places=round_.places.get(name, {}))
        try:
            turn.generate(seconds)
        except KeyboardInterrupt:
            return ExitStatus.UNDECIDED
        finally:
            print(f"\n{msgspec.json.encode(turn).decode()}", flush=True)
    return ExitStatus.AGREE


if __name__ == "__main__":
    sys.exit(main(round_in(sys.argv[1:])))
