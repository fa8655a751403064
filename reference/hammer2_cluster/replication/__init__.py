"""The replication protocol: sessions, commit, failure handling, resync and replacement.

Where to read
-------------
The steps are those of docs/explanation/protocol.md. ``engine`` runs them: ``mounting`` opens the nodes, and
``assembly`` connects the parts, for the checkers and the tests too. ``compacting`` takes fragmented nodes out of
service for a write that lacks space, and ``recovering`` repairs the masters for one that lacks a quorum. ``local``
formats and inspects the nodes without an engine, and ``errors`` has the errors that users see. Each folder holds
related steps.

- ``session``: choose a version (``planning``), elect and recover (``opening``), write and acknowledge (``writing``,
  then ``flushing`` and ``barrier``), and read (``reading``). A ``sessions.Session`` runs these for one client.
- ``failure``: take a node out of service and mount it again (``failures``), replace its disk (``replacements``), and
  notice a restored image (``restores``).
- ``resynchronization``: ``resync_worker`` decides when, and ``resync`` runs the passes. A pass reads from ``sources``,
  and copies with ``tree_copy`` and ``snapshot_staging``. ``old_version`` reuses or keeps the target's own files, and
  ``reclaim`` frees space on a full node.
- ``disks``: work that changes no version. ``comparison`` and ``tree_diff`` compare trees, ``scrub`` repairs blocks, and
  ``compaction`` joins free space that is scattered.
- ``outbox``: the writes of a soft master without a quorum, and their merge. ``soft`` connects it to the engine.
- ``state``: the control state, and the order in which clients take turns.

Every step of the protocol is an action of ``control.Control``, which runs the specification's own function.

Which thread runs what
----------------------
There are three kinds of task. A *client* runs a session. Each node has a *resync worker*, which is a client of its
own. Each *node* runs the steps that clients send to it with ``on.ask`` or ``on.tell``, one client's steps in the order
in which they were sent. The docstring of such a step says "Runs at the node".

The runner maps tasks to threads. ``Threads`` (for ``Service``) has a thread for each node and each worker, and a client
runs in its caller's thread. ``Inline`` (for ``hammer2_cluster.open``) runs every task in the caller's thread; only the
queues of the devices have threads, and those never change the control state. ``Simulation`` lets a checker choose the
next task. The code here must be right under all three.

What each lock guards
---------------------
- The mutex of ``Control`` makes an action atomic with its guard. It is never held across an ``await``.
- ``to_be_flushed(root)`` excludes all other changes to a node's tree in memory.
- ``volume.settling()`` keeps a node's headers and the action that reports them together.
- ``volume.promising()`` orders the writes of promises, so that the highest is written last.
- The ``WriterQueue`` is not a lock. It only keeps clients from interrupting each other; safety rests on epochs.

What may change at an await
---------------------------
Everything in the control state: a node may be evicted and remounted with a new ``Volume``, a session may end, and
another may begin. Under ``Threads`` that can also happen between two statements. Three rules follow.

- Read ``control.now`` once for each decision. A condition that must hold together with an action goes into the
  action's ``when``.
- Keep only tids and epochs as on disk across an ``await``, which ``Moment.node`` and ``Moment.client`` return. The
  numbers in ``control.state`` are ranks, and any action may renumber them.
- A step may reach its node long after its client has moved on. So it carries the epoch or tid for which it was sent,
  and checks that first.
"""
