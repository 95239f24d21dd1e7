// SPDX-License-Identifier: Apache-2.0
/*
 * The ARP/NDP fast path: one thread that answers ARP requests and Neighbor Solicitations for claimed addresses,
 * regardless of how busy JavaScript is. It has no policy. One other thread (JavaScript's) may call any function at any
 * time. Functions that return int return 0 or -errno.
 */
#ifndef METALLB_NEIGHBOR_FAST_PATH_H
#define METALLB_NEIGHBOR_FAST_PATH_H

#include "neighbor-table.h"
#include "packet-socket.h"

#define FAST_PATH_KEY_BYTES 16 /* size of the longest address */
#define FAST_PATH_EVENT_BYTES 128 /* exceeds an ARP or NDP frame with the usual options */

/* The values must match src/os/native-responder-table-sync.ts. */
enum fast_path_protocol { FAST_PATH_ARP, FAST_PATH_NDP, FAST_PATH_PROTOCOLS };

/*
 * FAST_PATH_LINK_DOWN: an attached link went down or was deleted. It may be back, without its multicast memberships.
 * FAST_PATH_FALLBACK_FRAME: a frame requests or uses an address on one of its fallback interfaces.
 */
enum fast_path_event_kind { FAST_PATH_SUSPENDED, FAST_PATH_CONFLICT, FAST_PATH_LINK_DOWN, FAST_PATH_FALLBACK_FRAME };

struct fast_path_event {
  enum fast_path_event_kind kind;
  uint64_t paused_ms; /* SUSPENDED only */
  uint64_t pause; /* SUSPENDED: number of the pause, for fast_path_confirm */
  uint8_t bytes[FAST_PATH_EVENT_BYTES]; /* CONFLICT: the address; FALLBACK_FRAME: the frame */
  size_t len;
  int32_t ifindex; /* all but SUSPENDED */
  uint8_t mac[MAC_BYTES];
};

struct fast_path_count {
  uint64_t requests;
  uint64_t replies;
};

struct fast_path;
typedef bool (*fast_path_report)(void *context, const struct fast_path_event *event);

/*
 * Starts the thread. A `pause_ms` of 0 disables pause detection. `report` is called with the lock held, so it must not
 * block or call back. If it returns false, a suspension is reported again later.
 */
int fast_path_open(struct fast_path **out, uint32_t pause_ms, fast_path_report report, void *context);

/*
 * Resets the watchdog: the caller promises to call again within `within_ms`. If it is late, nothing is answered until
 * it does, and the delay is treated as a pause. There is no limit if `within_ms` is 0 or pause detection is disabled.
 */
void fast_path_heartbeat(struct fast_path *fast_path, uint32_t within_ms);

/* Stops the thread, closes every socket and frees the fast path. Nothing is answered after this returns. */
void fast_path_close(struct fast_path *fast_path);

/* Attaches an interface for one protocol. Each protocol has its own socket and filter. */
int fast_path_attach(struct fast_path *fast_path, enum fast_path_protocol protocol,
                     const struct neighbor_interface *interface, const packet_filter *filter);
/* Detaches an interface and returns its socket for the caller to close, which takes the kernel about 10 ms. */
int fast_path_detach(struct fast_path *fast_path, enum fast_path_protocol protocol, int32_t ifindex);
int fast_path_set_filter(struct fast_path *fast_path, enum fast_path_protocol protocol, int32_t ifindex,
                         const packet_filter *filter);

/*
 * Atomically replaces a protocol's table with a copy of `table`. Addresses that remain keep their counters. The
 * protocol determines `key_bytes`, the size of each of the `len` addresses in `keys`.
 */
int fast_path_swap(struct fast_path *fast_path, enum fast_path_protocol protocol, const struct neighbor_table *table);
size_t fast_path_key_bytes(enum fast_path_protocol protocol);

/* Sends a frame, such as a gratuitous ARP. Returns -ECANCELED while suspended or passive. */
int fast_path_send(struct fast_path *fast_path, enum fast_path_protocol protocol, int32_t ifindex, const uint8_t *frame,
                   size_t len);

/* Ends the suspension with this pause number, unless another host has claimed an address in a later pause. */
void fast_path_confirm(struct fast_path *fast_path, uint64_t pause);

/* Turns passive mode on or off. `setPassive` in src/net/neighbor-fast-path.ts defines it. */
void fast_path_set_passive(struct fast_path *fast_path, bool passive);

/*
 * Copies the counters of the first `len` addresses, in the order of the table, and the protocol's drops. Returns the
 * number of addresses.
 */
size_t fast_path_read(struct fast_path *fast_path, enum fast_path_protocol protocol, struct fast_path_count *counts,
                      size_t len, uint64_t drops[NEIGHBOR_DROPS]);

#endif
