// SPDX-License-Identifier: Apache-2.0
/* What the reflexes share on the side of JavaScript: a handle, and the queue of their events to a listener. */
#ifndef METALLB_ADDON_REFLEX_H
#define METALLB_ADDON_REFLEX_H

#include "addon.h"

#define ADDON_EVENT_ARGUMENTS 6 /* maximum for a listener */

/* Owned by its External. `reflex` is NULL once it is closed, so that a late call is an error and not a crash. */
struct addon_reflex {
  const struct addon_reflex_kind *kind;
  void *reflex;
  napi_threadsafe_function report;
  uint64_t pause; /* the last pause that JavaScript knows of, if the kind counts them */
};

struct addon_reflex_kind {
  const char *name;
  size_t events_queued; /* further ones are dropped; 0: the reflex limits them itself */
  int (*open)(struct addon_reflex *handle, uint32_t pause_ms); /* sets `reflex`; 0 | -errno */
  void (*beat)(void *reflex, uint32_t within_ms);
  void (*close)(void *reflex);
  /* Called on JavaScript's thread. Fills the arguments of the listener and returns their number; 0: do not call it. */
  size_t (*read)(napi_env env, struct addon_reflex *handle, void *event, napi_value *arguments);
};

/* open(pauseMs, listener): handle | -errno */
napi_value addon_reflex_open(napi_env env, napi_callback_info info, const struct addon_reflex_kind *kind);

/* Callable on any thread. Passes a copy of the event to JavaScript; returns false if there is no room for it. */
bool addon_reflex_report(struct addon_reflex *handle, const void *event, size_t len);

/* Reads the arguments, and returns the reflex of the handle, which is the first one; NULL with an error pending. */
void *addon_reflex_arguments(napi_env env, napi_callback_info info, size_t count, napi_value *arguments);

/* beat(handle, withinMs): JavaScript is running; no effect after close */
napi_value addon_reflex_beat(napi_env env, napi_callback_info info);

/* close(handle): nothing is sent after this returns */
napi_value addon_reflex_close(napi_env env, napi_callback_info info);

#endif
