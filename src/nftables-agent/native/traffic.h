// SPDX-License-Identifier: Apache-2.0
/* The table that counts the packets, bytes and connections of each Service port. */
#ifndef METALLB_TRAFFIC_H
#define METALLB_TRAFFIC_H

#include "table.h"
#include "traffic-report.h"

extern const struct ruleset TRAFFIC_RULESET;

/*
 * Reads the counters of the next entries of a report that has begun, which takes about a millisecond. The lists may
 * change between calls. Finishes the report after the last entry, or with the errno if reading fails.
 */
void traffic_read_counters(const struct table tables[FAMILIES], struct traffic_report *report);

#endif
