// SPDX-License-Identifier: Apache-2.0
/*
 * State shared by bfd-fast-path.c, which runs on the JavaScript thread, and bfd-fast-path-thread.c. Each of these files
 * calls only those after it: bfd-fast-path.c, bfd-fast-path-thread.c, bfd-echo.c, bfd-socket.c, bfd-fast-path-state.c.
 */
#ifndef METALLB_BFD_FAST_PATH_STATE_H
#define METALLB_BFD_FAST_PATH_STATE_H

#include <pthread.h>

#include "bfd-fast-path.h"
#include "heartbeat.h"

/* epoll tags. Sockets are tagged with their ID. */
#define BFD_WAKE UINT64_MAX
#define BFD_TIMER (UINT64_MAX - 1)
#define BFD_NEVER UINT64_MAX
#define SECOND_NS 1000000000ull

/*
 * Limits on reported packets that JavaScript has not processed yet. Each session has one quota for packets with our
 * discriminator and one for packets without, so that spoofed packets cannot starve those of the peer. Timeouts and
 * pauses are rare and need no quota.
 */
#define BFD_MAX_PENDING_PER_SESSION 8
#define BFD_MAX_PENDING_UNKNOWN 64

/*
 * BFD_TAP is a packet socket. IPv4 echo packets return with our own source address, and Linux delivers such packets to
 * no other kind of socket.
 */
enum bfd_socket_kind { BFD_CONTROL, BFD_ECHO, BFD_TAP };

struct bfd_socket {
  int32_t id;
  int fd;
  enum bfd_socket_kind kind;
  struct bfd_local local;
  int32_t owner; /* BFD_ECHO: the control socket whose sessions it serves; closed together */
  uint32_t ifindex; /* BFD_TAP only */
  struct bfd_socket *next;
};

/* The detection timer of RFC 5880 §6.8.4. */
struct bfd_detect_timer {
  uint64_t detect_ns; /* detection time; 0 disables the timer */
  uint64_t last_rx_ns; /* time of the last packet, or of the last restart */
  uint64_t gap_ns; /* time between the last two of those */
  uint64_t expires_at_ns; /* BFD_NEVER if disarmed */
};

/* Maximum number of outstanding echo packets. */
#define BFD_MAX_OUTSTANDING_ECHOES 16

struct bfd_echo {
  uint32_t generation;
  uint64_t interval_ns; /* 0 disables echo */
  uint64_t send_at_ns; /* BFD_NEVER if not scheduled */
  struct bfd_detect_timer detect;
  uint64_t outstanding[BFD_MAX_OUTSTANDING_ECHOES]; /* nonces of the outstanding packets; 0 is a free slot */
  uint32_t sent;
  struct bfd_window looped;
  uint8_t mac[MAC_BYTES]; /* source MAC of the last returned packet */
  uint64_t mac_ns; /* when `mac` was learned; 0 if never */
  bool forwards; /* whether the kernel loops back the peer's packets */
  uint64_t forwards_read_ns; /* when `forwards` was last read */
};

struct bfd_quota {
  struct bfd_window reported;
  uint32_t pending;
};

struct bfd_session {
  int32_t id;
  struct bfd_peer peer;
  int fd; /* dedicated send socket, or -1 */
  uint16_t port; /* local port of `fd` */
  uint8_t source[IPV6_BYTES]; /* local address of `fd` */
  uint32_t scope; /* interface that packets must use; 0 for any */
  uint32_t ifindex; /* interface of the last received packet; 0 if none */
  struct bfd_echo echo;
  uint64_t counts[BFD_SESSION_COUNTS];
  uint32_t generation;
  uint64_t interval_ns;
  uint32_t detect_mult;
  uint64_t send_at_ns; /* BFD_NEVER if not scheduled */
  uint64_t batch_at_ns; /* earliest time to send if the thread is awake anyway */
  struct bfd_detect_timer detect;
  struct bfd_quota quotas[2]; /* indexed by bfd_has_discriminator */
  size_t packet_len;
  size_t expected_len;
  uint8_t packet[BFD_MAX_BYTES];
  uint8_t expected[BFD_MAX_BYTES];
  struct bfd_session *next;
};

