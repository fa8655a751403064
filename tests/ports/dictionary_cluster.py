"""A dictionary that serves while a majority of its nodes is up.

    dictionary_cluster.py BEHAVIOUR [CAPABILITY...]

election: the first put after a fault times out. late: it then takes effect after the next acknowledged change.
reordered: two puts time out, and take effect in the opposite order. These three are linearizable.
The other behaviours are correct, skips-faults, skips-delayed-faults, skips-crashes, skips-client-1, refuses-reads,
stays-down, hangs and raises. It skips every replace, partition and pause.
"""

import sys
import threading
from pathlib import Path

sys.path.insert(0, str(Path(__file__).parents[2] / "oracle" / "hammer2_oracle" / "harnesses"))

import hammer2_conform as conform

BEHAVIOUR, *CAPABILITIES = sys.argv[1:]


class Cluster:
    def __init__(self, nodes, pfs_nmasters):
        self.count = len(nodes)
        self.masters = range(pfs_nmasters)
        self.down = set()
        self.files = {}
        self.delayed = []
        self.timeouts = 0

    def _require_majority(self):
        if sum(n not in self.down for n in self.masters) <= len(self.masters) // 2:
            raise conform.Refused

    def put(self, name, content, client=0):
        self._require_majority()
        if client == 1 and BEHAVIOUR == "hangs":
            threading.Event().wait()
        if client == 1 and BEHAVIOUR == "raises":
            raise RuntimeError("out of luck")
        if self.timeouts:
            self.timeouts -= 1
            self.delayed += [(name, content)] * (BEHAVIOUR != "election")
            raise conform.Unknown
        self.files[name] = content

    def remove(self, name, client=0):
        self.put(name, None, client)

    def get(self, name, client=0):
        self._require_majority()
        if BEHAVIOUR == "refuses-reads":
            raise conform.Refused
        if client == 1 and BEHAVIOUR == "skips-client-1":
            raise NotImplementedError("there is one client")
        content = self.files.get(name)
        if self.delayed:
            self.files.update([self.delayed.pop()])
        return content

    def crash(self, node, at="now"):
        if BEHAVIOUR == "skips-crashes":
            raise NotImplementedError("a dictionary has no disks")
        self.fail(node, at)

    def fail(self, node, at="now"):
        if BEHAVIOUR == "skips-delayed-faults" and at != "now":
            raise NotImplementedError("no delayed faults")
        if BEHAVIOUR == "skips-faults":
            raise NotImplementedError("a dictionary has no nodes")
        self.down.add(node)
        self.timeouts = {"election": 1, "late": 1, "reordered": 2}.get(BEHAVIOUR, 0)

    def replace(self, *_, **__):
        raise NotImplementedError("a dictionary has no network and no disks")

    partition = pause = replace

    def reconnect(self, node):
        if BEHAVIOUR != "stays-down":
            self.down.discard(node)

    def resync(self):
        self._require_majority()

    def status(self):
        return ["away" if n in self.down else "synchronized" for n in range(self.count)]


conform.serve("dictionary", "1", "repaired", begin=Cluster, capabilities=CAPABILITIES)
