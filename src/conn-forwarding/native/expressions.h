// SPDX-License-Identifier: Apache-2.0
/*
 * The words of a rule. Each adds expressions to the rule that `rule` began. A rule goes on while its conditions hold.
 * The functions `load_*` fill the first register; conditions and actions read it.
 */
#ifndef METALLB_EXPRESSIONS_H
#define METALLB_EXPRESSIONS_H

#include "nftables.h"

/* Bytes of a header (NFT_PAYLOAD_*). */
struct field {
  uint32_t header, offset, length;
};

void rule(const char *chain);

/* Loads fields one after the other, each padded to 4 bytes, as the keys of sets are. */
void load_fields(const struct field *fields, size_t count);
void load_meta(uint32_t key);
void load_conntrack(uint32_t key);
/* Appends the name of the incoming interface to `loaded_bytes` bytes. */
void append_interface_name(uint32_t loaded_bytes);
/* Keeps the first `prefix_bits` of the address of `length` bytes that was loaded at `offset`. */
void keep_prefix(uint32_t offset, uint32_t length, uint32_t prefix_bits);
/* Replaces `length` loaded bytes by their hash, from 0 to buckets - 1. */
void load_hash(uint32_t length, uint32_t buckets, uint32_t seed);
/* Replaces the loaded key by its value in a map. The rule ends if the map has none. */
void load_from_map(const char *map);

/* Compares (NFT_CMP_*) the first loaded byte. */
void if_byte(uint32_t comparison, uint8_t value);
/* Keeps only the bits of `mask`, and compares them with 0. */
void if_bits(uint32_t comparison, const void *mask, uint32_t length);
void if_in(const char *set);
/* The reverse-path check of RFC 3704: a route to the source exists, and if `is_strict`, by the incoming interface. */
void if_reverse_path(bool is_strict);

struct rate {
  uint32_t unit; /* NFT_LIMIT_PKTS or NFT_LIMIT_PKT_BYTES */
  uint64_t per_second;
};

/* These hold when more comes: in all, or with the loaded key, which `set` remembers. */
void if_more_than(struct rate rate);
void if_more_than_each(const char *set, struct rate rate);

/* Adds the loaded key to a set, or renews it there. The rule ends if the set is full. */
void remember(const char *set);
void count(const char *counter);
/* `checksum_offset` 0: the header has no checksum. */
void store_byte(struct field field, uint8_t value, uint32_t checksum_offset);
/* Sends a copy of the packet to the loaded address, as to a router. */
void send_copy(void);
/* Drops the packet, and answers (NFT_REJECT_*). A reset has no use for `icmp_code`. */
void reject(uint32_t type, uint8_t icmp_code);
/* NF_ACCEPT or NF_DROP without a chain, NFT_GOTO with one. */
void verdict(int code, const char *chain);

#endif
