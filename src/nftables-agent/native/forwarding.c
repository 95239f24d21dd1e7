// SPDX-License-Identifier: Apache-2.0
/*
 * The forwarding rules. `nft list table ip metallb` on a node shows them in nft syntax.
 *
 * The TTL counts the hops. The first node lowers it to 10, and each copy decrements it. A packet that arrives with 7
 * has visited four nodes. It returns to the first of them with 6, where kube-proxy handles it as it would without these
 * rules. No rule raises the TTL, so no packet can loop, even if the nodes disagree.
 *
 * A packet is mismatched if it does not fit the conntrack entry that a node has for its ports. Either the entry is
 * stale and another node has the connection, or the packet is a stray of a live connection. Its hops count from 6 down
 * to 3. If no node recognizes it, it is dropped, because kube-proxy would deliver it to a Pod whose reset could end the
 * connection. A mismatched packet has TTL 6 only inside a node, so a packet that arrives with 6 is always a returned
 * one.
 */
#define _GNU_SOURCE
#include "forwarding.h"

#include <linux/in.h>
#include <linux/netfilter/nf_conntrack_common.h>
#include <linux/netfilter/nf_conntrack_tuple_common.h>

#include "admission.h"
#include "counters.h"
#include "forwarding-sets.h"
#include "matches.h"

#define RETURN_HOP (MAX_HOPS - 1)
#define RETURNED_TTL (FIRST_TTL - MAX_HOPS)
#define MISMATCHED_TTL RETURNED_TTL
#define NETWORK NFT_PAYLOAD_NETWORK_HEADER
#define TRANSPORT NFT_PAYLOAD_TRANSPORT_HEADER

enum { FIN = 1, SYN = 2, RST = 4 };
enum {
  INVALID = NF_CT_STATE_INVALID_BIT,
  NEW = NF_CT_STATE_BIT(IP_CT_NEW),
  ESTABLISHED = NF_CT_STATE_BIT(IP_CT_ESTABLISHED),
  UNTRACKED = NF_CT_STATE_UNTRACKED_BIT,
};

const char *const COUNTER[COUNTERS] = {"found", "passed", "limited", "blocked"};

static const struct field ICMP_TYPE = {TRANSPORT, 0, 1}, IPV4_FRAGMENT = {NETWORK, 6, 2};

/* Classifies incoming packets. Those of established connections are accepted by the first rule. */
static void classify_packets(const struct family *family) {
  begin_rule("prerouting");
  if_conntrack(NFT_CT_STATUS, IPS_ASSURED);
  set_verdict(NF_ACCEPT, NULL);

  begin_rule("prerouting");
  if_conntrack(NFT_CT_STATE, NEW | INVALID);
  set_verdict(NFT_GOTO, "unknown");

  /*
   * An entry without a completed handshake proves nothing: a forged SYN with the ports of a moved connection creates
   * one, and its Pod would reset that connection. The final ACK of a real handshake has already made its entry assured.
   * A reset triggers no reply, and health checks use one to abort their handshake, so resets stay on this node.
   */
  begin_rule("prerouting");
  if_conntrack(NFT_CT_STATE, ESTABLISHED);
  load_conntrack(NFT_CT_DIRECTION);
  if_byte(NFT_CMP_EQ, IP_CT_DIR_ORIGINAL);
  if_flags(NFT_CMP_EQ, RST);
  set_verdict(NFT_GOTO, "unknown");

  begin_rule("unknown");
  if_flags(NFT_CMP_NEQ, SYN);
  set_verdict(NF_ACCEPT, NULL);

  begin_rule("unknown");
  load_service(family);
  if_in(SERVICES);
  if_alive();
  set_verdict(NFT_GOTO, "check_source");

  /*
   * An ICMP error that quotes a TCP segment of an unknown connection is INVALID here, but RELATED on the node that has
   * the connection. Without it, path MTU discovery would fail for the Pod (RFC 1191, RFC 8201). Source ranges do not
   * apply: the sender is a router, and conntrack delivers the error only to a connection that kube-proxy admitted.
   */
  for (size_t i = 0; i < sizeof family->icmp_errors && family->icmp_errors[i]; i++) {
    begin_rule("unknown");
    if_icmp(family);
    load_fields(&ICMP_TYPE, 1);
    if_byte(NFT_CMP_EQ, family->icmp_errors[i]);
    load_fields(&family->quoted_protocol, 1);
    if_byte(NFT_CMP_EQ, IPPROTO_TCP);
    load_fields(&family->destination, 1);
    if_in(ICMP_ADDRESSES);
    if_alive();
    set_verdict(NFT_GOTO, "check_link");
  }
}

