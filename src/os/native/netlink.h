// SPDX-License-Identifier: Apache-2.0
#ifndef METALLB_NETLINK_H
#define METALLB_NETLINK_H

#include <stddef.h>
#include <stdint.h>

/*
 * Reads all links and their addresses. Of addresses that stand for this host alone (/32, /128), only the first 64 of
 * each family are read on a link other than lo. Returns whole RTM_NEWLINK messages, then whole RTM_NEWADDR messages, in
 * memory that the caller frees; 0 or -errno.
 */
int netlink_dump_links(uint8_t **out, size_t *len);

/*
 * Sends one request of NETLINK_ROUTE or NETLINK_SOCK_DIAG, and returns the replies like `netlink_dump_links`. Of a dump
 * of routes, only unicast routes without a gateway are returned; -E2BIG if the dump has more than 20,000 routes.
 */
int netlink_request(int protocol, const uint8_t *request, size_t request_len, uint8_t **out, size_t *len);

/* Opens a non-blocking socket that is readable when a link, address or route changes. Returns the descriptor or -errno. */
int netlink_watch_links(void);

/*
 * Discards waiting messages. Returns whether a new dump is needed: after any change except that of a route through a
 * gateway, and after lost messages (ENOBUFS).
 */
int netlink_discard(int fd);

#endif
