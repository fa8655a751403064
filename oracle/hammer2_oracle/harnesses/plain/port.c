/*
 * The connection to conform. A kernel leaves this file out, and supplies the layers below itself.
 *
 * SPDX-License-Identifier: BSD-3-Clause
 */
#include "port.h"

#include "hammer2_operations.h"

int main(void) {
    return h2o_serve("the plain port in C", "1", "repaired");
}
