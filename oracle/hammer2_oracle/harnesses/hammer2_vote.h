/*
 * Test a port of hammer2_cluster_check or hammer2_xop_collect. C99; needs only libc.
 *
 *     #include "hammer2_vote.h"
 *
 *     static void check(const struct h2v_call *call, struct h2v_result *result) {
 *         ... build your cluster from *call, call your function, and copy its fields to *result ...
 *     }
 *     int main(void) { return h2v_serve("my port", "1.0", "upstream", check, NULL); }
 *
 * Then run `hammer2-cluster conform -- ./port`. The port may print: its standard output goes to standard error.
 * A port over HAMMER2's usual structures needs no callbacks: see `hammer2-cluster harness c-port`.
 *
 * SPDX-License-Identifier: BSD-3-Clause
 */
#ifndef HAMMER2_VOTE_H
#define HAMMER2_VOTE_H

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#ifdef _WIN32
#include <io.h>
#else
#include <unistd.h>
FILE *(fdopen)(int, const char *); /* strict C99 hides it */
#endif

enum { H2V_MAXCLUSTER = 8, H2V_MAXEVENTS = 1024, H2V_NONE = -1 };

/* A port whose queues grow is also sent scans that would overfill a ring of 16. */
enum h2v_queues { H2V_RINGS, H2V_GROWING_QUEUES };

struct h2v_chain {
    int present; /* 0 for a NULL chain, whose other fields mean nothing */
    uint64_t key;
    int keybits, type;
    uint32_t bytes;
    uint64_t modify_tid;
    int error;
    uint32_t flags;
};

struct h2v_slot {
    int pfs_type;
    uint32_t flags;
    int error;
    struct h2v_chain chain;
};

struct h2v_call {
    int pfs_nmasters; /* H2V_NONE: no PFS */
    uint64_t key;
    int check_null;
    uint32_t flags;
    int ddflag, focus_index, nchains;
    struct h2v_slot slots[H2V_MAXCLUSTER];
};

/* On entry, this holds the cluster's fields before the call. */
struct h2v_result {
    int code, error;
    int focus; /* a slot, or H2V_NONE */
    int focus_index;
    uint32_t slot_flags[H2V_MAXCLUSTER], flags;
    int ddflag;
};

struct h2v_event {
    enum { H2V_FEED, H2V_DONE, H2V_COLLECT } kind; /* a feed without a chain is an end mark */
    int slot, error, mode;
    struct h2v_chain chain;
};

struct h2v_run {
    int pfs_nmasters, nchains, pfs_types[H2V_MAXCLUSTER], nevents;
    const struct h2v_event *events;
};

struct h2v_answer {
    int code;
    uint64_t key; /* of the focus */
    int focus;    /* the slot that fed the focus, or H2V_NONE */
    uint32_t slot_flags[H2V_MAXCLUSTER];
    int error;
    uint32_t flags;
    int ddflag;
    uint64_t collect_key;
};

typedef void h2v_check_fn(const struct h2v_call *, struct h2v_result *);
/* Start an operation, apply the events in order, and store one answer for each H2V_COLLECT. */
typedef void h2v_collect_fn(const struct h2v_run *, struct h2v_answer *);

/* ---- Reference counts */

/* The counts of all collects of a run, one after the other. */
static struct {
    int collects, end[H2V_MAXEVENTS], counts[H2V_MAXEVENTS / 2 * (H2V_MAXEVENTS / 2)];
} h2v_references;

/* Optional: after every collect, report the references that the operation holds on each chain fed so far, in order. */
static inline void h2v_report_references(const int *counts, int nchains) {
    int used = h2v_references.collects ? h2v_references.end[h2v_references.collects - 1] : 0;

    if (h2v_references.collects == H2V_MAXEVENTS || nchains < 0 ||
        (size_t)(used + nchains) > sizeof h2v_references.counts / sizeof(int)) {
        fputs("hammer2_vote.h: more reference counts than the run has chains and collects\n", stderr);
        exit(2);
    }
    memcpy(h2v_references.counts + used, counts, (size_t)nchains * sizeof(int));
    h2v_references.end[h2v_references.collects++] = used + nchains;
}

/* ---- Calling the port */

static inline struct h2v_result h2v_check(h2v_check_fn *check, const struct h2v_call *call) {
    struct h2v_result result = {0, 99, H2V_NONE, call->focus_index, {0}, call->flags, call->ddflag};

    for (int i = 0; i < call->nchains; i++)
        result.slot_flags[i] = call->slots[i].flags;
    check(call, &result);
    return result;
}

