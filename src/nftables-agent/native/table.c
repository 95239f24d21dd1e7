// SPDX-License-Identifier: Apache-2.0
#define _GNU_SOURCE
#include "table.h"

#include <endian.h>
#include <errno.h>
#include <linux/if_packet.h>
#include <string.h>

#include "sets.h"

#define MAX_KEY_BYTES (16 + 4 + 16)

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

/*
 * Returns how many bytes of `match` are in a kernel key. They follow the address and the optional port, which is padded
 * to 4 bytes.
 */
static size_t count_match_bytes(int type, size_t address_bytes) {
  return type == ENTRY_SOURCE ? address_bytes : is_interface_type(type) ? INTERFACE_NAME_BYTES : 0;
}

static void write_membership(const char *set, bool desired, bool written, struct span key) {
  if (desired != written) begin_element(desired ? NFT_MSG_NEWSETELEM : NFT_MSG_DELSETELEM, set, key.bytes, key.length);
}

/* Adds the differences between an entry's `desired` and `written` state to the transaction. */
static void write_entry(const struct list_entry *entry, size_t length) {
  uint8_t key[MAX_KEY_BYTES] = {0};
  size_t match_at = is_zero(entry->key.port, sizeof entry->key.port) ? length : length + 4;
  size_t key_length = match_at + count_match_bytes(entry->key.type, length);
  memcpy(key, entry->key.address, length);
  memcpy(key + length, entry->key.port, sizeof entry->key.port);
  memcpy(key + match_at, entry->key.match, key_length - match_at);
  write_membership(find_set(&entry->key), entry->desired.listed, entry->written.listed, (struct span){key, key_length});
  write_membership(ANY_SOURCE, entry->desired.any_source, entry->written.any_source, (struct span){key, key_length});
  const char *const *maps = entry->key.type == ENTRY_ICMP ? ICMP_TARGETS : HOP_TARGETS;
  for (int hop = 0; hop < MAX_HOPS && maps[hop]; hop++) {
    const uint8_t *desired = entry->desired.targets[hop], *written = entry->written.targets[hop];
    if (memcmp(desired, written, length) == 0) continue;
    if (!is_zero(written, length)) begin_element(NFT_MSG_DELSETELEM, maps[hop], key, key_length);
    if (is_zero(desired, length)) continue;
    begin_element(NFT_MSG_NEWSETELEM, maps[hop], key, key_length);
    nft_data(NFTA_SET_ELEM_DATA, desired, length);
  }
}

static int write_entries(struct table *table) {
  struct list *list = table->list;
  while (list->dirty) {
    nft_begin_transaction(table->family->number);
    struct list_entry *next = list->dirty;
    for (; next && !nft_is_full(); next = next->next_dirty) write_entry(next, table->family->destination.length);
    int error = nft_commit();
    if (error) return error;
    while (list->dirty != next) list_mark_first_written(list);
  }
  return 0;
}

/*
 * Renews the lifetime only after a quarter of it has passed, because every transaction makes other nftables users
 * reload their rules.
 */
static int write_lifetime(struct table *table, int64_t now_ms, int64_t confirmed_ms) {
  int64_t lifetime_ms = (int64_t)table->settings->lifetime_s * 1000, until_ms = confirmed_ms + lifetime_ms;
  if (until_ms <= now_ms || (table->in_sync && until_ms - table->expires_at_ms < lifetime_ms / 4)) return 0;
  nft_begin_transaction(table->family->number);
  nft_message(NFT_MSG_DELSETELEM);
  nft_name(NFTA_SET_ELEM_LIST_SET, ALIVE);
  begin_element(NFT_MSG_NEWSETELEM, ALIVE, &(uint8_t){PACKET_HOST}, 1);
  nft_u64(NFTA_SET_ELEM_TIMEOUT, (uint64_t)(until_ms - now_ms));
  table->expires_at_ms = until_ms;
  return nft_commit();
}

/*
 * Hashes a reply with FNV-1a. Replies contain handles, which the kernel never reuses, so a restored copy of the table
 * also differs.
 */
static void hash_reply(struct span attributes, void *context) {
  uint64_t *hash = context;
  for (size_t i = 0; i < attributes.length; i++) *hash = (*hash ^ attributes.bytes[i]) * 0x100000001b3;
}

/* Hashes the table and its rules. Returns ENOENT if the table does not exist. */
static int read_fingerprint(const struct table *table, uint64_t *hash) {
  *hash = 0xcbf29ce484222325;
  nft_begin_query(table->family->number);
  nft_message(NFT_MSG_GETTABLE);
  int error = nft_request(hash_reply, hash);
  if (error) return error;
  nft_begin_query(table->family->number);
  nft_message(NFT_MSG_GETRULE);
  return nft_request(hash_reply, hash);
}

/* The field of `struct value` that a set represents. Values from 0 upwards are the hop of a target map. */
enum { FIELD_LISTED = -1, FIELD_ANY_SOURCE = -2 };

struct dump {
  struct table *table;
  struct key key; /* template with the type and prefix length of all elements of the set */
  int field;
};

