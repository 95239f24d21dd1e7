// SPDX-License-Identifier: Apache-2.0
/*
 * A sweep deletes the conntrack entries of the UDP flows to dead Pods, so that kube-proxy chooses again. It has to read
 * the whole conntrack table, and does so in short steps, so that no change of the rules has to wait.
 */
#ifndef METALLB_UDP_SWEEP_H
#define METALLB_UDP_SWEEP_H

#include "table.h"

/* Begins a sweep, unless one is running. Returns 0 or a positive errno. */
int udp_sweep_begin(void);

bool udp_sweep_is_running(void);

/* Sweeps the next entries, for the tables of dead-pods.h. Returns 0, or a positive errno that ends the sweep. */
int udp_sweep_continue(const struct table tables[FAMILIES]);

#endif