/* Enforces the Service's loadBalancerSourceRanges. Packets from other sources are left to the host. */
static void check_source(const struct family *family) {
  uint32_t length = family->source.length;
  begin_rule("check_source");
  load_service(family);
  if_in(ANY_SOURCE);
  set_verdict(NFT_GOTO, "check_link");

  for (uint32_t bits = 8 * length; bits > 0; bits -= PREFIX_STEP_BITS) {
    begin_rule("check_source");
    if_tcp();
    load_fields((struct field[]){family->destination, PORT, family->source}, 3);
    keep_prefix(length + 4, length, bits);
    if_in(format_source_set(bits));
    set_verdict(NFT_GOTO, "check_link");
  }
}

/*
 * Checks the input interface. On every hop, this is the only way into the `search` chain. Packets are copied before
 * routing and before FORWARD and INPUT, so this chain replaces the filters there. All other packets are left to the
 * host. ../agent-protocol.ts describes the three interface sets.
 */
static void check_link(const struct family *family) {
  for (int type = ENTRY_INGRESS; is_interface_type(type); type++) {
    begin_rule("check_link");
    if (type == ENTRY_TRANSIT) if_ttl(family, NFT_CMP_LT, FIRST_TTL);
    load_fields(&family->destination, 1);
    append_interface_name(family->destination.length);
    if_in(INTERFACES[type]);
    if_reverse_path(type == ENTRY_INGRESS);
    set_verdict(NFT_GOTO, "search");
  }
}

/* Matches delivered packets. `first_ttl` is the TTL that a packet has in this chain if it arrived with FIRST_TTL. */
static void match_delivered(const struct family *family, const char *chain, uint8_t first_ttl) {
  begin_rule(chain);
  if_ttl(family, NFT_CMP_LT, first_ttl);
  if_conntrack(NFT_CT_STATE, ESTABLISHED);
  if_conntrack(NFT_CT_STATUS, IPS_DST_NAT);
  load_conntrack(NFT_CT_DIRECTION);
  if_byte(NFT_CMP_EQ, IP_CT_DIR_ORIGINAL);
  set_verdict(NFT_GOTO, "known");
}

/* Counts forwarded connections after routing and the firewall, so that packets dropped there are not counted. */
static void count_found(const struct family *family) {
  match_delivered(family, "input", FIRST_TTL);
  match_delivered(family, "postrouting", FIRST_TTL - 1);

  const struct field connection[] = {family->source, SOURCE_PORT, family->destination, PORT};
  begin_rule("known");
  if_tcp();
  load_fields(connection, 4);
  if_in("connections");
  load_fields(connection, 4);
  update_set("connections");
  set_verdict(NF_ACCEPT, NULL);

  begin_rule("known");
  if_tcp();
  load_fields(connection, 4);
  update_set("connections");
  increment_counter(COUNTER[FOUND]);
}

/*
 * Rate-limits forwarding. Excess packets are dropped and TCP retransmits them; if kube-proxy received them, a Pod would
 * reset the connection.
 */
static void limit_search(const struct family *family, const struct settings *settings) {
  add_rate_limit_rules(family,
                       (struct rate_limit){"search", COUNTER[LIMITED], settings->packets_per_second, settings->seed});
}

/*
 * Rate-limits IPv4 fragments before reassembly. A reassembled packet counts once, but its copy leaves in fragments as
 * small as the original ones, down to 8 bytes. IPv6 fragments have at least 1,280 bytes, so the byte limit suffices.
 */
