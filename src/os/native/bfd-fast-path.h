// SPDX-License-Identifier: Apache-2.0
/*
 * The BFD reflex: one thread that sends the packet of each session at its interval, accepts packets equal to the
 * expected one as a sign of life, and reports other packets and silence. It knows no policy, and no more of the
 * protocol than bfd.h. Every function may be called from one other thread (JavaScript's) at any time. Functions that
 * return int return 0 (or the number of the new object) or -errno.
 */
#ifndef METALLB_BFD_REFLEX_H
#define METALLB_BFD_REFLEX_H

#include "bfd.h"

enum bfd_event_kind { BFD_PACKET, BFD_SILENCE, BFD_PAUSED, BFD_ECHO_SILENCE };

struct bfd_event {
  enum bfd_event_kind kind;
  int32_t socket;     /* packet */
  int32_t session;    /* silences; packet: -1 if it belongs to no session */
  uint32_t orders;    /* silences: number of the orders at that time */
  uint64_t paused_ms; /* paused */
  int32_t ttl;        /* packet, as all below: TTL on arrival, or -1 */
  struct bfd_address from;
  uint32_t len;
  uint8_t bytes[BFD_MAX_BYTES];
};

struct bfd_reflex;
typedef bool (*bfd_report)(void *context, const struct bfd_event *event);

/*
 * Starts the thread. If it runs more than `late_ms` later than requested, that counts as a pause; 0 disables this.
 * `report` is called with the reflex locked, from either thread, so it must neither block nor call back. If it returns
 * false, silence and pauses are reported again.
 */
int bfd_open(struct bfd_reflex **out, uint32_t late_ms, bfd_report report, void *context);

/* Tells that the caller's thread is running and will call again within this time. If it is late, nothing is sent or
 * received until then, and that counts as a pause. 0: no limit. */
void bfd_beat(struct bfd_reflex *reflex, uint32_t within_ms);

/* Stops the thread, closes every socket and frees the reflex. Nothing is sent after this returns. */
void bfd_close(struct bfd_reflex *reflex);

struct bfd_local {
  struct bfd_address at;
  int ttl;
  char device[BFD_DEVICE_BYTES]; /* an interface or VRF; empty: any */
};

/* Binds a UDP socket of the address's family (::ffff:0:0/96 is IPv4). Returns its number or -errno. */
int bfd_open_socket(struct bfd_reflex *reflex, const struct bfd_local *local);
/* Also closes its sessions. */
void bfd_close_socket(struct bfd_reflex *reflex, int32_t socket);

/* The source of a session's packets. */
struct bfd_origin {
  bool has_source; /* its own socket, bound to `source` */
  uint8_t source[16];
  char device[BFD_DEVICE_BYTES]; /* the only device, in both directions; empty: any */
};

/* Returns the session's number or -errno. It sends and expects nothing before the first orders. */
int bfd_open_session(struct bfd_reflex *reflex, const struct bfd_peer *peer, const struct bfd_origin *origin);
void bfd_close_session(struct bfd_reflex *reflex, int32_t session);

/* Whether an interface of the session or its socket was deleted. A new one of that name is not used. */
bool bfd_is_cut_off(struct bfd_reflex *reflex, int32_t session);

struct bfd_orders {
  uint32_t number;
  const uint8_t *packet; /* no bytes: nothing is sent */
  size_t packet_len;
  uint64_t interval_ns; /* before jitter; 0: nothing is sent by itself */
  uint32_t detect_mult;
  const uint8_t *expected; /* no bytes: every packet is reported */
  size_t expected_len;
  uint64_t detect_ns; /* 0: silence is not reported */
  bool now;           /* send before this returns; otherwise when the old or new interval ends */
};

int bfd_order(struct bfd_reflex *reflex, int32_t session, const struct bfd_orders *orders);

struct bfd_echo_orders {
  uint32_t number;
  uint64_t interval_ns; /* before jitter; 0: no echoes */
  uint64_t detect_ns;
};

/* After an error, no echoes are sent. */
int bfd_order_echo(struct bfd_reflex *reflex, int32_t session, const struct bfd_echo_orders *orders);

/* Returns a descriptor that no session needs, or -1. The caller closes it, which takes milliseconds. */
int bfd_unused(struct bfd_reflex *reflex);

/* Sends another packet in addition to the schedule. */
int bfd_send(struct bfd_reflex *reflex, int32_t session, const uint8_t *bytes, size_t len);

/* Tells that an event from `report` was processed, which makes room for another. */
void bfd_taken(struct bfd_reflex *reflex, const struct bfd_event *event);

enum bfd_count {
  BFD_SENT,
  BFD_UNSENT,
  BFD_ACCEPTED,
  BFD_TOLD,
  BFD_UNPROVEN,
  BFD_TTL,
  BFD_FLOOD,
  BFD_OVERSIZED,
  BFD_INTERFACE,
  BFD_COUNTS
};
void bfd_read(struct bfd_reflex *reflex, uint64_t counts[BFD_COUNTS]);

/* Per session: control packets in and out, own echoes back and sent, echoes of the other side returned. */
enum bfd_session_count { BFD_CONTROL_IN, BFD_CONTROL_OUT, BFD_ECHO_IN, BFD_ECHO_OUT, BFD_LOOPED, BFD_SESSION_COUNTS };
void bfd_read_session(struct bfd_reflex *reflex, int32_t session, uint64_t counts[BFD_SESSION_COUNTS]);

#endif
