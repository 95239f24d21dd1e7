// SPDX-License-Identifier: Apache-2.0
/*
 * Watchdog of the JavaScript thread, which makes the decisions that a fast path executes. While that thread hangs (an
 * endless loop, a stalled disk), the fast path also stops, so that other nodes declare this one dead and take over.
 */
#ifndef METALLB_HEARTBEAT_H
#define METALLB_HEARTBEAT_H

#include <pthread.h>
#include <stdint.h>

struct heartbeat {
  uint64_t last_ns;
  uint64_t within_ns; /* maximum time until the next heartbeat; 0 for no limit */
  pthread_cond_t again;
};

void heartbeat_init(struct heartbeat *heartbeat);
void heartbeat_destroy(struct heartbeat *heartbeat);

/*
 * Records a heartbeat and expects the next within `within_ms` (0 for no limit). This function and those below require
 * the fast path's lock.
 */
void heartbeat_reset(struct heartbeat *heartbeat, uint32_t within_ms);

/* Returns the nanoseconds since the last heartbeat if the next one is overdue, otherwise 0. */
uint64_t heartbeat_overdue(const struct heartbeat *heartbeat);

/* Blocks while a heartbeat is overdue, releasing the lock meanwhile. */
void heartbeat_await(struct heartbeat *heartbeat, pthread_mutex_t *lock);

#endif
