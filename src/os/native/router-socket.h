// SPDX-License-Identifier: Apache-2.0
/* A raw socket for router solicitations and advertisements on one interface (RFC 4861, RFC 3542). */
#ifndef METALLB_ROUTER_SOCKET_H
#define METALLB_ROUTER_SOCKET_H

#include <stddef.h>
#include <stdint.h>

#include "address.h"

/*
 * Opens a non-blocking socket that receives router solicitations and advertisements from this interface only. The
 * socket sends with hop limit 255, and does not receive the messages that it sends. `name` need not be NUL-terminated.
 * Returns the descriptor or -errno.
 */
int router_socket_open(uint32_t index, const uint8_t *name, size_t name_len);

struct router_message {
  uint8_t *bytes; /* receives the message, starting at the ICMPv6 header */
  size_t capacity; /* longer messages are truncated */
  size_t len;
  uint8_t from[IPV6_BYTES];
  uint8_t hop_limit; /* 0 if unknown */
};

/* Receives the next message, whose checksum the kernel has verified. Returns 1, 0 if none is waiting, or -errno. */
int router_socket_read(int fd, struct router_message *message);

struct router_route {
  uint32_t index;
  const uint8_t *from;
  const uint8_t *to;
};

/* Sends a message; the kernel writes the checksum. Returns 0 or -errno. */
int router_socket_send(int fd, const struct router_route *route, const uint8_t *bytes, size_t len);

#endif
