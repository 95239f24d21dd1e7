// SPDX-License-Identifier: Apache-2.0
/*
 * The rules that end the TCP connections to dead Pods. After an outage, `nft list table ip metallb_dead_pods` shows
 * them.
 *
 * A reset needs two independent pieces of evidence. The speaker must list the Pod as dead, and the Pod must have left
 * the connection's own data unanswered for TIMEOUT_MS. That time already runs while the Pod is only a suspect.
 */
#include "dead-pods.h"

#include <errno.h>
#include <linux/netfilter/nf_conntrack_common.h>
#include <linux/netfilter/nf_conntrack_tuple_common.h>
#include <string.h>

#include "counters.h"
#include "matches.h"
#include "records.h"
#include "sets.h"

/* These sets hold pairs of a load balancer address and a Pod. */
#define SUSPECTS "suspects"
#define DEAD "dead"
#define HEARD "heard" /* the suspects that have sent a reply within TIMEOUT_MS */
/* A connection enters these three sets with its first unanswered data. Those that it has left since tell its age. */
#define STARTED "started"
#define WAITING "waiting"
#define UNANSWERED "unanswered"
#define STARTED_MS 1000
/* On a LAN, Linux retransmits after 3.3, 6.6 and 13.3 s. With 10 s, the reset would often wait until 27 s. */
#define TIMEOUT_MS 8000
/* Longer than the longest retransmission timeout of Linux. */
#define UNANSWERED_MS 130000
#define MAX_ELEMENTS 262144

static const char *const RESETS = "resets";
static uint64_t resets_of_removed_tables;

/* Loads the addresses and ports that the client uses, for a packet of either direction. */
static void load_connection(const struct family *family) {
  uint32_t client_at = family->destination.length + PADDED_PORT_BYTES;
  load_original_destination(family);
  load_original_tuple_at(family->number == NFPROTO_IPV4 ? NFT_CT_SRC_IP : NFT_CT_SRC_IP6, client_at);
  load_original_tuple_at(NFT_CT_PROTO_SRC, client_at + family->source.length);
}

static void if_direction(enum ip_conntrack_dir direction) {
  load_conntrack(NFT_CT_DIRECTION);
  if_byte(NFT_CMP_EQ, (uint8_t)direction);
}

/* Loads the load balancer address, and the address field that has the Pod in this direction. */
static void load_pair(const struct family *family, const struct field *pod) {
  load_original_address(family);
  load_fields_at(pod, 1, family->destination.length);
}

static void if_pod_in(const struct family *family, const char *set) {
  load_pair(family, &family->destination);
  if_in(set);
}

/* Matches a connection that is unanswered, and is no longer in the set `timer`. */
static void if_unanswered_beyond(const struct family *family, const char *timer) {
  if_tcp();
  load_connection(family);
  if_in(UNANSWERED);
  load_connection(family);
  if_not_in(timer);
}

/* Starts the timers with a suspect's first unanswered data, and stops them with any packet from the Pod. */
static void track_connections(const struct family *family) {
  /* This rule applies to every Pod. If a record outlasted its Pod's listing, the next outage would reset at once. */
  begin_rule("replies");
  if_direction(IP_CT_DIR_REPLY);
  if_tcp();
  load_connection(family);
  delete_from_set(UNANSWERED);

  /* A SYN is left to connection retry. */
  begin_rule("requests");
  if_direction(IP_CT_DIR_ORIGINAL);
  if_pod_in(family, SUSPECTS);
  if_no_tcp_flag(SYN);
  if_alive();
  set_verdict(NFT_GOTO, "suspect");

  begin_rule("suspect");
  if_no_data(family);
  set_verdict(NF_ACCEPT, nullptr);

  /*
   * The timers start at most once in STARTED_MS, because the kernel frees deleted elements late. A busy connection to a
   * Pod that answers would otherwise fill its hash bucket with them. UNANSWERED comes last, so that a full set makes no
   * connection look timed out.
   */
  begin_rule("suspect");
  if_tcp();
  load_connection(family);
  if_not_in(UNANSWERED);
  load_connection(family);
  if_not_in(STARTED);
  static const char *const sets[] = {STARTED, WAITING, UNANSWERED};
  for (size_t i = 0; i < sizeof sets / sizeof *sets; i++) {
    load_connection(family);
    update_set(sets[i]);
  }
}

