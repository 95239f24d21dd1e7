// SPDX-License-Identifier: Apache-2.0
#define _GNU_SOURCE
#include "traffic-report.h"

#include <endian.h>
#include <stdlib.h>
#include <string.h>

static bool append_message(struct traffic_report *report, struct traffic_message message) {
  if (report->count == report->capacity) {
    size_t capacity = report->capacity ? 2 * report->capacity : 64;
    struct traffic_message *messages = realloc(report->messages, capacity * sizeof *messages);
    if (!messages) return false;
    report->messages = messages;
    report->capacity = capacity;
  }
  report->messages[report->count++] = message;
  return true;
}

/* Returns the message of an entry, which its three sets share, or NULL if there is no memory. */
static struct traffic_message *get_message(const struct traffic_dump *dump, struct list_entry *entry) {
  if (entry->message_number == 0) {
    struct traffic_message message = {.type = MESSAGE_COUNTERS, .family = dump->address_bytes == 4 ? 4 : 6};
    message.protocol = entry->key.match[0];
    message.created_sets = entry->created_sets;
    memcpy(message.address, entry->key.address, sizeof message.address);
    memcpy(message.port, entry->key.port, sizeof message.port);
    if (!append_message(dump->report, message)) return NULL;
    entry->message_number = (uint32_t)dump->report->count;
  }
  return &dump->report->messages[entry->message_number - 1];
}

static void parse_element(const struct traffic_dump *dump, struct span element) {
  struct span bytes = nft_find(nft_find(element, NFTA_SET_ELEM_KEY), NFTA_DATA_VALUE);
  if (bytes.length != dump->address_bytes + 8) return;
  struct key key = {.match = {bytes.bytes[dump->address_bytes + 4]}};
  memcpy(key.address, bytes.bytes, dump->address_bytes);
  memcpy(key.port, bytes.bytes + dump->address_bytes, sizeof key.port);
  struct list_entry *entry = list_find(dump->list, &key);
  if (!entry) return;
  struct span counter = nft_find(nft_find(element, NFTA_SET_ELEM_EXPR), NFTA_EXPR_DATA);
  uint64_t packets = nft_read_u64(nft_find(counter, NFTA_COUNTER_PACKETS));
  if (packets > 0) {
    struct traffic_message *message = get_message(dump, entry);
    if (!message) return;
    message->values[2 * dump->set] = htobe64(packets);
    if (dump->set != TRAFFIC_CONNECTIONS)
      message->values[2 * dump->set + 1] = htobe64(nft_read_u64(nft_find(counter, NFTA_COUNTER_BYTES)));
  }
  entry->dumped_sets |= 1 << dump->set;
}

void traffic_parse_elements(struct span attributes, void *dump) {
  struct span elements = nft_find(attributes, NFTA_SET_ELEM_LIST_ELEMENTS), element;
  while (nft_next(&elements, &element) >= 0) parse_element(dump, element);
}

static void finish_entry(struct list_entry *entry, void *is_complete) {
  *(bool *)is_complete &= entry->dumped_sets == list_get_memberships(&entry->written);
  entry->dumped_sets = 0;
  entry->message_number = 0;
}

bool traffic_finish_dump(struct list *list) {
  bool is_complete = true;
  list_for_each(list, finish_entry, &is_complete);
  return is_complete;
}

bool traffic_end_report(struct traffic_report *report, int error, const uint64_t table_handles[FAMILIES]) {
  struct traffic_message end = {.type = MESSAGE_COUNTERS_END, .error = htobe16((uint16_t)error)};
  for (int family = 0; family < FAMILIES; family++) end.values[family] = htobe64(table_handles[family]);
  return append_message(report, end);
}

void traffic_free_report(struct traffic_report *report) {
  free(report->messages);
  *report = (struct traffic_report){0};
}
