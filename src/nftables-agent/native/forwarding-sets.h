// SPDX-License-Identifier: Apache-2.0
/* Names and keys of the sets and maps in the forwarding table. */
#ifndef METALLB_FORWARDING_SETS_H
#define METALLB_FORWARDING_SETS_H

#include "records.h"
#include "sets.h"

/* The sets of the Services' TCP ports, keyed by address and port. */
#define SERVICES "services"
/* The ports without source ranges. If an element is missing, fewer packets are forwarded, so the set fails closed. */
#define ANY_SOURCE "any_source"

/* The maps from an address and a bucket to a node. forwarding-search.c explains them. */
enum { TO_FIRST, TO_NEXT, TO_OWNER };

extern const char *const TARGETS[MAX_TARGETS];
/* The corresponding maps for bucket 0, with the address alone as the key. */
extern const char *const ADDRESS_TARGETS[MAX_TARGETS];

/* Sets of addresses. ADDRESSES holds every address that has buckets. ../agent-protocol.ts describes the other sets. */
#define ADDRESSES "addresses"
#define BALANCED "balanced"
#define AFFINITY "affinity"
#define HOLD "hold"
#define REJECTED "rejected"
/* Address and interface name, indexed by ENTRY_INGRESS, ENTRY_TRANSIT and ENTRY_ASYMMETRIC. */
extern const char *const INTERFACES[ENTRY_ASYMMETRIC + 1];

/* Adds the missing sets to the transaction. */
void add_forwarding_sets(const struct family *family);
/* Add or delete the TARGETS maps, whether they exist or not. */
void add_bucket_maps(const struct family *family);
void delete_bucket_maps(const struct family *family);

size_t list_forwarding_sets(const struct family *family, struct entry_set sets[MAX_ENTRY_SETS]);
/* Also lists the TARGETS maps. */
size_t list_balancing_sets(const struct family *family, struct entry_set sets[MAX_ENTRY_SETS]);

#endif
