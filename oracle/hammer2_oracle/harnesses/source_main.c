/*
 * Connects the file that `hammer2-cluster harness c-operations --source FILE` has copied. It has all 33 operations.
 *
 *     cc -o port source_main.c && hammer2-cluster conform -- ./port
 *
 * SPDX-License-Identifier: BSD-3-Clause
 */
#include "sample_hammer2.h"

#include "source_copy.c"

#include "hammer2_operations.h"

int main(void) {
    return h2o_serve("source_copy.c", "2015", "original");
}
