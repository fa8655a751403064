"""Inject several bugs, and print as JSON the CPU seconds after which a campaign finds each.

This runs with the code of the checkout or of a release. Its argument is JSON: the machine, the seed, the limit in
seconds, and the edits of each bug. Only that machine runs, so its time is divided by its share of the campaign.
A bug that has been found is taken out. A failure that needs no bug counts under the empty name.
"""

import os

os.environ["ICONTRACT_SLOW"] = "1"  # the decorators read it when they are first imported

import json
import sys
import time
from collections.abc import Mapping, Sequence
from contextlib import AbstractContextManager
from itertools import count
from typing import Any

from hammer2_oracle.selfcheck.fuzz.machines import Turn, replay_example
from hammer2_oracle.selfcheck.fuzz.registry import MACHINES, OF_THE_ORIGINAL, WEIGHTS
from hammer2_oracle.selfcheck.fuzz.schedule import TURN_SECONDS
from hammer2_proofs.engines.mutation.injection import Edit, injected


def hunt(machine: str, seed: int, limit: float, bugs: Mapping[str, Sequence[Sequence[str]]]) -> dict[str, float]:
    """Return the seconds for the bugs that were found."""

    def with_bugs(names: Sequence[str]) -> AbstractContextManager[None]:
        return injected(*dict.fromkeys(Edit(*edit) for name in names for edit in bugs[name]), with_contracts=True)

    def fails(token: str, names: Sequence[str]) -> bool:
        with with_bugs(names):
            return replay_example(machine, token).failed is not None

    def cause_of(token: str, names: Sequence[str]) -> str | None:
        """Return None if the failure needs several bugs."""
        if len(names) <= 1:
            return "" if fails(token, []) else next(iter(names), None)
        halves = names[: len(names) // 2], names[len(names) // 2 :]
        return next((cause_of(token, half) for half in halves if fails(token, half)), None)

    campaign = OF_THE_ORIGINAL if machine in OF_THE_ORIGINAL else MACHINES
    share = WEIGHTS[machine] / sum(WEIGHTS[name] for name in campaign)
    found: dict[str, float] = {}
    places: Any = {}
    seconds = 0.0
    for turn_seed in count(1000 * seed):
        left = [name for name in bugs if name not in found]
        if not left or seconds >= limit:
            break
        turn = Turn(machine, turn_seed)
        turn.places = places
        with with_bugs(left):
            began = time.process_time()
            turn.generate(min(TURN_SECONDS, (limit - seconds) * share))
            seconds += (time.process_time() - began) / share
        if turn.failed and turn.failed.token and (cause := cause_of(turn.failed.token, left)) is not None:
            found.setdefault(cause, seconds)
            if not cause:
                print(f"a failure without any bug:\n{turn.failed.rule}\n{turn.failed.program}", file=sys.stderr)
    return found


if __name__ == "__main__":
    print(json.dumps(hunt(*json.loads(sys.argv[1]))))
