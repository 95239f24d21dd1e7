// SPDX-License-Identifier: Apache-2.0
/* The counters, chains and rules of our table. They are the same for each list: a list only fills the sets. */
#ifndef METALLB_RULES_H
#define METALLB_RULES_H

#include "expressions.h"
#include "list.h"

struct family {
  uint8_t number; /* NFPROTO_* */
  struct field source, destination, time_to_live;
  uint32_t checksum_offset;
  uint32_t address_type; /* by which `nft list` prints keys */
  uint32_t client_bytes; /* so many bytes of the source address name one client */
  uint8_t port_unreachable;
  uint8_t icmp_protocol;
  uint8_t icmp_errors[4];       /* the types of ICMP errors that concern TCP; 0 ends the list */
  struct field quoted_protocol; /* in the IP header that an ICMP error quotes */
};

extern const struct family FAMILY[FAMILIES];

/* In the order of the report. */
enum { FOUND, PASSED, LIMITED, BLOCKED, COUNTERS };
extern const char *const COUNTER[COUNTERS];

struct settings {
  uint32_t packets_a_second; /* that this node passes on */
  uint32_t lifetime_s;       /* of the rules without a speaker */
  uint32_t seed;             /* of the hash of clients, so that a stranger cannot aim at the share of another */
  bool loose;                /* nf_conntrack_tcp_loose: conntrack takes an unknown connection in its middle for new */
};

/* Adds to the transaction what is missing of the table, and replaces all rules. Elements and counts stay. */
void rules_write(const struct family *family, const struct settings *settings);

#endif
