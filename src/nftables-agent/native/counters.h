// SPDX-License-Identifier: Apache-2.0
/* Named counter objects, which survive a rewrite of the rules. */
#ifndef METALLB_COUNTERS_H
#define METALLB_COUNTERS_H

#include "table.h"

/* Adds the missing counters to the transaction. */
void add_counters(const char *const *names, size_t count);

/* Adds the packet count of each named counter of a table to the same element of `sums`. Takes at most 32 names. */
void read_counters(const struct table *table, const char *const *names, size_t count, uint64_t *sums);

#endif
