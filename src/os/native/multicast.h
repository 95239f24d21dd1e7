// SPDX-License-Identifier: Apache-2.0
/* Joins and leaves IPv6 multicast groups. */
#ifndef METALLB_MULTICAST_H
#define METALLB_MULTICAST_H

#include <stdint.h>

#include "address.h"

/*
 * IPv6 multicast group membership. The kernel receives a joined group on the interface and announces it with MLD (RFC
 * 3810). Membership on a packet socket sends no MLD report, so a snooping switch would not forward the solicitations.
 * One socket can join a few hundred groups (net.core.optmem_max), and leaves them when it is closed.
 */

/* Opens a socket that receives nothing. Returns the descriptor or -errno. */
int multicast_open(void);

/* Join or leave a group. Return 0 or -errno; -ENOMEM means that the socket cannot join more groups. */
int multicast_join(int fd, const uint8_t group[IPV6_BYTES], int32_t ifindex);
int multicast_leave(int fd, const uint8_t group[IPV6_BYTES], int32_t ifindex);

/* Enables all-multicast mode on the interface until the returned descriptor is closed. Sends no MLD report. */
int multicast_join_all(int32_t ifindex);

#endif
