// SPDX-License-Identifier: Apache-2.0
/* Reconciles the routing rules, routes, neighbor entries and `src_valid_mark` for the return path's packet marks. */
#ifndef METALLB_POLICY_ROUTING_H
#define METALLB_POLICY_ROUTING_H

#include "table.h"

/*
 * Applies the `route` and `neighbor` entries of a return path table, and undoes everything else that this or an earlier
 * agent has changed. Unless the entries have changed, it reads the kernel's state at most twice per second. A gateway
 * whose interface is missing or down is skipped. Returns 0 or the first errno; an error does not affect other gateways.
 */
int policy_routing_write(const struct table *table, int64_t now_ms);

/* Undoes all changes in one IP family. Returns 0 or the first errno. */
int policy_routing_remove(const struct family *family);

#endif
