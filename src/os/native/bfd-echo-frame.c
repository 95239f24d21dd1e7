// SPDX-License-Identifier: Apache-2.0
#include "bfd-echo-frame.h"

#include <string.h>

#define IP_HEADER 20
#define UDP_HEADER 8
#define PROTOCOL_UDP 17
#define FRAGMENT 0x3fff /* More Fragments flag and fragment offset */
#define DONT_FRAGMENT 0x40
#define NETWORK_CONTROL 0xc0
#define VERSION_4_WITHOUT_OPTIONS 0x45
#define SENT_TTL 255

/* Offsets in the IPv4 header (RFC 791). */
enum { AT_TOS = 1, AT_LENGTH = 2, AT_FRAGMENT = 6, AT_TTL = 8, AT_PROTOCOL = 9, AT_CHECKSUM = 10 };

enum { AT_FROM = 12, AT_TO = 16 };

/* Offsets in the UDP header (RFC 768). */
enum { AT_UDP_TO = 2, AT_UDP_LENGTH = 4, AT_UDP_CHECKSUM = 6 };

/* Offsets in our payload. */
enum { AT_DISCRIMINATOR = 4, AT_NONCE_HIGH = 8, AT_NONCE_LOW = 12 };

static uint16_t read16(const uint8_t *at) {
  return (uint16_t)(at[0] << 8 | at[1]);
}

static void write16(uint8_t *at, uint32_t value) {
  at[0] = (uint8_t)(value >> 8);
  at[1] = (uint8_t)value;
}

static void write32(uint8_t *at, uint32_t value) {
  write16(at, value >> 16);
  write16(at + 2, value);
}

static uint32_t read32(const uint8_t *at) {
  return (uint32_t)read16(at) << 16 | read16(at + 2);
}

/* Computes the Internet checksum (RFC 1071) of an even number of bytes. `sum` is that of a pseudo-header, or 0. */
static uint16_t checksum(uint32_t sum, const uint8_t *bytes, size_t len) {
  for (size_t i = 0; i + 1 < len; i += 2) sum += read16(bytes + i);
  while (sum >> 16) sum = (sum & 0xffff) + (sum >> 16);
  return (uint16_t)~sum;
}

void bfd_write_echo(uint8_t out[BFD_ECHO_BYTES], uint32_t discriminator, uint64_t nonce) {
  memset(out, 0, BFD_ECHO_BYTES);

  /* Other implementations start their payload in the same way: the value 1, and then the length. */
  out[0] = 1;
  out[1] = BFD_ECHO_BYTES;
  write32(out + AT_DISCRIMINATOR, discriminator);
  write32(out + AT_NONCE_HIGH, (uint32_t)(nonce >> 32));
  write32(out + AT_NONCE_LOW, (uint32_t)nonce);
}

uint64_t bfd_read_echo_nonce(const uint8_t *bytes, size_t len, uint32_t discriminator) {
  if (len != BFD_ECHO_BYTES || read32(bytes + AT_DISCRIMINATOR) != discriminator) return 0;
  return (uint64_t)read32(bytes + AT_NONCE_HIGH) << 32 | read32(bytes + AT_NONCE_LOW);
}

void bfd_write_echo_frame(uint8_t out[BFD_ECHO_FRAME_BYTES], const uint8_t ipv4[IPV4_BYTES],
                          const uint8_t echo[BFD_ECHO_BYTES]) {
  memset(out, 0, IP_HEADER + UDP_HEADER);
  out[0] = VERSION_4_WITHOUT_OPTIONS;
  out[AT_TOS] = NETWORK_CONTROL;
  write16(out + AT_LENGTH, BFD_ECHO_FRAME_BYTES);
  out[AT_FRAGMENT] = DONT_FRAGMENT;
  out[AT_TTL] = SENT_TTL;
  out[AT_PROTOCOL] = PROTOCOL_UDP;
  memcpy(out + AT_FROM, ipv4, IPV4_BYTES);
  memcpy(out + AT_TO, ipv4, IPV4_BYTES);
  write16(out + AT_CHECKSUM, checksum(0, out, IP_HEADER));

  uint8_t *udp = out + IP_HEADER;
  write16(udp, BFD_ECHO_PORT);
  write16(udp + AT_UDP_TO, BFD_ECHO_PORT);
  write16(udp + AT_UDP_LENGTH, UDP_HEADER + BFD_ECHO_BYTES);
  memcpy(udp + UDP_HEADER, echo, BFD_ECHO_BYTES);

  /*
   * The UDP checksum also covers a pseudo-header: both addresses, the protocol and the length. The source and the
   * destination are the same address, so it counts twice.
   */
  uint32_t address_sum = (uint32_t)read16(ipv4) + read16(ipv4 + 2);
  uint32_t pseudo_header_sum = 2 * address_sum + PROTOCOL_UDP + UDP_HEADER + BFD_ECHO_BYTES;
  uint16_t sum = checksum(pseudo_header_sum, udp, UDP_HEADER + BFD_ECHO_BYTES);
  write16(udp + AT_UDP_CHECKSUM, sum == 0 ? 0xffff : sum); /* 0 would mean "no checksum" (RFC 768) */
}

bool bfd_read_echo_frame(const uint8_t *frame, size_t len, struct bfd_echo_frame *out) {
  if (len < IP_HEADER) return false;
  int version = frame[0] >> 4;
  bool is_fragment = read16(frame + AT_FRAGMENT) & FRAGMENT;
  if (version != 4 || frame[AT_PROTOCOL] != PROTOCOL_UDP || is_fragment) return false;

  size_t header_len = (size_t)(frame[0] & 0x0f) * 4; /* the IHL field counts 32-bit words */
  size_t total_len = read16(frame + AT_LENGTH);
  if (header_len < IP_HEADER || total_len > len || total_len < header_len + UDP_HEADER) return false;

  const uint8_t *udp = frame + header_len;
  size_t udp_len = read16(udp + AT_UDP_LENGTH);
  if (read16(udp + AT_UDP_TO) != BFD_ECHO_PORT) return false;
  if (udp_len < UDP_HEADER || udp_len > total_len - header_len) return false;

  memcpy(out->from, frame + AT_FROM, IPV4_BYTES);
  memcpy(out->to, frame + AT_TO, IPV4_BYTES);
  out->ttl = frame[AT_TTL];
  out->frame_len = total_len;
  out->bytes = udp + UDP_HEADER;
  out->len = udp_len - UDP_HEADER;
  return true;
}

void bfd_decrement_ttl(uint8_t *frame) {
  if (frame[AT_TTL] == 0) return;
  frame[AT_TTL]--;

  /* RFC 1624: the word that contains the TTL has decreased by 0x100, so its complement increases by 0x100. */
  uint32_t sum = (uint32_t)read16(frame + AT_CHECKSUM) + 0x100;
  write16(frame + AT_CHECKSUM, (sum & 0xffff) + (sum >> 16));
}
