// SPDX-License-Identifier: Apache-2.0
/* The clock and the lookups that all parts of the BFD fast path use. */
#define _GNU_SOURCE
#include "bfd-fast-path-state.h"

#include <time.h>

uint64_t bfd_now_ns(void) {
  struct timespec now;
  clock_gettime(CLOCK_BOOTTIME, &now); /* includes suspend */
  return (uint64_t)now.tv_sec * SECOND_NS + (uint64_t)now.tv_nsec;
}

void bfd_restart_timer(struct bfd_detect_timer *detect, uint64_t now_ns) {
  detect->gap_ns = now_ns - detect->last_rx_ns;
  detect->last_rx_ns = now_ns;
  detect->expires_at_ns = detect->detect_ns ? now_ns + detect->detect_ns : BFD_NEVER;
}

struct bfd_socket *bfd_find_socket(const struct bfd_fast_path *fast_path, int32_t id) {
  struct bfd_socket *socket = fast_path->sockets;
  while (socket && socket->id != id) socket = socket->next;
  return socket;
}

struct bfd_session *bfd_find_session(const struct bfd_fast_path *fast_path, int32_t id) {
  struct bfd_session *session = fast_path->sessions;
  while (session && session->id != id) session = session->next;
  return session;
}
