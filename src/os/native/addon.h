// SPDX-License-Identifier: Apache-2.0
/*
 * The interface to JavaScript. Functions return a number (0, or -errno of the failed call) or the requested value.
 * src/os/native-addon.ts has the signatures and is their only caller.
 */
#ifndef METALLB_ADDON_H
#define METALLB_ADDON_H

#define NAPI_VERSION 8
#include <linux/filter.h>
#include <node_api.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* Reads exactly `count` arguments; returns false, with a TypeError pending, if there are fewer. */
bool addon_arguments(napi_env env, napi_callback_info info, size_t count, napi_value *arguments);

/* The memory of a Uint8Array, until the function returns; false, with a TypeError pending, for other values. */
bool addon_bytes(napi_env env, napi_value value, uint8_t **bytes, size_t *len);

/* A classic BPF program, passed as the bytes of its struct sock_filter array; otherwise as `addon_bytes`. */
bool addon_filter(napi_env env, napi_value value, struct sock_fprog *filter);

napi_value addon_number(napi_env env, double value);

/* Returns 0 for a value that is not a number. */
int32_t addon_int32(napi_env env, napi_value value);

/* Returns the pointer of one of our Externals; NULL, with a TypeError pending, for another value. */
void *addon_external(napi_env env, napi_value value);

void addon_export(napi_env env, napi_value exports, const char *name, napi_callback function);

void addon_init_neighbors(napi_env env, napi_value exports);
void addon_init_multicast(napi_env env, napi_value exports);
void addon_init_bfd(napi_env env, napi_value exports);
void addon_init_links(napi_env env, napi_value exports);
void addon_init_routers(napi_env env, napi_value exports);
void addon_init_process(napi_env env, napi_value exports);
void addon_init_tcp(napi_env env, napi_value exports);

#endif
