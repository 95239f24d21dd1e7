// SPDX-License-Identifier: Apache-2.0
/*
 * The desired forwarding entries and their state in the kernel. This is the only code that parses input from the
 * speaker, and it calls nothing but the allocator. ../agent-protocol.ts documents the record format.
 */
#ifndef METALLB_LIST_H
#define METALLB_LIST_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define RECORD_BYTES 84
/* Three hops search for the connection, and the fourth returns the packet to the node at which it arrived. */
#define MAX_HOPS 4
/* Limit per IP family. During a full resync, both the old and the new entries count towards it. */
#ifndef MAX_ENTRIES
#define MAX_ENTRIES 131072
#endif

enum { IPV4, IPV6, FAMILIES };

/* The high four bits of a record's second byte. */
enum entry_type { ENTRY_PORT, ENTRY_INGRESS, ENTRY_TRANSIT, ENTRY_ASYMMETRIC, ENTRY_SOURCE, ENTRY_ICMP = 8 };
/* The prefix length of a source range is a multiple of this, because each length costs a set and a rule. */
#define PREFIX_STEP_BITS 4

struct key {
  uint8_t address[16];
  uint8_t port[2];     /* big-endian; an ENTRY_PORT with port 0 is the reject rule */
  uint8_t type;        /* enum entry_type */
  uint8_t match[16];   /* interface name, or first address of a source range */
  uint8_t prefix_bits; /* prefix length of the source range */
};

struct value {
  bool listed;
  bool any_source;               /* the Service has no source ranges */
  uint8_t targets[MAX_HOPS][16]; /* next node for each hop; all zeros if none */
};

struct list_entry {
  struct key key; /* must be first, so that an entry pointer is also a key pointer */
  struct value desired, written;
  bool dirty;
  struct list_entry *next_dirty;
};

/* The entries of one IP family. A zeroed struct is an empty list. */
struct list {
  void *tree;               /* tsearch(3) tree, which stays balanced for any keys */
  struct list_entry *dirty; /* entries whose `desired` and `written` may differ */
  size_t count;
  bool used;       /* the speaker has added at least one entry */
  bool overflowed; /* an entry was dropped since the last `whole` record */
};

struct lists {
  struct list of[FAMILIES];
  bool begun; /* this connection has sent `whole`, so incremental updates are valid */
};

enum command { COMMAND_MALFORMED, COMMAND_NONE, COMMAND_COMMIT, COMMAND_REMOVE, COMMAND_COUNT };

/* Applies one record and returns the command that the caller must execute. A malformed record changes nothing. */
enum command lists_read(struct lists *lists, const uint8_t record[RECORD_BYTES]);

/* Finds or adds an entry and marks it dirty. Returns NULL if the list is full. */
struct list_entry *list_mark_dirty(struct list *list, const struct key *key);

/* Returns whether the entry is in the desired state. */
bool list_has(const struct list *list, const struct key *key);

/* Marks the first dirty entry as written, and frees it if it is no longer desired. */
void list_mark_first_written(struct list *list);

/* Discards the cached kernel state and marks all entries dirty. */
void list_reset_written(struct list *list);

void list_clear(struct list *list);

/* Returns whether entries of this type name an interface. */
bool is_interface_type(int type);

bool is_zero(const uint8_t *bytes, size_t length);

#endif
