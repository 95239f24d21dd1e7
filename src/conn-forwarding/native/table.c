// SPDX-License-Identifier: Apache-2.0
#define _GNU_SOURCE
#include "table.h"

#include <endian.h>
#include <errno.h>
#include <linux/if_packet.h>
#include <string.h>

#include "sets.h"

#define MOST_KEY_BYTES (16 + 4 + 16)

static void begin_element(int type, const char *set, const void *key, size_t length) {
  nft_message(type);
  nft_name(NFTA_SET_ELEM_LIST_SET, set);
  nft_nest(NFTA_SET_ELEM_LIST_ELEMENTS);
  nft_nest(NFTA_LIST_ELEM);
  nft_data(NFTA_SET_ELEM_KEY, key, length);
}

static const char *find_set(const struct key *key) {
  if (key->type == ENTRY_SOURCE) return format_source_set(key->prefix_bits);
  if (key->type == ENTRY_ICMP) return ICMP_ADDRESSES;
  if (is_interface_type(key->type)) return INTERFACES[key->type];
  return is_zero(key->port, sizeof key->port) ? REJECTED : SERVICES;
}

/* A key in the kernel has the address, then a port padded to 4 bytes if there is one, and then so many bytes of `match`. */
static size_t count_match_bytes(int type, size_t address_bytes) {
  return type == ENTRY_SOURCE ? address_bytes : is_interface_type(type) ? INTERFACE_NAME_BYTES : 0;
}

static void write_membership(const char *set, bool wanted, bool written, struct span key) {
  if (wanted != written) begin_element(wanted ? NFT_MSG_NEWSETELEM : NFT_MSG_DELSETELEM, set, key.bytes, key.length);
}

/* Adds to the transaction the elements in which `wanted` differs from `written`. */
static void write_entry(const struct list_entry *entry, size_t length) {
  uint8_t key[MOST_KEY_BYTES] = {0};
  size_t match_at = is_zero(entry->key.port, sizeof entry->key.port) ? length : length + 4;
  size_t key_length = match_at + count_match_bytes(entry->key.type, length);
  memcpy(key, entry->key.address, length);
  memcpy(key + length, entry->key.port, sizeof entry->key.port);
  memcpy(key + match_at, entry->key.match, key_length - match_at);
  write_membership(find_set(&entry->key), entry->wanted.listed, entry->written.listed, (struct span){key, key_length});
  write_membership(ANY_SOURCE, entry->wanted.any_source, entry->written.any_source, (struct span){key, key_length});
  const char *const *maps = entry->key.type == ENTRY_ICMP ? ICMP_TARGETS : ASK;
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

/* What the elements of a set stand for, beside the hop of a map, which counts from 0. */
enum { MEANS_LISTED = -1, MEANS_ANY_SOURCE = -2 };

struct reading {
  struct table *table;
  struct key key; /* with the type and the prefix length of all elements of the set */
  int meaning;
};

static void hear_elements(struct span attributes, void *context) {
  const struct reading *reading = context;
  size_t length = reading->table->family->destination.length, match_bytes = count_match_bytes(reading->key.type, length);
  struct span elements = nft_find(attributes, NFTA_SET_ELEM_LIST_ELEMENTS), element;
  while (nft_next(&elements, &element) >= 0) {
    struct span bytes = nft_find(nft_find(element, NFTA_SET_ELEM_KEY), NFTA_DATA_VALUE);
    struct span node = nft_find(nft_find(element, NFTA_SET_ELEM_DATA), NFTA_DATA_VALUE);
    bool has_port = bytes.length == length + 4 + match_bytes;
    if (!has_port && bytes.length != length + match_bytes) continue;
    struct key key = reading->key;
    memcpy(key.address, bytes.bytes, length);
    if (has_port) memcpy(key.port, bytes.bytes + length, sizeof key.port);
    if (has_port && is_zero(key.port, sizeof key.port)) continue; /* not ours, and no reject rule */
    memcpy(key.match, bytes.bytes + bytes.length - match_bytes, match_bytes);
    struct list_entry *entry = list_touch(reading->table->list, &key);
    if (!entry) continue;
    if (reading->meaning == MEANS_LISTED) entry->written.listed = true;
    else if (reading->meaning == MEANS_ANY_SOURCE) entry->written.any_source = true;
    else if (node.length == length) memcpy(entry->written.ask[reading->meaning], node.bytes, length);
  }
}

static int dump_set(const struct table *table, const char *set, void (*hear)(struct span, void *), void *context) {
  nft_begin_question(table->family->number);
  nft_message(NFT_MSG_GETSETELEM);
  nft_name(NFTA_SET_ELEM_LIST_SET, set);
  return nft_ask(hear, context);
}

static int read_elements(struct table *table, const char *set, struct key key, int meaning) {
  return dump_set(table, set, hear_elements, &(struct reading){table, key, meaning});
}

/* Replaces `written` in all entries by what the kernel has, and touches them. */
static int read_all_elements(struct table *table) {
  const struct key port = {.type = ENTRY_PORT}, icmp = {.type = ENTRY_ICMP};
  list_forget_written(table->list);
  int error = read_elements(table, SERVICES, port, MEANS_LISTED);
  if (!error) error = read_elements(table, REJECTED, port, MEANS_LISTED);
  if (!error) error = read_elements(table, ANY_SOURCE, port, MEANS_ANY_SOURCE);
  if (!error) error = read_elements(table, ICMP_ADDRESSES, icmp, MEANS_LISTED);
  for (int pass = 0; pass < MOST_PASSES && !error; pass++) {
    error = read_elements(table, ASK[pass], port, pass);
    if (!error && ICMP_TARGETS[pass]) error = read_elements(table, ICMP_TARGETS[pass], icmp, pass);
  }
  for (uint8_t type = ENTRY_INGRESS; is_interface_type(type) && !error; type++)
    error = read_elements(table, INTERFACES[type], (struct key){.type = type}, MEANS_LISTED);
  for (uint8_t bits = PREFIX_STEP_BITS; bits <= 8 * table->family->source.length && !error; bits += PREFIX_STEP_BITS) {
    const struct key range = {.type = ENTRY_SOURCE, .prefix_bits = bits};
    error = read_elements(table, format_source_set(bits), range, MEANS_LISTED);
  }
  return error;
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
  if ((error = read_fingerprint(table, &table->fingerprint))) return error;
  return read_all_elements(table);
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

static void note_any_element(struct span attributes, void *found) {
  *(bool *)found |= nft_find(attributes, NFTA_SET_ELEM_LIST_ELEMENTS).length > 0;
}

bool table_elements_were_changed(struct table *table, int64_t now_ms) {
  if (!table->sound) return false;
  bool is_alive = false;
  bool differs = read_all_elements(table) || dump_set(table, ALIVE, note_any_element, &is_alive);
  differs |= !is_alive && now_ms < table->lives_until_ms;
  for (const struct list_entry *entry = table->list->touched; entry; entry = entry->next_touched)
    differs |= memcmp(&entry->wanted, &entry->written, sizeof entry->wanted) != 0;
  table->sound = !differs;
  return differs;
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
