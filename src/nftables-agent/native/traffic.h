// SPDX-License-Identifier: Apache-2.0
/* The table that counts the packets, bytes and connections of each Service port. */
#ifndef METALLB_TRAFFIC_H
#define METALLB_TRAFFIC_H

#include "table.h"
#include "traffic-report.h"

extern const struct ruleset TRAFFIC_RULESET;

/*
 * Fills the empty `report` with the nonzero counters of the tables of both families, and then the end message, which
 * has the errno if reading failed. Returns false if there is no memory even for that.
 */
bool traffic_read_counters(const struct table tables[FAMILIES], struct traffic_report *report);

#endif
