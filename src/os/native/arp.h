// SPDX-License-Identifier: Apache-2.0
/*
 * Parses ARP frames and builds replies (RFC 826, RFC 5227), using a table of 4-byte keys. The functions are pure: they
 * use no sockets, clocks, allocation or threads, so they can be fuzzed in isolation.
 *
 *        0         6         12    14    16    18    19    20    22        28    32        38    42
 *        +---------+---------+-----+-----+-----+-----+-----+-----+---------+-----+---------+-----+
 *        |eth dst  |eth src  |0806 |htype|ptype|hlen |plen |oper |sender hw|spa  |target hw|tpa  |
 *        +---------+---------+-----+-----+-----+-----+-----+-----+---------+-----+---------+-----+
 */
#ifndef METALLB_ARP_H
#define METALLB_ARP_H

#include "neighbor-table.h"

#define ARP_KEY_BYTES 4
#define ARP_FRAME_BYTES 42

/*
 * Writes a reply of ARP_FRAME_BYTES to `out` and returns the index of the requested address. Returns a negative
 * neighbor_drop and leaves `out` unchanged if the frame gets no reply.
 */
long arp_build_reply(const struct neighbor_table *table, const struct neighbor_interface *interface,
                     const struct neighbor_frame *frame, uint8_t *out);

/*
 * Detects an address conflict. If the sender uses a claimed address, sets `mac` and returns the index of the address;
 * otherwise returns a negative value.
 */
long arp_find_conflict(const struct neighbor_table *table, const struct neighbor_interface *interface,
                       const struct neighbor_frame *frame, const uint8_t **mac);

#endif