static inline int h2v_collect(h2v_collect_fn *collect, const struct h2v_run *run, struct h2v_answer *answers) {
    int count = 0;

    for (int i = 0; i < run->nevents; i++)
        count += run->events[i].kind == H2V_COLLECT;
    memset(answers, 0, (size_t)count * sizeof *answers);
    h2v_references.collects = 0;
    collect(run, answers);
    return count;
}

/* ---- Reading requests. The oracle writes the keys in a fixed order. */

static inline void h2v_require(int condition) {
    if (!condition) {
        fputs("hammer2_vote.h: unexpected input; run this program with hammer2-cluster conform\n", stderr);
        exit(2);
    }
}

static inline int h2v_accept(int wanted) {
    int c;

    do
        c = getchar();
    while (c == ' ' || c == ',' || c == ':' || c == '\n' || c == '\r');
    if (c != wanted)
        ungetc(c, stdin);
    return c == wanted;
}

static inline void h2v_expect(const char *text) {
    while (*text)
        h2v_require(h2v_accept(*text++));
}

static inline uint64_t h2v_unsigned(void) {
    uint64_t value = 0;

    h2v_require(!h2v_accept('-') && scanf("%" SCNu64, &value) == 1);
    return value;
}

static inline int h2v_int(void) {
    int value = H2V_NONE;

    if (h2v_accept('n'))
        h2v_expect("ull");
    else
        h2v_require(scanf("%d", &value) == 1);
    return value;
}

static inline const char *h2v_word(void) {
    static char word[16];

    h2v_require(h2v_accept('"') && scanf("%15[^\"]", word) == 1 && h2v_accept('"'));
    return word;
}

#define H2V_FIELD(key, read) (h2v_expect("\"" key "\""), read)

static inline void h2v_read_slot(struct h2v_slot *slot) {
    struct h2v_chain *chain = &slot->chain;

    slot->pfs_type = h2v_int();
    slot->flags = (uint32_t)h2v_unsigned();
    slot->error = h2v_int();
    if (h2v_accept(']'))
        return;
    chain->present = 1;
    chain->key = h2v_unsigned();
    chain->keybits = h2v_int();
    chain->type = h2v_int();
    chain->bytes = (uint32_t)h2v_unsigned();
    chain->modify_tid = h2v_unsigned();
    chain->error = h2v_int();
    chain->flags = (uint32_t)h2v_unsigned();
    h2v_expect("]");
}

static inline void h2v_read_event(struct h2v_event *event) {
    struct h2v_chain *chain = &event->chain;
    const char *kind = h2v_word();

    memset(event, 0, sizeof *event);
    event->kind = !strcmp(kind, "collect") ? H2V_COLLECT : !strcmp(kind, "done") ? H2V_DONE : H2V_FEED;
    *(event->kind == H2V_COLLECT ? &event->mode : &event->slot) = h2v_int();
    if (!strcmp(kind, "end"))
        event->error = h2v_int();
    if (!strcmp(kind, "feed")) {
        chain->present = 1;
        chain->key = h2v_unsigned();
        chain->modify_tid = h2v_unsigned();
        chain->error = h2v_int();
        event->error = h2v_int();
        chain->type = h2v_int();
        chain->keybits = h2v_int();
        chain->bytes = (uint32_t)h2v_unsigned();
        chain->flags = h2v_int() ? 0x400000 : 0; /* PFSBOUNDARY */
    }
    h2v_expect("]");
}

/* ---- Writing replies */

static FILE *h2v_protocol;
#define H2V_OUT (h2v_protocol ? h2v_protocol : stdout)

/* Move the protocol to a private descriptor, and send standard output to standard error. */
static inline void h2v_take_stdout(void) {
    if (!h2v_protocol && (!(h2v_protocol = fdopen(dup(1), "w")) || dup2(2, 1) < 0)) {
        perror("hammer2_vote.h: cannot duplicate standard output");
        exit(2);
    }
    fflush(stdout);
    setvbuf(stdout, NULL, _IOLBF, BUFSIZ); /* a line that precedes a crash is not lost */
}

