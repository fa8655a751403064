/*
 * The kernel's services for a port that runs under hammer2_operations.h, which defines the functions.
 * Include this from the header that your operations include. The test has one thread.
 *
 * SPDX-License-Identifier: BSD-3-Clause
 */
#ifndef H2O_KERNEL_H
#define H2O_KERNEL_H

#include <stddef.h>
#include <stdint.h>
#include <string.h>

#ifdef __GNUC__
#define H2O_NO_RETURN __attribute__((noreturn))
#define H2O_LIKE_PRINTF __attribute__((format(printf, 1, 2)))
#else
#define H2O_NO_RETURN
#define H2O_LIKE_PRINTF
#endif

/* ---- A failed assertion or a panic ends the operation, and is reported as its outcome. */

H2O_NO_RETURN void h2o_assertion_failed(int line);
H2O_NO_RETURN H2O_LIKE_PRINTF void h2o_panic(const char *format, ...);

#ifndef KKASSERT
#define KKASSERT(condition) ((condition) ? (void)0 : h2o_assertion_failed(__LINE__))
#endif
#ifndef panic
#define panic(...) h2o_panic(__VA_ARGS__)
#endif

/* ---- The oracle sees these calls. An allocation of the size of a cluster is taken for a cluster. */

#define M_WAITOK 0x0002
#define M_ZERO 0x0100

void *h2o_kmalloc(size_t size, int flags);
void h2o_kfree(void *memory);
int h2o_tsleep(const void *ident, int ticks);
void h2o_kprintf(const char *format, ...);

#define kmalloc(size, pool, flags) h2o_kmalloc(size, flags)
#define kfree(memory, pool) h2o_kfree(memory)
#define tsleep(ident, flags, name, ticks) h2o_tsleep(ident, ticks)
#define kprintf(...) h2o_kprintf(__VA_ARGS__)

/* ---- Plain operations */

#define atomic_set_int(word, bits) ((void)(*(word) |= (bits)))
#define atomic_clear_int(word, bits) ((void)(*(word) &= ~(bits)))
#define atomic_add_int(word, amount) ((void)(*(word) += (amount)))
#define atomic_fetchadd_int(word, amount) h2o_fetch_and_add((int *)(word), amount)

static inline int h2o_fetch_and_add(int *word, int amount) {
    int before = *word;

    *word += amount;
    return before;
}

#undef bcopy
#define bcopy(from, to, size) ((void)memmove(to, from, size))

#endif
