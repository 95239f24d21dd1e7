// SPDX-License-Identifier: Apache-2.0
/* The counters, chains and rules of our table. They are static; the speaker's list only fills the sets. */
#ifndef METALLB_RULES_H
#define METALLB_RULES_H

#include "expressions.h"
#include "list.h"

struct family {
  uint8_t number; /* NFPROTO_* */
  struct field source, destination, time_to_live;
  uint32_t checksum_offset;
  uint32_t address_type; /* nft data type, which `nft list` uses to print keys */
  uint32_t client_bytes; /* length of the source prefix that identifies one client */
  uint8_t port_unreachable;
  uint8_t icmp_protocol;
  uint8_t icmp_errors[4];       /* ICMP error types that affect TCP, terminated by 0 */
  struct field quoted_protocol; /* protocol field of the IP header quoted in an ICMP error */
};

extern const struct family FAMILY[FAMILIES];

/* Counters, in the order of the status report. */
enum { FOUND, PASSED, LIMITED, BLOCKED, COUNTERS };
extern const char *const COUNTER[COUNTERS];

struct settings {
  uint32_t packets_per_second; /* forwarding rate limit of this node */
  uint32_t lifetime_s;         /* how long the rules stay active without a speaker */
  uint32_t seed;               /* hash seed, so that an attacker cannot target another client's bucket */
  bool loose;                  /* nf_conntrack_tcp_loose: conntrack picks up mid-stream connections as NEW */
};

/* Adds the missing parts of the table to the transaction and replaces all rules. Elements and counters are kept. */
void rules_write(const struct family *family, const struct settings *settings);

#endif