static inline void h2v_print_text(const char *key, const char *text) {
    fprintf(H2V_OUT, "\"%s\":\"", key);
    for (; *text; text++)
        fprintf(H2V_OUT, (unsigned char)*text < ' ' || *text == '"' || *text == '\\' ? "\\u%04x" : "%c", *text);
    fprintf(H2V_OUT, "\",");
}

static inline void h2v_print_cluster(int error, int focus, uint32_t flags, int ddflag, const uint32_t *slots, int n) {
    fprintf(H2V_OUT, "\"e\":%d,\"g\":%" PRIu32 ",\"D\":%d,\"F\":", error, flags, ddflag);
    if (focus == H2V_NONE)
        fprintf(H2V_OUT, "null");
    else
        fprintf(H2V_OUT, "%d", focus);
    fprintf(H2V_OUT, ",\"i\":[");
    for (int i = 0; i < n; i++)
        fprintf(H2V_OUT, "%s%" PRIu32, i ? "," : "", slots[i]);
    fprintf(H2V_OUT, "]}");
}

static inline void h2v_print_result(const struct h2v_result *r, int nchains) {
    fprintf(H2V_OUT, "{\"c\":%d,\"X\":%d,", r->code, r->focus_index);
    h2v_print_cluster(r->error, r->focus, r->flags, r->ddflag, r->slot_flags, nchains);
}

static inline void h2v_print_members(const struct h2v_answer *a, int nchains) {
    fprintf(H2V_OUT, "\"r\":%d,\"n\":%" PRIu64 ",\"key\":", a->code, a->collect_key);
    if (a->focus == H2V_NONE)
        fprintf(H2V_OUT, "null,");
    else
        fprintf(H2V_OUT, "%" PRIu64 ",", a->key);
    h2v_print_cluster(a->error, a->focus, a->flags, a->ddflag, a->slot_flags, nchains);
}

static inline void h2v_print_answer(const struct h2v_answer *a, int nchains) {
    fputc('{', H2V_OUT);
    h2v_print_members(a, nchains);
}

static inline void h2v_print_references(int collect) {
    int first = collect ? h2v_references.end[collect - 1] : 0;

    fputs("\"refs\":[", H2V_OUT);
    for (int i = first; i < h2v_references.end[collect]; i++)
        fprintf(H2V_OUT, "%s%d", i > first ? "," : "", h2v_references.counts[i]);
    fputs("],", H2V_OUT);
}

/* ---- The conform protocol */

static inline void h2v_serve_check(h2v_check_fn *check) {
    struct h2v_call call = {0};

    call.pfs_nmasters = H2V_FIELD("m", h2v_int());
    call.flags = (uint32_t)H2V_FIELD("f", h2v_unsigned());
    call.ddflag = H2V_FIELD("d", h2v_int());
    call.focus_index = H2V_FIELD("x", h2v_int());
    call.key = H2V_FIELD("q", h2v_unsigned());
    call.check_null = H2V_FIELD("w", h2v_int());
    for (h2v_expect("\"s\"["); call.nchains < H2V_MAXCLUSTER && h2v_accept('[');)
        h2v_read_slot(&call.slots[call.nchains++]);
    h2v_expect("]}");
    struct h2v_result result = h2v_check(check, &call);
    h2v_print_result(&result, call.nchains);
}

static inline void h2v_serve_collect(h2v_collect_fn *collect) {
    static struct h2v_event events[H2V_MAXEVENTS];
    static struct h2v_answer answers[H2V_MAXEVENTS];
    struct h2v_run run = {H2V_FIELD("m", h2v_int()), 0, {0}, 0, events};

    for (h2v_expect("\"t\"["); !h2v_accept(']');) {
        h2v_require(run.nchains < H2V_MAXCLUSTER);
        run.pfs_types[run.nchains++] = h2v_int();
    }
    for (h2v_expect("\"ev\"["); run.nevents < H2V_MAXEVENTS && h2v_accept('[');)
        h2v_read_event(&events[run.nevents++]);
    h2v_expect("]}");
    fputc('[', H2V_OUT);
    for (int i = 0, count = h2v_collect(collect, &run, answers); i < count; i++) {
        fputs(i ? ",{" : "{", H2V_OUT);
        if (i < h2v_references.collects)
            h2v_print_references(i);
        h2v_print_members(&answers[i], run.nchains);
    }
    fputc(']', H2V_OUT);
}

