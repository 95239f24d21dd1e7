// SPDX-License-Identifier: Apache-2.0
/*
 * The table that resets the TCP connections whose Pod has died with its node. It exists only while it has entries.
 * Functions that return int return 0 or a positive errno.
 */
#ifndef METALLB_DEAD_PODS_H
#define METALLB_DEAD_PODS_H

#include "table.h"

extern const struct ruleset DEAD_PODS_RULESET;

/* Writes the table, or removes it if its list is empty. See `table_write`. */
int dead_pods_write(struct table *table, int64_t now_ms, int64_t confirmed_ms);

/* Removes the table, and empties its list. */
int dead_pods_remove(struct table *table);

/* Returns whether the Pod of an entry may have answered any flow of that entry's address in the last seconds. */
bool dead_pods_was_heard(const struct table *table, const struct key *key);

/* Returns the number of resets that these tables have sent, including the tables that this process has removed. */
uint64_t dead_pods_count_resets(const struct table tables[FAMILIES]);

#endif