struct bfd_fast_path {
  pthread_t thread;
  pthread_mutex_t lock; /* protects all fields below; held for one batch or call, never while waiting */
  int epoll;
  int wake;
  int timer;
  struct heartbeat heartbeat; /* watchdog of the JavaScript thread */
  bool stopping;
  int32_t last_id;
  uint64_t late_ns; /* a wakeup that is later than this counts as a process pause; 0 disables the detection */
  uint64_t alarm_ns; /* expiry of the timer, or BFD_NEVER */
  uint64_t paused_ms; /* pause time that is not reported yet */
  bool pause_pending; /* JavaScript has not processed the last pause */
  uint64_t random;
  uint64_t last_sequence; /* of the last authenticated packet sent */
  struct bfd_source_limiter unknown_peers;
  uint32_t unknown_pending;
  uint64_t counts[BFD_COUNTS];
  struct bfd_socket *sockets;
  struct bfd_session *sessions;
  bfd_report report;
  void *context;
};

/* Returns the nanoseconds since boot, including suspend. */
uint64_t bfd_now_ns(void);

/* Restarts a detection timer after a received packet or a configuration change. */
void bfd_restart_timer(struct bfd_detect_timer *detect, uint64_t now_ns);

/* The functions below require the lock. */
struct bfd_socket *bfd_find_socket(const struct bfd_fast_path *fast_path, int32_t id);
struct bfd_session *bfd_find_session(const struct bfd_fast_path *fast_path, int32_t id);

bool bfd_is_ipv4(const uint8_t ip[IPV6_BYTES]);

/* Returns a bound UDP socket or -errno. */
int bfd_bind_udp(const struct bfd_local *local);
/* Binds a dedicated source port for a session, as RFC 5881 §4 requires. Returns 0 or -errno. */
int bfd_bind_source(struct bfd_fast_path *fast_path, struct bfd_session *session, const struct bfd_local *local);
/* Adds an open socket to the thread's epoll set. Returns 0 or -errno. */
int bfd_add_socket(struct bfd_fast_path *fast_path, struct bfd_socket *socket);

enum bfd_receive_result {
  BFD_NONE_QUEUED = -1,
  BFD_SKIPPED = 0, /* an oversized datagram or a socket error; more datagrams may be queued */
  BFD_RECEIVED = 1
};

/* Receives a datagram into `bytes` (BFD_MAX_BYTES), and describes it in `arrival`. */
enum bfd_receive_result bfd_receive(struct bfd_fast_path *fast_path, const struct bfd_socket *socket, uint8_t *bytes,
                                    struct bfd_arrival *arrival);

/* Addressing of an outgoing datagram. `source` applies only if `ifindex` or `ttl` is set. Zero values mean any. */
struct bfd_route {
  struct bfd_address to;
  uint32_t scope; /* for a link-local `to` */
  uint32_t ifindex;
  int ttl;
  uint8_t source[IPV6_BYTES];
};

int bfd_send_to(int fd, const struct bfd_route *route, const uint8_t *bytes, size_t len);

/* Sends a packet of the session without blocking. Returns 0 or -errno. */
int bfd_transmit(struct bfd_fast_path *fast_path, struct bfd_session *session, const uint8_t *bytes, size_t len);

/* Opens the echo sockets that the session is missing. Returns 0 or -errno. */
int bfd_prepare_echo(struct bfd_fast_path *fast_path, struct bfd_session *session);
void bfd_send_echo(struct bfd_fast_path *fast_path, struct bfd_session *session, uint64_t now_ns);
/* Processes up to `limit` packets of an echo socket or tap. Returns whether the socket is drained. */
bool bfd_serve_echo(struct bfd_fast_path *fast_path, const struct bfd_socket *socket, int limit);

/* Detects a process pause. Both threads call this first, because either may be the first to resume. */
void bfd_detect_pause(struct bfd_fast_path *fast_path);

/* Reports a detected pause, unless JavaScript has not processed the previous one yet. */
void bfd_report_pause(struct bfd_fast_path *fast_path);

/* Arms the timer for the next deadline. Without a deadline, the thread sleeps until it is woken. */
void bfd_set_alarm(struct bfd_fast_path *fast_path);

/* Thread entry point. The argument is the fast path. */
void *bfd_run(void *argument);

#endif
