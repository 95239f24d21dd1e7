// SPDX-License-Identifier: Apache-2.0
/*
 * Parses Neighbor Solicitations and builds advertisements (RFC 4861 §7, RFC 4862 §5.4), using a table of 16-byte keys.
 * The functions are pure: they use no sockets, clocks, allocation or threads, so they can be fuzzed in isolation.
 * ICMPv6 behind an extension header is ignored, because no implementation sends these messages that way.
 *
 *        0       6       12    14      18    20   21   22     38     54   55   56       58    62     78
 *        +-------+-------+-----+-------+-----+----+----+------+------+----+----+--------+-----+------+--------+
 *        |eth dst|eth src|86dd |6, flow|bytes|next|hop |source|desti-|type|code|checksum|flags|target|options |
 *        |       |       |     |       |below| 58 |255 |      |nation|    | 0  |        |     |      |        |
 *        +-------+-------+-----+-------+-----+----+----+------+------+----+----+--------+-----+------+--------+
 *   option: type (1: source, 2: target link-layer address) · its length in units of 8 bytes · value
 */
#ifndef METALLB_NDP_H
#define METALLB_NDP_H

#include "neighbor-table.h"

#define NDP_KEY_BYTES 16
#define NDP_REPLY_BYTES 86

/*
 * Writes an advertisement of NDP_REPLY_BYTES to `out` and returns the index of the solicited address. Returns a
 * negative neighbor_drop and leaves `out` unchanged if the frame gets no reply.
 */
long ndp_build_reply(const struct neighbor_table *table, const struct neighbor_interface *interface,
                     const struct neighbor_frame *frame, uint8_t *out);

/*
 * Detects an address conflict. If the sender advertises, probes for (duplicate address detection) or solicits from a
 * claimed address, sets `mac` and returns the index of the address; otherwise returns a negative value.
 */
long ndp_find_conflict(const struct neighbor_table *table, const struct neighbor_interface *interface,
                       const struct neighbor_frame *frame, const uint8_t **mac);

#endif
