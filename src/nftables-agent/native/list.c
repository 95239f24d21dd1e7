// SPDX-License-Identifier: Apache-2.0
#define _GNU_SOURCE
#include "list.h"

#include <search.h>
#include <stdlib.h>
#include <string.h>

enum { WHOLE = 1, PUT, DELETE, COMMIT, REMOVE, COUNT };
enum { FAMILY_MASK = 0x07, RESTRICTED_FLAG = 0x08, TYPE_SHIFT = 4 };
enum { AT_FAMILY = 1, AT_PORT = 2, AT_ADDRESS = 4, AT_TARGETS = 20, AT_MATCH = 20, AT_PREFIX_BITS = 36 };

bool is_zero(const uint8_t *bytes, size_t length) {
  for (size_t i = 0; i < length; i++)
    if (bytes[i]) return false;
  return true;
}

static int compare(const void *a, const void *b) { return memcmp(a, b, sizeof(struct key)); }

static void mark_dirty(struct list *list, struct list_entry *entry) {
  if (entry->dirty) return;
  entry->dirty = true;
  entry->next_dirty = list->dirty;
  list->dirty = entry;
}

struct list_entry *list_mark_dirty(struct list *list, const struct key *key) {
  struct list_entry **found = tfind(key, &list->tree, compare);
  struct list_entry *entry = found ? *found : NULL;
  if (!entry) {
    if (list->count == MAX_ENTRIES || !(entry = calloc(1, sizeof *entry))) return NULL;
    entry->key = *key;
    if (!tsearch(entry, &list->tree, compare)) {
      free(entry);
      return NULL;
    }
    list->count++;
  }
  mark_dirty(list, entry);
  return entry;
}

bool list_has(const struct list *list, const struct key *key) {
  struct list_entry **found = tfind(key, &list->tree, compare);
  return found && (*found)->desired.listed;
}

void list_mark_first_written(struct list *list) {
  struct list_entry *entry = list->dirty;
  list->dirty = entry->next_dirty;
  entry->dirty = false;
  entry->written = entry->desired;
  if (entry->desired.listed) return;
  tdelete(entry, &list->tree, compare);
  list->count--;
  free(entry);
}

static void reset_desired(const void *node, VISIT visit, void *list) {
  if (visit != postorder && visit != leaf) return;
  struct list_entry *entry = *(struct list_entry *const *)node;
  entry->desired = (struct value){0};
  mark_dirty(list, entry);
}

static void reset_written(const void *node, VISIT visit, void *list) {
  if (visit != postorder && visit != leaf) return;
  struct list_entry *entry = *(struct list_entry *const *)node;
  entry->written = (struct value){0};
  mark_dirty(list, entry);
}

void list_reset_written(struct list *list) { twalk_r(list->tree, reset_written, list); }

void list_clear(struct list *list) {
  tdestroy(list->tree, free);
  *list = (struct list){0};
}

bool is_interface_type(int type) { return type >= ENTRY_INGRESS && type <= ENTRY_ASYMMETRIC; }

static int read_family(const uint8_t *record) { return record[AT_FAMILY] & FAMILY_MASK; }
static int read_type(const uint8_t *record) { return record[AT_FAMILY] >> TYPE_SHIFT; }
static bool is_zero_from(const uint8_t *record, size_t at) { return is_zero(record + at, RECORD_BYTES - at); }

/*
 * Validates an interface name. `nft list` prints it in quotes and a saved ruleset may be loaded again, so it must not
 * contain nft syntax.
 */
static bool has_interface_name(const uint8_t *record) {
  const uint8_t *name = record + AT_MATCH;
  size_t length = 0;
  while (length < 15 && name[length] > ' ' && name[length] <= '~' && !strchr("\"\\*", name[length])) length++;
  return length > 0 && is_zero_from(record, AT_MATCH + length);
}

