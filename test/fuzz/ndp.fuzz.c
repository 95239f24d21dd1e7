// SPDX-License-Identifier: Apache-2.0
/*
 * libFuzzer target for src/os/native/ndp.c. table.fuzz.h describes the input format. Random frames rarely pass the
 * checksum test, so flag 2 fixes the checksum first, using an implementation independent of the parser's.
 */
#include "../../src/os/native/ndp.h"
#include "table.fuzz.h"

#define FIX_CHECKSUM 2

static const uint8_t FIRST[NDP_KEY_BYTES] = {0x20, 0x01, 0x0d, 0xb8};

/* Returns the expected checksum: the negated sum, modulo 0xffff, of all 16-bit words except the checksum field. */
static unsigned checksum(const uint8_t *bytes, size_t length) {
  unsigned long sum = length + 58;
  for (size_t at = 22; at < 54 + length; at++)
    if (at != 56 && at != 57) sum += (unsigned long)bytes[at] << (at % 2 ? 0 : 8);
  return (unsigned)(0xffff - sum % 0xffff);
}

static void fix_checksum(const struct neighbor_frame *frame) {
  uint8_t *bytes = (uint8_t *)frame->bytes;
  if (frame->len < 78) return;
  size_t length = (size_t)bytes[18] << 8 | bytes[19];
  if (length > frame->len - 54) return;
  unsigned sum = checksum(bytes, length);
  bytes[56] = (uint8_t)(sum >> 8);
  bytes[57] = (uint8_t)sum;
}

/* Checks that the advertisement maps the solicited address to our MAC and goes to the requester or to all nodes. */
static void check_advertisement(const uint8_t *reply, const struct neighbor_frame *frame) {
  static const uint8_t unspecified[16] = {};
  const uint8_t *request = frame->bytes;
  require(frame->len >= 78 && !frame->other_host && request[54] == 135 && request[21] == 255);
  bool probe = memcmp(request + 22, unspecified, 16) == 0;
  require(memcmp(reply + 6, INTERFACE.mac, 6) == 0 && memcmp(reply + 80, INTERFACE.mac, 6) == 0);
  require(reply[54] == 136 && reply[55] == 0 && reply[21] == 255 && reply[58] == (probe ? 0x20 : 0x60));
  require(memcmp(reply + 22, request + 62, 16) == 0 && memcmp(reply + 62, request + 62, 16) == 0);
  require(((unsigned)reply[56] << 8 | reply[57]) % 0xffff == checksum(reply, 32) % 0xffff);
  require(probe ? reply[0] == 0x33 && reply[38] == 0xff : memcmp(reply + 38, request + 22, 16) == 0);
  require(probe || (reply[0] & 1) == 0);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
  struct input input;
  if (!read_input(&input, data, size, FIRST, sizeof FIRST)) return 0;
  if (data[1 + 2 * input.table.len] & FIX_CHECKSUM) fix_checksum(&input.frame);
  if (neighbor_table_valid(&input.table)) {
    uint8_t *reply = malloc(NDP_REPLY_BYTES);
    const uint8_t *mac = nullptr;
    long len = (long)input.table.len;
    long index = ndp_build_reply(&input.table, &INTERFACE, &input.frame, reply);
    require(index < len && index > -NEIGHBOR_DROPS && index != -DROP_SUSPENDED);
    if (index >= 0) check_advertisement(reply, &input.frame);
    long sender = ndp_find_conflict(&input.table, &INTERFACE, &input.frame, &mac);
    require(sender < len);
    if (sender >= 0) require(mac >= input.frame.bytes && mac + 6 <= input.frame.bytes + input.frame.len);
    free(reply);
  }
  free_input(&input);
  return 0;
}
