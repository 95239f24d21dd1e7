// SPDX-License-Identifier: Apache-2.0
#define _GNU_SOURCE
#include "list.h"

#include <search.h>
#include <stdlib.h>
#include <string.h>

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

struct list_entry *list_find(const struct list *list, const struct key *key) {
  struct list_entry **found = tfind(key, &list->tree, compare);
  return found ? *found : NULL;
}

struct list_entry *list_mark_dirty(struct list *list, const struct key *key) {
  struct list_entry *entry = list_find(list, key);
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
  const struct list_entry *entry = list_find(list, key);
  return entry && entry->desired.listed;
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

void list_reset_desired(struct list *list) { twalk_r(list->tree, reset_desired, list); }

void list_reset_written(struct list *list) { twalk_r(list->tree, reset_written, list); }

void list_clear(struct list *list) {
  tdestroy(list->tree, free);
  *list = (struct list){0};
}