static bool has_source_range(const uint8_t *record) {
  int bits = record[AT_PREFIX_BITS];
  if (bits == 0 || bits % PREFIX_STEP_BITS || bits > (read_family(record) == 4 ? 32 : 128)) return false;
  for (int bit = bits; bit < 128; bit++)
    if (record[AT_MATCH + bit / 8] & 0x80 >> bit % 8) return false;
  return is_zero_from(record, AT_PREFIX_BITS + 1);
}

/* Returns whether a `put` or `delete` record has a valid family and address, and zeros in all unused bytes. */
static bool is_entry(const uint8_t *record) {
  int family = read_family(record), type = read_type(record);
  bool has_port = !is_zero(record + AT_PORT, 2);
  if ((family != 4 && family != 6) || is_zero(record + AT_ADDRESS, 16)) return false;
  if (family == 4 && !is_zero(record + AT_ADDRESS + 4, 12)) return false;
  if (record[AT_FAMILY] & RESTRICTED_FLAG && !(type == ENTRY_PORT && has_port)) return false;
  if (is_interface_type(type)) return !has_port && has_interface_name(record);
  if (type == ENTRY_SOURCE) return has_port && has_source_range(record);
  if (type != ENTRY_PORT && (type != ENTRY_ICMP || has_port)) return false;
  for (int at = AT_TARGETS; family == 4 && at < RECORD_BYTES; at += 16)
    if (!is_zero(record + at + 4, 12)) return false;
  bool may_have_targets = record[0] == PUT && (type == ENTRY_ICMP || has_port);
  return may_have_targets || is_zero_from(record, AT_TARGETS);
}

static void read_entry(struct list *list, const uint8_t *record) {
  struct key key = {.type = (uint8_t)read_type(record)};
  memcpy(key.address, record + AT_ADDRESS, sizeof key.address);
  memcpy(key.port, record + AT_PORT, sizeof key.port);
  bool put = record[0] == PUT, has_targets = key.type == ENTRY_PORT || key.type == ENTRY_ICMP;
  if (!has_targets) {
    memcpy(key.match, record + AT_MATCH, sizeof key.match);
    key.prefix_bits = record[AT_PREFIX_BITS];
  }
  struct list_entry *entry = list_mark_dirty(list, &key);
  list->used |= put;
  list->overflowed |= put && !entry;
  if (!entry) return;
  entry->desired.listed = put;
  bool is_service = key.type == ENTRY_PORT && !is_zero(key.port, sizeof key.port);
  entry->desired.any_source = put && is_service && !(record[AT_FAMILY] & RESTRICTED_FLAG);
  size_t hops = key.type == ENTRY_ICMP ? MAX_HOPS - 1 : MAX_HOPS; /* ICMP errors have no return hop */
  if (has_targets) memcpy(entry->desired.targets, record + AT_TARGETS, hops * sizeof *entry->desired.targets);
}

enum command lists_read(struct lists *lists, const uint8_t record[RECORD_BYTES]) {
  if (record[0] == PUT || record[0] == DELETE) {
    if (!lists->begun || !is_entry(record)) return COMMAND_MALFORMED;
    read_entry(&lists->of[read_family(record) == 4 ? IPV4 : IPV6], record);
    return COMMAND_NONE;
  }
  if (!is_zero(record + 1, RECORD_BYTES - 1)) return COMMAND_MALFORMED;
  if (record[0] == COMMIT) return lists->begun ? COMMAND_COMMIT : COMMAND_MALFORMED;
  if (record[0] == COUNT) return COMMAND_COUNT;
  if (record[0] != WHOLE && record[0] != REMOVE) return COMMAND_MALFORMED;
  lists->begun = record[0] == WHOLE;
  for (struct list *list = lists->of; list < lists->of + FAMILIES; list++) {
    if (record[0] == REMOVE) list_clear(list);
    twalk_r(list->tree, reset_desired, list);
    list->overflowed = false;
  }
  return record[0] == WHOLE ? COMMAND_NONE : COMMAND_REMOVE;
}
