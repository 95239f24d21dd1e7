// SPDX-License-Identifier: Apache-2.0
#define _GNU_SOURCE
#include "table.h"

#include <endian.h>
#include <errno.h>
#include <linux/if_packet.h>
#include <string.h>

static void begin_element(int type, const char *set, const void *key, size_t length) {
  nft_message(type);
  nft_name(NFTA_SET_ELEM_LIST_SET, set);
  nft_nest(NFTA_SET_ELEM_LIST_ELEMENTS);
  nft_nest(NFTA_LIST_ELEM);
  nft_data(NFTA_SET_ELEM_KEY, key, length);
}

/* Adds to the transaction the elements in which `wanted` differs from `written`. */
static void write_entry(const struct list_entry *entry, size_t length) {
  uint8_t key[20] = {0};
  memcpy(key, entry->key.address, length);
  memcpy(key + length, entry->key.port, sizeof entry->key.port);
  const char *const *maps = entry->key.is_icmp ? ICMP_TARGETS : ASK;
  size_t key_length = is_zero(entry->key.port, sizeof entry->key.port) ? length : length + 4;
  if (entry->wanted.listed != entry->written.listed) {
    int type = entry->wanted.listed ? NFT_MSG_NEWSETELEM : NFT_MSG_DELSETELEM;
    const char *set = entry->key.is_icmp ? ICMP_ADDRESSES : key_length == length ? REJECTED : SERVICES;
    begin_element(type, set, key, key_length);
  }
  for (int pass = 0; pass < MOST_PASSES && maps[pass]; pass++) {
    const uint8_t *wanted = entry->wanted.ask[pass], *written = entry->written.ask[pass];
    if (memcmp(wanted, written, length) == 0) continue;
    if (!is_zero(written, length)) begin_element(NFT_MSG_DELSETELEM, maps[pass], key, key_length);
    if (is_zero(wanted, length)) continue;
    begin_element(NFT_MSG_NEWSETELEM, maps[pass], key, key_length);
    nft_data(NFTA_SET_ELEM_DATA, wanted, length);
  }
}

static int write_entries(struct table *table) {
  struct list *list = table->list;
  while (list->touched) {
    nft_begin_transaction(table->family->number);
    struct list_entry *next = list->touched;
    for (; next && !nft_is_full(); next = next->next_touched) write_entry(next, table->family->destination.length);
    int error = nft_commit();
    if (error) return error;
    while (list->touched != next) list_settle_first(list);
  }
  return 0;
}

/* Renews the lifetime when a quarter of it has passed: each transaction makes other programs read their rules again. */
static int write_lifetime(struct table *table, int64_t now_ms, int64_t confirmed_ms) {
  int64_t lifetime_ms = (int64_t)table->settings->lifetime_s * 1000, until_ms = confirmed_ms + lifetime_ms;
  if (until_ms <= now_ms || (table->sound && until_ms - table->lives_until_ms < lifetime_ms / 4)) return 0;
  nft_begin_transaction(table->family->number);
  nft_message(NFT_MSG_DELSETELEM);
  nft_name(NFTA_SET_ELEM_LIST_SET, ALIVE);
  begin_element(NFT_MSG_NEWSETELEM, ALIVE, &(uint8_t){PACKET_HOST}, 1);
  nft_u64(NFTA_SET_ELEM_TIMEOUT, (uint64_t)(until_ms - now_ms));
  table->lives_until_ms = until_ms;
  return nft_commit();
}

/* FNV-1a. The answers contain the handles, which the kernel never gives twice, so a restored copy differs, too. */
static void hear_fingerprint(struct span attributes, void *context) {
  uint64_t *hash = context;
  for (size_t i = 0; i < attributes.length; i++) *hash = (*hash ^ attributes.bytes[i]) * 0x100000001b3;
}

/* Returns ENOENT if there is no table. */
static int read_fingerprint(const struct table *table, uint64_t *hash) {
  *hash = 0xcbf29ce484222325;
  nft_begin_question(table->family->number);
  nft_message(NFT_MSG_GETTABLE);
  int error = nft_ask(hear_fingerprint, hash);
  if (error) return error;
  nft_begin_question(table->family->number);
  nft_message(NFT_MSG_GETRULE);
  return nft_ask(hear_fingerprint, hash);
}

struct reading {
  struct table *table;
  int pass; /* of the map; -1 for a set */
  bool is_icmp;
};

