"""The persistent chain layer: one copy-on-write block tree per node, on a block device.

    layout         locations on the device
    check_codes    block checksums
    blockref       serialization of one table entry
    block_table    a sorted table of entries
    inode_data     the fields of an inode
    volume_header  the root of a volume, and its generations
    free_extents   the buddy allocator
    freemap        reference counts
    enlarging      moving a volume to a larger device
    images, old_images     replacing an image file, and keeping its predecessor
    chain          a blockref in memory, with its references, locks and children
    volume         one node: its device, header, freemap and chains
    lookup, insertion, deletion, modification, flush     the chain operations
    reserve        the space that a commit leaves for deletions
    chains         ChainLayer over all nodes
    making         formatting and opening a volume
    members        matching devices to the slots of a store
    promises, lineage, ancestry, write_digest, lock_order     per-node state and checks for the replication protocol

The media format is this project's own, not HAMMER2's: see docs/reference/media-layout.md.
"""
