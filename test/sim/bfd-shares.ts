// SPDX-License-Identifier: Apache-2.0
/**
 * Rate limits for packets that the simulated BFD fast path passes to JavaScript: one per session, and one shared by all
 * unknown sources.
 */
import { type Window, within } from './bfd-echo.ts'

const TOLD_PER_SECOND = 100
const STRANGERS_PER_SECOND = 1000
const WAITING_OF_SESSION = 8
const WAITING_OF_STRANGERS = 64

export type SessionShare = { told: Window; waiting: number }
export type StrangersShare = { all: Window; bySource: Map<string, Window>; waiting: number }

export function fresh(): Window {
  return { sinceMs: 0, count: 0 }
}

export function newShare(): SessionShare {
  return { told: fresh(), waiting: 0 }
}

/** Returns whether one more packet from the address may be passed to JavaScript, and counts it if so. */
export function mayTell(from: string, share: SessionShare | StrangersShare, nowMs: number): boolean {
  if ('told' in share) return share.waiting < WAITING_OF_SESSION && within(share.told, TOLD_PER_SECOND, nowMs)
  const window = share.bySource.get(from) ?? fresh()
  share.bySource.set(from, window)
  const hasRoom = share.waiting < WAITING_OF_STRANGERS
  return hasRoom && within(window, TOLD_PER_SECOND, nowMs) && within(share.all, STRANGERS_PER_SECOND, nowMs)
}
