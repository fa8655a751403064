/*
 * An example port in kernel style. This file is all that connects it to the oracle:
 *
 *     cc -o port example_*.c && hammer2-cluster conform --accept known-defects -- ./port
 *
 * With all repairs: cc -DREPAIRED -o port example_main.c example_xop.c repaired_cluster.c
 *
 * SPDX-License-Identifier: BSD-3-Clause
 */
#include "example_hammer2.h"

#define H2P_CHK_MASK 1
#define H2P_REFS(chain) ((chain)->refs)
#include "hammer2_port.h"

#ifdef REPAIRED
#define SEMANTICS "repaired"
#else
#define SEMANTICS "upstream"
#endif

int main(void) { return h2p_serve("example", "1.0", SEMANTICS); }
