// SPDX-License-Identifier: Apache-2.0
/*
 * Resets the connections that the control-plane table has sent to a failed API server, and those that are older than
 * the table.
 */
#ifndef METALLB_RESET_H
#define METALLB_RESET_H

#include "family.h"

/*
 * Resets the stale TCP connections to the ports of the VIP in `list`. A connection is stale unless it was translated to
 * the current target of its port. Returns 0 or a positive errno. EOPNOTSUPP means that the kernel cannot close sockets
 * (CONFIG_INET_DIAG_DESTROY). Each client then gets its reset only when it next sends a packet.
 */
int reset_stale_connections(const struct family *family, const struct list *list);

/* Deletes the conntrack entry that has these attributes in a dump of a family (NFPROTO_*). Errors are ignored. */
void delete_conntrack_entry(int netlink, uint8_t family, struct span attributes);

#endif
