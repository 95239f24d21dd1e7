// SPDX-License-Identifier: Apache-2.0
/*
 * Messages to nf_tables and its answers, as <linux/netfilter/nf_tables.h> defines them. All messages name our one
 * table. Functions that return int return 0 or a number of errno(3).
 *
 *   message    nlmsghdr | nfgenmsg (family) | attribute ...
 *   attribute  length (2) | type (2) | bytes or further attributes | padding to 4 bytes
 */
#ifndef METALLB_NFTABLES_H
#define METALLB_NFTABLES_H

#include <linux/netfilter.h>
#include <linux/netfilter/nf_tables.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define TABLE "metallb"

/* Begins a transaction or a question for the table of a family (NFPROTO_*). The program builds one at a time. */
void nft_begin_transaction(uint8_t family);
void nft_begin_question(uint8_t family);

/* Begins a request for all conntrack entries of a family, which uses the same socket. Send it with `nft_ask`. */
void nft_begin_conntrack_dump(uint8_t family);

/* Begins a message (NFT_MSG_*), and ends the one before with all its nests. */
void nft_message(int type);
void nft_bytes(int type, const void *bytes, size_t length);
void nft_name(int type, const char *name);
void nft_u32(int type, uint32_t value);
void nft_u64(int type, uint64_t value);
/* An attribute that holds NFTA_DATA_VALUE. */
void nft_data(int type, const void *bytes, size_t length);
/* Attributes go into a nest until it is closed. */
void nft_nest(int type);
void nft_close(void);

/* Whether the transaction should be committed before more is added. One more entry always fits. */
bool nft_is_full(void);
int nft_commit(void);
/* Sets `count` to a number that changes when another program commits a transaction to any table of nftables. */
int nft_count_foreign_commits(uint32_t *count);

struct span {
  const uint8_t *bytes;
  size_t length;
};

/* Sends the question, and calls `hear` with the attributes of each answer. */
int nft_ask(void (*hear)(struct span attributes, void *context), void *context);

/* Takes the first attribute off `attributes`. Returns its type, or -1 at the end. */
int nft_next(struct span *attributes, struct span *value);
/* Returns the value of an attribute; its length is 0 if there is none. */
struct span nft_find(struct span attributes, int type);

#endif
