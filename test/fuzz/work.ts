// SPDX-License-Identifier: Apache-2.0

import { parseAllDocuments } from 'yaml'

/**
 * Returns the CPU time of this thread in milliseconds. Tests use it for time limits, because it excludes other load on
 * the machine.
 */
export function workMs(): number {
  const { user, system } = process.threadCpuUsage()
  return (user + system) / 1000
}

/** A typical hand-written Service, repeated below to about a quarter of a MB. */
const SERVICE =
  '---\napiVersion: v1\nkind: Service\nmetadata:\n  name: web\n  labels: {app: web}\nspec:\n  type: LoadBalancer\n  ports:\n    - port: 80\n'
const QUARTER_MB = SERVICE.repeat(Math.ceil(2 ** 18 / SERVICE.length))

/**
 * Other processes that share the core and its caches can double the CPU time of the same work for seconds at a time.
 */
const MEASUREMENTS = 5

/**
 * Returns the CPU cost of `work` as the MB of ordinary Services that the YAML library parses in the same time. The
 * reference is measured before and after, so the result is the same on slow and fast machines. Returns the minimum of
 * several attempts, stopping at the first within `limitMb`.
 */
export async function workInMb(boundMb: number, work: () => Promise<void>): Promise<number> {
  let leastMb = Number.POSITIVE_INFINITY
  for (let measured = 0; measured < MEASUREMENTS && leastMb > boundMb; measured++) {
    const beforeMs = quarterMbMs()
    const startMs = workMs()
    await work()
    const tookMs = workMs() - startMs
    leastMb = Math.min(leastMb, tookMs / (2 * (beforeMs + quarterMbMs())))
  }
  return leastMb
}

/**
 * Reports whether `work` takes at most one second of CPU time or, on a slow machine, no longer than parsing 1 MB of
 * Services.
 */
export async function isWithinASecond(work: () => void): Promise<boolean> {
  const startMs = workMs()
  work()
  return workMs() - startMs <= 1000 || (await workInMb(1, async () => work())) <= 1
}

function quarterMbMs(): number {
  const startMs = workMs()
  parseAllDocuments(QUARTER_MB)
  return workMs() - startMs
}
