"""A large put writes blocks before its flush. After an error there, the put must be repeated from its source."""

import errno

import hammer2_cluster as h2
from hammer2_cluster.core.host import Host

BLOCK = b"x" * 65536


def test_a_put_is_not_acknowledged_with_a_block_that_the_disk_has_refused(tmp_path, monkeypatch):
    write = Host.write
    refused = []

    def refuse_the_first_block(host, file, data, offset):
        if data == BLOCK and not refused:
            refused.append(offset)
            raise OSError(errno.EIO, "Input/output error")
        return write(host, file, data, offset)

    monkeypatch.setattr("hammer2_cluster.storage.tree.volume.WRITE_BEHIND_BYTES", 0)
    monkeypatch.setattr(Host, "write", refuse_the_first_block)
    with h2.create(tmp_path, masters=1, size=1 << 20) as cluster:
        cluster.put("file", BLOCK * 4)
        assert refused
        assert cluster.get("file") == BLOCK * 4
