// SPDX-License-Identifier: Apache-2.0
/* The table that makes a node answer ICMP and ICMPv6 echo requests for Service addresses. */
#ifndef METALLB_PING_H
#define METALLB_PING_H

#include "ruleset.h"

/* Counters, in the order of the status report. */
enum { PING_ACCEPTED, PING_DENIED, PING_LIMITED, PING_COUNTERS };

extern const char *const PING_COUNTER[PING_COUNTERS];

extern const struct ruleset PING_RULESET;

#endif
