// SPDX-License-Identifier: Apache-2.0
/* The table that sends replies back through the gateway of their pool. */
#ifndef METALLB_RETURN_PATH_H
#define METALLB_RETURN_PATH_H

#include "table.h"

extern const struct ruleset RETURN_PATH_RULESET;

/* Returns whether a reply could not be redirected in the last seconds, because its copy did not leave the node. */
bool return_path_is_blocked(const struct table *table);

#endif
