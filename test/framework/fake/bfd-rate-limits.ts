// SPDX-License-Identifier: Apache-2.0
/**
 * Rate limits for packets that the simulated BFD fast path passes to JavaScript: one per session, and one shared by all
 * unknown sources.
 */
import { type RateLimitWindow, tryAcquireRateLimit } from './bfd-echo.ts'

const MAX_PACKETS_PER_SECOND = 100
const MAX_UNKNOWN_PACKETS_PER_SECOND = 1000
const MAX_QUEUED_PER_SESSION = 8
const MAX_QUEUED_UNKNOWN = 64

export type SessionRateLimit = { delivered: RateLimitWindow; queued: number }
export type UnknownSourceRateLimit = { all: RateLimitWindow; bySource: Map<string, RateLimitWindow>; queued: number }

export function createRateLimitWindow(): RateLimitWindow {
  return { sinceMs: 0, count: 0 }
}

export function createSessionRateLimit(): SessionRateLimit {
  return { delivered: createRateLimitWindow(), queued: 0 }
}

/** Returns whether one more packet from the address may be passed to JavaScript, and counts it if so. */
export function tryAdmitPacket(from: string, limit: SessionRateLimit | UnknownSourceRateLimit, nowMs: number): boolean {
  if ('delivered' in limit) {
    return limit.queued < MAX_QUEUED_PER_SESSION && tryAcquireRateLimit(limit.delivered, MAX_PACKETS_PER_SECOND, nowMs)
  }

  const window = limit.bySource.get(from) ?? createRateLimitWindow()
  limit.bySource.set(from, window)

  const hasCapacity = limit.queued < MAX_QUEUED_UNKNOWN
  return (
    hasCapacity &&
    tryAcquireRateLimit(window, MAX_PACKETS_PER_SECOND, nowMs) &&
    tryAcquireRateLimit(limit.all, MAX_UNKNOWN_PACKETS_PER_SECOND, nowMs)
  )
}
