// SPDX-License-Identifier: Apache-2.0
#define _GNU_SOURCE
#include "counters.h"

#include <string.h>

void add_counters(const char *const *names, size_t count) {
  for (size_t i = 0; i < count; i++) {
    nft_message(NFT_MSG_NEWOBJ);
    nft_name(NFTA_OBJ_NAME, names[i]);
    nft_u32(NFTA_OBJ_TYPE, NFT_OBJECT_COUNTER);
    nft_nest(NFTA_OBJ_DATA);
  }
}

struct query {
  const char *const *names;
  size_t count;
  uint64_t *sums;
  /* One bit for each name that has been counted. A dump repeats our objects if another table gains some meanwhile. */
  uint32_t counted;
};

static void add_to_sum(struct span attributes, void *context) {
  struct query *query = context;
  struct span name = nft_find(attributes, NFTA_OBJ_NAME);
  struct span value = nft_find(nft_find(attributes, NFTA_OBJ_DATA), NFTA_COUNTER_PACKETS);

  for (size_t i = 0; i < query->count; i++) {
    if (query->counted & (1u << i)) continue;

    size_t length_with_nul = strlen(query->names[i]) + 1;
    if (name.length == length_with_nul && memcmp(name.bytes, query->names[i], name.length) == 0) {
      query->sums[i] += nft_read_u64(value);
      query->counted |= 1u << i;
    }
  }
}

void read_counters(const struct table *table, const char *const *names, size_t count, uint64_t *sums) {
  table_begin_query(table);
  nft_message(NFT_MSG_GETOBJ);
  nft_request(add_to_sum, &(struct query){.names = names, .count = count, .sums = sums});
}
