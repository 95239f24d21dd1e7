// SPDX-License-Identifier: Apache-2.0
/*
 * `nft list table ip metallb` on a node shows these rules in the words of `nft`.
 *
 * The time to live counts the passes. The first node lowers it to 10, and each copy has one less. What arrives with 7
 * has been on four nodes. It returns to the first of them with 6, where kube-proxy gets it as it would without these
 * rules. No rule raises the time to live, so no packet can circle, whatever the nodes believe.
 *
 * A packet is doubtful if it does not fit the entry that a node has for its ports. Either the entry is old, and another
 * node has the connection, or the packet is a stray of a connection that lives. Its passes count from 6 down to 3. If
 * no node knows it, it is dropped: kube-proxy would give it to a Pod, whose reset could end the connection. Such a
 * packet has the 6 only inside a node, so one that arrives with 6 is always a returned one.
 */
#include "rules.h"

#include <linux/in.h>
#include <linux/netfilter/nf_conntrack_common.h>
#include <linux/netfilter/nf_conntrack_tuple_common.h>

#include "matches.h"
#include "sets.h"

#define FIRST_TTL 10
#define RETURN_HOP (MOST_PASSES - 1)
#define RETURNED_TTL (FIRST_TTL - MOST_PASSES)
#define DOUBTFUL_TTL RETURNED_TTL
/* The byte limit is the packet limit times this, which is the MTU of Ethernet. */
#define BYTES_PER_PACKET 1500
#define NETWORK NFT_PAYLOAD_NETWORK_HEADER
#define TRANSPORT NFT_PAYLOAD_TRANSPORT_HEADER

enum { FIN = 1, SYN = 2, RST = 4 };
enum {
  INVALID = NF_CT_STATE_INVALID_BIT,
  NEW = NF_CT_STATE_BIT(IP_CT_NEW),
  ESTABLISHED = NF_CT_STATE_BIT(IP_CT_ESTABLISHED),
  UNTRACKED = NF_CT_STATE_UNTRACKED_BIT,
};

const struct family FAMILY[FAMILIES] = {
    [IPV4] = {NFPROTO_IPV4, {NETWORK, 12, 4}, {NETWORK, 16, 4}, {NETWORK, 8, 1}, 10, TYPE_IPV4, 4, 3,
              IPPROTO_ICMP, {3, 11, 12}, {TRANSPORT, 8 + 9, 1}}, /* RFC 792 */
    [IPV6] = {NFPROTO_IPV6, {NETWORK, 8, 16}, {NETWORK, 24, 16}, {NETWORK, 7, 1}, 0, TYPE_IPV6, 8, 4,
              IPPROTO_ICMPV6, {1, 2, 3, 4}, {TRANSPORT, 8 + 6, 1}}, /* RFC 4443 §3 */
};
const char *const COUNTER[COUNTERS] = {"found", "passed", "limited", "blocked"};

static const struct field ICMP_TYPE = {TRANSPORT, 0, 1}, IPV4_FRAGMENT = {NETWORK, 6, 2};

static void add_chain(const char *name) {
  nft_message(NFT_MSG_NEWCHAIN);
  nft_name(NFTA_CHAIN_NAME, name);
}

static void add_hook(const char *name, uint32_t hook, int32_t priority) {
  add_chain(name);
  nft_name(NFTA_CHAIN_TYPE, "filter");
  nft_nest(NFTA_CHAIN_HOOK);
  nft_u32(NFTA_HOOK_HOOKNUM, hook);
  nft_u32(NFTA_HOOK_PRIORITY, (uint32_t)priority);
}

