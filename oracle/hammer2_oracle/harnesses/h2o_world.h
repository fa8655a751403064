/*
 * A part of hammer2_operations.h: the objects of a test case. Messages refer to them by number.
 *
 * The whole state is reported after each operation, so no copy is needed to find the changes.
 *
 * SPDX-License-Identifier: BSD-3-Clause
 */
#ifndef H2O_WORLD_H
#define H2O_WORLD_H

#include "h2o_wire.h"

enum { H2O_SLOTS = 8, H2O_MAX_OBJECTS = 4096 };

/* Fills memory that the port must set or ignore, so that a forgotten member does not look right. */
enum { H2O_GARBAGE = 0xA5 };

/* ---- A narrow or signed type stops the build. The compiler's message has the name of the typedef. */

#define H2O_REQUIRE(name, condition) typedef char name[(condition) ? 1 : -1]
#define H2O_IS_U64(type) (sizeof(type) == 8 && (type) - 1 > 0)
#define H2O_SIZE_OF(type, member) sizeof(((type *)0)->member)

H2O_REQUIRE(hammer2_key_t_must_be_unsigned_and_64_bits_wide, H2O_IS_U64(hammer2_key_t));
H2O_REQUIRE(hammer2_tid_t_must_be_unsigned_and_64_bits_wide, H2O_IS_U64(hammer2_tid_t));
H2O_REQUIRE(a_cluster_must_have_8_slots,
            H2O_SIZE_OF(hammer2_cluster_t, array) == H2O_SLOTS * H2O_SIZE_OF(hammer2_cluster_t, array[0]));

#if defined(H2O_WITH_HEAL) && !(defined(H2O_UNFLUSHED) && defined(H2O_DROPPED) && defined(H2O_IS_NEW))
#error "heal needs H2O_UNFLUSHED, H2O_DROPPED and H2O_IS_NEW; define them as sample_hammer2.h does"
#endif

/* ---- The hooks by which a port sets members of its own */

#ifndef H2O_PREPARE_PFS
#define H2O_PREPARE_PFS(pfs) ((void)(pfs))
#endif
#ifndef H2O_PREPARE_CHAIN
#define H2O_PREPARE_CHAIN(chain) ((void)(chain))
#endif
#ifndef H2O_PREPARE_CLUSTER
#define H2O_PREPARE_CLUSTER(cluster) ((void)(cluster))
#endif

/* ---- What the port may only read. The protocol has no field for it, so the harness checks it. */

struct h2o_protected {
    struct h2o_protected *previous;
    const char *name;
    const void *address;
    size_t size;
    char copy[];
};

static struct h2o_protected *h2o_last_protected;

/* Protect members one by one, because a port's own structures may have others that it changes. */
#define H2O_PROTECT(name, member) h2o_protect(name, (const void *)&(member), sizeof(member))

static inline void h2o_protect(const char *name, const void *address, size_t size) {
    struct h2o_protected *entry = h2o_allocate(sizeof *entry + size);

    *entry = (struct h2o_protected){h2o_last_protected, name, address, size};
    memcpy(entry->copy, address, size);
    h2o_last_protected = entry;
}

static inline void h2o_check_protected(void) {
    for (const struct h2o_protected *entry = h2o_last_protected; entry; entry = entry->previous) {
        if (memcmp(entry->copy, entry->address, entry->size) != 0)
            h2o_fail(entry->name, "was changed, but the operation may only read it");
    }
}

/* ---- Numbers and pointers */

struct h2o_table {
    const char *complaint; /* about a pointer that is not in the table */
    int count;
    void *objects[H2O_MAX_OBJECTS]; /* NULL for a cluster that was freed before this operation */
};

/* What the harness knows of a chain beyond the port's structure. */
struct h2o_chain {
    hammer2_chain_t chain;
    int locks;
    const void *own_data;
    size_t data_size;
};

struct h2o_cluster {
    hammer2_cluster_t cluster;
    int is_freed;
};

static struct h2o_table h2o_pfss = {"points to no PFS", 0, {NULL}};
static struct h2o_table h2o_devices = {"points to no device", 0, {NULL}};
static struct h2o_table h2o_inodes = {"points to no inode", 0, {NULL}};
static struct h2o_table h2o_vnodes = {"points to no vnode", 0, {NULL}};
static struct h2o_table h2o_chains = {"points to no chain", 0, {NULL}};
static struct h2o_table h2o_clusters = {"points to no cluster", 0, {NULL}};

