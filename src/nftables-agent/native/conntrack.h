// SPDX-License-Identifier: Apache-2.0
/*
 * Reads this node's conntrack table: counts the open connections to Service addresses for `kubectl metallb drain`, and
 * finds the flows to a failed API server or a dead Pod.
 */
#ifndef METALLB_CONNTRACK_H
#define METALLB_CONNTRACK_H

#include "list.h"
#include "nftables.h"

/*
 * Returns whether the attributes of a ctnetlink message describe a TCP connection that can still carry data and that
 * kube-proxy on this node has DNATed from an address and port in `list`.
 */
bool conntrack_is_open(struct span attributes, const struct list *list);

/* Adds the number of open Service connections of one family (NFPROTO_*) to `count`. Returns 0 or a positive errno. */
int conntrack_count_open(uint8_t family, const struct list *list, uint32_t *count);

/* One direction of a connection, in network byte order. An IPv4 address fills the first 4 bytes. */
struct tuple {
  uint8_t source[ADDRESS_BYTES];
  uint8_t destination[ADDRESS_BYTES];
  uint8_t source_port[PORT_BYTES];
  uint8_t destination_port[PORT_BYTES];
};

/*
 * Returns whether a conntrack entry is an open connection to a port in the control-plane table's `list` that was
 * not translated to the target that the port has now. If so, fills in its two directions.
 */
bool conntrack_has_stale_target(struct span attributes, const struct list *list, struct tuple *original,
                                struct tuple *reply);

/*
 * Returns whether a conntrack entry is a UDP flow. If so, sets the address of `key` to the one that the client uses,
 * and its match to the Pod's.
 */
bool conntrack_parse_udp_flow(struct span attributes, struct key *key);

#endif
