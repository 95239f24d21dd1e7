// SPDX-License-Identifier: Apache-2.0
/* The part of the forwarding table that ends the search for a TCP segment that is retransmitted for too long. */
#ifndef METALLB_FORWARDING_TIMEOUT_H
#define METALLB_FORWARDING_TIMEOUT_H

#include "ruleset.h"

/*
 * Appends rules to `admit` that give such a segment `returned_ttl`, and a rule to `forward` that may then reset the
 * segment's connection.
 */
void write_timeout_rules(const struct family *family, uint8_t returned_ttl);

#endif
