// SPDX-License-Identifier: Apache-2.0
/* State that both parts of the reflex share: bfd-fast-path.c (called on JavaScript's thread) and bfd-fast-path-thread.c. */
#ifndef METALLB_BFD_REFLEX_STATE_H
#define METALLB_BFD_REFLEX_STATE_H

#include <pthread.h>

#include "bfd-fast-path.h"
#include "heartbeat.h"

/* Marks of epoll events; a socket is marked by its number. */
#define BFD_WAKE UINT64_MAX
#define BFD_TIMER (UINT64_MAX - 1)
#define BFD_NEVER UINT64_MAX

/* Maximum number of reported packets that JavaScript has not processed. Sessions have their own share, and another one
 * for packets that do not know our discriminator, so that strangers cannot hold back those of the peer; silence and
 * pauses are rare. */
#define BFD_WAITING_OF_SESSION 8
#define BFD_WAITING_OF_STRANGERS 64

/* BFD_TAP is a packet socket: IPv4 echoes come back with our own address as source, and Linux gives those to no other
 * socket. */
enum bfd_socket_kind { BFD_CONTROL, BFD_ECHO, BFD_TAP };

struct bfd_socket {
  int32_t id;
  int fd;
  enum bfd_socket_kind kind;
  struct bfd_local local;
  int32_t owner;    /* echo: the control socket whose sessions it serves; both are closed together */
  uint32_t ifindex; /* tap */
  struct bfd_socket *next;
};

/* Waits for signs of life. */
struct bfd_watch {
  uint64_t detect_ns;    /* 0: off */
  uint64_t heard_ns;     /* time of the last one, or start of the wait */
  uint64_t silent_at_ns; /* or BFD_NEVER */
};

/* Number of our echoes that may still come back. */
#define BFD_AWAITED 16

struct bfd_echo {
  uint32_t orders;
  uint64_t interval_ns; /* 0: none */
  uint64_t send_at_ns; /* or BFD_NEVER */
  struct bfd_watch watch;
  uint64_t awaited[BFD_AWAITED]; /* their secret numbers; 0: none */
  uint32_t sent;
  struct bfd_window looped;
  uint8_t mac[6];             /* source of the last one that came back */
  uint64_t mac_ns;            /* time of that; 0: none yet */
  bool forwards;              /* whether the kernel returns the other side's */
  uint64_t forwards_asked_ns; /* time of the last check */
};

struct bfd_share {
  struct bfd_window told;
  uint32_t waiting;
};

struct bfd_session {
  int32_t id;
  struct bfd_peer peer;
  int fd;            /* its own socket, or -1 */
  uint16_t port;     /* port of that socket */
  uint8_t source[16]; /* address of that socket */
  uint32_t scope;    /* the interface that packets have to use; 0: any */
  uint32_t ifindex;  /* the interface of its last packet; 0: none yet */
  struct bfd_echo echo;
  uint64_t counts[BFD_SESSION_COUNTS];
  uint32_t orders;
  uint64_t interval_ns;
  uint32_t detect_mult;
  uint64_t send_at_ns; /* or BFD_NEVER */
  uint64_t join_at_ns; /* from then on the packet may go early, if the thread is awake anyway */
  struct bfd_watch watch;
  struct bfd_share shares[2]; /* by bfd_knows_us */
  size_t packet_len;
  size_t expected_len;
  uint8_t packet[BFD_MAX_BYTES];
  uint8_t expected[BFD_MAX_BYTES];
  struct bfd_session *next;
};

struct bfd_reflex {
  pthread_t thread;
  pthread_mutex_t lock; /* guards everything below; held for a batch of packets or a call, never while waiting */
  int epoll;
  int wake;
  int timer;
  struct heartbeat heartbeat; /* of the thread that calls us */
  bool stopping;
  int32_t last_id;
  uint64_t late_ns;
  uint64_t alarm_ns;  /* time of the timer, or BFD_NEVER */
  uint64_t paused_ms; /* not reported yet */
  bool pause_waiting; /* JavaScript has not processed the last one */
  uint64_t random;
  uint64_t last_number; /* of a sealed packet */
  struct bfd_strangers strangers;
  uint32_t strangers_waiting;
  uint64_t counts[BFD_COUNTS];
  struct bfd_socket *sockets;
  struct bfd_session *sessions;
  bfd_report report;
  void *context;
};

/* Nanoseconds since boot, including sleep. */
uint64_t bfd_now_ns(void);

/* Restarts the deadline, after a sign of life or new orders. */
void bfd_expect(struct bfd_watch *watch, uint64_t now_ns);

/* The functions below need the lock. */
struct bfd_socket *bfd_find_socket(const struct bfd_reflex *reflex, int32_t id);
struct bfd_session *bfd_find_session(const struct bfd_reflex *reflex, int32_t id);

bool bfd_is_ipv4(const uint8_t ip[16]);

/* Returns a bound UDP socket or -errno. */
int bfd_bind_udp(const struct bfd_local *local);
/* Gives a session its own socket, as RFC 5881 §4 requires; 0 or -errno. */
int bfd_bind_source(struct bfd_reflex *reflex, struct bfd_session *session, const struct bfd_local *local);
/* Adds an open socket to those that the thread reads; 0 or -errno. */
int bfd_add_socket(struct bfd_reflex *reflex, struct bfd_socket *socket);

/* Receives a datagram into `bytes` of BFD_MAX_BYTES. Returns 1; 0 for one to skip; -1 if there is none. */
int bfd_receive(struct bfd_reflex *reflex, const struct bfd_socket *socket, uint8_t *bytes, struct bfd_arrival *arrival);

/* The route of a datagram. If it sets an interface or TTL, it also sets the source; zeros: any. */
struct bfd_route {
  struct bfd_address to;
  uint32_t scope; /* for a link-local `to` */
  uint32_t ifindex;
  int ttl;
  uint8_t source[16];
};
int bfd_send_by(int fd, const struct bfd_route *route, const uint8_t *bytes, size_t len);

/* Sends without waiting; 0 or -errno. */
int bfd_transmit(struct bfd_reflex *reflex, struct bfd_session *session, const uint8_t *bytes, size_t len);

/* Opens the missing sockets for the session's echoes; 0 or -errno. */
int bfd_prepare_echo(struct bfd_reflex *reflex, struct bfd_session *session);
void bfd_send_echo(struct bfd_reflex *reflex, struct bfd_session *session, uint64_t now_ns);
/* Processes up to `limit` packets of an echo socket or tap; returns whether that was all. */
bool bfd_serve_echo(struct bfd_reflex *reflex, const struct bfd_socket *socket, int limit);

/* Detects a pause. Both threads call it before anything else, because either may run first after a pause. */
void bfd_notice_pause(struct bfd_reflex *reflex);

/* Reports a detected pause, unless JavaScript has not processed the previous one yet. */
void bfd_tell_pause(struct bfd_reflex *reflex);

/* Sets the timer to the next deadline. Without one, the thread sleeps until it is called. */
void bfd_set_alarm(struct bfd_reflex *reflex);

/* Main function of the thread; the argument is the reflex. */
void *bfd_run(void *argument);

#endif
