// SPDX-License-Identifier: Apache-2.0
#include "matches.h"

#include <linux/in.h>

#include "sets.h"

enum { ECHO_REQUEST_IPV4 = 8, ECHO_REQUEST_IPV6 = 128 }; /* RFC 792, RFC 4443 §4.1 */

/*
 * A packet that is longer than this carries data, however many options its headers have. Keepalives and window probes
 * are shorter, and have no PSH flag.
 */
#define MAX_HEADER_BYTES 120

/* Fields of the TCP header (RFC 9293 §3.1). */
const struct field SOURCE_PORT = {NFT_PAYLOAD_TRANSPORT_HEADER, 0, 2};
const struct field PORT = {NFT_PAYLOAD_TRANSPORT_HEADER, 2, 2};
static const struct field FLAGS = {NFT_PAYLOAD_TRANSPORT_HEADER, 13, 1};

void if_conntrack(uint32_t key, uint32_t bits) {
  load_conntrack(key);
  if_any_bit(&bits, sizeof bits);
}

void if_loopback(uint32_t key) {
  load_meta(key);
  if_u32(NFT_CMP_EQ, LOOPBACK_INDEX);
}

void if_protocol(uint8_t protocol) {
  load_meta(NFT_META_L4PROTO);
  if_byte(NFT_CMP_EQ, protocol);
}

void if_tcp(void) {
  if_protocol(IPPROTO_TCP);
}

void if_icmp(const struct family *family) {
  if_protocol(family->icmp_protocol);
}

void if_destination_in(const struct family *family, const char *set) {
  load_fields(&family->destination, 1);
  if_in(set);
}

void if_echo_request(const struct family *family) {
  if_icmp(family);
  const struct field icmp_type = {NFT_PAYLOAD_TRANSPORT_HEADER, 0, 1};
  load_fields(&icmp_type, 1);
  if_byte(NFT_CMP_EQ, family->number == NFPROTO_IPV4 ? ECHO_REQUEST_IPV4 : ECHO_REQUEST_IPV6);
}

void if_any_tcp_flag(uint8_t flags) {
  if_tcp();
  load_fields(&FLAGS, 1);
  if_any_bit(&flags, sizeof flags);
}

void if_no_tcp_flag(uint8_t flags) {
  if_tcp();
  load_fields(&FLAGS, 1);
  if_no_bit(&flags, sizeof flags);
}

void if_no_data(const struct family *family) {
  if_no_tcp_flag(PSH);
  load_fields(&family->length, 1);
  if_u16(NFT_CMP_LTE, MAX_HEADER_BYTES);
}

void if_ttl(const struct family *family, uint32_t comparison, uint8_t ttl) {
  load_fields(&family->time_to_live, 1);
  if_byte(comparison, ttl);
}

void if_alive(void) {
  load_meta(NFT_META_PKTTYPE);
  if_in(ALIVE);
}

void load_original_address(const struct family *family) {
  load_original_tuple_at(family->number == NFPROTO_IPV4 ? NFT_CT_DST_IP : NFT_CT_DST_IP6, 0);
}

void load_original_destination(const struct family *family) {
  load_original_address(family);
  load_original_tuple_at(NFT_CT_PROTO_DST, family->destination.length);
}

void load_service(const struct family *family) {
  if_tcp();
  load_fields((struct field[]){family->destination, PORT}, 2);
}
