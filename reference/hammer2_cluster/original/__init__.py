"""The reference for hammer2_cluster.c of 2015. Read ``locking`` first, and then ``resolve``.

The 33 operations, in the order of the C file:

    accessors     sizes, types and flags                          L118-238
    life_cycle    from_chain, ref, drop, wait, copy               L240-325, L556-584
    locking       lock, resolve, unlock                           L327-554, L586-618
    modifying     resize, modify_ip, modify, modsync              L620-755
    lookups       lookup_init, lookup_done, lookup, next, parent  L757-970, L1205-1248
    topology      create, rename, delete                          L972-1093
    snapshot      snapshot                                        L1095-1203
    data          rdata, wdata, load_async                        L1250-1372

The parts that they share:

    resolve       the vote as a pure function, which z3 proves; ``checked`` is its public entry
    votes         all other decisions, as pure functions that z3 proves too
    membership    applies them to the members of a cluster
    writes        the loop of a write, with its failed and late members; ``marks`` remembers those that lack it
    searches      the same for lookups; ``matching`` collects their answers, and ``ascent`` restarts them from above
    as_of         reads from one validated member
    objects       chains and clusters
    chain_layer   the interface of the layer below
    runner        the interface that sends steps to the nodes; ``sequential`` sends them as the C does
    contracts     the runs in which a contract applies; ``call_log`` serves the costly ones

``on.semantics`` has one switch for each repair. With all of them off, the code behaves as the C does, bug for bug.
The loop body of each C function is a nested coroutine, because the store runs it on all nodes at once.
"""
