"""The locks of the chains in tree.py. They are recursive, and are granted in the order of arrival."""

from collections import defaultdict
from collections.abc import Callable

from hammer2_plain.structures import Chain, Pfs
from hammer2_proofs.threads.lock_order import Mode, Path, broken_rule
from hammer2_proofs.threads.schedules import Schedule


class ChainLocks:
    """A thread can be preempted before each lock that it does not have yet."""

    def __init__(self, schedule: Schedule, pfs: Pfs, path_of: Callable[[Chain], Path]) -> None:
        self.schedule = schedule
        self.pfs = pfs
        self.path_of = path_of
        self.locked: dict[str, dict[Chain, Mode]] = defaultdict(dict)
        """The chains of each thread."""
        self.holders: dict[Chain, list[str]] = defaultdict(list)
        """The threads that have each chain, once for each lock."""
        self.queues: dict[Chain, list[str]] = defaultdict(list)

    def mode_of(self, chain: Chain) -> Mode | None:
        """Return the mode in which the running thread has a chain, if it has the chain at all."""
        return self.locked[self.schedule.current].get(chain)

    def acquire(self, chain: Chain, mode: Mode) -> None:
        """Lock a chain for the running thread."""
        self.schedule.step()
        self.check_the_order(chain, mode)
        if self.must_queue(chain, mode):
            self.schedule.pause(f"locks {chain}")
            self.queue(chain, mode)
        self.grant(chain, mode)

    def check_the_order(self, chain: Chain, mode: Mode) -> None:
        """Fail the run if a request breaks the order of locks."""
        locked = self.locked[self.schedule.current]
        rule = broken_rule(self.pfs, locked, chain, mode, self.path_of)
        if rule is not None:
            had = ", ".join(str(each) for each in locked) or "no lock"
            self.schedule.fail(f"{rule}\n{self.schedule.current} wants {chain} ({mode.value}), and has {had}")

    def must_queue(self, chain: Chain, mode: Mode) -> bool:
        """A thread never waits for a chain that it has, unless it asks for more than it has."""
        return self.mode_of(chain) not in (mode, Mode.EXCLUSIVE)

    def queue(self, chain: Chain, mode: Mode) -> None:
        """Wait for the earlier requests, and for the holders that conflict with this one."""
        thread, queue = self.schedule.current, self.queues[chain]

        def rivals() -> list[str]:
            others = set(self.holders[chain]) - {thread}
            conflicting = [other for other in others if Mode.EXCLUSIVE in (mode, self.locked[other][chain])]
            return sorted(conflicting) + queue[: queue.index(thread)]

        queue.append(thread)
        if rivals():
            self.schedule.wait(f"{chain}, behind {' and '.join(rivals())}", lambda: not rivals())
        queue.remove(thread)

    def grant(self, chain: Chain, mode: Mode) -> None:
        """Record a lock. A new chain gets its first lock in this way, because no other thread can reach it."""
        if self.mode_of(chain) is not Mode.EXCLUSIVE:
            self.locked[self.schedule.current][chain] = mode
        self.holders[chain].append(self.schedule.current)
        chain.locks += 1

    def release(self, chain: Chain) -> None:
        """Release one lock of the running thread."""
        thread, holders = self.schedule.current, self.holders[chain]
        if thread not in holders:
            self.schedule.fail(f"{chain} is unlocked by a thread that has not locked it")
        holders.remove(thread)
        chain.locks -= 1
        if thread not in holders:
            del self.locked[thread][chain]