static inline void h2o_forget_world(void) {
    h2o_last_protected = NULL;
    h2o_pfss.count = 0;
    h2o_devices.count = 0;
    h2o_inodes.count = 0;
    h2o_vnodes.count = 0;
    h2o_chains.count = 0;
    h2o_clusters.count = 0;
}

static inline void *h2o_add(struct h2o_table *table, void *object) {
    if (table->count == H2O_MAX_OBJECTS)
        h2o_fail("the test case", "has more objects than H2O_MAX_OBJECTS");
    table->objects[table->count++] = object;
    return object;
}

static inline void *h2o_object(const struct h2o_table *table, const struct h2o_json *number) {
    return h2o_is_null(number) ? NULL : table->objects[h2o_index(number, table->count)];
}

/* Return an object's number, or -1. */
static inline int h2o_number_of(const struct h2o_table *table, const void *object) {
    for (int number = 0; object && number < table->count; number++) {
        if (table->objects[number] == object)
            return number;
    }
    return -1;
}

static inline void h2o_print_number_of(const char *name, const struct h2o_table *table, const void *object) {
    int number = h2o_number_of(table, object);

    if (object == NULL)
        h2o_print("null");
    else if (number < 0)
        h2o_fail(name, table->complaint);
    else
        h2o_print("%d", number);
}

static inline void h2o_print_pointer(const char *key, const struct h2o_table *table, const void *object) {
    h2o_print_key(key);
    h2o_print_number_of(key, table, object);
}

/* Return the chain whose data contains an address, or NULL. */
static inline struct h2o_chain *h2o_owner_of_data(const void *address) {
    for (int number = 0; number < h2o_chains.count; number++) {
        struct h2o_chain *known = h2o_chains.objects[number];

        if (known->chain.data && (uintptr_t)address - (uintptr_t)known->chain.data < known->data_size)
            return known;
    }
    return NULL;
}

/* ---- Reading */

static inline void h2o_set_data(struct h2o_chain *known, const struct h2o_json *runs) {
    known->chain.data = NULL;
    known->own_data = NULL;
    known->data_size = 0;
    if (h2o_is_null(runs))
        return;
    H2O_FOR_EACH(run, runs) {
        known->data_size += h2o_unsigned(h2o_at(run, 0));
    }
    unsigned char *data = h2o_allocate(known->data_size);

    known->chain.data = (void *)data;
    known->own_data = data;
    H2O_FOR_EACH(run, runs) {
        size_t count = h2o_unsigned(h2o_at(run, 0));

        memset(data, h2o_int(h2o_at(run, 1)), count);
        data += count;
    }
}

static inline void h2o_set_field(struct h2o_chain *known, const char *field, const struct h2o_json *value) {
    hammer2_chain_t *chain = &known->chain;

    if (strcmp(field, "type") == 0)
        chain->bref.type = (uint8_t)h2o_int(value);
    else if (strcmp(field, "methods") == 0)
        chain->bref.methods = (uint8_t)h2o_int(value);
    else if (strcmp(field, "copyid") == 0)
        chain->bref.copyid = (uint8_t)h2o_int(value);
    else if (strcmp(field, "keybits") == 0)
        chain->bref.keybits = (uint8_t)h2o_int(value);
    else if (strcmp(field, "vradix") == 0)
        chain->bref.vradix = (uint8_t)h2o_int(value);
    else if (strcmp(field, "bflags") == 0)
        chain->bref.flags = (uint8_t)h2o_int(value);
    else if (strcmp(field, "key") == 0)
        chain->bref.key = h2o_unsigned(value);
    else if (strcmp(field, "mirror_tid") == 0)
        chain->bref.mirror_tid = h2o_unsigned(value);
    else if (strcmp(field, "modify_tid") == 0)
        chain->bref.modify_tid = h2o_unsigned(value);
    else if (strcmp(field, "data_off") == 0)
        chain->bref.data_off = h2o_unsigned(value);
    else if (strcmp(field, "bytes") == 0)
        chain->bytes = (uint32_t)h2o_unsigned(value);
    else if (strcmp(field, "flags") == 0)
        chain->flags = (uint32_t)h2o_unsigned(value);
    else if (strcmp(field, "error") == 0)
        chain->error = h2o_int(value);
    else if (strcmp(field, "parent") == 0)
        chain->parent = h2o_object(&h2o_chains, value);
    else if (strcmp(field, "hmp") == 0)
        chain->hmp = h2o_object(&h2o_devices, value);
    else if (strcmp(field, "pmp") == 0)
        chain->pmp = h2o_object(&h2o_pfss, value);
    else if (strcmp(field, "refs") == 0)
        chain->refs = h2o_int(value);
    else if (strcmp(field, "locks") == 0)
        known->locks = h2o_int(value);
    else if (strcmp(field, "data") == 0)
        h2o_set_data(known, value);
    else
        h2o_require(0);
}

