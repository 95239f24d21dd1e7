// SPDX-License-Identifier: Apache-2.0
/** Measures CPU time relative to a reference workload in the same process, so that limits hold on any machine. */
import { parseAllDocuments } from 'yaml'

function readThreadCpuMs(): number {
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
const MAX_ATTEMPTS = 5

/**
 * Returns the CPU cost of `work` as the MB of ordinary Services that the YAML library parses in the same time. The
 * reference is measured before and after, so the result is the same on slow and fast machines. Returns the minimum of
 * several attempts, stopping at the first within `limitMb`.
 */
export async function measureCostInYamlMb(limitMb: number, work: () => Promise<void>): Promise<number> {
  let minMb = Number.POSITIVE_INFINITY
  for (let attempt = 0; attempt < MAX_ATTEMPTS && minMb > limitMb; attempt++) {
    const beforeMs = measureReferenceMs()
    const startMs = readThreadCpuMs()
    await work()
    const elapsedMs = readThreadCpuMs() - startMs
    minMb = Math.min(minMb, elapsedMs / (2 * (beforeMs + measureReferenceMs())))
  }
  return minMb
}

/** The better of two runs, because the first one includes JIT compilation. */
const REFERENCE_MS_PER_MB = 4 * Math.min(measureReferenceMs(), measureReferenceMs())

/** Scales a CPU time on this machine to one that parses 1 MB of Services per second. */
export function normalizeCpuMs(cpuMs: number): number {
  return (cpuMs * 1000) / REFERENCE_MS_PER_MB
}

/** Returns the CPU time of this thread, scaled by `normalizeCpuMs`. It excludes other load on the machine. */
export function readNormalizedCpuMs(): number {
  return normalizeCpuMs(readThreadCpuMs())
}

function measureReferenceMs(): number {
  const startMs = readThreadCpuMs()
  parseAllDocuments(QUARTER_MB)
  return readThreadCpuMs() - startMs
}
