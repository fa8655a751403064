"""Changes of any tree, snapshots included, against a nested dict.

``model`` has the dict and the effect of each change, and ``choices`` the changes that a tree allows. ``calls`` makes
a change with the 33 operations, and ``reading`` turns a disk or a lock into a dict. ``search`` takes every change of a
few small trees, ``uneven`` adds a late node, ``histories`` makes long random runs on tiny block tables, and ``subject``
offers the same changes to the machine.
"""
