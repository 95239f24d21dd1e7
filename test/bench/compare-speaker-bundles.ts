// SPDX-License-Identifier: Apache-2.0
/**
 * Compares the start and the idle memory of a speaker between builds, without and with Services, by the method of process.bench.ts:
 * `node test/bench/compare-speaker-bundles.ts OLD_DIST NEW_DIST`. The builds take turns, so that other load on the
 * machine affects them equally. On a busy machine, only the CPU time and the memory are meaningful.
 */
import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { estimateWorkingSetMb } from '../framework/netns/working-set.ts'
import { buildServiceWithEndpoint } from '../integration/interop/bgp-manifest-builders.ts'
import { DaemonProcess, UNSHARE_NETNS_ARGS } from '../packaging/daemon-process.ts'
import { median } from './measurement.ts'

const ROUNDS = 7
const SERVICE_COUNTS = [0, 2000]
/** Long enough for the daemon to release its startup memory (src/daemon/lifecycle.ts). */
const WARM_UP_MS = 6000
const OBJECTS = [
  { apiVersion: 'v1', kind: 'Node', metadata: { name: 'node-1' } },
  {
    apiVersion: 'metallb.io/v1beta1',
    kind: 'IPAddressPool',
    metadata: { name: 'benchmark', namespace: 'metallb-system' },
    spec: { addresses: ['198.18.0.0/15'] },
  },
  { apiVersion: 'metallb.io/v1beta1', kind: 'L2Advertisement', metadata: { name: 'all', namespace: 'metallb-system' } },
]

type Run = Readonly<{ readyMs: number; startCpuMs: number; workingSetMb: number }>

async function measureSpeaker(dist: string, manifests: string): Promise<Run> {
  const command = [resolve(dist, 'metallb'), 'speaker', '--manifests', manifests, '--node-name', 'node-1']
  const speaker = new DaemonProcess([...UNSHARE_NETNS_ARGS, ...command], { METALLB_NODE: process.execPath })
  try {
    const readyMs = await speaker.ready
    const startCpuMs = readCpuMs(speaker.child.pid)
    await sleep(WARM_UP_MS)
    return { readyMs, startCpuMs, workingSetMb: estimateWorkingSetMb(speaker.child.pid) }
  } finally {
    await speaker.stop()
  }
}

/** Adds up the CPU time of all threads. The first field of schedstat is in nanoseconds; stat only has 10 ms ticks. */
function readCpuMs(pid: number | undefined): number {
  const readThreadNs = (id: string) => Number.parseInt(readFileSync(`/proc/${pid}/task/${id}/schedstat`, 'utf8'), 10)
  return readdirSync(`/proc/${pid}/task`).reduce((sum, id) => sum + readThreadNs(id), 0) / 1e6
}

async function compareBuilds(serviceCount: number, directory: string): Promise<void> {
  const services = Array.from({ length: serviceCount }, (_, index) =>
    buildServiceWithEndpoint(`web-${index}`, [`198.18.${index >> 8}.${index & 255}`]),
  )
  const items = [...OBJECTS, ...services.flat()]
  writeFileSync(join(directory, 'objects.json'), JSON.stringify({ apiVersion: 'v1', kind: 'List', items }))
  const builds = process.argv.slice(2).map((dist) => ({ dist, runs: new Array<Run>() }))
  for (let round = 0; round < ROUNDS; round++) {
    for (const { dist, runs } of builds) runs.push(await measureSpeaker(dist, directory))
  }
  for (const { dist, runs } of builds) {
    const medians = (['readyMs', 'startCpuMs', 'workingSetMb'] as const).map(
      (field) => `${field} ${median(runs.map((run) => run[field])).toFixed(1)}`,
    )
    console.log(`${dist}, ${serviceCount} Services: ${medians.join(', ')}`)
  }
}

const directory = mkdtempSync(join(tmpdir(), 'metallb-bench-'))
try {
  for (const count of SERVICE_COUNTS) await compareBuilds(count, directory)
} finally {
  rmSync(directory, { recursive: true })
}
