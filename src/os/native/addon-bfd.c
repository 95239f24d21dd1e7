// SPDX-License-Identifier: Apache-2.0
#include <string.h>

#include "addon-fast-path.h"
#include "bfd-fast-path.h"

#define ADDRESS_BYTES 18 /* struct bfd_address in JavaScript: the IP address, the port in network order */

/* Called with the reflex locked. */
static bool report(void *context, const struct bfd_event *event) {
  return addon_reflex_report(context, event, sizeof *event);
}

static double value_of(const struct bfd_event *event) {
  switch (event->kind) {
    case BFD_PACKET: return event->ttl;
    case BFD_SILENCE:
    case BFD_ECHO_SILENCE: return event->orders;
    case BFD_PAUSED: return (double)event->paused_ms;
  }
  return 0;
}

/* listener(kind, session, socket, ttl | orders | pausedMs, from, bytes) */
static size_t read_event(napi_env env, struct addon_reflex *handle, void *data, napi_value *arguments) {
  struct bfd_event *event = data;
  uint8_t address[ADDRESS_BYTES];
  bfd_taken(handle->reflex, event);
  memcpy(address, event->from.ip, 16);
  address[16] = (uint8_t)(event->from.port >> 8);
  address[17] = (uint8_t)event->from.port;
  arguments[0] = addon_number(env, event->kind);
  arguments[1] = addon_number(env, event->session);
  arguments[2] = addon_number(env, event->socket);
  arguments[3] = addon_number(env, value_of(event));
  bool is_read = napi_create_buffer_copy(env, sizeof address, address, NULL, &arguments[4]) == napi_ok &&
                 napi_create_buffer_copy(env, event->len, event->bytes, NULL, &arguments[5]) == napi_ok;
  return is_read ? 6 : 0;
}

static int open_handle(struct addon_reflex *handle, uint32_t late_ms) {
  struct bfd_reflex *reflex = NULL;
  int error = bfd_open(&reflex, late_ms, report, handle);
  handle->reflex = reflex;
  return error;
}

static void beat(void *reflex, uint32_t within_ms) {
  bfd_beat(reflex, within_ms);
}

static void close_reflex(void *reflex) {
  bfd_close(reflex);
}

/* The queue has no limit of its own, because the reflex limits how many events are waiting. */
static const struct addon_reflex_kind KIND = {
    .name = "bfd-fast-path", .open = open_handle, .beat = beat, .close = close_reflex, .read = read_event};

/* bfdOpen(lateMs, listener): handle | -errno */
static napi_value open_reflex(napi_env env, napi_callback_info info) {
  return addon_reflex_open(env, info, &KIND);
}

static bool address_of(napi_env env, napi_value value, struct bfd_address *out) {
  uint8_t *bytes = NULL;
  size_t len = 0;
  if (!addon_bytes(env, value, &bytes, &len)) return false;
  if (len != ADDRESS_BYTES) return napi_throw_type_error(env, NULL, "an address and port have 18 bytes"), false;
  memcpy(out->ip, bytes, sizeof out->ip);
  out->port = (uint16_t)(bytes[16] << 8 | bytes[17]);
  return true;
}

/* The bytes of a name; none: no device. */
static bool device_of(napi_env env, napi_value value, char out[BFD_DEVICE_BYTES]) {
  uint8_t *bytes = NULL;
  size_t len = 0;
  if (!addon_bytes(env, value, &bytes, &len)) return false;
  if (len >= BFD_DEVICE_BYTES) return napi_throw_type_error(env, NULL, "no interface has so long a name"), false;
  memset(out, 0, BFD_DEVICE_BYTES);
  if (len > 0) memcpy(out, bytes, len);
  return true;
}

/* bfdOpenSocket(handle, local, ttl, device): number | -errno */
static napi_value open_socket(napi_env env, napi_callback_info info) {
  napi_value arguments[4];
  struct bfd_local local = {0};
  struct bfd_reflex *reflex = addon_reflex_arguments(env, info, 4, arguments);
  if (!reflex || !address_of(env, arguments[1], &local.at) || !device_of(env, arguments[3], local.device)) return NULL;
  local.ttl = addon_int32(env, arguments[2]);
  return addon_number(env, bfd_open_socket(reflex, &local));
}

