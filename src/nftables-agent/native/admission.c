// SPDX-License-Identifier: Apache-2.0
#include "admission.h"

#include <stdio.h>

#include "sets.h"

/* The byte limit is the packet limit times the Ethernet MTU. */
#define BYTES_PER_PACKET 1500
/* One client gets a quarter of the limit, so it cannot starve the others. */
#define CLIENT_SHARES 4
/* Clients are hashed into buckets, which bounds the size of the sets. */
#define CLIENT_BUCKETS 1024

static const char *const CLIENT_SETS[] = {"clients", "client_bytes"};

const char *format_source_set(uint32_t prefix_bits) {
  static char name[sizeof "sources4294967295"];
  snprintf(name, sizeof name, "sources%u", prefix_bits);
  return name;
}

void add_rate_limit_rules(const struct family *family, struct rate_limit limit) {
  uint64_t packets = limit.packets_per_second;
  const struct rate rates[] = {{NFT_LIMIT_PKTS, packets}, {NFT_LIMIT_PKT_BYTES, packets * BYTES_PER_PACKET}};
  for (int i = 0; i < (int)(sizeof rates / sizeof *rates); i++) {
    const struct rate client_rate = {rates[i].unit, (rates[i].per_second + CLIENT_SHARES - 1) / CLIENT_SHARES};
    add_dynamic_set(CLIENT_SETS[i], TYPE_MARK, sizeof(uint32_t), /* size */ 4096, /* timeout_ms */ 60000);
    declare_set_rate(client_rate);
    begin_rule(limit.chain);
    load_fields(&(struct field){NFT_PAYLOAD_NETWORK_HEADER, family->source.offset, family->client_bytes}, 1);
    load_hash_at(0, family->client_bytes, (struct hash){0, CLIENT_BUCKETS, limit.seed});
    if_over_rate_per_key(CLIENT_SETS[i], client_rate);
    increment_counter(limit.counter);
    set_verdict(NF_DROP, NULL);
  }
  for (int i = 0; i < (int)(sizeof rates / sizeof *rates); i++) {
    begin_rule(limit.chain);
    if_over_rate(rates[i]);
    increment_counter(limit.counter);
    set_verdict(NF_DROP, NULL);
  }
}
