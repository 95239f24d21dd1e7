// SPDX-License-Identifier: Apache-2.0
/** Decides which changes of a peer's configuration reset its session. The speaker and the dry runs share this. */
import { isDeepStrictEqual } from 'node:util'
import type { BgpSessionConfig } from './capability-negotiation.ts'
import type { BgpDialOptions } from './peer-config.ts'

/** The settings of a session. `dial` is null while the peer cannot be dialed, which does not count as a change. */
export type BgpSessionSettings = Readonly<{ config: BgpSessionConfig; dial: BgpDialOptions | null }>

/**
 * Returns whether a change requires a new BGP session because it affects the OPEN or the socket options. The keepalive
 * interval, the connect retry interval and passive mode do not.
 */
export function requiresNewSession(before: BgpSessionSettings, after: BgpSessionSettings): boolean {
  if (!isDeepStrictEqual(normalizeSessionConfig(before.config), normalizeSessionConfig(after.config))) return true
  if (before.dial === null || after.dial === null) return false
  return !isDeepStrictEqual(normalizeDial(before.dial), normalizeDial(after.dial))
}

function normalizeSessionConfig(config: BgpSessionConfig): BgpSessionConfig {
  // The order of address families is irrelevant to the peer.
  return { ...config, keepaliveMs: null, connectMs: null, passive: false, families: config.families.toSorted() }
}

function normalizeDial({ to, from, device, md5, minTtl }: BgpDialOptions): unknown {
  return [to.address, to.port, from ?? '', device ?? '', md5 ?? '', minTtl ?? 0]
}
