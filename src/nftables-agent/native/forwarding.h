// SPDX-License-Identifier: Apache-2.0
/* The table for connection forwarding and for rejecting packets to unused ports. */
#ifndef METALLB_FORWARDING_H
#define METALLB_FORWARDING_H

#include "table.h"

/* The TTL that the first node gives a packet before forwarding it. */
#define FIRST_TTL 10

/* Counters, in the order of the status report. */
enum { FOUND, PASSED, LIMITED, BLOCKED, COUNTERS };
extern const char *const COUNTER[COUNTERS];

extern const struct ruleset FORWARDING_RULESET;

#endif
