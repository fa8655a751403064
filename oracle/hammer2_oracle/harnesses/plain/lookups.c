/*
 * Search a directory: ask each trusted node, and let the nodes vote on the answers.
 *
 * SPDX-License-Identifier: BSD-3-Clause
 */
#include "port.h"

/* Return a locked copy of a directory for searches to move around in. On failure, cparent has the error. */
hammer2_cluster_t *hammer2_cluster_lookup_init(hammer2_cluster_t *cparent, int flags) {
    hammer2_cluster_t *cluster = allocate_like(cparent);

    cluster->refs = 0; /* the lock adds the only reference, so a failed lock frees the cluster */
    FOR_EACH_SLOT(slot, slots_of(cparent)) {
        cluster->array[slot].chain = member(cparent, slot);
    }
    int error = hammer2_cluster_lock(cluster, HAMMER2_RESOLVE_ALWAYS | shared_mode(flags));

    if (error) {
        cparent->error = error;
        return NULL;
    }
    return cluster;
}

/* Release the result of lookup_init. */
void hammer2_cluster_lookup_done(hammer2_cluster_t *cparent) {
    if (cparent)
        hammer2_cluster_unlock(cparent);
}

/* Return the least of the keys in these slots, or 0 if there is none. */
static hammer2_key_t least_key(const hammer2_key_t *keys, slots_t slots) {
    hammer2_key_t least = slots ? HAMMER2_KEY_MAX : 0;

    FOR_EACH_SLOT(slot, slots) {
        if (keys[slot] < least)
            least = keys[slot];
    }
    return least;
}

/* End a search. Each node that was asked has an entry in next_keys, and cluster has the chains that they found. */
static hammer2_cluster_t *vote_on_the_element(hammer2_cluster_t *cparent, hammer2_cluster_t *cluster, slots_t asked,
                                              const hammer2_key_t *next_keys, hammer2_key_t *key_next) {
    int focus = focus_of(cparent);
    /* F51: a node that was marked during the search may have lost entries. */
    slots_t voters = asked & error_free_members(cparent);
    slots_t unreadable = asked & ~voters; /* F33: an unreadable directory is not an empty one, so its node abstains */
    answer_t answers[HAMMER2_MAXCLUSTER];

    if (unreadable)
        resolve(cparent, focus); /* F51: another soft master can decide */
    FOR_EACH_SLOT(slot, ALL_SLOTS) {
        answers[slot] = identity_of(member(cluster, slot));
    }
    slots_t agreeing = winners(cparent, voters, answers);

    if (agreeing) {
        /* F13: a node that disagrees causes no panic. It leaves both clusters, and takes no part in their calls. */
        slots_t outvoted = voters & ~agreeing;

        remove_members(cluster, outvoted | unreadable);
        remove_members(cparent, outvoted); /* F48: an unreadable one stays, because other keys may be readable */
        if (outvoted)
            resolve(cparent, focus);
    }

    /*
     * F14: only the nodes that hold an element give key_next, and not the caller's previous value.
     * After a failed vote, it lets the caller go on behind the disputed element.
     */
    *key_next = least_key(next_keys, slots_of(cluster));
    if (!agreeing) {
        remove_members(cluster, slots_of(cluster));
        refuse(cparent);
    }

    /*
     * The element may have different versions, which is a second vote. An empty cluster gets an error, for any
     * caller that has another reference to it.
     */
    resolve(cluster, focus);
    if (!slots_of(cluster)) {
        cluster->flags &= ~HAMMER2_CLUSTER_LOCKED;
        hammer2_cluster_drop(cluster);
        return NULL;
    }
    cluster->ddflag = member(cluster, first_slot(agreeing))->bref.type == HAMMER2_BREF_TYPE_INODE;
    return cluster;
}

/*
 * Return the first element in a range of keys, and store the key at which a scan goes on.
 *
 * The element is NULL if the nodes agree that the range is empty, or if they do not agree at all. In the second case,
 * cparent has an error. The element has an error of its own if no version of it can be trusted.
 */
hammer2_cluster_t *hammer2_cluster_lookup(hammer2_cluster_t *cparent, hammer2_key_t *key_next, hammer2_key_t key_beg,
                                          hammer2_key_t key_end, int flags) {
    heed_marks(cparent);
    if (must_ascend(cparent, key_beg, key_end))
        restart_at_the_directory(cparent, NULL, flags);
    hammer2_cluster_t *cluster = allocate_like(cparent);
    hammer2_key_t next_keys[HAMMER2_MAXCLUSTER] = {0};
    slots_t asked = usable(cparent, HAMMER2_CLUSTER_RDOK); /* F12: not a node with an error or another version */

    if (!(flags & HAMMER2_LOOKUP_NOLOCK))
        cluster->flags |= HAMMER2_CLUSTER_LOCKED;
    FOR_EACH_SLOT(slot, asked) {
        hammer2_cluster_item_t *above = &cparent->array[slot];
        hammer2_chain_t *directory = above->chain;

        next_keys[slot] = *key_next;
        cluster->array[slot].chain =
            hammer2_chain_lookup(&above->chain, &next_keys[slot], key_beg, key_end, &above->cache_index, flags);
        carry_references(cparent, slot, directory);
    }
    return vote_on_the_element(cparent, cluster, asked, next_keys, key_next);
}

/* Move cluster to the following element, or release it at the end. The result is as for lookup. */
hammer2_cluster_t *hammer2_cluster_next(hammer2_cluster_t *cparent, hammer2_cluster_t *cluster, hammer2_key_t *key_next,
                                        hammer2_key_t key_beg, hammer2_key_t key_end, int flags) {
    hammer2_key_t last_key = HAMMER2_KEY_MAX;
    bool is_embedded = false; /* a file with embedded data is its own only element */

    FOR_EACH_SLOT(slot, slots_of(cluster)) {
        if (last_key_of(member(cluster, slot)) < last_key)
            last_key = last_key_of(member(cluster, slot));
        is_embedded = is_embedded || member(cluster, slot) == member(cparent, slot);
    }
    hammer2_key_t following_key = last_key == HAMMER2_KEY_MAX ? last_key : last_key + 1;

    heed_marks(cparent);
    if (must_ascend(cparent, following_key, key_end))
        restart_at_the_directory(cparent, cluster, flags);
    hammer2_key_t next_keys[HAMMER2_MAXCLUSTER] = {0};
    slots_t readable = usable(cparent, HAMMER2_CLUSTER_RDOK), asked = 0; /* F16: the parent keeps its focus */

    FOR_EACH_SLOT(slot, ALL_SLOTS) { /* F35: also the slots that the parent lacks */
        hammer2_cluster_item_t *above = &cparent->array[slot];
        hammer2_chain_t *directory = above->chain, *element = member(cluster, slot), *found;
        hammer2_key_t *next_key = &next_keys[slot];

        if (!contains(readable, slot)) {
            remove_members(cluster, only(slot));
            continue;
        }
        *next_key = *key_next;
        if (element)
            found = hammer2_chain_next(&above->chain, element, next_key, key_beg, key_end, &above->cache_index, flags);
        else if (last_key < key_end && !is_embedded) /* F49: a node that lacks the element joins the scan again */
            found = hammer2_chain_lookup(&above->chain, next_key, following_key, key_end, &above->cache_index, flags);
        else
            continue;
        asked |= only(slot);
        cluster->array[slot].chain = found;
        carry_references(cluster, slot, element);
        carry_references(cparent, slot, directory);
    }
    cluster->nchains = cparent->nchains;
    return vote_on_the_element(cparent, cluster, asked, next_keys, key_next); /* F15: key_next is set here too */
}
