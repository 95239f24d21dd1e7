// SPDX-License-Identifier: Apache-2.0
/*
 * Redispatch lets kube-proxy choose again at once if it has chosen an avoided Pod. Its tables and tc filters exist only
 * while a Pod is avoided. Functions that return int return 0 or a positive errno.
 */
#ifndef METALLB_REDISPATCH_H
#define METALLB_REDISPATCH_H

#include "table.h"

extern const struct ruleset REDISPATCH_RULESET;
/* Replaces the agent's settings for this table, whose entries are soon outdated without a speaker. */
extern const struct settings REDISPATCH_SETTINGS;

/* Writes the filters and the tables, or removes them once both lists have been empty for a second. See `table_write`.
 */
int redispatch_write(struct table tables[FAMILIES], int64_t now_ms, int64_t confirmed_ms);

/* Removes the tables and the filters. If a table exists, it first blocks for a second, until all copies have returned.
 */
int redispatch_remove(struct table tables[FAMILIES]);

#endif
