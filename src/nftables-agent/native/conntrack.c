// SPDX-License-Identifier: Apache-2.0
#define _GNU_SOURCE
#include "conntrack.h"

#include <endian.h>
#include <linux/netfilter/nf_conntrack_common.h>
#include <linux/netfilter/nf_conntrack_tcp.h>
#include <linux/netfilter/nfnetlink_conntrack.h>
#include <string.h>

static bool has_status(struct span attributes, uint32_t bits) {
  struct span value = nft_find(attributes, CTA_STATUS);
  uint32_t status;
  if (value.length != sizeof status) return false;
  memcpy(&status, value.bytes, sizeof status);
  return (be32toh(status) & bits) == bits;
}

/* A half-closed connection still carries data in one direction. */
static bool can_carry_data(struct span attributes) {
  struct span tcp = nft_find(nft_find(attributes, CTA_PROTOINFO), CTA_PROTOINFO_TCP);
  struct span state = nft_find(tcp, CTA_PROTOINFO_TCP_STATE);
  return state.length == 1 && state.bytes[0] >= TCP_CONNTRACK_ESTABLISHED && state.bytes[0] <= TCP_CONNTRACK_CLOSE_WAIT;
}

bool conntrack_is_open(struct span attributes, const struct list *list) {
  if (!has_status(attributes, IPS_DST_NAT | IPS_SEEN_REPLY) || !can_carry_data(attributes)) return false;
  struct span tuple = nft_find(attributes, CTA_TUPLE_ORIG), addresses = nft_find(tuple, CTA_TUPLE_IP);
  struct span address = nft_find(addresses, CTA_IP_V4_DST);
  if (address.length == 0) address = nft_find(addresses, CTA_IP_V6_DST);
  struct span port = nft_find(nft_find(tuple, CTA_TUPLE_PROTO), CTA_PROTO_DST_PORT);
  struct key key = {0};
  if (address.length == 0 || address.length > sizeof key.address || port.length != sizeof key.port) return false;
  memcpy(key.address, address.bytes, address.length);
  memcpy(key.port, port.bytes, port.length);
  return list_has(list, &key);
}

struct counter {
  const struct list *list;
  uint32_t *count;
};

static void count_entry(struct span attributes, void *context) {
  const struct counter *counter = context;
  *counter->count += conntrack_is_open(attributes, counter->list);
}

int conntrack_count_open(uint8_t family, const struct list *list, uint32_t *count) {
  if (list->count == 0) return 0;
  nft_begin_conntrack_dump(family);
  return nft_request(count_entry, &(struct counter){list, count});
}
