// SPDX-License-Identifier: Apache-2.0
#include <string.h>

#include "addon-fast-path.h"
#include "neighbor-fast-path.h"

#define EVENTS_QUEUED 64 /* if JavaScript is busy, further events are dropped */

/* Called on the thread of the reflex. */
static bool report(void *context, const struct reflex_event *event) {
  return addon_reflex_report(context, event, sizeof *event);
}

/* listener(kind, pausedMs, address, ifindex, mac) */
static size_t read_event(napi_env env, struct addon_reflex *handle, void *data, napi_value *arguments) {
  struct reflex_event *event = data;
  if (event->kind == REFLEX_SUSPENDED) handle->pause = event->pause;
  arguments[0] = addon_number(env, event->kind);
  arguments[1] = addon_number(env, (double)event->paused_ms);
  arguments[3] = addon_number(env, event->ifindex);
  bool is_read = napi_create_buffer_copy(env, event->key_bytes, event->key, NULL, &arguments[2]) == napi_ok &&
                 napi_create_buffer_copy(env, sizeof event->mac, event->mac, NULL, &arguments[4]) == napi_ok;
  return is_read ? 5 : 0;
}

static int open_handle(struct addon_reflex *handle, uint32_t pause_ms) {
  struct reflex *reflex = NULL;
  int error = reflex_open(&reflex, pause_ms, report, handle);
  handle->reflex = reflex;
  return error;
}

static void beat(void *reflex, uint32_t within_ms) {
  reflex_beat(reflex, within_ms);
}

static void close_reflex(void *reflex) {
  reflex_close(reflex);
}

static const struct addon_reflex_kind KIND = {.name = "l2-fast-path",
                                              .events_queued = EVENTS_QUEUED,
                                              .open = open_handle,
                                              .beat = beat,
                                              .close = close_reflex,
                                              .read = read_event};

/* neighborOpen(pauseMs, listener): handle | -errno */
static napi_value neighbor_open(napi_env env, napi_callback_info info) {
  return addon_reflex_open(env, info, &KIND);
}

/* Numbers as in src/os/neighbor-table-sync.ts. Returns false, with an error pending, for any other. */
static bool protocol_of(napi_env env, napi_value value, enum reflex_protocol *protocol) {
  int32_t number = addon_int32(env, value);
  *protocol = (enum reflex_protocol)number;
  if (number >= 0 && number < REFLEX_PROTOCOLS) return true;
  napi_throw_range_error(env, NULL, "there is no such protocol");
  return false;
}

/* neighborAttach(handle, protocol, ifindex, mac, filter): 0 | -errno */
static napi_value neighbor_attach(napi_env env, napi_callback_info info) {
  napi_value arguments[5];
  enum reflex_protocol protocol;
  uint8_t *mac = NULL;
  size_t mac_len = 0;
  packet_filter filter;
  struct reflex *reflex = addon_reflex_arguments(env, info, 5, arguments);
  if (!reflex || !protocol_of(env, arguments[1], &protocol)) return NULL;
  if (!addon_bytes(env, arguments[3], &mac, &mac_len)) return NULL;
  struct neighbor_port port = {.ifindex = addon_int32(env, arguments[2])};
  if (mac_len != sizeof port.mac) {
    napi_throw_type_error(env, NULL, "a MAC address has 6 bytes");
    return NULL;
  }
  memcpy(port.mac, mac, sizeof port.mac);
  if (!addon_filter(env, arguments[4], &filter)) return NULL;
  return addon_number(env, reflex_attach(reflex, protocol, &port, &filter));
}

/* neighborDetach(handle, protocol, ifindex): a descriptor to close | -errno */
static napi_value neighbor_detach(napi_env env, napi_callback_info info) {
  napi_value arguments[3];
  enum reflex_protocol protocol;
  struct reflex *reflex = addon_reflex_arguments(env, info, 3, arguments);
  if (!reflex || !protocol_of(env, arguments[1], &protocol)) return NULL;
  return addon_number(env, reflex_detach(reflex, protocol, addon_int32(env, arguments[2])));
}

/* neighborFilter(handle, protocol, ifindex, filter): 0 | -errno */
static napi_value neighbor_filter(napi_env env, napi_callback_info info) {
  napi_value arguments[4];
  enum reflex_protocol protocol;
  packet_filter filter;
  struct reflex *reflex = addon_reflex_arguments(env, info, 4, arguments);
  if (!reflex || !protocol_of(env, arguments[1], &protocol) || !addon_filter(env, arguments[3], &filter)) return NULL;
  return addon_number(env, reflex_set_filter(reflex, protocol, addon_int32(env, arguments[2]), &filter));
}

/* neighborSwap(handle, protocol, keys, firsts, counts, ifindexes): 0 | -errno; addresses as on the wire, and the bytes
 * of aligned arrays of 32-bit numbers */
