// SPDX-License-Identifier: Apache-2.0
/* The part of the forwarding table that sends packets to other nodes. */
#ifndef METALLB_FORWARDING_SEARCH_H
#define METALLB_FORWARDING_SEARCH_H

#include <linux/netfilter/nf_conntrack_common.h>

#include "ruleset.h"

enum {
  INVALID = NF_CT_STATE_INVALID_BIT,
  NEW = NF_CT_STATE_BIT(IP_CT_NEW),
  ESTABLISHED = NF_CT_STATE_BIT(IP_CT_ESTABLISHED),
  UNTRACKED = NF_CT_STATE_UNTRACKED_BIT,
};

/* Fills the existing chains `search`, `input`, `forward` and `output`, and adds the chains that they lead to. */
void write_search_rules(const struct family *family, const struct settings *settings);
/* Adds the rules for balanced addresses to those of `write_search_rules`. */
void write_hash_rules(const struct family *family);

#endif
