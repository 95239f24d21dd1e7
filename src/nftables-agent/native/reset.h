// SPDX-License-Identifier: Apache-2.0
/*
 * Resets the connections that the control-plane table has sent to a failed API server, and those that are older than
 * the table.
 */
#ifndef METALLB_RESET_H
#define METALLB_RESET_H

#include "family.h"

/*
 * Resets each TCP connection to a port of the VIP in `list` that was not translated to the target that the port has
 * now. Returns 0 or a positive errno. EOPNOTSUPP means that the kernel cannot close sockets (CONFIG_INET_DIAG_DESTROY),
 * so that each client gets its reset only when it next sends.
 */
int reset_stale_connections(const struct family *family, const struct list *list);

#endif