/* bfdCloseSocket(handle, socket): its sessions are closed as well */
static napi_value close_socket(napi_env env, napi_callback_info info) {
  napi_value arguments[2];
  struct bfd_reflex *reflex = addon_reflex_arguments(env, info, 2, arguments);
  if (reflex) bfd_close_socket(reflex, addon_int32(env, arguments[1]));
  return NULL;
}

/* The keys for sending and receiving, one after the other; no bytes: no seal. */
static bool seal_of(napi_env env, napi_value value, struct bfd_seal *out) {
  uint8_t *keys = NULL;
  size_t len = 0;
  if (!addon_bytes(env, value, &keys, &len)) return false;
  if (len == 0) return true;
  if (len != 2 * SIPHASH_KEY_BYTES) return napi_throw_type_error(env, NULL, "a seal has two keys of 16 bytes"), false;
  out->is_used = true;
  memcpy(out->send_key, keys, SIPHASH_KEY_BYTES);
  memcpy(out->receive_key, keys + SIPHASH_KEY_BYTES, SIPHASH_KEY_BYTES);
  return true;
}

/*
 * bfdOpenSession(handle, socket, to, remotePort (negative: any), discriminator, minTtl, source | no bytes, device,
 * keys): number | -errno
 */
static napi_value open_session(napi_env env, napi_callback_info info) {
  napi_value arguments[9];
  struct bfd_peer peer = {0};
  struct bfd_origin origin = {0};
  uint8_t *source = NULL;
  size_t source_len = 0;
  struct bfd_reflex *reflex = addon_reflex_arguments(env, info, 9, arguments);
  if (!reflex || !address_of(env, arguments[2], &peer.to) || !addon_bytes(env, arguments[6], &source, &source_len) ||
      !device_of(env, arguments[7], origin.device) || !seal_of(env, arguments[8], &peer.seal))
    return NULL;
  origin.has_source = source_len >= sizeof origin.source;
  if (origin.has_source) memcpy(origin.source, source, sizeof origin.source);
  peer.socket = addon_int32(env, arguments[1]);
  peer.remote_port = addon_int32(env, arguments[3]);
  napi_get_value_uint32(env, arguments[4], &peer.discriminator);
  peer.min_ttl = addon_int32(env, arguments[5]);
  return addon_number(env, bfd_open_session(reflex, &peer, &origin));
}

/* bfdConfigure(handle, session, numbers, packet, expected): 0 | -errno; doubles: number, intervalUs, detectMult, detectUs,
 * now */
static napi_value order(napi_env env, napi_callback_info info) {
  napi_value arguments[5];
  uint8_t *packed = NULL;
  size_t packed_len = 0;
  double numbers[5];
  uint8_t *packet = NULL;
  uint8_t *expected = NULL;
  struct bfd_orders orders = {0};
  struct bfd_reflex *reflex = addon_reflex_arguments(env, info, 5, arguments);
  if (!reflex || !addon_bytes(env, arguments[2], &packed, &packed_len) ||
      !addon_bytes(env, arguments[3], &packet, &orders.packet_len) ||
      !addon_bytes(env, arguments[4], &expected, &orders.expected_len))
    return NULL;
  if (packed_len != sizeof numbers) return napi_throw_type_error(env, NULL, "orders have five numbers"), NULL;
  memcpy(numbers, packed, sizeof numbers);
  orders.number = (uint32_t)numbers[0];
  orders.interval_ns = (uint64_t)numbers[1] * 1000;
  orders.detect_mult = (uint32_t)numbers[2];
  orders.detect_ns = (uint64_t)numbers[3] * 1000;
  orders.now = numbers[4] != 0;
  orders.packet = packet;
  orders.expected = expected;
  return addon_number(env, bfd_order(reflex, addon_int32(env, arguments[1]), &orders));
}

/* bfdConfigureEcho(handle, session, numbers): 0 | -errno; doubles: number, intervalUs (0: none), detectUs */
static napi_value order_echo(napi_env env, napi_callback_info info) {
  napi_value arguments[3];
  uint8_t *packed = NULL;
  size_t packed_len = 0;
  double numbers[3];
  struct bfd_reflex *reflex = addon_reflex_arguments(env, info, 3, arguments);
  if (!reflex || !addon_bytes(env, arguments[2], &packed, &packed_len)) return NULL;
  if (packed_len != sizeof numbers) return napi_throw_type_error(env, NULL, "orders have three numbers"), NULL;
  memcpy(numbers, packed, sizeof numbers);
  struct bfd_echo_orders orders = {.number = (uint32_t)numbers[0]};
  orders.interval_ns = (uint64_t)numbers[1] * 1000;
  orders.detect_ns = (uint64_t)numbers[2] * 1000;
  return addon_number(env, bfd_order_echo(reflex, addon_int32(env, arguments[1]), &orders));
}