static napi_value neighbor_swap(napi_env env, napi_callback_info info) {
  napi_value arguments[6];
  enum reflex_protocol protocol;
  uint8_t *arrays[4];
  size_t lens[4];
  struct reflex *reflex = addon_reflex_arguments(env, info, 6, arguments);
  if (!reflex || !protocol_of(env, arguments[1], &protocol)) return NULL;
  for (int i = 0; i < 4; i++)
    if (!addon_bytes(env, arguments[i + 2], &arrays[i], &lens[i])) return NULL;
  size_t len = lens[1] / sizeof(uint32_t);
  if (lens[2] != lens[1] || lens[0] != len * reflex_key_bytes(protocol)) {
    napi_throw_type_error(env, NULL, "keys, firsts and counts differ in length");
    return NULL;
  }
  struct neighbor_table table = {.keys = arrays[0],
                                 .firsts = (void *)arrays[1],
                                 .counts = (void *)arrays[2],
                                 .len = len,
                                 .ifindexes = (void *)arrays[3],
                                 .ifindexes_len = lens[3] / sizeof(int32_t)};
  return addon_number(env, reflex_swap(reflex, protocol, &table));
}

/* neighborSend(handle, protocol, ifindex, frame): 0 | -errno */
static napi_value neighbor_send(napi_env env, napi_callback_info info) {
  napi_value arguments[4];
  enum reflex_protocol protocol;
  uint8_t *frame = NULL;
  size_t len = 0;
  struct reflex *reflex = addon_reflex_arguments(env, info, 4, arguments);
  if (!reflex || !protocol_of(env, arguments[1], &protocol)) return NULL;
  if (!addon_bytes(env, arguments[3], &frame, &len)) return NULL;
  return addon_number(env, reflex_send(reflex, protocol, addon_int32(env, arguments[2]), frame, len));
}

/* neighborConfirm(handle): no effect if there was another pause that the listener does not know of yet */
static napi_value neighbor_confirm(napi_env env, napi_callback_info info) {
  napi_value arguments[1];
  struct reflex *reflex = addon_reflex_arguments(env, info, 1, arguments);
  if (reflex) reflex_confirm(reflex, ((struct addon_reflex *)addon_external(env, arguments[0]))->pause);
  return NULL;
}

/* neighborRead(handle, protocol, counts, drops): 0; fills 64-bit numbers: requests and replies of each address, and the
 * drops by code */
static napi_value neighbor_read(napi_env env, napi_callback_info info) {
  napi_value arguments[4];
  enum reflex_protocol protocol;
  uint8_t *counts = NULL;
  uint8_t *drops = NULL;
  size_t counts_len = 0;
  size_t drops_len = 0;
  struct reflex *reflex = addon_reflex_arguments(env, info, 4, arguments);
  if (!reflex || !protocol_of(env, arguments[1], &protocol)) return NULL;
  if (!addon_bytes(env, arguments[2], &counts, &counts_len)) return NULL;
  if (!addon_bytes(env, arguments[3], &drops, &drops_len)) return NULL;
  if (drops_len != NEIGHBOR_DROPS * sizeof(uint64_t)) {
    napi_throw_type_error(env, NULL, "drops has the wrong length");
    return NULL;
  }
  reflex_read(reflex, protocol, (void *)counts, counts_len / sizeof(struct reflex_count), (void *)drops);
  return addon_number(env, 0);
}

/* packetOpen(ethertype, ifindex, filter): a descriptor, which does not block | -errno */
static napi_value packet_open_for(napi_env env, napi_callback_info info) {
  napi_value arguments[3];
  packet_filter filter;
  if (!addon_arguments(env, info, 3, arguments) || !addon_filter(env, arguments[2], &filter)) return NULL;
  int fd = packet_open((uint16_t)addon_int32(env, arguments[0]), addon_int32(env, arguments[1]), &filter);
  return addon_number(env, fd);
}

void addon_init_neighbors(napi_env env, napi_value exports) {
  addon_export(env, exports, "neighborOpen", neighbor_open);
  addon_export(env, exports, "neighborAttach", neighbor_attach);
  addon_export(env, exports, "neighborDetach", neighbor_detach);
  addon_export(env, exports, "neighborFilter", neighbor_filter);
  addon_export(env, exports, "neighborSwap", neighbor_swap);
  addon_export(env, exports, "neighborSend", neighbor_send);
  addon_export(env, exports, "neighborConfirm", neighbor_confirm);
  addon_export(env, exports, "neighborHeartbeat", addon_reflex_beat);
  addon_export(env, exports, "neighborRead", neighbor_read);
  addon_export(env, exports, "neighborClose", addon_reflex_close);
  addon_export(env, exports, "packetOpen", packet_open_for);
}