static void limit_fragments(const struct family *family, const struct settings *settings) {
  add_hook("before_defrag", "filter", NF_INET_PRE_ROUTING, -410);
  begin_rule("before_defrag");
  load_fields(&IPV4_FRAGMENT, 1);
  if_bits(NFT_CMP_NEQ, (uint8_t[]){0x3f, 0xff}, 2); /* More Fragments flag and offset (RFC 791) */
  load_meta(NFT_META_L4PROTO);
  if_byte(NFT_CMP_NEQ, IPPROTO_UDP);
  load_fields(&family->destination, 1);
  if_in(ICMP_ADDRESSES);
  if_alive();
  if_over_rate((struct rate){NFT_LIMIT_PKTS, settings->packets_per_second});
  increment_counter(COUNTER[LIMITED]);
  set_verdict(NF_DROP, NULL);
}

static void send_by_ttl(const struct family *family, int ttl, const char *map) {
  begin_rule("search");
  if_ttl(family, NFT_CMP_EQ, (uint8_t)ttl);
  load_service(family);
  load_from_map(map);
  send_copy();
  set_verdict(NFT_GOTO, "copied");
}

static void forward_icmp_error(const struct family *family, int hop) {
  begin_rule("search");
  if_ttl(family, NFT_CMP_EQ, (uint8_t)(FIRST_TTL - hop));
  if_icmp(family);
  load_fields(&family->destination, 1);
  load_from_map(ICMP_TARGETS[hop]);
  send_copy();
  set_verdict(NFT_GOTO, "copied");
}

/*
 * Returns a packet that no other node recognized to the node at which it arrived, which may have lost its conntrack
 * entry while its Pod still has the socket. An invalid packet is not returned: it may belong to a live connection of
 * this node, which a reset from another Pod would end. FINs, and all packets under strict conntrack, are returned
 * anyway: they are invalid wherever there is no entry, and the first node may have an entry that missed the end of its
 * handshake.
 */
static void return_to_first_node(const struct family *family, bool loose) {
  for (int is_fin = 0; is_fin <= loose; is_fin++) {
    begin_rule("search");
    if_ttl(family, NFT_CMP_EQ, FIRST_TTL - RETURN_HOP);
    if (is_fin) if_flags(NFT_CMP_NEQ, FIN);
    else if (loose) if_conntrack(NFT_CT_STATE, NEW | ESTABLISHED);
    load_service(family);
    load_from_map(HOP_TARGETS[RETURN_HOP]);
    send_copy();
    set_verdict(NFT_GOTO, "copied");
  }
}

/*
 * When no node has the connection, kube-proxy delivers the packet to a Pod, which resumes or resets the connection. An
 * existing conntrack entry means that this Pod has not replied. Masqueraded entries are reset: they may point to a dead
 * node, would send all packets there, and cannot resume a connection because their source port is random. Any other
 * entry points to a local Pod, which may just be slow or have had nothing to send.
 */
static void reset_unanswered(void) {
  begin_rule("unclaimed");
  if_conntrack(NFT_CT_STATE, NEW);
  if_conntrack(NFT_CT_STATUS, IPS_CONFIRMED);
  if_conntrack(NFT_CT_STATUS, IPS_SRC_NAT);
  if_tcp();
  reject(NFT_REJECT_TCP_RST, 0);
}

static void drop_mismatched(const struct family *family, const char *chain) {
  begin_rule(chain);
  if_ttl(family, NFT_CMP_LTE, MISMATCHED_TTL);
  set_verdict(NF_DROP, NULL);
}