static void parse_elements(struct span attributes, void *context) {
  const struct dump *dump = context;
  size_t length = dump->table->family->destination.length, match_bytes = count_match_bytes(dump->key.type, length);
  struct span elements = nft_find(attributes, NFTA_SET_ELEM_LIST_ELEMENTS), element;
  while (nft_next(&elements, &element) >= 0) {
    struct span bytes = nft_find(nft_find(element, NFTA_SET_ELEM_KEY), NFTA_DATA_VALUE);
    struct span node = nft_find(nft_find(element, NFTA_SET_ELEM_DATA), NFTA_DATA_VALUE);
    bool has_port = bytes.length == length + 4 + match_bytes;
    if (!has_port && bytes.length != length + match_bytes) continue;
    struct key key = dump->key;
    memcpy(key.address, bytes.bytes, length);
    if (has_port) memcpy(key.port, bytes.bytes + length, sizeof key.port);
    /* Foreign element; port 0 would be mistaken for the reject rule. */
    if (has_port && is_zero(key.port, sizeof key.port)) continue;
    memcpy(key.match, bytes.bytes + bytes.length - match_bytes, match_bytes);
    struct list_entry *entry = list_mark_dirty(dump->table->list, &key);
    if (!entry) continue;
    if (dump->field == FIELD_LISTED) entry->written.listed = true;
    else if (dump->field == FIELD_ANY_SOURCE) entry->written.any_source = true;
    else if (node.length == length) memcpy(entry->written.targets[dump->field], node.bytes, length);
  }
}

static int dump_set(const struct table *table, const char *set, void (*on_reply)(struct span, void *), void *context) {
  nft_begin_query(table->family->number);
  nft_message(NFT_MSG_GETSETELEM);
  nft_name(NFTA_SET_ELEM_LIST_SET, set);
  return nft_request(on_reply, context);
}

static int read_elements(struct table *table, const char *set, struct key key, int field) {
  return dump_set(table, set, parse_elements, &(struct dump){table, key, field});
}

/* Reloads `written` of all entries from the kernel and marks them dirty. */
static int read_all_elements(struct table *table) {
  const struct key port = {.type = ENTRY_PORT}, icmp = {.type = ENTRY_ICMP};
  list_reset_written(table->list);
  int error = read_elements(table, SERVICES, port, FIELD_LISTED);
  if (!error) error = read_elements(table, REJECTED, port, FIELD_LISTED);
  if (!error) error = read_elements(table, ANY_SOURCE, port, FIELD_ANY_SOURCE);
  if (!error) error = read_elements(table, ICMP_ADDRESSES, icmp, FIELD_LISTED);
  for (int hop = 0; hop < MAX_HOPS && !error; hop++) {
    error = read_elements(table, HOP_TARGETS[hop], port, hop);
    if (!error && ICMP_TARGETS[hop]) error = read_elements(table, ICMP_TARGETS[hop], icmp, hop);
  }
  for (uint8_t type = ENTRY_INGRESS; is_interface_type(type) && !error; type++)
    error = read_elements(table, INTERFACES[type], (struct key){.type = type}, FIELD_LISTED);
  for (uint8_t bits = PREFIX_STEP_BITS; bits <= 8 * table->family->source.length && !error; bits += PREFIX_STEP_BITS) {
    const struct key range = {.type = ENTRY_SOURCE, .prefix_bits = bits};
    error = read_elements(table, format_source_set(bits), range, FIELD_LISTED);
  }
  return error;
}

static int write_rules(struct table *table, bool recreate) {
  nft_begin_transaction(table->family->number);
  if (recreate) nft_message(NFT_MSG_DELTABLE);
  rules_write(table->family, table->settings);
  return nft_commit();
}

/*
 * Writes the rules and reads the existing elements. An existing table is kept: while one table replaces another, a
 * packet could bypass both, which would end its connection.
 */
static int resync(struct table *table) {
  int error = write_rules(table, false);
  /* Recreates a table with incompatible sets of another version. */
  if (error && write_rules(table, true) != 0) return error;
  if ((error = read_fingerprint(table, &table->fingerprint))) return error;
  return read_all_elements(table);
}

static int write_once(struct table *table, int64_t now_ms, int64_t confirmed_ms) {
  int error = table->in_sync ? 0 : resync(table);
  if (!error) error = write_entries(table);
  if (!error) error = write_lifetime(table, now_ms, confirmed_ms);
  table->in_sync = !error;
  return error;
}

int table_write(struct table *table, int64_t now_ms, int64_t confirmed_ms) {
  if (!table->in_sync && !table->list->used) {
    int error = read_fingerprint(table, &table->fingerprint);
    if (error) return error == ENOENT ? 0 : error;
  }
  bool was_in_sync = table->in_sync;
  int error = write_once(table, now_ms, confirmed_ms);
  /* The ruleset may just have been flushed. */
  if (error && was_in_sync) error = write_once(table, now_ms, confirmed_ms);
  return !error && table->list->overflowed ? E2BIG : error;
}

bool table_was_changed(struct table *table) {
  uint64_t hash;
  if (!table->in_sync || (read_fingerprint(table, &hash) == 0 && hash == table->fingerprint)) return false;
  table->in_sync = false;
  return true;
}

static void detect_any_element(struct span attributes, void *found) {
  *(bool *)found |= nft_find(attributes, NFTA_SET_ELEM_LIST_ELEMENTS).length > 0;
}

bool table_elements_were_changed(struct table *table, int64_t now_ms) {
  if (!table->in_sync) return false;
  bool is_alive = false;
  bool differs = read_all_elements(table) || dump_set(table, ALIVE, detect_any_element, &is_alive);
  differs |= !is_alive && now_ms < table->expires_at_ms;
  for (const struct list_entry *entry = table->list->dirty; entry; entry = entry->next_dirty)
    differs |= memcmp(&entry->desired, &entry->written, sizeof entry->desired) != 0;
  table->in_sync = !differs;
  return differs;
}

static void add_counter(struct span attributes, void *context) {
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
  nft_begin_query(table->family->number);
  nft_message(NFT_MSG_GETOBJ);
  nft_request(add_counter, sums);
}

int table_remove(struct table *table) {
  table->in_sync = false;
  nft_begin_transaction(table->family->number);
  nft_message(NFT_MSG_DELTABLE);
  int error = nft_commit();
  return error == ENOENT ? 0 : error;
}
