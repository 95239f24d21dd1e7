// SPDX-License-Identifier: Apache-2.0
/*
 * Turns the kernel's list of set elements into the counter messages for the speaker. It performs no I/O.
 * ../traffic-protocol.ts documents the format.
 */
#ifndef METALLB_TRAFFIC_REPORT_H
#define METALLB_TRAFFIC_REPORT_H

#include "list.h"
#include "nftables.h"

enum { TRAFFIC_IN, TRAFFIC_OUT, TRAFFIC_CONNECTIONS, TRAFFIC_SETS };
enum { MESSAGE_COUNTERS = 0x81, MESSAGE_COUNTERS_END };

/* Numbers are big-endian. */
struct traffic_message {
  uint8_t type, family, protocol, created_sets;
  uint8_t address[16];
  uint8_t port[2];
  uint16_t error;
  uint64_t values[5];
};
_Static_assert(sizeof(struct traffic_message) == 64, "a message has no padding");

/* At most one message per entry, and the end message. A zeroed struct is an empty report. */
struct traffic_report {
  struct traffic_message *messages;
  size_t count, capacity;
};

/* The context of `traffic_parse_elements`: the set (TRAFFIC_*) that is being read, and the list of its family. */
struct traffic_dump {
  struct traffic_report *report;
  struct list *list;
  size_t address_bytes;
  int set;
};

/* Adds the nonzero counters in one netlink message to the report. Elements that are not in the list are ignored. */
void traffic_parse_elements(struct span attributes, void *dump);

/* Returns whether the dumps since the last call contained every element that was written. Prepares the next dump. */
bool traffic_finish_dump(struct list *list);

/* Appends the end message. Returns false if there is no memory. */
bool traffic_end_report(struct traffic_report *report, int error, const uint64_t table_handles[FAMILIES]);

void traffic_free_report(struct traffic_report *report);

#endif
