// SPDX-License-Identifier: Apache-2.0
/* Shared by neighbor-fast-path.c (called on JavaScript's thread) and neighbor-fast-path-thread.c. */
#ifndef METALLB_NEIGHBOR_REFLEX_STATE_H
#define METALLB_NEIGHBOR_REFLEX_STATE_H

#include <pthread.h>

#include "heartbeat.h"
#include "neighbor-fast-path.h"

#define REFLEX_WAKE UINT64_MAX /* mark of the eventfd among the epoll events; ports are marked by reflex_mark */
#define REFLEX_ANSWER_BYTES 86 /* size of the longest answer */

/* The differences between the protocols. */
struct protocol {
  uint16_t ethertype;
  size_t key_bytes;
  size_t answer_bytes;
  long (*answer)(const struct neighbor_table *, const struct neighbor_port *, const struct neighbor_frame *,
                 uint8_t *out);
  long (*sender)(const struct neighbor_table *, const struct neighbor_port *, const struct neighbor_frame *,
                 const uint8_t **mac);
};

extern const struct protocol REFLEX_SPOKEN[REFLEX_PROTOCOLS];

struct port {
  struct neighbor_port id;
  enum reflex_protocol protocol;
  int fd;
  bool went_down; /* not reported yet */
  struct port *next;
};

/* The claimed addresses of a protocol, and their counters. */
struct claims {
  struct neighbor_table table;
  struct reflex_count *counts;
  uint64_t drops[NEIGHBOR_DROPS];
};

struct reflex {
  pthread_t thread;
  pthread_mutex_t lock; /* guards everything below; held for a batch of frames or a swap, never while waiting */
  int epoll;
  int wake;
  struct heartbeat heartbeat; /* of the thread that calls us */
  bool stopping;
  bool suspended;
  uint64_t pause_ns;
  uint64_t pauses;    /* number of pauses so far, and so the number of the last one */
  uint64_t paused_ms; /* length of the last one */
  uint64_t told;      /* number of the last pause that was reported */
  uint64_t beat_ns; /* time at which the thread was last known to run */
  uint64_t conflicts_since_ns;
  unsigned conflicts;
  struct claims claims[REFLEX_PROTOCOLS];
  struct port *ports;
  reflex_report report;
  void *context;
};

/* Nanoseconds since boot, including sleep. */
uint64_t reflex_now_ns(void);

static inline uint64_t reflex_mark(enum reflex_protocol protocol, int32_t ifindex) {
  return (uint64_t)protocol << 32 | (uint32_t)ifindex;
}

/* Needs the lock. Returns the port with this mark, or NULL. */
struct port *reflex_find_port(struct reflex *reflex, uint64_t mark);

/* Needs the lock; called before anything is sent. Detects a pause longer than other nodes would wait, and returns
 * whether to stay silent. */
bool reflex_silent(struct reflex *reflex);

/* Main function of the thread; the argument is the reflex. */
void *reflex_run(void *argument);

#endif