/* Every packet passes the first rule. One of a known connection ends there. */
static void sort_packets(const struct family *family) {
  rule("prerouting");
  if_conntrack(NFT_CT_STATUS, IPS_ASSURED);
  verdict(NF_ACCEPT, NULL);

  rule("prerouting");
  if_conntrack(NFT_CT_STATE, NEW | INVALID);
  verdict(NFT_GOTO, "unknown");

  /* An entry without a finished handshake proves nothing: a forged SYN with the ports of a moved connection creates one,
   * and its Pod would reset that connection. The last ACK of a real handshake has made its entry assured by now. A reset
   * causes no reply, and health checks use one to abort their handshake, so it stays on this node. */
  rule("prerouting");
  if_conntrack(NFT_CT_STATE, ESTABLISHED);
  load_conntrack(NFT_CT_DIRECTION);
  if_byte(NFT_CMP_EQ, IP_CT_DIR_ORIGINAL);
  if_flags(NFT_CMP_EQ, RST);
  verdict(NFT_GOTO, "unknown");

  rule("unknown");
  if_flags(NFT_CMP_NEQ, SYN);
  verdict(NF_ACCEPT, NULL);

  rule("unknown");
  load_service(family);
  if_in(SERVICES);
  if_alive();
  verdict(NFT_GOTO, "check_source");

  /* An ICMP error that quotes a TCP segment of an unknown connection is invalid here, and related on the node that has
   * the connection. Without it, the Pod would never learn of a smaller MTU on the path (RFC 1191, RFC 8201). Source ranges
   * do not apply: the sender is a router, and conntrack delivers the error only to a connection that kube-proxy admitted. */
  for (size_t i = 0; i < sizeof family->icmp_errors && family->icmp_errors[i]; i++) {
    rule("unknown");
    if_icmp(family);
    load_fields(&ICMP_TYPE, 1);
    if_byte(NFT_CMP_EQ, family->icmp_errors[i]);
    load_fields(&family->quoted_protocol, 1);
    if_byte(NFT_CMP_EQ, IPPROTO_TCP);
    load_fields(&family->destination, 1);
    if_in(ICMP_ADDRESSES);
    if_alive();
    verdict(NFT_GOTO, "check_link");
  }
}

/* The Service's loadBalancerSourceRanges. A packet from any other source is left to the host, as without these rules. */
static void check_source(const struct family *family) {
  uint32_t length = family->source.length;
  rule("check_source");
  load_service(family);
  if_in(ANY_SOURCE);
  verdict(NFT_GOTO, "check_link");

  for (uint32_t bits = 8 * length; bits > 0; bits -= PREFIX_STEP_BITS) {
    rule("check_source");
    if_tcp();
    load_fields((struct field[]){family->destination, PORT, family->source}, 3);
    keep_prefix(length + 4, length, bits);
    if_in(format_source_set(bits));
    verdict(NFT_GOTO, "check_link");
  }
}

/*
 * The only way to the chain `search`, on every hop. A copy is made before the routing decision and before FORWARD and INPUT,
 * so this chain stands in for the filters there. Any other packet is left to the host. ../codec.ts describes the three sets.
 */
static void check_link(const struct family *family) {
  for (int type = ENTRY_INGRESS; is_interface_type(type); type++) {
    rule("check_link");
    if (type == ENTRY_TRANSIT) if_ttl(family, NFT_CMP_LT, FIRST_TTL);
    load_fields(&family->destination, 1);
    append_interface_name(family->destination.length);
    if_in(INTERFACES[type]);
    if_reverse_path(type == ENTRY_INGRESS);
    verdict(NFT_GOTO, "search");
  }
}

/* `first_ttl`: the time to live that a packet has in this chain if it arrived with FIRST_TTL. */
static void match_delivered(const struct family *family, const char *chain, uint8_t first_ttl) {
  rule(chain);
  if_ttl(family, NFT_CMP_LT, first_ttl);
  if_conntrack(NFT_CT_STATE, ESTABLISHED);
  if_conntrack(NFT_CT_STATUS, IPS_DST_NAT);
  load_conntrack(NFT_CT_DIRECTION);
  if_byte(NFT_CMP_EQ, IP_CT_DIR_ORIGINAL);
  verdict(NFT_GOTO, "known");
}

/* Counts after routing and the firewall, so that a packet which either of them drops does not count as delivered. */
static void count_found(const struct family *family) {
  match_delivered(family, "input", FIRST_TTL);
  match_delivered(family, "postrouting", FIRST_TTL - 1);

  const struct field connection[] = {family->source, SOURCE_PORT, family->destination, PORT};
  rule("known");
  if_tcp();
  load_fields(connection, 4);
  if_in("connections");
  load_fields(connection, 4);
  remember("connections");
  verdict(NF_ACCEPT, NULL);

  rule("known");
  if_tcp();
  load_fields(connection, 4);
  remember("connections");
  count(COUNTER[FOUND]);
}

static void drop_as_limited(void) {
  count(COUNTER[LIMITED]);
  verdict(NF_DROP, NULL);
}

