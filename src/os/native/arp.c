// SPDX-License-Identifier: Apache-2.0
#include "arp.h"

#include <string.h>

enum { ETH_DST = 0, ETH_SRC = 6, ETH_TYPE = 12 };

enum { OPERATION = 20, SENDER_MAC = 22, SENDER_IP = 28, TARGET_MAC = 32, TARGET_IP = 38 };

enum { REQUEST = 1, REPLY = 2 };

static const uint8_t BROADCAST[MAC_BYTES] = {0xff, 0xff, 0xff, 0xff, 0xff, 0xff};
/* ARP over Ethernet for IPv4: the fields from the EtherType to the address lengths have only one valid value. */
static const uint8_t FIXED[8] = {0x08, 0x06, 0x00, 0x01, 0x08, 0x00, 6, 4};

static uint16_t read16(const uint8_t *at) {
  return (uint16_t)(at[0] << 8 | at[1]);
}

/* Trailing bytes are padding to Ethernet's minimum of 60 bytes. A VLAN tag appears as a different EtherType. */
static bool is_well_formed(const struct neighbor_frame *frame) {
  return frame->len >= ARP_FRAME_BYTES && memcmp(frame->bytes + ETH_TYPE, FIXED, sizeof FIXED) == 0;
}

static void write_reply(uint8_t *out, const uint8_t *request, const uint8_t *mac) {
  memcpy(out + ETH_DST, request + SENDER_MAC, MAC_BYTES);
  memcpy(out + ETH_SRC, mac, MAC_BYTES);
  memcpy(out + ETH_TYPE, FIXED, sizeof FIXED);

  out[OPERATION] = 0;
  out[OPERATION + 1] = REPLY;

  memcpy(out + SENDER_MAC, mac, MAC_BYTES);
  memcpy(out + SENDER_IP, request + TARGET_IP, IPV4_BYTES);
  memcpy(out + TARGET_MAC, request + SENDER_MAC, MAC_BYTES);
  memcpy(out + TARGET_IP, request + SENDER_IP, IPV4_BYTES); /* 0.0.0.0 for a probe (RFC 5227 §2.1.1) */
}

long arp_build_reply(const struct neighbor_table *table, const struct neighbor_interface *interface,
                     const struct neighbor_frame *frame, uint8_t *out) {
  if (!is_well_formed(frame)) return -DROP_MALFORMED;

  const uint8_t *bytes = frame->bytes;
  if (read16(bytes + OPERATION) != REQUEST) return -DROP_OPERATION;

  bool is_broadcast = memcmp(bytes + ETH_DST, BROADCAST, MAC_BYTES) == 0;
  if (!is_broadcast && memcmp(bytes + ETH_DST, interface->mac, MAC_BYTES) != 0) return -DROP_DESTINATION;
  if (frame->other_host) return -DROP_MALFORMED; /* our MAC address, but tagged for a VLAN */

  long index = neighbor_find_on(table, bytes + TARGET_IP, interface->ifindex);
  if (index >= 0) write_reply(out, bytes, interface->mac);
  return index;
}

long arp_find_conflict(const struct neighbor_table *table, const struct neighbor_interface *interface,
                       const struct neighbor_frame *frame, const uint8_t **mac) {
  if (!is_well_formed(frame) || frame->other_host) return -DROP_MALFORMED;
  *mac = frame->bytes + SENDER_MAC;
  return neighbor_find_on(table, frame->bytes + SENDER_IP, interface->ifindex);
}
