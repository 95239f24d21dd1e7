// SPDX-License-Identifier: Apache-2.0
/**
 * Measures the speakers' API writes when many Services are announced at once, and the resulting CPU usage of the API
 * server.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { type AuditEvent } from '../../framework/apiserver/audit-log.ts'
import { buildMetallbObject } from '../../framework/apiserver/object-builders.ts'
import { run } from '../../framework/netns/run-command.ts'
import type { Measurement } from '../measurement.ts'
import { AllocationWatcher } from './allocation-watcher.ts'
import { BirdRouter, LOCAL_ASN, ROUTER_ASN } from './bird-router.ts'
import { type BenchClusterFixture, createBenchCluster, startController, startSpeaker } from './cluster-fixture.ts'
import { readProcessCpuMs } from './cpu-time.ts'
import { createEndpoints, createServices, NODE, waitForAllAssigned } from './service-churn.ts'

const SERVICE_COUNT = 2000
const NODES = { [NODE]: '192.168.1.11', 'node-2': '192.168.1.12', 'node-3': '192.168.1.13' }
const ROUTER = '192.168.1.1'
const SPEAKER = 'system:serviceaccount:metallb-system:speaker'
const WRITE_VERBS = new Set(['create', 'update', 'patch', 'delete'])
/** The speakers are considered done after this long without a write. */
const QUIET_MS = 5000

/** Counts writes in the API server's audit log, starting when a BGPAdvertisement is created. */
export async function bench(): Promise<readonly Measurement[]> {
  const fixture = await createBenchCluster({ nodes: NODES, protocol: null })
  const assignments = new AllocationWatcher()
  const router = await BirdRouter.start(Object.values(NODES).map((node) => ({ router: ROUTER, node })))
  try {
    for (const address of Object.values(NODES).slice(1)) {
      await run(['ip', 'address', 'add', `${address}/24`, 'dev', 'node0'])
    }
    return await measure(fixture, assignments, router)
  } finally {
    assignments.stop()
    await router.stop()
    await fixture.server.stop()
  }
}

async function measure(
  fixture: BenchClusterFixture,
  assignments: AllocationWatcher,
  router: BirdRouter,
): Promise<readonly Measurement[]> {
  const { server } = fixture
  await createEndpoints(server.client, 0, SERVICE_COUNT)
  await startController(fixture)
  await assignments.start(server.client)
  await createServices(server.client, 0, SERVICE_COUNT)
  await waitForAllAssigned(assignments, 0, SERVICE_COUNT)
  for (const [node, sourceAddress] of Object.entries(NODES)) {
    const nodeSelectors = [{ matchLabels: { 'kubernetes.io/hostname': node } }]
    const spec = { myASN: LOCAL_ASN, peerASN: ROUTER_ASN, peerAddress: ROUTER, sourceAddress, nodeSelectors }
    await server.client.create(buildMetallbObject('BGPPeer', node, spec, 'v1beta2'))
  }
  const speakers = []
  for (const [index, [node, address]] of Object.entries(NODES).entries()) {
    speakers.push(await startSpeaker(fixture, [], { node, address, port: 7473 + index }))
  }
  await router.waitUntil(async () => (await router.countSessions()) === 3, 'three sessions')
  await waitForQuiescence(fixture)
  const before = listSpeakerWrites(fixture).length
  const cpuBeforeMs = readProcessCpuMs(server.pid)
  const startMs = performance.now()
  await server.client.create(buildMetallbObject('BGPAdvertisement', 'benchmark', {}))
  await waitForQuiescence(fixture)
  const elapsedMs = performance.now() - startMs - QUIET_MS
  const cpuShare = (readProcessCpuMs(server.pid) - cpuBeforeMs) / elapsedMs
  const writes = listSpeakerWrites(fixture).slice(before)
  await Promise.all(speakers.map((speaker) => speaker.stop()))
  const name = `${SERVICE_COUNT.toLocaleString('en-US')} Services advertised by BGP on three nodes`
  return [
    { name: `${name}: writes by speakers`, value: writes.length, unit: '', threshold: 3 * SERVICE_COUNT },
    { name: `${name}: most writes in a second`, value: countPeakWritesPerSecond(writes), unit: '', threshold: 100 },
    // At the rate limit of 80 writes per second this takes 75 s. The margin covers the pauses in which announcements
    // have priority.
    {
      name: `${name}: time until all is written`,
      value: elapsedMs / 1000,
      unit: 's',
      threshold: 100,
      timer: 'rate limit of status writes',
    },
    { name: `${name}: API server, meanwhile`, value: 100 * cpuShare, unit: '% of a core', threshold: null },
  ]
}

/** Waits until the speakers have written nothing for `QUIET_MS`. */
async function waitForQuiescence(fixture: BenchClusterFixture): Promise<void> {
  for (let [before, count] = [-1, 0]; count !== before; ) {
    await sleep(QUIET_MS)
    before = count
    count = listSpeakerWrites(fixture).length
  }
}

function listSpeakerWrites({ server }: BenchClusterFixture): AuditEvent[] {
  return server.readAuditEvents().filter((event) => event.user.username === SPEAKER && WRITE_VERBS.has(event.verb))
}

/** Returns the highest number of writes in any sliding window of one second. */
function countPeakWritesPerSecond(writes: readonly AuditEvent[]): number {
  const timesMs = writes
    .map(({ requestReceivedTimestamp }) => Date.parse(requestReceivedTimestamp))
    .toSorted((a, b) => a - b)
  let first = 0
  let peak = 0
  for (const [index, timeMs] of timesMs.entries()) {
    while (timeMs - (timesMs[first] ?? 0) >= 1000) first++
    peak = Math.max(peak, index - first + 1)
  }
  return peak
}