/* What exceeds a limit is dropped, and TCP sends it again. If kube-proxy got it, a Pod would reset the connection. */
static void limit_search(const struct family *family, const struct settings *settings) {
  uint64_t packets = settings->packets_a_second;
  const struct rate rates[] = {{NFT_LIMIT_PKTS, packets}, {NFT_LIMIT_PKT_BYTES, packets * BYTES_PER_PACKET}};
  /* One client gets a quarter, so its flood leaves room for the others. Clients share buckets, which bounds the sets. */
  for (int i = 0; i < 2; i++) {
    rule("search");
    load_fields(&(struct field){NETWORK, family->source.offset, family->client_bytes}, 1);
    load_hash(family->client_bytes, 1024, settings->seed);
    if_more_than_each(i ? "client_bytes" : "clients", (struct rate){rates[i].unit, rates[i].per_second / 4});
    drop_as_limited();
  }
  for (int i = 0; i < 2; i++) {
    rule("search");
    if_more_than(rates[i]);
    drop_as_limited();
  }
}

/*
 * A reassembled IPv4 packet counts once, but its copy leaves in fragments as small as those that arrived, down to 8 bytes.
 * So fragments are limited before reassembly. Those of an IPv6 copy have at least 1,280 bytes, and the byte limit suffices.
 */
static void limit_fragments(const struct family *family, const struct settings *settings) {
  add_hook("before_defrag", NF_INET_PRE_ROUTING, -410);
  rule("before_defrag");
  load_fields(&IPV4_FRAGMENT, 1);
  if_bits(NFT_CMP_NEQ, (uint8_t[]){0x3f, 0xff}, 2); /* More Fragments, and the offset (RFC 791) */
  load_meta(NFT_META_L4PROTO);
  if_byte(NFT_CMP_NEQ, IPPROTO_UDP);
  load_fields(&family->destination, 1);
  if_in(ICMP_ADDRESSES);
  if_alive();
  if_more_than((struct rate){NFT_LIMIT_PKTS, settings->packets_a_second});
  drop_as_limited();
}

static void send_by_ttl(const struct family *family, int ttl, const char *map) {
  rule("search");
  if_ttl(family, NFT_CMP_EQ, (uint8_t)ttl);
  load_service(family);
  load_from_map(map);
  send_copy();
  verdict(NFT_GOTO, "copied");
}

static void forward_icmp_error(const struct family *family, int hop) {
  rule("search");
  if_ttl(family, NFT_CMP_EQ, (uint8_t)(FIRST_TTL - hop));
  if_icmp(family);
  load_fields(&family->destination, 1);
  load_from_map(ICMP_TARGETS[hop]);
  send_copy();
  verdict(NFT_GOTO, "copied");
}

/*
 * No other node has the connection. The node at which the packet arrived may have lost its conntrack entry while its Pod
 * still has the socket, so the packet returns there. An invalid packet stays: it may belong to a live connection of this
 * node, which the reset of another Pod would end. A FIN returns in any case, and with a strict conntrack every packet does:
 * they are invalid wherever there is no entry, and the first node may have an entry that missed the end of its handshake.
 */
static void return_to_first_node(const struct family *family, bool loose) {
  for (int is_fin = 0; is_fin <= loose; is_fin++) {
    rule("search");
    if_ttl(family, NFT_CMP_EQ, FIRST_TTL - RETURN_HOP);
    if (is_fin) if_flags(NFT_CMP_NEQ, FIN);
    else if (loose) if_conntrack(NFT_CT_STATE, NEW | ESTABLISHED);
    load_service(family);
    load_from_map(ASK[RETURN_HOP]);
    send_copy();
    verdict(NFT_GOTO, "copied");
  }
}

/*
 * Nobody has the connection, so kube-proxy gives the packet to a Pod, which resumes the connection or resets it. If conntrack
 * has an entry already, that Pod has not answered. A masqueraded entry may lead to a dead node, would send all packets there,
 * and cannot resume a connection, because its source port is random. Any other entry leads to a Pod of this node, which
 * may only be slow, or have had nothing to answer.
 */
static void reset_unanswered(void) {
  rule("unclaimed");
  if_conntrack(NFT_CT_STATE, NEW);
  if_conntrack(NFT_CT_STATUS, IPS_CONFIRMED);
  if_conntrack(NFT_CT_STATUS, IPS_SRC_NAT);
  if_tcp();
  reject(NFT_REJECT_TCP_RST, 0);
}

static void drop_doubtful(const struct family *family, const char *chain) {
  rule(chain);
  if_ttl(family, NFT_CMP_LTE, DOUBTFUL_TTL);
  verdict(NF_DROP, NULL);
}