/* New chains may be each other's parents, so all exist before any is filled in. */
static inline void h2o_add_chains(const struct h2o_json *records) {
    int first = h2o_chains.count, number = first;

    H2O_FOR_EACH(record, records) {
        h2o_add(&h2o_chains, h2o_allocate(sizeof(struct h2o_chain)));
    }
    H2O_FOR_EACH(record, records) {
        struct h2o_chain *known = h2o_chains.objects[number++];

        H2O_FOR_EACH(field, record) {
            h2o_set_field(known, field->key, field);
        }
    }
    for (number = first; number < h2o_chains.count; number++) {
        hammer2_chain_t *chain = h2o_chains.objects[number];

        H2O_PREPARE_CHAIN(chain);
    }
}

static inline hammer2_cluster_t *h2o_read_cluster(const struct h2o_json *record) {
    hammer2_cluster_t *cluster = h2o_allocate(sizeof(struct h2o_cluster));

    cluster->pmp = h2o_object(&h2o_pfss, h2o_get(record, "pmp"));
    cluster->refs = h2o_int(h2o_get(record, "refs"));
    cluster->flags = (uint32_t)h2o_unsigned(h2o_get(record, "flags"));
    cluster->nchains = h2o_int(h2o_get(record, "nchains"));
    cluster->focus = h2o_object(&h2o_chains, h2o_get(record, "focus"));
    cluster->error = h2o_int(h2o_get(record, "error"));
    cluster->ddflag = h2o_int(h2o_get(record, "ddflag"));
    for (int slot = 0; slot < H2O_SLOTS; slot++) {
        cluster->array[slot].chain = h2o_object(&h2o_chains, h2o_at(h2o_get(record, "slots"), slot));
        cluster->array[slot].cache_index = h2o_int(h2o_at(h2o_get(record, "cache"), slot));
    }
    H2O_PREPARE_CLUSTER(cluster);
    return cluster;
}

static inline void h2o_protect_pfs(const hammer2_pfs_t *pfs) {
    H2O_PROTECT("pfs_nmasters", pfs->pfs_nmasters);
    H2O_PROTECT("pfs_types", pfs->pfs_types);
    H2O_PROTECT("the iroot of a PFS", pfs->iroot);
}

static inline uint8_t h2o_read_slots(const struct h2o_json *slots) {
    unsigned mask = 0;

    H2O_FOR_EACH(slot, slots) {
        mask |= 1u << h2o_index(slot, H2O_SLOTS);
    }
    return (uint8_t)mask;
}

/* A request of the recovery has its further fields in the record, and one of an operation has unflushed beside it. */
static inline void h2o_add_pfs(const struct h2o_json *record, const struct h2o_json *unflushed) {
    hammer2_pfs_t *pfs = h2o_add(&h2o_pfss, h2o_allocate(sizeof *pfs));

    pfs->pfs_nmasters = (uint8_t)h2o_int(h2o_get(record, "nmasters"));
    for (int slot = 0; slot < H2O_SLOTS; slot++)
        pfs->pfs_types[slot] = (uint8_t)h2o_int(h2o_at(h2o_get(record, "types"), slot));
#ifdef H2O_BEHIND
    H2O_BEHIND(pfs) = h2o_read_slots(h2o_find(record, "behind"));
#else
    if (h2o_read_slots(h2o_find(record, "behind")))
        h2o_fail("the test case", "has marked nodes; define H2O_BEHIND as sample_hammer2.h does");
#endif
#if defined(H2O_RECOVERY) && defined(H2O_TID)
    if (h2o_find(record, "tid"))
        H2O_TID(pfs) = h2o_unsigned(h2o_get(record, "tid"));
#endif
#ifdef H2O_WITH_HEAL
    H2O_UNFLUSHED(pfs) = h2o_read_slots(unflushed);
    H2O_DROPPED(pfs) = h2o_read_slots(h2o_find(record, "dropped"));
    H2O_IS_NEW(pfs) = h2o_find(record, "is_new") && h2o_int(h2o_get(record, "is_new"));
#else
    (void)unflushed;
#endif
    H2O_PREPARE_PFS(pfs);
    h2o_protect_pfs(pfs);
}

