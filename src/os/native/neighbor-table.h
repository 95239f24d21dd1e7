// SPDX-License-Identifier: Apache-2.0
/*
 * What ARP and neighbour discovery share: the claimed addresses, our end of a link, a received frame, and the reasons
 * not to answer it. Pure functions on memory; the fuzzers run this with arp.c and ndp.c.
 */
#ifndef METALLB_NEIGHBOR_TABLE_H
#define METALLB_NEIGHBOR_TABLE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define NEIGHBOR_EVERYWHERE UINT32_MAX

/* src/os/neighbor-fast-path.ts has their names in this order. Zero is unused: drops are returned as negatives. */
enum neighbor_drop {
  DROP_OPERATION = 1,    /* not a request */
  DROP_DESTINATION,      /* to another MAC address, or another group than that of the requested address */
  DROP_NOT_ANNOUNCED,    /* not our address */
  DROP_NOT_ON_INTERFACE, /* ours, but not on this link */
  DROP_MALFORMED,        /* not the protocol of the EtherType, truncated, or in a VLAN */
  DROP_SUSPENDED,        /* counted by the reflex, never returned by a parser */
  DROP_HOP_LIMIT,        /* not 255: it may have crossed a router */
  DROP_CHECKSUM,
  DROP_OPTION, /* length 0 or beyond the end, or without an Ethernet address */
  DROP_SOURCE, /* impossible sender: a group, or unspecified with a link-layer address */
  NEIGHBOR_DROPS
};

/*
 * The claimed addresses as on the wire, strictly ascending, `key_bytes` each. Address i is answered on the interfaces
 * ifindexes[firsts[i]] … (counts[i] of them), or on all if firsts[i] is NEIGHBOR_EVERYWHERE.
 */
struct neighbor_table {
  const uint8_t *keys;
  size_t key_bytes;
  const uint32_t *firsts;
  const uint32_t *counts;
  size_t len;
  const int32_t *ifindexes;
  size_t ifindexes_len;
};

/* Our end of one link. */
struct neighbor_port {
  int32_t ifindex;
  uint8_t mac[6];
};

struct neighbor_frame {
  const uint8_t *bytes;
  size_t len;
  bool other_host; /* the kernel says it is for another host: wrong MAC, or a removed 802.1Q tag */
};

/* Whether the keys are strictly ascending and all indexes are valid. Parsers need a valid table. */
bool neighbor_table_valid(const struct neighbor_table *table);

/* Compares the key at `index` with `key`, like memcmp. */
int neighbor_compare(const struct neighbor_table *table, size_t index, const uint8_t *key);

/* Returns the index of an address in the table, or -1. */
long neighbor_find(const struct neighbor_table *table, const uint8_t *key);

/* Returns the index of an address that is answered on this interface, or a negative neighbor_drop. */
long neighbor_find_on(const struct neighbor_table *table, const uint8_t *key, int32_t ifindex);

#endif
