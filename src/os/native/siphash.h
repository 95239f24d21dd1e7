// SPDX-License-Identifier: Apache-2.0
/* The SipHash function, which authenticates BFD packets between speakers. */
#ifndef METALLB_SIPHASH_H
#define METALLB_SIPHASH_H

#include <stddef.h>
#include <stdint.h>

#define SIPHASH_KEY_BYTES 16

/* Computes SipHash-2-4 (Aumasson and Bernstein, 2012), a keyed 64-bit pseudo-random function. */
uint64_t siphash(const uint8_t key[SIPHASH_KEY_BYTES], const uint8_t *bytes, size_t len);

#endif
