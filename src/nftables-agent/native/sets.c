// SPDX-License-Identifier: Apache-2.0
#include "sets.h"

#include <stdio.h>

const char *const HOP_TARGETS[MAX_HOPS] = {"hop0", "hop1", "hop2", "hop3"};
const char *const ICMP_TARGETS[MAX_HOPS] = {"icmp0", "icmp1", "icmp2", NULL}; /* ICMP errors have no return hop */
const char *const INTERFACES[ENTRY_ASYMMETRIC + 1] = {
    [ENTRY_INGRESS] = "ingress_links", [ENTRY_TRANSIT] = "transit_links", [ENTRY_ASYMMETRIC] = "asymmetric_links"};

const char *format_source_set(uint32_t prefix_bits) {
  static char name[sizeof "sources4294967295"];
  snprintf(name, sizeof name, "sources%u", prefix_bits);
  return name;
}

static void add_set(const char *name, uint32_t key_type, uint32_t key_length, uint32_t flags) {
  nft_message(NFT_MSG_NEWSET);
  nft_name(NFTA_SET_NAME, name);
  nft_u32(NFTA_SET_ID, 0); /* required, although rules refer to sets by name */
  nft_u32(NFTA_SET_KEY_TYPE, key_type);
  nft_u32(NFTA_SET_KEY_LEN, key_length);
  nft_u32(NFTA_SET_FLAGS, flags);
}

/* Adds a set that the packet path fills. Its elements expire and its size is bounded. */
static void add_dynamic_set(const char *name, uint32_t key_type, uint32_t key_length, uint32_t size,
                            uint32_t timeout_s) {
  add_set(name, key_type, key_length, NFT_SET_EVAL | NFT_SET_TIMEOUT);
  nft_u64(NFTA_SET_TIMEOUT, timeout_s * 1000);
  nft_u32(NFTA_SET_GC_INTERVAL, 10000);
  nft_nest(NFTA_SET_DESC);
  nft_u32(NFTA_SET_DESC_SIZE, size);
}

static void add_target_map(const struct family *family, const char *name, uint32_t key_type, uint32_t key_length) {
  add_set(name, key_type, key_length, NFT_SET_MAP);
  nft_u32(NFTA_SET_DATA_TYPE, family->address_type);
  nft_u32(NFTA_SET_DATA_LEN, family->destination.length);
}

void add_sets(const struct family *family) {
  uint32_t length = family->destination.length;
  uint32_t with_port = family->address_type << 6 | TYPE_PORT;
  add_set(SERVICES, with_port, length + 4, 0);
  for (int hop = 0; hop < MAX_HOPS; hop++) add_target_map(family, HOP_TARGETS[hop], with_port, length + 4);
  add_set(ICMP_ADDRESSES, family->address_type, length, 0);
  for (int hop = 0; ICMP_TARGETS[hop]; hop++) add_target_map(family, ICMP_TARGETS[hop], family->address_type, length);
  add_set(REJECTED, family->address_type, length, 0);
  for (int type = ENTRY_INGRESS; is_interface_type(type); type++)
    add_set(INTERFACES[type], family->address_type << 6 | TYPE_INTERFACE_NAME, length + INTERFACE_NAME_BYTES, 0);
  add_set(ANY_SOURCE, with_port, length + 4, 0);
  for (uint32_t bits = PREFIX_STEP_BITS; bits <= 8 * length; bits += PREFIX_STEP_BITS)
    add_set(format_source_set(bits), with_port << 6 | family->address_type, 2 * length + 4, 0);
  add_set(ALIVE, TYPE_PACKET, 1, NFT_SET_TIMEOUT);
  add_dynamic_set("clients", TYPE_MARK, 4, 4096, 60);
  add_dynamic_set("client_bytes", TYPE_MARK, 4, 4096, 60);
  add_dynamic_set("leaving", TYPE_PROTOCOL, 1, 1024, 1);
  add_dynamic_set("connections", with_port << 12 | with_port, 2 * (length + 4), 65535, 900);
}