static void reset_timed_out(const struct family *family) {
  begin_rule("suspect");
  if_pod_in(family, DEAD);
  if_unanswered_beyond(family, WAITING);
  set_verdict(NFT_GOTO, "send_reset");

  /*
   * A connection that has never had a reply here has come from another node, which saw its first unanswered data. It
   * need not wait again, because kube-proxy has translated it anew, and a live Pod would reset it too.
   */
  begin_rule("suspect");
  load_conntrack(NFT_CT_STATUS);
  if_no_bit(&(uint32_t){IPS_SEEN_REPLY}, sizeof(uint32_t));
  if_pod_in(family, DEAD);
  if_unanswered_beyond(family, STARTED);
  set_verdict(NFT_GOTO, "send_reset");

  begin_rule("send_reset");
  if_tcp();
  increment_counter(RESETS);
  reject(NFT_REJECT_TCP_RST, 0);
}

/* A UDP flow need not get replies, so it has no evidence of its own. The Pod's other flows stand in for it. */
static void record_heard_pods(const struct family *family) {
  begin_rule("replies");
  if_direction(IP_CT_DIR_REPLY);
  load_pair(family, &family->source);
  if_in(SUSPECTS);
  load_pair(family, &family->source);
  update_set(HEARD);
}

static void write_rules(const struct family *family, [[maybe_unused]] const struct settings *settings) {
  uint32_t pair_type = CONCAT_TYPE(family->address_type, family->address_type);
  add_set(SUSPECTS, pair_type, 2 * family->destination.length, 0);
  add_set(DEAD, pair_type, 2 * family->destination.length, 0);
  add_dynamic_set(HEARD, pair_type, 2 * family->destination.length, MAX_ELEMENTS, TIMEOUT_MS);

  uint32_t service_type = CONCAT_TYPE(family->address_type, TYPE_PORT);
  uint32_t connection_type = CONCAT_TYPE(CONCAT_TYPE(service_type, family->address_type), TYPE_PORT);
  uint32_t connection_bytes = 2 * (family->destination.length + PADDED_PORT_BYTES);
  add_dynamic_set(STARTED, connection_type, connection_bytes, MAX_ELEMENTS, STARTED_MS);
  add_dynamic_set(WAITING, connection_type, connection_bytes, MAX_ELEMENTS, TIMEOUT_MS);
  add_dynamic_set(UNANSWERED, connection_type, connection_bytes, MAX_ELEMENTS, UNANSWERED_MS);
  add_counters(&RESETS, 1);

  /* A reply counts even if a firewall drops it, whereas a client that a firewall denies must get no reset. */
  add_hook("replies", "filter", NF_INET_FORWARD, BEFORE_FIREWALLS);
  add_hook("requests", "filter", NF_INET_FORWARD, AFTER_FIREWALLS);
  add_chain("suspect");
  add_chain("send_reset");

  track_connections(family);
  reset_timed_out(family);
  record_heard_pods(family);
}

static size_t list_sets(const struct family *family, struct entry_set sets[MAX_ENTRY_SETS]) {
  uint8_t match_bytes = (uint8_t)family->destination.length;
  sets[0] = name_entry_set((struct entry_set){.type = POD_SUSPECT, .match_bytes = match_bytes}, SUSPECTS, FIELD_LISTED);
  sets[1] = name_entry_set((struct entry_set){.type = POD_DEAD, .match_bytes = match_bytes}, DEAD, FIELD_LISTED);
  return 2;
}

const struct ruleset DEAD_PODS_RULESET = {
    .table_name = "metallb_dead_pods", .write_rules = write_rules, .list_sets = list_sets};

int dead_pods_write(struct table *table, int64_t now_ms, int64_t confirmed_ms) {
  return list_is_empty(table->list) ? dead_pods_remove(table) : table_write(table, now_ms, confirmed_ms);
}

int dead_pods_remove(struct table *table) {
  list_clear(table->list);
  table->in_sync = false;
  if (table_is_missing(table)) return 0;

  uint64_t resets = 0;
  read_counters(table, &RESETS, 1, &resets);
  int error = table_remove(table);
  if (!error) resets_of_removed_tables += resets;
  return error;
}

bool dead_pods_was_heard(const struct table *table, const struct key *key) {
  size_t length = table->family->destination.length;
  uint8_t pair[2 * ADDRESS_BYTES];
  memcpy(pair, key->address, length);
  memcpy(pair + length, key->match, length);

  table_begin_query(table);
  nft_begin_element_lookup(HEARD);
  nft_nest(NFTA_LIST_ELEM);
  nft_data(NFTA_SET_ELEM_KEY, pair, 2 * length);
  return nft_request(nullptr, nullptr) != ENOENT;
}

uint64_t dead_pods_count_resets(const struct table tables[FAMILIES]) {
  uint64_t resets = resets_of_removed_tables;
  for (int family = 0; family < FAMILIES; family++) {
    if (tables[family].in_sync) read_counters(&tables[family], &RESETS, 1, &resets);
  }
  return resets;
}
