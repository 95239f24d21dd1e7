// SPDX-License-Identifier: Apache-2.0
#include "sets.h"

#include <stdio.h>

#define GC_INTERVAL_MS 10000

void add_set(const char *name, uint32_t key_type, uint32_t key_length, uint32_t flags) {
  nft_message(NFT_MSG_NEWSET);
  nft_name(NFTA_SET_NAME, name);
  nft_u32(NFTA_SET_ID, 0); /* required, although rules refer to sets by name */
  nft_u32(NFTA_SET_KEY_TYPE, key_type);
  nft_u32(NFTA_SET_KEY_LEN, key_length);
  nft_u32(NFTA_SET_FLAGS, flags);
}

void add_dynamic_set(const char *name, uint32_t key_type, uint32_t key_length, uint32_t size, uint32_t timeout_ms) {
  add_set(name, key_type, key_length, NFT_SET_EVAL | NFT_SET_TIMEOUT);
  nft_u64(NFTA_SET_TIMEOUT, timeout_ms);
  nft_u32(NFTA_SET_GC_INTERVAL, GC_INTERVAL_MS);
  nft_nest(NFTA_SET_DESC);
  nft_u32(NFTA_SET_DESC_SIZE, size);
  nft_close();
}

void add_address_map(const struct family *family, const char *name, uint32_t key_type, uint32_t key_length) {
  add_set(name, key_type, key_length, NFT_SET_MAP);
  nft_u32(NFTA_SET_DATA_TYPE, family->address_type);
  nft_u32(NFTA_SET_DATA_LEN, family->destination.length);
}

const char *format_source_set(uint32_t prefix_bits) {
  static char name[sizeof "sources4294967295"];
  snprintf(name, sizeof name, "sources%u", prefix_bits);
  return name;
}

struct entry_set name_entry_set(struct entry_set shape, const char *name, int field) {
  snprintf(shape.name, sizeof shape.name, "%s", name);
  shape.field = field;
  return shape;
}