static void hear_elements(struct span attributes, void *context) {
  const struct reading *reading = context;
  size_t length = reading->table->family->destination.length;
  struct span elements = nft_find(attributes, NFTA_SET_ELEM_LIST_ELEMENTS), element;
  while (nft_next(&elements, &element) >= 0) {
    struct span bytes = nft_find(nft_find(element, NFTA_SET_ELEM_KEY), NFTA_DATA_VALUE);
    struct span node = nft_find(nft_find(element, NFTA_SET_ELEM_DATA), NFTA_DATA_VALUE);
    if (bytes.length != length && bytes.length != length + 4) continue;
    struct key key = {.is_icmp = reading->is_icmp};
    memcpy(key.address, bytes.bytes, length);
    if (bytes.length > length) memcpy(key.port, bytes.bytes + length, sizeof key.port);
    if (bytes.length > length && is_zero(key.port, sizeof key.port)) continue; /* not ours, and no reject rule */
    struct list_entry *entry = list_touch(reading->table->list, &key);
    if (entry && reading->pass < 0) entry->written.listed = true;
    else if (entry && node.length == length) memcpy(entry->written.ask[reading->pass], node.bytes, length);
  }
}

static int read_elements(struct table *table, const char *set, int pass, bool is_icmp) {
  nft_begin_question(table->family->number);
  nft_message(NFT_MSG_GETSETELEM);
  nft_name(NFTA_SET_ELEM_LIST_SET, set);
  return nft_ask(hear_elements, &(struct reading){table, pass, is_icmp});
}

static int write_rules(struct table *table, bool anew) {
  nft_begin_transaction(table->family->number);
  if (anew) nft_message(NFT_MSG_DELTABLE);
  rules_write(table->family, table->settings);
  return nft_commit();
}

/*
 * Writes the rules, and reads which elements the kernel has. A table that exists is kept: while one table replaced
 * another, a packet could pass both unseen, and that would end its connection.
 */
static int take_over(struct table *table) {
  int error = write_rules(table, false);
  if (error && write_rules(table, true) != 0) return error; /* sets of another version do not fit our rules */
  list_forget_written(table->list);
  if ((error = read_fingerprint(table, &table->fingerprint))) return error;
  for (int pass = 0; pass < MOST_PASSES; pass++) {
    if ((error = read_elements(table, ASK[pass], pass, false))) return error;
    if (ICMP_TARGETS[pass] && (error = read_elements(table, ICMP_TARGETS[pass], pass, true))) return error;
  }
  if ((error = read_elements(table, SERVICES, -1, false))) return error;
  if ((error = read_elements(table, ICMP_ADDRESSES, -1, true))) return error;
  return read_elements(table, REJECTED, -1, false);
}

static int write_once(struct table *table, int64_t now_ms, int64_t confirmed_ms) {
  int error = table->sound ? 0 : take_over(table);
  if (!error) error = write_entries(table);
  if (!error) error = write_lifetime(table, now_ms, confirmed_ms);
  table->sound = !error;
  return error;
}

int table_write(struct table *table, int64_t now_ms, int64_t confirmed_ms) {
  if (!table->sound && !table->list->used) {
    int error = read_fingerprint(table, &table->fingerprint);
    if (error) return error == ENOENT ? 0 : error;
  }
  bool was_sound = table->sound;
  int error = write_once(table, now_ms, confirmed_ms);
  if (error && was_sound) error = write_once(table, now_ms, confirmed_ms); /* somebody may have flushed it just now */
  return !error && table->list->overflowed ? E2BIG : error;
}

bool table_was_changed(struct table *table) {
  uint64_t hash;
  if (!table->sound || (read_fingerprint(table, &hash) == 0 && hash == table->fingerprint)) return false;
  table->sound = false;
  return true;
}

static void hear_counter(struct span attributes, void *context) {
  uint64_t *sums = context, packets;
  struct span name = nft_find(attributes, NFTA_OBJ_NAME);
  struct span value = nft_find(nft_find(attributes, NFTA_OBJ_DATA), NFTA_COUNTER_PACKETS);
  if (value.length != sizeof packets) return;
  memcpy(&packets, value.bytes, sizeof packets);
  for (int counter = 0; counter < COUNTERS; counter++)
    if (name.length == strlen(COUNTER[counter]) + 1 && memcmp(name.bytes, COUNTER[counter], name.length) == 0)
      sums[counter] += be64toh(packets);
}

void table_count(const struct table *table, uint64_t sums[COUNTERS]) {
  nft_begin_question(table->family->number);
  nft_message(NFT_MSG_GETOBJ);
  nft_ask(hear_counter, sums);
}

int table_remove(struct table *table) {
  table->sound = false;
  nft_begin_transaction(table->family->number);
  nft_message(NFT_MSG_DELTABLE);
  int error = nft_commit();
  return error == ENOENT ? 0 : error;
}
