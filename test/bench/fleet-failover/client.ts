// SPDX-License-Identifier: Apache-2.0
/** The benchmark's client, which opens a new connection for each request and never retries. */
import { setTimeout as sleep } from 'node:timers/promises'
import { ANYCAST_URL, BALANCER_URL, formatClusterMarker, HOSTNAME_URL } from '../../framework/fleet/fleet-traffic.ts'
import type { NetnsHost } from '../../framework/netns/netns-host.ts'

/** The ways in which a client reaches the application. */
export const PATHS = ['anycast', 'DNS', 'balancer'] as const
export type Path = (typeof PATHS)[number]

/** One request. `outcome` is the cluster that answered if it is `ok`, and otherwise the error. */
export type Sample = Readonly<{ path: Path; sentMs: number; ok: boolean; outcome: string }>

const URLS = { anycast: ANYCAST_URL, DNS: HOSTNAME_URL, balancer: BALANCER_URL }
const INTERVAL_MS = 250
const TIMEOUT_MS = 2000

/**
 * Sends requests on all paths during `action` and for `afterMs` more. Returns them in the order of `sentMs`, which counts
 * from the start of the action.
 */
export async function recordRequests(client: NetnsHost, afterMs: number, action?: () => unknown): Promise<Sample[]> {
  const startMs = performance.now()
  const sendRequest = async (path: Path): Promise<Sample> => {
    const sentMs = performance.now() - startMs
    const response = await client.fetch(URLS[path], TIMEOUT_MS)
    if (!response.ok) return { path, sentMs, ok: false, outcome: response.reason }
    return { path, sentMs, ok: true, outcome: response.body.includes(formatClusterMarker('a')) ? 'a' : 'b' }
  }
  const requests: Promise<Sample>[] = []
  const timer = setInterval(() => requests.push(...PATHS.map(sendRequest)), INTERVAL_MS)
  try {
    await action?.()
    await sleep(afterMs)
  } finally {
    clearInterval(timer)
  }
  return await Promise.all(requests)
}
