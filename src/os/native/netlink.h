// SPDX-License-Identifier: Apache-2.0
/* Dumps links, addresses, routes and sockets over netlink, and subscribes to changes. */
#ifndef METALLB_NETLINK_H
#define METALLB_NETLINK_H

#include <stddef.h>
#include <stdint.h>

/*
 * Sends one NETLINK_ROUTE or NETLINK_SOCK_DIAG request. `out` receives the replies, and the caller must free it. The
 * first reply has the flag NLM_F_DUMP_INTR if the kernel has set it anywhere in the dump. Returns 0 or -errno.
 *
 * On links other than lo, an address dump yields only the first 64 host addresses (/32, /128) of each family. A route
 * dump yields only default routes and unicast routes without a gateway. A dump fails with -E2BIG above 20,000 routes or
 * rules.
 */
int netlink_request(int protocol, const uint8_t *request, size_t request_len, uint8_t **out, size_t *len);

/* Opens a non-blocking socket that is readable when a link, address or route changes. Returns it or -errno. */
int netlink_watch_links(void);

#define NETLINK_NO_LINK 0
#define NETLINK_ANY_LINK (-1)

/*
 * Discards waiting messages. Returns the index of the only link that has changed, or whose addresses or routes have.
 * Returns NETLINK_NO_LINK if there is none, and NETLINK_ANY_LINK if there are several or messages were lost (ENOBUFS).
 * A route counts as a change only if it is a direct unicast route or replaces another route.
 */
int netlink_discard(int fd);

#endif