/* Answer requests until told to stop. One callback may be NULL. semantics: "upstream", "repaired" or "+repair,...". */
static inline int h2v_serve_with(const char *name, const char *version, const char *semantics, h2v_check_fn *check,
                                 h2v_collect_fn *collect, enum h2v_queues queues) {
    h2v_take_stdout();
    h2v_expect("{\"start\"");
    h2v_require(scanf("%*[^\n]") != EOF);
    fprintf(H2V_OUT, "{\"started\":{\"protocol\":1,\"language\":\"C\",");
    h2v_print_text("name", name);
    h2v_print_text("version", version);
    h2v_print_text("semantics", semantics);
    if (queues == H2V_GROWING_QUEUES)
        fputs("\"capabilities\":[\"growing_queues\"],", H2V_OUT);
    fprintf(H2V_OUT, "\"parts\":[%s]}}\n",
            !collect ? "\"check\"" : !check ? "\"collect\"" : "\"check\",\"collect\"");
    while (fflush(H2V_OUT) == 0 && h2v_accept('{') && !strcmp(h2v_word(), "run")) {
        fprintf(H2V_OUT, "{\"run\":%" PRIu64 ",\"result\":[", h2v_unsigned());
        int is_check = !strcmp(h2v_word(), "check");
        h2v_expect("[");
        for (int i = 0; h2v_accept('{'); i++) {
            fputs(i ? "," : "", H2V_OUT);
            if (is_check && check)
                h2v_serve_check(check);
            else if (!is_check && collect)
                h2v_serve_collect(collect);
        }
        h2v_expect("]}");
        fprintf(H2V_OUT, "]}\n");
    }
    return ferror(H2V_OUT) != 0;
}

/* The same for a port with upstream's rings. */
static inline int h2v_serve(const char *name, const char *version, const char *semantics, h2v_check_fn *check,
                            h2v_collect_fn *collect) {
    return h2v_serve_with(name, version, semantics, check, collect, H2V_RINGS);
}

/* ---- The tables of `hammer2-cluster vectors`. Vector N is line N of the .jsonl file. */

struct h2v_check_vector {
    struct h2v_call call;
    struct h2v_result expected;
};

struct h2v_collect_vector {
    struct h2v_run run;
    const struct h2v_answer *expected;
};

#define H2V_SAME_OUTCOME(a, b) ((a).code == (b).code && (a).error == (b).error && (a).focus == (b).focus)
#define H2V_SAME_FLAGS(a, b, n)                                                                                        \
    ((a).flags == (b).flags && (a).ddflag == (b).ddflag &&                                                             \
     !memcmp((a).slot_flags, (b).slot_flags, (size_t)(n) * sizeof(uint32_t)))

static inline int h2v_run_check_vectors(h2v_check_fn *check, const struct h2v_check_vector *v, int n, int one_node) {
    for (int i = 1; i <= n; i++, v++) {
        struct h2v_result got = h2v_check(check, &v->call), want = v->expected;

        if (H2V_SAME_OUTCOME(got, want) &&
            (one_node || (H2V_SAME_FLAGS(got, want, v->call.nchains) && got.focus_index == want.focus_index)))
            continue;
        printf("check vector %d fails\nexpected ", i);
        h2v_print_result(&want, v->call.nchains);
        printf("\ngot      ");
        h2v_print_result(&got, v->call.nchains);
        putchar('\n');
        return 1;
    }
    printf("%d check vectors pass\n", n);
    return 0;
}

static inline int h2v_run_collect_vectors(h2v_collect_fn *collect, const struct h2v_collect_vector *v, int n,
                                          int one_node) {
    static struct h2v_answer answers[H2V_MAXEVENTS];

    for (int i = 1; i <= n; i++, v++) {
        for (int j = 0, count = h2v_collect(collect, &v->run, answers); j < count; j++) {
            struct h2v_answer got = answers[j], want = v->expected[j];

            if (H2V_SAME_OUTCOME(got, want) && (got.focus == H2V_NONE || got.key == want.key) &&
                (one_node || (H2V_SAME_FLAGS(got, want, v->run.nchains) && got.collect_key == want.collect_key)))
                continue;
            printf("collect vector %d fails at collect %d\nexpected ", i, j + 1);
            h2v_print_answer(&want, v->run.nchains);
            printf("\ngot      ");
            h2v_print_answer(&got, v->run.nchains);
            putchar('\n');
            return 1;
        }
    }
    printf("%d collect vectors pass\n", n);
    return 0;
}

#endif
