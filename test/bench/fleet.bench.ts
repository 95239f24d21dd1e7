// SPDX-License-Identifier: Apache-2.0
/**
 * Measures the cost of probing 200 GlobalServices in 10 clusters every 5 s. The prober and the servers run in separate
 * processes.
 */
import { type ChildProcess, fork } from 'node:child_process'
import { once } from 'node:events'
import { copyFileSync, mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { build } from 'esbuild'
import { selectByScale } from './bench-scale.ts'
import type { ProberUsage } from './fleet-prober-worker.ts'
import type { Measurement } from './measurement.ts'

const SERVICES = 200
const CLUSTERS = 10
const INTERVAL_MS = 5000
/** Allows two successful probes per member, plus a margin for a busy machine. */
const WARM_UP_MS = 2 * INTERVAL_MS + 2000
const MEASURED_MS = selectByScale({ test: 5000, bench: 10_000, record: 30_000 })

/**
 * Runs the benchmark. Throws if members are not up or are probed too rarely, because the measurements would then be
 * meaningless.
 */
export async function bench(): Promise<readonly Measurement[]> {
  const directory = mkdtempSync(join(tmpdir(), 'metallb-fleet-'))
  const servers = fork(join(import.meta.dirname, 'health-check-servers.ts'))
  try {
    const [port] = await once(servers, 'message')
    const prober = await startProber(directory, Number(port))
    await sleep(WARM_UP_MS)
    const before = {
      usage: await queryChild<ProberUsage>(prober),
      requests: await queryChild<number>(servers),
      ms: performance.now(),
    }
    await sleep(MEASURED_MS)
    const usage = await queryChild<ProberUsage>(prober)
    const elapsedMs = performance.now() - before.ms
    const requests = (await queryChild<number>(servers)) - before.requests
    prober.disconnect()
    const members = SERVICES * CLUSTERS
    if (usage.up !== members) throw new Error(`${usage.up} of ${members} members are up`)
    const expectedProbes = (members * elapsedMs) / INTERVAL_MS
    if (requests < expectedProbes * 0.9) throw new Error(`${requests} probes instead of ${expectedProbes}`)
    const name = `fleet: ${SERVICES} GlobalServices × ${CLUSTERS} clusters, probed every 5 s`
    const percent = ((usage.cpuMs - before.usage.cpuMs) / elapsedMs) * 100
    return [
      { name: `${name}: processor time`, value: percent, unit: '% of a core', threshold: null },
      { name: `${name}: working set`, value: usage.workingSetMb, unit: 'MB', threshold: 120 },
    ]
  } finally {
    servers.disconnect()
    rmSync(directory, { recursive: true })
  }
}

/**
 * Starts the prober as a bundle with the flags of a daemon (bin/metallb), because Node.js needs 30 MB to load
 * TypeScript.
 */
async function startProber(directory: string, port: number): Promise<ChildProcess> {
  const outfile = join(directory, 'prober.cjs')
  const entryPoints = [join(import.meta.dirname, 'fleet-prober-worker.ts')]
  const define = { 'import.meta.filename': '__filename', 'import.meta.dirname': '__dirname' }
  await build({ entryPoints, outfile, define, bundle: true, platform: 'node', format: 'cjs', logLevel: 'warning' })
  copyFileSync(join(import.meta.dirname, '../../build/native/metallb.node'), join(directory, 'metallb.node'))
  const env = { ...process.env, MALLOC_ARENA_MAX: '1', MALLOC_TRIM_THRESHOLD_: '131072' }
  const numbers = [port, SERVICES, CLUSTERS, INTERVAL_MS].map(String)
  return fork(outfile, numbers, { env, execArgv: ['--max-semi-space-size=2'] })
}

async function queryChild<T>(child: ChildProcess): Promise<T> {
  const pending = once(child, 'message')
  child.send('usage')
  const [response] = await pending
  return response
}
