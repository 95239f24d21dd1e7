// SPDX-License-Identifier: Apache-2.0
/*
 * The traffic rules. `nft list table ip metallb_traffic` on a node shows them in nft syntax.
 *
 * A packet is counted by the node whose kube-proxy translated its connection, under the address and port that the
 * client used. No other node has a conntrack entry with that address, and copies for another node or for a gateway are
 * untracked. Every set element has a counter, which a lookup increments.
 */
#define _GNU_SOURCE
#include "traffic.h"

#include <endian.h>
#include <errno.h>
#include <linux/in.h>
#include <linux/netfilter/nf_conntrack_common.h>
#include <linux/netfilter/nf_conntrack_tuple_common.h>
#include <string.h>

#include "matches.h"
#include "sets.h"

#define TCP_SYN 2
/* The loopback interface has this index in every network namespace. */
#define LOOPBACK_INDEX 1
/* After firewalls (0), so that dropped packets are not counted, and before the return path copies replies (110). */
#define PRIORITY 95
/* A dump skips elements if the kernel resizes the hash table meanwhile, which it does soon after many changes. */
#define MAX_READ_ATTEMPTS 3

static const char *const SETS[TRAFFIC_SETS] = {
    [TRAFFIC_IN] = "traffic_in", [TRAFFIC_OUT] = "traffic_out", [TRAFFIC_CONNECTIONS] = "new_connections"};
static const uint8_t PROTOCOLS[] = {IPPROTO_TCP, IPPROTO_UDP, IPPROTO_SCTP};

/* Adds one rule per protocol, because `nft` can only load a lookup of a conntrack port if the protocol is known. */
static void count_in_set(const struct family *family, const char *chain, int set) {
  uint32_t length = family->destination.length;
  for (size_t i = 0; i < sizeof PROTOCOLS; i++) {
    begin_rule(chain);
    if (set == TRAFFIC_CONNECTIONS && PROTOCOLS[i] == IPPROTO_TCP) {
      if_flags(NFT_CMP_NEQ, TCP_SYN); /* conntrack also creates entries for packets in the middle of a connection */
    } else {
      load_meta(NFT_META_L4PROTO);
      if_byte(NFT_CMP_EQ, PROTOCOLS[i]);
    }
    load_original_tuple_at(family->number == NFPROTO_IPV4 ? NFT_CT_DST_IP : NFT_CT_DST_IP6, 0);
    load_original_tuple_at(NFT_CT_PROTO_DST, length);
    load_meta_at(NFT_META_L4PROTO, length + 4);
    if_in(SETS[set]);
    set_verdict(set == TRAFFIC_CONNECTIONS ? NFT_RETURN : NF_ACCEPT, NULL);
  }
}

/* Selects translated packets where they leave the node or reach a local socket, which each packet does once. */
static void select_packets(const char *chain, uint32_t hook) {
  add_hook(chain, "filter", hook, PRIORITY);
  begin_rule(chain);
  if_conntrack(NFT_CT_STATUS, IPS_DST_NAT);
  if (hook == NF_INET_LOCAL_IN) { /* a packet from a local socket has been counted in postrouting */
    load_meta(NFT_META_IIF);
    if_u32(NFT_CMP_NEQ, LOOPBACK_INDEX);
  }
  if_alive();
  set_verdict(NFT_GOTO, "translated");
}

static void write_rules(const struct family *family, const struct settings *settings) {
  (void)settings;
  for (int set = 0; set < TRAFFIC_SETS; set++) {
    add_set(SETS[set], (family->address_type << 6 | TYPE_PORT) << 6 | TYPE_PROTOCOL, family->destination.length + 8, 0);
    nft_nest(NFTA_SET_EXPR);
    nft_name(NFTA_EXPR_NAME, "counter");
  }
  add_chain("translated");
  add_chain("from_service");
  add_chain("first_packet");
  select_packets("postrouting", NF_INET_POST_ROUTING);
  select_packets("input", NF_INET_LOCAL_IN);

  begin_rule("translated");
  load_conntrack(NFT_CT_DIRECTION);
  if_byte(NFT_CMP_EQ, IP_CT_DIR_REPLY);
  set_verdict(NFT_GOTO, "from_service");

  /* The first packet confirms its conntrack entry after this chain, so a retransmitted SYN does not match. */
  begin_rule("translated");
  load_conntrack(NFT_CT_STATUS);
  if_bits(NFT_CMP_EQ, &(uint32_t){IPS_CONFIRMED}, sizeof(uint32_t));
  set_verdict(NFT_JUMP, "first_packet");

  count_in_set(family, "translated", TRAFFIC_IN);
  count_in_set(family, "from_service", TRAFFIC_OUT);
  count_in_set(family, "first_packet", TRAFFIC_CONNECTIONS);
}

/* The sets are listed in the order of the bits of `list_get_memberships`. */
static size_t list_sets(const struct family *family, struct entry_set sets[MAX_ENTRY_SETS]) {
  (void)family;
  const struct entry_set port = {.has_port = true, .match_bytes = 4};
  for (int set = 0; set < TRAFFIC_SETS; set++)
    sets[set] = name_entry_set(port, SETS[set], set == 0 ? FIELD_LISTED : FIELD_EXTRA_SET(set - 1));
  return TRAFFIC_SETS;
}

const struct ruleset TRAFFIC_RULESET = {.table_name = "metallb_traffic", .write_rules = write_rules, .list_sets = list_sets};

static void read_handle(struct span attributes, void *handle) {
  *(uint64_t *)handle = nft_read_u64(nft_find(attributes, NFTA_TABLE_HANDLE));
}

static int read_table(const struct table *table, struct traffic_report *report, uint64_t *handle) {
  if (table->list->count == 0) return 0;
  if (!table->in_sync) return EAGAIN;
  struct traffic_dump dump = {report, table->list, table->family->destination.length, 0};
  int error = 0;
  for (; dump.set < TRAFFIC_SETS && !error; dump.set++)
    error = table_dump_set(table, SETS[dump.set], traffic_parse_elements, &dump);
  bool is_complete = traffic_finish_dump(table->list);
  if (error || !is_complete) return error ? error : EAGAIN;
  table_begin_query(table);
  nft_message(NFT_MSG_GETTABLE);
  return nft_request(read_handle, handle);
}

static void clear_created_sets(struct list_entry *entry, void *context) {
  (void)context;
  entry->created_sets = 0;
}

bool traffic_read_counters(const struct table tables[FAMILIES], struct traffic_report *report) {
  uint64_t handles[FAMILIES] = {0};
  int error = EAGAIN;
  for (int attempt = 0; attempt < MAX_READ_ATTEMPTS && error == EAGAIN; attempt++) {
    report->count = 0;
    error = read_table(&tables[IPV4], report, &handles[IPV4]);
    if (!error) error = read_table(&tables[IPV6], report, &handles[IPV6]);
  }
  if (error) report->count = 0;
  for (int family = 0; family < FAMILIES && !error; family++) list_for_each(tables[family].list, clear_created_sets, NULL);
  return traffic_end_report(report, error, handles);
}
