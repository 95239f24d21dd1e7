// SPDX-License-Identifier: Apache-2.0
/** A token bucket rate limit. Callers store the bucket and pass in the time, so it can be used without a clock. */

/**
 * The parameters of a token bucket rate limit. A bucket holds at most `burst` tokens and gains one token every
 * `refillMs` milliseconds.
 */
export type RateLimit = Readonly<{ burst: number; refillMs: number }>

/**
 * The number of tokens, possibly fractional, that a rate limiter's token bucket held at `atMs` on a monotonic clock.
 */
export type TokenBucket = Readonly<{ tokens: number; atMs: number }>

/** Returns the number of tokens, possibly fractional, in a bucket at `nowMs`. An unused (undefined) bucket is full. */
export function countBucketTokens(
  bucket: TokenBucket | undefined,
  { burst, refillMs }: RateLimit,
  nowMs: number,
): number {
  return bucket ? Math.min(burst, bucket.tokens + (nowMs - bucket.atMs) / refillMs) : burst
}
