// SPDX-License-Identifier: Apache-2.0
/* Names and keys of the sets and maps in the forwarding table. */
#ifndef METALLB_FORWARDING_SETS_H
#define METALLB_FORWARDING_SETS_H

#include "records.h"
#include "sets.h"

/*
 * SERVICES holds the address and port of each entry. HOP_TARGETS maps them to the next node, with one map per hop.
 * REJECTED holds the addresses of the reject rule.
 */
#define SERVICES "services"
extern const char *const HOP_TARGETS[MAX_HOPS];
#define REJECTED "rejected"
/*
 * The set and maps for ICMP errors are keyed by address only, because `nft` cannot load a saved rule that looks up the
 * quoted port.
 */
#define ICMP_ADDRESSES "icmp_addresses"
extern const char *const ICMP_TARGETS[MAX_HOPS];
/* Address and interface name, indexed by ENTRY_INGRESS, ENTRY_TRANSIT and ENTRY_ASYMMETRIC. */
extern const char *const INTERFACES[ENTRY_ASYMMETRIC + 1];
/* Address and port of the Services without source ranges. A missing element fails closed: less is forwarded. */
#define ANY_SOURCE "any_source"

/* Adds the missing sets to the transaction. */
void add_forwarding_sets(const struct family *family);

size_t list_forwarding_sets(const struct family *family, struct entry_set sets[MAX_ENTRY_SETS]);

#endif
