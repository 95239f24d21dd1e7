// SPDX-License-Identifier: Apache-2.0
/** Decides whether a starting speaker needs a boot delay, and remembers the end of that delay in the run directory. */
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { RunDirectory } from '../../server/run-directory.ts'
import { type BootRecord, isSameBoot } from '../standing/boot-delay.ts'

/** A speaker that starts later than this after the boot finds the Pod network running. */
export const MAX_UPTIME_MS = 300_000
/** This file holds the time of the last boot whose delay has ended, in milliseconds since the Unix epoch. */
const FILE_NAME = 'boot-delay-ended'

/** The current time in milliseconds: since the kernel's boot, and since the Unix epoch. */
type Now = Readonly<{ uptimeMs: number; wallMs: number }>

/**
 * Returns what the run directory says about this boot, or null if the boot was too long ago for a boot delay. Never
 * throws, because a missing record only makes a restarted speaker wait again.
 */
export function prepareBootDelay(directory: RunDirectory, { uptimeMs, wallMs }: Now): BootRecord | null {
  if (uptimeMs > MAX_UPTIME_MS) return null

  const bootTimeMs = Math.round(wallMs - uptimeMs)
  if (!directory.usable) return { bootTimeMs, hasWaited: false, onEnd() {} }

  const path = join(directory.path, FILE_NAME)
  const hasWaited = isSameBoot(readBootTimeMs(path), bootTimeMs)
  return { bootTimeMs, hasWaited, onEnd: () => writeBootTime(path, bootTimeMs) }
}

function readBootTimeMs(path: string): number {
  try {
    return Number(readFileSync(path, 'utf8'))
  } catch {
    return Number.NaN
  }
}

function writeBootTime(path: string, bootTimeMs: number): void {
  try {
    writeFileSync(path, String(bootTimeMs))
  } catch {}
}
