// SPDX-License-Identifier: Apache-2.0
/*
 * What the speaker wants, beside what the kernel has. This is the only code that reads the speaker's bytes, and it
 * calls nothing but the allocator. ../codec.ts draws the records.
 */
#ifndef METALLB_LIST_H
#define METALLB_LIST_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define RECORD_BYTES 84
/* Three hops look for the connection, and the fourth returns the packet to the node at which it arrived. */
#define MOST_PASSES 4
/* In each family. While a whole list replaces another, the entries of both count. */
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
  uint8_t match[16];   /* the name of an interface, or the first address of a source range */
  uint8_t prefix_bits; /* of that source range */
};

struct value {
  bool listed;
  bool any_source; /* the Service has no source ranges */
  uint8_t ask[MOST_PASSES][16]; /* zeros: nobody */
};

struct list_entry {
  struct key key; /* first, so that a pointer to an entry is a pointer to its key */
  struct value wanted, written;
  bool touched;
  struct list_entry *next_touched;
};

/* The entries of one family. Zeros make an empty list. */
struct list {
  void *tree;            /* of tsearch(3), which is balanced whatever the keys are */
  struct list_entry *touched; /* all entries in which `wanted` and `written` may differ */
  size_t count;
  bool used;       /* the speaker has put an entry */
  bool overflowed; /* an entry was left out since the last `whole` */
};

struct lists {
  struct list of[FAMILIES];
  bool begun; /* this connection has sent `whole`, so differences have a base */
};

enum order { ORDER_MALFORMED, ORDER_NONE, ORDER_COMMIT, ORDER_REMOVE, ORDER_COUNT };

/* Applies one record, and returns what the caller has to do. A malformed record changes nothing. */
enum order lists_read(struct lists *lists, const uint8_t record[RECORD_BYTES]);

/* Finds or adds an entry, and marks it as touched. Returns NULL if the list is full. */
struct list_entry *list_touch(struct list *list, const struct key *key);

/* Returns whether the speaker wants this entry. */
bool list_has(const struct list *list, const struct key *key);

/* Takes the first of the touched entries for written, and frees it if nobody wants it. */
void list_settle_first(struct list *list);

/* Forgets what the kernel has, and touches all entries. */
void list_forget_written(struct list *list);

void list_clear(struct list *list);

/* Whether entries of this type name an interface. */
bool is_interface_type(int type);

bool is_zero(const uint8_t *bytes, size_t length);

#endif