/* A vnode is opaque, and has the number of its inode. */
static inline void h2o_add_inode(const struct h2o_json *record) {
    hammer2_inode_t *inode = h2o_add(&h2o_inodes, h2o_allocate(sizeof *inode));

    inode->flags = (uint32_t)h2o_unsigned(h2o_get(record, "flags"));
    inode->vp = h2o_add(&h2o_vnodes, h2o_int(h2o_get(record, "vp")) ? h2o_allocate(1) : NULL);
    H2O_PROTECT("the vp of an inode", inode->vp);
}

/* Each device has a super-root, whose inode is where snapshots are created. */
static inline void h2o_add_device(void) {
    hammer2_dev_t *device = h2o_add(&h2o_devices, h2o_allocate(sizeof *device));

    device->spmp = h2o_allocate(sizeof *device->spmp);
    device->spmp->iroot = h2o_allocate(sizeof *device->spmp->iroot);
    H2O_PROTECT("the spmp of a device", device->spmp);
    h2o_protect_pfs(device->spmp);
    H2O_PROTECT("the inode of a super-root", device->spmp->iroot->flags);
    H2O_PROTECT("the inode of a super-root", device->spmp->iroot->vp);
}

static inline void h2o_read_world(const struct h2o_json *world) {
    for (int slot = 0; slot < H2O_SLOTS; slot++)
        h2o_add_device();
    H2O_FOR_EACH(record, h2o_get(world, "pmps")) {
        h2o_add_pfs(record, h2o_find(world, "unflushed"));
    }
    H2O_FOR_EACH(record, h2o_get(world, "inodes")) {
        h2o_add_inode(record);
    }
    h2o_add_chains(h2o_get(world, "chains"));
    while (h2o_clusters.count < h2o_int(h2o_get(world, "next_cluster")))
        h2o_add(&h2o_clusters, NULL);
    H2O_FOR_EACH(record, h2o_get(world, "clusters")) {
        int number = atoi(record->key);

        h2o_require(number >= 0 && number < h2o_clusters.count);
        h2o_clusters.objects[number] = h2o_read_cluster(record);
    }
}

/* ---- Writing */

static inline void h2o_print_blockref_fields(const hammer2_blockref_t *bref) {
    h2o_print_unsigned("type", bref->type);
    h2o_print_unsigned("methods", bref->methods);
    h2o_print_unsigned("copyid", bref->copyid);
    h2o_print_unsigned("keybits", bref->keybits);
    h2o_print_unsigned("vradix", bref->vradix);
    h2o_print_unsigned("bflags", bref->flags);
    h2o_print_unsigned("key", bref->key);
    h2o_print_unsigned("mirror_tid", bref->mirror_tid);
    h2o_print_unsigned("modify_tid", bref->modify_tid);
    h2o_print_unsigned("data_off", bref->data_off);
}

static inline void h2o_print_blockref(const hammer2_blockref_t *bref) {
    if (bref == NULL) {
        h2o_print("null");
        return;
    }
    h2o_print("{");
    h2o_print_blockref_fields(bref);
    h2o_print("}");
}

/* Return the number of equal bytes at the start. Most blocks end in one long run, which memcmp finds quickly. */
static inline size_t h2o_run_length(const unsigned char *data, size_t size) {
    size_t length = 1;

    if (memcmp(data, data + 1, size - 1) == 0)
        return size;
    while (data[length] == data[0])
        length++;
    return length;
}

static inline void h2o_print_data(const struct h2o_chain *known) {
    const unsigned char *data = (const void *)known->chain.data;

    if (data == NULL) {
        h2o_print("null");
        return;
    }
    if (data != known->own_data)
        h2o_fail("the data of a chain", "was replaced by other memory");
    h2o_print("[");
    for (size_t start = 0; start < known->data_size;) {
        size_t length = h2o_run_length(data + start, known->data_size - start);

        h2o_print_comma();
        h2o_print("[%zu,%d]", length, data[start]);
        start += length;
    }
    h2o_print("]");
}

