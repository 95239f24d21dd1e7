// SPDX-License-Identifier: Apache-2.0
/*
 * The neighbour reflex: one thread that answers ARP requests and neighbour solicitations for claimed addresses, however
 * busy JavaScript is. It knows no policy. Every function may be called from one other thread (JavaScript's) at any
 * time. Functions that return int return 0 or -errno.
 */
#ifndef METALLB_NEIGHBOR_REFLEX_H
#define METALLB_NEIGHBOR_REFLEX_H

#include "neighbor-table.h"
#include "packet-socket.h"

#define REFLEX_KEY_BYTES 16 /* size of the longest address */

/* Numbers as in src/os/neighbor-table-sync.ts. */
enum reflex_protocol { REFLEX_ARP, REFLEX_NDP, REFLEX_PROTOCOLS };

/* REFLEX_LINK_DOWN: an attached link went down or was deleted. It may be back, without its memberships. */
enum reflex_event_kind { REFLEX_SUSPENDED, REFLEX_CONFLICT, REFLEX_LINK_DOWN };

struct reflex_event {
  enum reflex_event_kind kind;
  uint64_t paused_ms;            /* suspended */
  uint64_t pause;                /* suspended: number of the pause, for reflex_confirm */
  uint8_t key[REFLEX_KEY_BYTES]; /* conflict: the address */
  size_t key_bytes;
  int32_t ifindex; /* conflict, link down */
  uint8_t mac[6];
};

struct reflex_count {
  uint64_t requests;
  uint64_t replies;
};

struct reflex;
typedef bool (*reflex_report)(void *context, const struct reflex_event *event);

/*
 * Starts the thread. `pause_ms` 0 disables the pause guard. `report` is called with the reflex locked, so it must
 * neither block nor call back. If it returns false, a suspension is reported again.
 */
int reflex_open(struct reflex **out, uint32_t pause_ms, reflex_report report, void *context);

/* Tells that the caller's thread is running and will call again within this time. If it is late, nothing is answered
 * until then, and that counts as a pause. 0, or no pause guard: no limit. */
void reflex_beat(struct reflex *reflex, uint32_t within_ms);

/* Stops the thread, closes every socket and frees the reflex. Nothing is answered after this returns. */
void reflex_close(struct reflex *reflex);

/* A link is attached for each protocol separately, with its own socket and filter. */
int reflex_attach(struct reflex *reflex, enum reflex_protocol protocol, const struct neighbor_port *port,
                  const packet_filter *filter);
/* Returns the unused socket. The caller closes it when it can wait, because that takes the kernel about 10 ms. */
int reflex_detach(struct reflex *reflex, enum reflex_protocol protocol, int32_t ifindex);
int reflex_set_filter(struct reflex *reflex, enum reflex_protocol protocol, int32_t ifindex,
                      const packet_filter *filter);

/* Replaces a protocol's table by a copy of `table` between two frames; remaining addresses keep their counters. The
 * protocol sets `key_bytes`, the size of each of `len` addresses in `keys`. */
int reflex_swap(struct reflex *reflex, enum reflex_protocol protocol, const struct neighbor_table *table);
size_t reflex_key_bytes(enum reflex_protocol protocol);

/* Sends a frame of our own; -ECANCELED while suspended. */
int reflex_send(struct reflex *reflex, enum reflex_protocol protocol, int32_t ifindex, const uint8_t *frame,
                size_t len);

/* Ends the suspension with this number, unless the process was paused again since. */
void reflex_confirm(struct reflex *reflex, uint64_t pause);

/* Copies the counters of the first `len` addresses, in the order of the table, and the protocol's drops. Returns the
 * number of addresses. */
size_t reflex_read(struct reflex *reflex, enum reflex_protocol protocol, struct reflex_count *counts, size_t len,
                   uint64_t drops[NEIGHBOR_DROPS]);

#endif
