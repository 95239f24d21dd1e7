// SPDX-License-Identifier: Apache-2.0
/* The table that lets kube-proxy choose another endpoint for a retransmitted SYN. */
#ifndef METALLB_RETRY_H
#define METALLB_RETRY_H

#include "ruleset.h"

extern const struct ruleset RETRY_RULESET;

#endif