static inline void h2o_print_chain(const struct h2o_chain *known) {
    const hammer2_chain_t *chain = &known->chain;

    h2o_print("{");
    h2o_print_blockref_fields(&chain->bref);
    h2o_print_unsigned("bytes", (uint32_t)chain->bytes);
    h2o_print_unsigned("flags", (uint32_t)chain->flags);
    h2o_print_signed("error", chain->error);
    h2o_print_pointer("parent", &h2o_chains, chain->parent);
    h2o_print_pointer("hmp", &h2o_devices, chain->hmp);
    h2o_print_pointer("pmp", &h2o_pfss, chain->pmp);
    h2o_print_signed("refs", (int)chain->refs);
    h2o_print_signed("locks", known->locks);
    h2o_print_key("data");
    h2o_print_data(known);
    h2o_print("}");
}

static inline void h2o_print_cluster(const hammer2_cluster_t *cluster) {
    h2o_print("{");
    h2o_print_pointer("pmp", &h2o_pfss, cluster->pmp);
    h2o_print_signed("refs", (int)cluster->refs);
    h2o_print_unsigned("flags", (uint32_t)cluster->flags);
    h2o_print_signed("nchains", cluster->nchains);
    h2o_print_pointer("focus", &h2o_chains, cluster->focus);
    h2o_print_signed("error", cluster->error);
    h2o_print_signed("ddflag", cluster->ddflag);
    h2o_print(",\"slots\":[");
    for (int slot = 0; slot < H2O_SLOTS; slot++) {
        h2o_print_comma();
        h2o_print_number_of("a slot", &h2o_chains, cluster->array[slot].chain);
    }
    h2o_print("],\"cache\":[");
    for (int slot = 0; slot < H2O_SLOTS; slot++) {
        h2o_print_comma();
        h2o_print("%d", (int)cluster->array[slot].cache_index);
    }
    h2o_print("]}");
}

static inline void h2o_print_number_as_key(int number) {
    h2o_print_comma();
    h2o_print("\"%d\":", number);
}

static inline void h2o_print_slots(unsigned mask) {
    h2o_print("[");
    for (int slot = 0; slot < H2O_SLOTS; slot++) {
        if (mask & (1u << slot)) {
            h2o_print_comma();
            h2o_print("%d", slot);
        }
    }
    h2o_print("]");
}

static inline void h2o_print_slots_as(const char *key, unsigned mask) {
    h2o_print_key(key);
    h2o_print_slots(mask);
}

/* A call shows only the PFSs with marks. In a state, a PFS that is left out would keep its earlier ones. */
enum h2o_which { H2O_EVERY_PFS, H2O_MARKED_PFSS };

static inline void h2o_print_marks(enum h2o_which which) {
#ifdef H2O_BEHIND
    h2o_print(",\"behind\":{");
    for (int number = 0; number < h2o_pfss.count; number++) {
        hammer2_pfs_t *pfs = h2o_pfss.objects[number];

        if (H2O_BEHIND(pfs) || which == H2O_EVERY_PFS) {
            h2o_print_number_as_key(number);
            h2o_print_slots(H2O_BEHIND(pfs));
        }
    }
    h2o_print("}");
#else
    (void)which;
#endif
}

static inline void h2o_print_world(void) {
    h2o_print("{\"clusters\":{");
    for (int number = 0; number < h2o_clusters.count; number++) {
        const struct h2o_cluster *known = h2o_clusters.objects[number];

        if (known && !known->is_freed) {
            h2o_print_number_as_key(number);
            h2o_print_cluster(&known->cluster);
        }
    }
    h2o_print("},\"freed\":[");
    for (int number = 0; number < h2o_clusters.count; number++) {
        const struct h2o_cluster *known = h2o_clusters.objects[number];

        if (known && known->is_freed) {
            h2o_print_comma();
            h2o_print("%d", number);
        }
    }
    h2o_print("],\"chains\":{");
    for (int number = 0; number < h2o_chains.count; number++) {
        h2o_print_number_as_key(number);
        h2o_print_chain(h2o_chains.objects[number]);
    }
    h2o_print("},\"inodes\":{");
    for (int number = 0; number < h2o_inodes.count; number++) {
        const hammer2_inode_t *inode = h2o_inodes.objects[number];

        h2o_print_number_as_key(number);
        h2o_print("%" PRIu32, (uint32_t)inode->flags);
    }
    h2o_print("}");
    h2o_print_marks(H2O_EVERY_PFS);
    h2o_print("}");
}

#endif