static void pass_on(const struct family *family, bool loose) {
  rule("search");
  if_ttl(family, NFT_CMP_GT, FIRST_TTL);
  store_byte(family->time_to_live, FIRST_TTL, family->checksum_offset);

  rule("search");
  if_ttl(family, NFT_CMP_EQ, RETURNED_TTL);
  if_conntrack(NFT_CT_STATE, NEW | ESTABLISHED);
  verdict(NFT_GOTO, "unclaimed");

  rule("search");
  if_ttl(family, NFT_CMP_EQ, RETURNED_TTL);
  verdict(NF_DROP, NULL);

  for (int pass = 0; pass < RETURN_HOP; pass++) {
    forward_icmp_error(family, pass);
    /* Of the packets without an entry, a loose conntrack calls only FIN and RST invalid. A strict one calls all of them
     * invalid, so kube-proxy gives none to a Pod. */
    if (loose) {
      rule("search");
      if_ttl(family, NFT_CMP_EQ, (uint8_t)(FIRST_TTL - pass));
      if_conntrack(NFT_CT_STATE, INVALID);
      if_flags(NFT_CMP_EQ, FIN | RST);
      store_byte(family->time_to_live, (uint8_t)(DOUBTFUL_TTL - pass), family->checksum_offset);
    }
    send_by_ttl(family, FIRST_TTL - pass, ASK[pass]);
    send_by_ttl(family, DOUBTFUL_TTL - pass, ASK[pass]);
  }
  return_to_first_node(family, loose);
  drop_doubtful(family, "search");

  rule("search");
  if_ttl(family, NFT_CMP_EQ, FIRST_TTL - RETURN_HOP);
  verdict(NFT_GOTO, "unclaimed");
  reset_unanswered();

  /* The copy has been through the hook `output` when `send_copy` returns. If no copy has come out for a second,
   * a firewall drops them. Then kube-proxy gets the packet, as without us, and the client is not left waiting. */
  rule("output");
  if_ttl(family, NFT_CMP_LT, FIRST_TTL);
  if_conntrack(NFT_CT_STATE, UNTRACKED);
  load_meta(NFT_META_L4PROTO);
  remember("leaving");

  rule("copied");
  load_meta(NFT_META_L4PROTO);
  if_in("leaving");
  count(COUNTER[PASSED]);
  verdict(NF_DROP, NULL);

  rule("copied");
  count(COUNTER[BLOCKED]);
  drop_doubtful(family, "copied");
}

/* A packet that kube-proxy took has the address of a Pod by now. Any other would go back to the router. */
static void reject_the_rest(const struct family *family) {
  rule("forward");
  if_conntrack(NFT_CT_STATE, NEW | INVALID | UNTRACKED); /* spares all other packets the lookup */
  load_fields(&family->destination, 1);
  if_in(REJECTED);
  if_alive();
  verdict(NFT_GOTO, "unserved");

  rule("unserved"); /* a late packet of a connection that lives must not end it */
  if_conntrack(NFT_CT_STATE, INVALID);
  verdict(NF_DROP, NULL);

  rule("unserved");
  reject(NFT_REJECT_ICMP_UNREACH, family->port_unreachable);
}

void rules_write(const struct family *family, const struct settings *settings) {
  nft_message(NFT_MSG_NEWTABLE);
  nft_u32(NFTA_TABLE_FLAGS, 0); /* wakes a table that somebody made dormant */
  nft_message(NFT_MSG_DELRULE);
  add_sets(family);
  for (int counter = 0; counter < COUNTERS; counter++) {
    nft_message(NFT_MSG_NEWOBJ);
    nft_name(NFTA_OBJ_NAME, COUNTER[counter]);
    nft_u32(NFTA_OBJ_TYPE, NFT_OBJECT_COUNTER);
    nft_nest(NFTA_OBJ_DATA);
  }
  add_hook("prerouting", NF_INET_PRE_ROUTING, -140); /* after conntrack (-200), before kube-proxy (-100) */
  add_hook("forward", NF_INET_FORWARD, 10);          /* after firewalls (0), which may prefer to drop in silence */
  add_hook("output", NF_INET_LOCAL_OUT, 400);        /* after firewalls, too */
  add_hook("input", NF_INET_LOCAL_IN, 90);           /* after firewalls, before source NAT (100) */
  add_hook("postrouting", NF_INET_POST_ROUTING, 90);
  static const char *const chains[] = {"known",  "unknown",   "check_source", "check_link",
                                       "search", "unclaimed", "copied", "unserved"};
  for (size_t i = 0; i < sizeof chains / sizeof *chains; i++) add_chain(chains[i]);

  sort_packets(family);
  check_source(family);
  check_link(family);
  count_found(family);
  if (family->number == NFPROTO_IPV4) limit_fragments(family, settings);
  limit_search(family, settings);
  pass_on(family, settings->loose);
  reject_the_rest(family);
}
