// SPDX-License-Identifier: Apache-2.0
/**
 * Worker process that runs in a sandbox. Runs the data path prober of one of three speakers for 10,000 Services that
 * every node announces with BGP, and prints a `DataPathProbeCost` as JSON. The kernel's work for the probed node and
 * its Pod is charged to this process too, because a veth pair delivers frames in the sender's system call.
 */
import assert from 'node:assert/strict'
import { setTimeout as sleep } from 'node:timers/promises'
import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import { buildService } from '../framework/builders/plan/cluster-state-fixture.ts'
import { buildDataPathNetwork, createProberForServices } from '../integration/netns/data-path-fixture.ts'
import { selectByScale } from './bench-scale.ts'
import { median } from './measurement.ts'

export type DataPathProbeCost = Readonly<
  Record<'shareOfCore' | 'perSecond' | 'heapBytes' | 'syncCpuMs' | 'reportMs', number>
>

const SERVICES = 10_000
/** The median over the windows is used, because V8 collects the garbage of the setup in one of them. */
const WINDOW_MS = 7200
const WINDOWS = selectByScale({ test: 3, bench: 5, record: 11 })

setFlagsFromString('--expose-gc')
const collectGarbage: () => void = runInNewContext('gc')

function measureHeapBytes(): number {
  collectGarbage()
  return process.memoryUsage().heapUsed
}

function measureCpuMs(since: NodeJS.CpuUsage): number {
  const { user, system } = process.cpuUsage(since)
  return (user + system) / 1000
}

const network = await buildDataPathNetwork()
const services = Array.from({ length: SERVICES }, (_, index) =>
  buildService({ key: `tenant-${index % 100}/web-${index}`, ips: [`198.18.${index >> 8}.${index & 255}`] }),
)
const prober = createProberForServices(network, new Map(services.map((service) => [service.key, service])))
let [addedCount, passedCount] = [0, 0]
const allAdded = Promise.withResolvers<void>()
prober.listen((previous, current) => {
  if (previous === null) addedCount++
  else assert.equal(current?.outcome, 'ok')
  if (current?.outcome === 'ok') passedCount++
  if (addedCount === SERVICES) allAdded.resolve()
})

const heapBefore = measureHeapBytes()
const syncStart = process.cpuUsage()
for (const { key } of services) prober.onServicePlanned(key)
prober.start()
await allAdded.promise
const syncCpuMs = measureCpuMs(syncStart)
const heapBytes = measureHeapBytes() - heapBefore

const passedBefore = passedCount
const shares: number[] = []
while (shares.length < WINDOWS) {
  const start = process.cpuUsage()
  await sleep(WINDOW_MS)
  shares.push(measureCpuMs(start) / WINDOW_MS)
}
const perSecond = (1000 * (passedCount - passedBefore)) / (WINDOWS * WINDOW_MS)
assert.ok(perSecond > 0, 'no probe passed during the measurement')
const reportStartMs = performance.now()
prober.report()
const reportMs = performance.now() - reportStartMs

const cost: DataPathProbeCost = { shareOfCore: median(shares), perSecond, heapBytes, syncCpuMs, reportMs }
console.log(JSON.stringify(cost))
prober.stop()
network.links.close()
network.pod.signal('SIGKILL')
