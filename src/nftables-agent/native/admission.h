// SPDX-License-Identifier: Apache-2.0
/* The source ranges and rate limits that the forwarding table and the ping table both apply. */
#ifndef METALLB_ADMISSION_H
#define METALLB_ADMISSION_H

#include "family.h"

/*
 * Returns the name of the set that holds the source ranges of one prefix length, in a static buffer. Hash sets keep the
 * cost of a change constant, whereas the kernel would copy an interval set in every transaction.
 */
const char *format_source_set(uint32_t prefix_bits);

struct rate_limit {
  const char *chain;
  const char *counter; /* counts the packets beyond the limit, which are dropped */
  uint32_t packets_per_second;
  uint32_t seed; /* see struct settings */
};

/* Adds the sets and rules that limit the rates of packets and bytes, for each client and in total. */
void add_rate_limit_rules(const struct family *family, struct rate_limit limit);

#endif
