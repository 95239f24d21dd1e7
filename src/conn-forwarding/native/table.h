// SPDX-License-Identifier: Apache-2.0
/* Makes the kernel's table of one family equal to a list. An int result is 0 or a number of errno(3). */
#ifndef METALLB_TABLE_H
#define METALLB_TABLE_H

#include "rules.h"

struct table {
  const struct family *family;
  struct list *list;
  const struct settings *settings;
  bool sound;           /* the kernel has our rules, and what the list calls written; false: the next write finds out */
  uint64_t fingerprint; /* of the table and its rules when we wrote them */
  int64_t lives_until_ms;
};

/*
 * Writes what has changed. A family gets no table before it has an entry. `now_ms` is monotonic, and `confirmed_ms` is
 * when a speaker last stood behind the list: the lifetime of the rules counts from then.
 */
int table_write(struct table *table, int64_t now_ms, int64_t confirmed_ms);

/* Returns whether somebody has deleted or changed the table or its rules. The next write then repairs them. */
bool table_was_changed(struct table *table);

/* The same for the elements of its sets and maps. This reads all of them. Call it only when the list is written. */
bool table_elements_were_changed(struct table *table, int64_t now_ms);

/* Adds the table's counters to `sums`. */
void table_count(const struct table *table, uint64_t sums[COUNTERS]);

int table_remove(struct table *table);

#endif
