// SPDX-License-Identifier: Apache-2.0
/** The random generator of all tests that do not use fast-check. Equal seeds give equal numbers, so a failure repeats. */

/** Returns a whole number from 0 to `bound` - 1. */
export type RandomInt = (bound: number) => number

/** Returns a generator of numbers in [0, 1). It is Mulberry32, whose period is 2^32. */
export function createSeededRandom(seed: number): () => number {
  let state = seed >>> 0

  return () => {
    state = (state + 0x6d2b_79f5) >>> 0
    let mixed = Math.imul(state ^ (state >>> 15), state | 1)
    mixed ^= mixed + Math.imul(mixed ^ (mixed >>> 7), mixed | 61)
    return ((mixed ^ (mixed >>> 14)) >>> 0) / 2 ** 32
  }
}

export function createSeededRandomInt(seed: number): RandomInt {
  const random = createSeededRandom(seed)
  return (bound) => Math.floor(random() * bound)
}