static void forward_packets(const struct family *family, bool loose) {
  begin_rule("search");
  if_ttl(family, NFT_CMP_GT, FIRST_TTL);
  store_byte(family->time_to_live, FIRST_TTL, family->checksum_offset);

  begin_rule("search");
  if_ttl(family, NFT_CMP_EQ, RETURNED_TTL);
  if_conntrack(NFT_CT_STATE, NEW | ESTABLISHED);
  set_verdict(NFT_GOTO, "unclaimed");

  begin_rule("search");
  if_ttl(family, NFT_CMP_EQ, RETURNED_TTL);
  set_verdict(NF_DROP, NULL);

  for (int hop = 0; hop < RETURN_HOP; hop++) {
    forward_icmp_error(family, hop);
    /*
     * Among packets without an entry, loose conntrack marks only FIN and RST as invalid. Strict conntrack marks all of
     * them invalid, so kube-proxy delivers none to a Pod.
     */
    if (loose) {
      begin_rule("search");
      if_ttl(family, NFT_CMP_EQ, (uint8_t)(FIRST_TTL - hop));
      if_conntrack(NFT_CT_STATE, INVALID);
      if_flags(NFT_CMP_EQ, FIN | RST);
      store_byte(family->time_to_live, (uint8_t)(MISMATCHED_TTL - hop), family->checksum_offset);
    }
    send_by_ttl(family, FIRST_TTL - hop, HOP_TARGETS[hop]);
    send_by_ttl(family, MISMATCHED_TTL - hop, HOP_TARGETS[hop]);
  }
  return_to_first_node(family, loose);
  drop_mismatched(family, "search");

  begin_rule("search");
  if_ttl(family, NFT_CMP_EQ, FIRST_TTL - RETURN_HOP);
  set_verdict(NFT_GOTO, "unclaimed");
  reset_unanswered();

  /*
   * The copy has passed the `output` hook when `send_copy` returns. If no copy has left for a second, a firewall is
   * dropping them. The packet then goes to kube-proxy, as without these rules, so that the client does not hang.
   */
  begin_rule("output");
  if_ttl(family, NFT_CMP_LT, FIRST_TTL);
  if_conntrack(NFT_CT_STATE, UNTRACKED);
  load_meta(NFT_META_L4PROTO);
  update_set("leaving");

  begin_rule("copied");
  load_meta(NFT_META_L4PROTO);
  if_in("leaving");
  increment_counter(COUNTER[PASSED]);
  set_verdict(NF_DROP, NULL);

  begin_rule("copied");
  increment_counter(COUNTER[BLOCKED]);
  drop_mismatched(family, "copied");
}

/*
 * Rejects packets that match no Service port and would otherwise be routed back to the router. Packets that kube-proxy
 * accepted already have a Pod address here.
 */
static void reject_unmatched(const struct family *family) {
  begin_rule("forward");
  if_conntrack(NFT_CT_STATE, NEW | INVALID | UNTRACKED); /* skips the lookup for all other packets */
  load_fields(&family->destination, 1);
  if_in(REJECTED);
  if_alive();
  set_verdict(NFT_GOTO, "no_service");

  begin_rule("no_service"); /* a late packet must not end a live connection */
  if_conntrack(NFT_CT_STATE, INVALID);
  set_verdict(NF_DROP, NULL);

  begin_rule("no_service");
  reject(NFT_REJECT_ICMP_UNREACH, family->port_unreachable);
}

static void write_rules(const struct family *family, const struct settings *settings) {
  add_forwarding_sets(family);
  add_counters(COUNTER, COUNTERS);
  add_hook("prerouting", "filter", NF_INET_PRE_ROUTING, -140); /* after conntrack (-200), before kube-proxy (-100) */
  add_hook("forward", "filter", NF_INET_FORWARD, 10);          /* after firewalls (0), which may prefer to drop silently */
  add_hook("output", "filter", NF_INET_LOCAL_OUT, 400);        /* also after firewalls */
  add_hook("input", "filter", NF_INET_LOCAL_IN, 90);           /* after firewalls, before source NAT (100) */
  add_hook("postrouting", "filter", NF_INET_POST_ROUTING, 90);
  static const char *const chains[] = {"known",  "unknown",   "check_source", "check_link",
                                       "search", "unclaimed", "copied", "no_service"};
  for (size_t i = 0; i < sizeof chains / sizeof *chains; i++) add_chain(chains[i]);

  reject_unmatched(family);
  if (settings->lacks_dup[family - FAMILY]) return;
  classify_packets(family);
  check_source(family);
  check_link(family);
  count_found(family);
  if (family->number == NFPROTO_IPV4) limit_fragments(family, settings);
  limit_search(family, settings);
  forward_packets(family, settings->loose);
}

const struct ruleset FORWARDING_RULESET = {"metallb", write_rules, list_forwarding_sets};
