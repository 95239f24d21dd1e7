// SPDX-License-Identifier: Apache-2.0
/* The table for connection forwarding and for rejecting packets to unused ports. */
#ifndef METALLB_FORWARDING_H
#define METALLB_FORWARDING_H

#include "table.h"

/* The TTL of a packet on the node at which its search starts. forwarding-search.c explains the other values. */
#define FIRST_TTL 24

/* Counters, in the order of the status report. */
enum { FOUND, PASSED, LIMITED, BLOCKED, COUNTERS };

extern const char *const COUNTER[COUNTERS];

extern const struct ruleset FORWARDING_RULESET;
/* Also has the maps and rules for balanced addresses. nft before 1.0.4 cannot load its own listing of them. */
extern const struct ruleset BALANCING_RULESET;

#endif
