"""An audit of ``PageRun``: a trace that it accepts is repeated with the actions of the abstract protocol alone.

``PageRun`` builds the winner of an epoch directly, and copies a writer for each version. The proof knows neither move.
"""

from hammer2_models.replication import survival as page
from hammer2_models.replication.survival import Phase
from hammer2_proofs.replication.traces import Committed, Flushed, PageRun, Promised, Read


class _NotingRun(PageRun):
    """Notes the promises that each winner has counted, which a repetition must know in advance."""

    def __init__(self, *start):
        self.counted = {}
        super().__init__(*start)

    def _add(self, client):
        if client.phase is Phase.ELECT:
            self.counted[client.epoch] = client.votes
        return super()._add(client)


class _Repetition:
    """One client for the winner of each epoch, one for its losers, and one that reads each version."""

    def __init__(self, state, run):
        self.state = state._replace(clients=())
        self._run = run
        self._clients = {}
        for master in range(len(state.masters)):
            self._show(master)

    def _index(self, name):
        if name not in self._clients:  # a client that has been idle so far
            self._clients[name] = len(self.state.clients)
            self.state = self.state._replace(clients=(*self.state.clients, page.Client()))
        return self._clients[name]

    def _client(self, name):
        index = self._index(name)
        return self.state.clients[index]

    def _take(self, action, name, *arguments):
        if name:
            arguments = self._index(name), *arguments
        self.state = action(self.state, *arguments)
        assert self.state is not None, f"{action.__name__}{arguments} is refused"

    def _show(self, master):
        reader = "reader", self.state.masters[master].disk.tid
        if reader not in self._clients:
            self._take(page.read, reader, master)
        self._take(page.confirm, reader, master)

    def _end_the_open_write(self, writer):
        if self._client(writer).phase in (Phase.RECOVER, Phase.WRITE):
            self._take(page.commit, writer)

    def follow(self, observation):
        match observation:
            case Promised(master, epoch):
                name = "winner" if master in self._run.counted.get(epoch, ()) else "loser", epoch
                if name not in self._clients:
                    self._take(page.elect, name, epoch)
                self._take(page.promise, name, master)
            case Flushed(master, tid):
                self._flush(master, tid)
            case Committed(tid) if self._client(("winner", tid.epoch)).version.tid == tid:
                self._end_the_open_write(("winner", tid.epoch))
            case Read(tid) if self._client(("reader", tid)).phase is Phase.READ:
                self._take(page.commit, ("reader", tid))

    def _flush(self, master, tid):
        writer = "winner", tid.epoch
        if self._client(writer).phase is Phase.ELECT:
            self._take(page.win, writer, tid)
        elif self._client(writer).version.tid < tid:
            self._end_the_open_write(writer)
            self._take(page.begin, writer, tid, frozenset({self._run._write(tid)}))  # noqa: SLF001 - its names of writes
        is_latest = self._client(writer).version.tid == tid
        self._take(page.send, writer if is_latest else ("reader", tid), master)  # a reader forwards an older version
        self._take(page.accept, None, master)
        self._take(page.flush, None, master)
        if is_latest:
            self._take(page.confirm, writer, master)
        self._show(master)


def audit(accepted):
    """Assert that the trace of a ``PageRun`` is a run of the protocol, with the same masters and known writes."""
    run = _NotingRun(*accepted.start)
    first_state = run.state
    for observation in accepted.observations:
        run.follow(observation)
    repetition = _Repetition(first_state, run)
    for observation in accepted.observations:
        repetition.follow(observation)
    assert (repetition.state.masters, repetition.state.known) == (accepted.state.masters, accepted.state.known)
