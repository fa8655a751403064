"""The links of the reference cluster, over loopback sockets to nodes in other processes."""

import subprocess
import sys
from contextlib import ExitStack, closing
from functools import partial
from hashlib import shake_128

import pytest

from hammer2_cluster.original.call_log import CallLog
from hammer2_cluster.original.objects import Pfs
from hammer2_cluster.original.sequential import Sequential
from hammer2_cluster.reference import FILE_NAME
from hammer2_cluster.reference import operations as op
from hammer2_cluster.reference.links.chains import LinkedChains
from hammer2_cluster.reference.links.ends import ClientEnd
from hammer2_cluster.reference.links.messages import MAX_MESSAGE_BYTES
from hammer2_cluster.runners.inline import Inline
from hammer2_cluster.storage.tree.chains import StoredChains, no_uuids
from hammer2_cluster.storage.tree.layout import MAX_RADIX
from hammer2_spec.semantics import REPAIRED
from hammer2_spec.vocabulary import MAXCLUSTER, PfsType
from tests.reference.cluster.reference import link_node
from tests.reference.cluster.reference.link_node import MASTERS, SocketWire

LARGEST = 1 << MAX_RADIX
KEYS = range(1, 12)


def content_of(key):
    return shake_128(bytes([key])).digest(LARGEST if key <= 2 else 1024)


class Client:
    def __init__(self, stack):
        self.runner = stack.enter_context(closing(Inline(MASTERS)))
        self.chains = LinkedChains(StoredChains([]), no_uuids)
        self.on = self.runner.client(0, CallLog(self.chains), REPAIRED)
        self.root = self.chains.kmalloc()
        self.root.pmp = Pfs(0, [PfsType.MASTER] * MASTERS + [PfsType.NONE] * (MAXCLUSTER - MASTERS), MASTERS)
        self.root.refs, self.root.nchains = 1, MASTERS
        commands = ([sys.executable, link_node.__file__, str(node)] for node in range(MASTERS))
        self.processes = [stack.enter_context(subprocess.Popen(each, stdout=subprocess.PIPE)) for each in commands]
        for node, process in enumerate(self.processes):
            stack.callback(process.kill)
            wire = SocketWire(int(process.stdout.readline()), partial(self.runner.disconnect, node))
            self.chains.links[node] = ClientEnd(stack.enter_context(closing(wire)), node, self.root.pmp)
            self.root.array[node].chain = self.runner.run(0, self.chains.root(node))

    def call(self, operation, *arguments):
        return self.runner.run(0, operation(self.on, *arguments))

    def find(self, directory, key, flags=op.Lookup.ALWAYS):
        return self.call(op.lookup, directory, 0, key, key, flags)[0]


@pytest.mark.slow
@pytest.mark.claims("C07", "C84")
def test_the_operations_run_on_nodes_in_other_processes_and_no_message_is_much_larger_than_a_block():
    with ExitStack() as stack:
        client = Client(stack)
        directory = client.call(op.lookup_init, client.root, 0)
        blocks = []
        for key in KEYS:  # they need an indirect block, which moves chains that the client holds
            assert client.find(directory, key) is None
            size = len(content_of(key))
            error, block = client.call(op.create, None, directory, None, key, 0, op.BrefType.DATA, size, 0)
            assert error == 0
            assert client.call(op.modify, block, 0) == 0
            blocks.append(block)
        for key, block in zip(KEYS, blocks, strict=True):  # all these edits are due with the next call
            op.wdata(block).data[:] = content_of(key)
            assert client.call(op.modsync, block) == 0
        for block in blocks:
            client.call(op.unlock, block)

        client.processes[0].kill()
        client.processes[0].wait()
        for key in KEYS:
            block = client.find(directory, key)
            assert {node: chain.data for node, chain in block.members()} == dict.fromkeys((1, 2), content_of(key))
            client.call(op.unlock, block)

        delivered = []
        file = client.find(directory, op.dirhash(FILE_NAME), op.Lookup.NODATA)
        op.load_async(Sequential(client.chains, REPAIRED), file, delivered.append, None)
        assert [FILE_NAME in iocb.dio for iocb in delivered] == [True]

        client.processes[1].kill()
        client.processes[1].wait()
        assert client.find(directory, KEYS[0]) is None
        assert directory.error
        sizes = [size for link in client.chains.links.values() for size in link.wire.sizes]
        assert LARGEST < max(sizes) <= MAX_MESSAGE_BYTES
