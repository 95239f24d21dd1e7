// SPDX-License-Identifier: Apache-2.0
/* The sets and maps of our table: their names and their keys. */
#ifndef METALLB_SETS_H
#define METALLB_SETS_H

#include "rules.h"

#define INTERFACE_NAME_BYTES 16

/* The numbers that `nft` has for its types. A key of several fields has 6 bits for each. */
enum { TYPE_IPV4 = 7, TYPE_IPV6 = 8, TYPE_PROTOCOL = 12, TYPE_PORT = 13, TYPE_MARK = 19, TYPE_PACKET = 31 };
enum { TYPE_INTERFACE_NAME = 41 };

/* Address and port of each entry; the same with the node to ask, for each pass; the addresses of the reject rule. */
#define SERVICES "services"
extern const char *const ASK[MOST_PASSES];
#define REJECTED "rejected"
/* The same for ICMP errors, by address alone: `nft` could not load a saved rule that looks up the quoted port. */
#define ICMP_ADDRESSES "icmp_addresses"
extern const char *const ICMP_TARGETS[MOST_PASSES];
/* Address and interface name, indexed by ENTRY_INGRESS, ENTRY_TRANSIT and ENTRY_ASYMMETRIC. */
extern const char *const INTERFACES[ENTRY_ASYMMETRIC + 1];
/* Address and port of the Services without source ranges. If an element is missing, less is forwarded, never more. */
#define ANY_SOURCE "any_source"
/* Holds the packet type `host` for a limited time. The rules leave all packets alone when it has expired. */
#define ALIVE "alive"

/*
 * Returns the name of the set with address, port and the source ranges of one prefix length. The next call overwrites it.
 * Hash sets keep the cost of a change constant; the kernel copies an interval set of such keys in each transaction.
 */
const char *format_source_set(uint32_t prefix_bits);

/* Adds to the transaction the sets that are missing. */
void add_sets(const struct family *family);

#endif
