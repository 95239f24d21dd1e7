// SPDX-License-Identifier: Apache-2.0
/*
 * The BFD fast path: one thread that sends each session's packet at its interval, restarts the detection timer on
 * packets that equal the expected one, and reports all other packets and timeouts. It has no policy and knows only as
 * much of the protocol as bfd.h. One other thread (JavaScript's) may call any function at any time. Functions that
 * return int return 0, the ID of the new object, or -errno.
 */
#ifndef METALLB_BFD_FAST_PATH_H
#define METALLB_BFD_FAST_PATH_H

#include "bfd.h"

enum bfd_event_kind { BFD_PACKET, BFD_DETECT_TIMEOUT, BFD_PAUSED, BFD_ECHO_TIMEOUT };

struct bfd_event {
  enum bfd_event_kind kind;
  int32_t socket; /* BFD_PACKET only */
  int32_t session; /* for BFD_PACKET, -1 if it matches no session */
  uint32_t generation; /* timeouts: generation of the configuration in effect */
  uint64_t paused_ms; /* BFD_PAUSED only */
  int32_t ttl; /* received TTL, or -1; this and the fields below are for BFD_PACKET */
  struct bfd_address from;
  uint32_t len;
  uint8_t bytes[BFD_MAX_BYTES];
};

struct bfd_fast_path;
typedef bool (*bfd_report)(void *context, const struct bfd_event *event);

/*
 * Starts the thread. A wakeup more than `late_ms` late is treated as a process pause; 0 disables this. `report` is
 * called from either thread with the lock held, so it must not block or call back. If it returns false, timeouts and
 * pauses are reported again later.
 */
int bfd_open(struct bfd_fast_path **out, uint32_t late_ms, bfd_report report, void *context);

/*
 * Resets the watchdog: the caller promises to call again within `within_ms` (0 for no limit). If it is late, nothing is
 * sent or received until it does, and the delay is treated as a pause.
 */
void bfd_heartbeat(struct bfd_fast_path *fast_path, uint32_t within_ms);

/* Stops the thread, closes every socket and frees the fast path. Nothing is sent after this returns. */
void bfd_close(struct bfd_fast_path *fast_path);

struct bfd_local {
  struct bfd_address at;
  int ttl;
  char device[BFD_DEVICE_BYTES]; /* interface or VRF; empty for any */
};

/* Binds a UDP socket of the address's family (::ffff:0:0/96 is IPv4). Returns its ID or -errno. */
int bfd_open_socket(struct bfd_fast_path *fast_path, const struct bfd_local *local);
/* Closes a socket and its sessions. */
void bfd_close_socket(struct bfd_fast_path *fast_path, int32_t socket);

/* The source of a session's packets. */
struct bfd_origin {
  bool has_source; /* use a dedicated socket bound to `source` */
  uint8_t source[IPV6_BYTES];
  char device[BFD_DEVICE_BYTES]; /* restricts both directions to this device; empty for any */
};

/* Creates a session and returns its ID or -errno. The session is idle until `bfd_configure` is called. */
int bfd_open_session(struct bfd_fast_path *fast_path, const struct bfd_peer *peer, const struct bfd_origin *origin);
void bfd_close_session(struct bfd_fast_path *fast_path, int32_t session);

/* Returns the time since the session's last packet, or the gap before that packet if it is longer. */
uint64_t bfd_read_silence_ns(struct bfd_fast_path *fast_path, int32_t session);

/* Returns whether the interface of the session or its socket was deleted. A new one with the same name is not used. */
bool bfd_is_interface_deleted(struct bfd_fast_path *fast_path, int32_t session);

struct bfd_config {
  uint32_t generation;
  const uint8_t *packet; /* empty to send nothing */
  size_t packet_len;
  uint64_t interval_ns; /* before jitter; 0 disables periodic transmission */
  uint32_t detect_mult;
  const uint8_t *expected; /* empty to report every packet */
  size_t expected_len;
  uint64_t detect_ns; /* 0 disables the detection timer */
  bool send_now; /* send before returning, instead of when the old or new interval ends */
};

int bfd_configure(struct bfd_fast_path *fast_path, int32_t session, const struct bfd_config *config);

struct bfd_echo_config {
  uint32_t generation;
  uint64_t interval_ns; /* before jitter; 0 disables echo */
  uint64_t detect_ns;
};

/* Configures the echo function of a session. On error, echo is disabled. */
int bfd_configure_echo(struct bfd_fast_path *fast_path, int32_t session, const struct bfd_echo_config *config);

/* Returns a descriptor that no session needs, or -1. The caller must close it, which takes milliseconds. */
int bfd_take_unused_fd(struct bfd_fast_path *fast_path);

/* Sends one packet outside the schedule. */
int bfd_send(struct bfd_fast_path *fast_path, int32_t session, const uint8_t *bytes, size_t len);

/* Acknowledges an event from `report`, which releases its slot in the quota. */
void bfd_ack_event(struct bfd_fast_path *fast_path, const struct bfd_event *event);

enum bfd_count {
  BFD_SENT,
  BFD_SEND_ERRORS,
  BFD_ACCEPTED,
  BFD_REPORTED,
  BFD_AUTH_FAILED,
  BFD_TTL,
  BFD_FLOOD,
  BFD_OVERSIZED,
  BFD_INTERFACE,
  BFD_COUNTS
};

void bfd_read(struct bfd_fast_path *fast_path, uint64_t counts[BFD_COUNTS]);

/*
 * Per-session counters: control packets received and sent, our echo packets returned and sent, and the peer's echo
 * packets looped back.
 */
enum bfd_session_count { BFD_CONTROL_IN, BFD_CONTROL_OUT, BFD_ECHO_IN, BFD_ECHO_OUT, BFD_LOOPED, BFD_SESSION_COUNTS };

void bfd_read_session(struct bfd_fast_path *fast_path, int32_t session, uint64_t counts[BFD_SESSION_COUNTS]);

#endif
