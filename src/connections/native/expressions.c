// SPDX-License-Identifier: Apache-2.0
#include "expressions.h"

#define FIRST NFT_REG32_00

static void begin(const char *name) {
  nft_nest(NFTA_LIST_ELEM);
  nft_name(NFTA_EXPR_NAME, name);
  nft_nest(NFTA_EXPR_DATA);
}

static void end(void) {
  nft_close();
  nft_close();
}

void rule(const char *chain) {
  nft_message(NFT_MSG_NEWRULE);
  nft_name(NFTA_RULE_CHAIN, chain);
  nft_nest(NFTA_RULE_EXPRESSIONS);
}

static void begin_payload(struct field field) {
  begin("payload");
  nft_u32(NFTA_PAYLOAD_BASE, field.header);
  nft_u32(NFTA_PAYLOAD_OFFSET, field.offset);
  nft_u32(NFTA_PAYLOAD_LEN, field.length);
}

void load_fields(const struct field *fields, size_t count) {
  uint32_t place = FIRST;
  for (size_t i = 0; i < count; i++) {
    begin_payload(fields[i]);
    nft_u32(NFTA_PAYLOAD_DREG, place);
    end();
    place += (fields[i].length + 3) / 4;
  }
}

void load_meta(uint32_t key) {
  begin("meta");
  nft_u32(NFTA_META_KEY, key);
  nft_u32(NFTA_META_DREG, FIRST);
  end();
}

void load_conntrack(uint32_t key) {
  begin("ct");
  nft_u32(NFTA_CT_KEY, key);
  nft_u32(NFTA_CT_DREG, FIRST);
  end();
}

void load_hash(uint32_t length, uint32_t buckets, uint32_t seed) {
  begin("hash");
  nft_u32(NFTA_HASH_SREG, FIRST);
  nft_u32(NFTA_HASH_DREG, FIRST);
  nft_u32(NFTA_HASH_LEN, length);
  nft_u32(NFTA_HASH_MODULUS, buckets);
  nft_u32(NFTA_HASH_SEED, seed);
  end();
}

static void begin_lookup(const char *set) {
  begin("lookup");
  nft_name(NFTA_LOOKUP_SET, set);
  nft_u32(NFTA_LOOKUP_SREG, FIRST);
}

void load_from_map(const char *map) {
  begin_lookup(map);
  nft_u32(NFTA_LOOKUP_DREG, FIRST);
  end();
}

void if_in(const char *set) {
  begin_lookup(set);
  end();
}

static void compare(uint32_t comparison, const void *value, uint32_t length) {
  begin("cmp");
  nft_u32(NFTA_CMP_SREG, FIRST);
  nft_u32(NFTA_CMP_OP, comparison);
  nft_data(NFTA_CMP_DATA, value, length);
  end();
}

void if_byte(uint32_t comparison, uint8_t value) { compare(comparison, &value, 1); }

void if_bits(uint32_t comparison, const void *mask, uint32_t length) {
  static const uint8_t zeros[4];
  begin("bitwise");
  nft_u32(NFTA_BITWISE_SREG, FIRST);
  nft_u32(NFTA_BITWISE_DREG, FIRST);
  nft_u32(NFTA_BITWISE_LEN, length);
  nft_data(NFTA_BITWISE_MASK, mask, length);
  nft_data(NFTA_BITWISE_XOR, zeros, length);
  end();
  compare(comparison, zeros, length);
}

/* `type` says where the expression stands: in a rule, or in the elements of a set. */
static void limit(int type, uint32_t packets_a_second) {
  nft_nest(type);
  nft_name(NFTA_EXPR_NAME, "limit");
  nft_nest(NFTA_EXPR_DATA);
  nft_u64(NFTA_LIMIT_RATE, packets_a_second);
  nft_u64(NFTA_LIMIT_UNIT, 1);
  nft_u32(NFTA_LIMIT_BURST, packets_a_second / 4); /* when an address moves, all of its clients come at once */
  nft_u32(NFTA_LIMIT_TYPE, NFT_LIMIT_PKTS);
  nft_u32(NFTA_LIMIT_FLAGS, NFT_LIMIT_F_INV);
  end();
}

void if_more_than(uint32_t packets_a_second) { limit(NFTA_LIST_ELEM, packets_a_second); }

static void begin_dynset(const char *set, uint32_t operation) {
  begin("dynset");
  nft_name(NFTA_DYNSET_SET_NAME, set);
  nft_u32(NFTA_DYNSET_OP, operation);
  nft_u32(NFTA_DYNSET_SREG_KEY, FIRST);
}

void if_more_than_each(const char *set, uint32_t packets_a_second) {
  begin_dynset(set, NFT_DYNSET_OP_ADD); /* not renewed: an element expires, and its successor has the present rate */
  limit(NFTA_DYNSET_EXPR, packets_a_second);
  end();
}

void remember(const char *set) {
  begin_dynset(set, NFT_DYNSET_OP_UPDATE);
  end();
}

void count(const char *counter) {
  begin("objref");
  nft_u32(NFTA_OBJREF_IMM_TYPE, NFT_OBJECT_COUNTER);
  nft_name(NFTA_OBJREF_IMM_NAME, counter);
  end();
}

void store_byte(struct field field, uint8_t value, uint32_t checksum_offset) {
  begin("immediate");
  nft_u32(NFTA_IMMEDIATE_DREG, FIRST);
  nft_data(NFTA_IMMEDIATE_DATA, &value, 1);
  end();
  begin_payload(field);
  nft_u32(NFTA_PAYLOAD_SREG, FIRST);
  nft_u32(NFTA_PAYLOAD_CSUM_TYPE, checksum_offset ? NFT_PAYLOAD_CSUM_INET : NFT_PAYLOAD_CSUM_NONE);
  nft_u32(NFTA_PAYLOAD_CSUM_OFFSET, checksum_offset);
  end();
}

void send_copy(void) {
  begin("dup");
  nft_u32(NFTA_DUP_SREG_ADDR, FIRST);
  end();
}

void reject(uint32_t type, uint8_t icmp_code) {
  begin("reject");
  nft_u32(NFTA_REJECT_TYPE, type);
  nft_bytes(NFTA_REJECT_ICMP_CODE, &icmp_code, 1);
  end();
}

void verdict(int code, const char *chain) {
  begin("immediate");
  nft_u32(NFTA_IMMEDIATE_DREG, NFT_REG_VERDICT);
  nft_nest(NFTA_IMMEDIATE_DATA);
  nft_nest(NFTA_DATA_VERDICT);
  nft_u32(NFTA_VERDICT_CODE, (uint32_t)code);
  if (chain) nft_name(NFTA_VERDICT_CHAIN, chain);
  nft_close();
  nft_close();
  end();
}
