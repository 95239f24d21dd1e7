// SPDX-License-Identifier: Apache-2.0
/* The part of the forwarding table that ends the search for a TCP segment that is retransmitted for too long. */
#ifndef METALLB_FORWARDING_TIMEOUT_H
#define METALLB_FORWARDING_TIMEOUT_H

#include "ruleset.h"

/*
 * Appends rules to the chain `admit` that set the TTL of a timed-out segment to `returned_ttl`, which ends its search.
 * Also appends a rule to the chain `forward` that may then reset the segment's connection.
 */
void write_timeout_rules(const struct family *family, uint8_t returned_ttl);

#endif