/* bfdTakeUnusedFd(handle): a descriptor to be closed | -1 */
static napi_value unused(napi_env env, napi_callback_info info) {
  napi_value arguments[1];
  struct bfd_reflex *reflex = addon_reflex_arguments(env, info, 1, arguments);
  return reflex ? addon_number(env, bfd_unused(reflex)) : NULL;
}

/* bfdSend(handle, session, packet): 0 | -errno */
static napi_value send_packet(napi_env env, napi_callback_info info) {
  napi_value arguments[3];
  uint8_t *bytes = NULL;
  size_t len = 0;
  struct bfd_reflex *reflex = addon_reflex_arguments(env, info, 3, arguments);
  if (!reflex || !addon_bytes(env, arguments[2], &bytes, &len)) return NULL;
  return addon_number(env, bfd_send(reflex, addon_int32(env, arguments[1]), bytes, len));
}

/* bfdCloseSession(handle, session) */
static napi_value close_session(napi_env env, napi_callback_info info) {
  napi_value arguments[2];
  struct bfd_reflex *reflex = addon_reflex_arguments(env, info, 2, arguments);
  if (reflex) bfd_close_session(reflex, addon_int32(env, arguments[1]));
  return NULL;
}

/* bfdIsInterfaceDeleted(handle, session): 1 | 0 */
static napi_value is_cut_off(napi_env env, napi_callback_info info) {
  napi_value arguments[2];
  struct bfd_reflex *reflex = addon_reflex_arguments(env, info, 2, arguments);
  return reflex ? addon_number(env, bfd_is_cut_off(reflex, addon_int32(env, arguments[1]))) : NULL;
}

/* bfdRead(handle, counts): fills 64-bit numbers, in the order of enum bfd_count */
static napi_value read_counts(napi_env env, napi_callback_info info) {
  napi_value arguments[2];
  uint8_t *counts = NULL;
  size_t len = 0;
  struct bfd_reflex *reflex = addon_reflex_arguments(env, info, 2, arguments);
  if (!reflex || !addon_bytes(env, arguments[1], &counts, &len)) return NULL;
  if (len != BFD_COUNTS * sizeof(uint64_t)) return napi_throw_type_error(env, NULL, "counts has the wrong length"), NULL;
  bfd_read(reflex, (void *)counts);
  return NULL;
}

/* bfdReadSession(handle, session, counts): fills 64-bit numbers, in the order of enum bfd_session_count */
static napi_value read_session(napi_env env, napi_callback_info info) {
  napi_value arguments[3];
  uint8_t *counts = NULL;
  size_t len = 0;
  struct bfd_reflex *reflex = addon_reflex_arguments(env, info, 3, arguments);
  if (!reflex || !addon_bytes(env, arguments[2], &counts, &len)) return NULL;
  if (len != BFD_SESSION_COUNTS * sizeof(uint64_t))
    return napi_throw_type_error(env, NULL, "counts has the wrong length"), NULL;
  bfd_read_session(reflex, addon_int32(env, arguments[1]), (void *)counts);
  return NULL;
}

void addon_init_bfd(napi_env env, napi_value exports) {
  addon_export(env, exports, "bfdOpen", open_reflex);
  addon_export(env, exports, "bfdOpenSocket", open_socket);
  addon_export(env, exports, "bfdCloseSocket", close_socket);
  addon_export(env, exports, "bfdOpenSession", open_session);
  addon_export(env, exports, "bfdConfigure", order);
  addon_export(env, exports, "bfdConfigureEcho", order_echo);
  addon_export(env, exports, "bfdTakeUnusedFd", unused);
  addon_export(env, exports, "bfdSend", send_packet);
  addon_export(env, exports, "bfdCloseSession", close_session);
  addon_export(env, exports, "bfdIsInterfaceDeleted", is_cut_off);
  addon_export(env, exports, "bfdRead", read_counts);
  addon_export(env, exports, "bfdReadSession", read_session);
  addon_export(env, exports, "bfdHeartbeat", addon_reflex_beat);
  addon_export(env, exports, "bfdClose", addon_reflex_close);
}
