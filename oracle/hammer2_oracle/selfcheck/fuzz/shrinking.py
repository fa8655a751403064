"""Shrink a failure on its steps: leave some out, and simplify arguments, while it fails in the same way."""

import time
from collections.abc import Callable, Iterator
from itertools import takewhile
from typing import Final

from hammer2_oracle.selfcheck.fuzz.examples import Step
from hammer2_oracle.selfcheck.fuzz.failed_runs import FailedRun, Played, failed_run, kind_of, play
from hammer2_oracle.selfcheck.fuzz.player import Player, new_player
from hammer2_proofs.support.shrinking import shrink, without_blocks

SHRINK_SECONDS: Final = 15
"""The limit for shrinking. It is in CPU time, so that a busy machine prints the same program as a quiet one."""
_SHORTEST_ENDING: Final = 6

Steps = tuple[Step, ...]


def shrink_steps(player: Player, played: Played, keep: Callable[[FailedRun], None]) -> None:
    """Shrink the failing run of a player. ``keep`` gets each smaller failure at once, so that Ctrl-C loses none."""
    assert played.error is not None  # noqa: S101 - narrows the type
    kind = kind_of(played.error)
    deadline = time.process_time() + SHRINK_SECONDS - played.cpu_seconds
    tried = {repr(played.steps)}

    def has_time() -> bool:
        """The next attempt may take as long as the last run that failed."""
        return time.process_time() + played.cpu_seconds < deadline

    def candidates(_: Steps) -> Iterator[Steps]:
        """Start from the steps that were really taken, which may be fewer than the last candidate has."""
        return takewhile(lambda _: has_time(), _simpler(player, played.steps))

    def fails(steps: Steps) -> bool:
        nonlocal player, played
        if repr(steps) in tried:
            return False
        tried.add(repr(steps))
        other = new_player(player.name)
        # The final checks cost most, so they run only if it is they that fail.
        result = play(other, steps, skips_stale_steps=True, finishes=played.has_taken_all_steps)
        if result.error is None or kind_of(result.error) != kind:
            return False
        player, played = other, result
        keep(failed_run(result.error, other, result.steps))
        return True

    for ending in _endings(played.steps):
        if not has_time() or fails(ending):
            break
    shrink(played.steps, candidates, fails, is_large=lambda _: True)


def _endings(steps: Steps) -> Iterator[Steps]:
    """Yield the first step with ever more of the last ones. These are quick to try, and the cause is often recent."""
    length = _SHORTEST_ENDING
    while length < len(steps) // 2:
        yield steps[0], *steps[-length:]
        length += length * 2 // 3


def _simpler(player: Player, steps: Steps) -> Iterator[Steps]:
    if len(steps) > 1:
        yield from ((step,) for step in player.shortcuts())
        yield from ((steps[0], *others) for others in without_blocks(steps[1:]))  # the first usually sets the run up
        yield steps[1:]
    simplifications = player.simplifications()
    for position, (rule, arguments) in enumerate(steps):
        for name in filter(simplifications.__contains__, arguments):
            for value in simplifications[name](arguments[name]):
                yield (*steps[:position], Step(rule, arguments | {name: value}), *steps[position + 1 :])
    for start in player.other_starts():
        yield from ((start, *others) for others in without_blocks(steps[1:]))
