// SPDX-License-Identifier: Apache-2.0
/**
 * Measures the speakers' API writes when many Services are announced at once, and the resulting CPU usage of the API
 * server.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import type { AuditEvent } from '../../lab/cluster/audit.ts'
import { metallb } from '../../lab/cluster/objects.ts'
import { run } from '../../lab/command.ts'
import type { Figure } from '../bench/figure.ts'
import { Assignments } from './assignments.ts'
import { allAssigned, createEndpoints, createServices, NODE } from './churn.ts'
import { cpuMs } from './processor-time.ts'
import { OWN_ASN, ROUTER_ASN, Router } from './router.ts'
import { makeScene, type Scene, startController, startSpeaker } from './scene.ts'

const MANY = 2000
const NODES = { [NODE]: '192.168.1.11', 'node-2': '192.168.1.12', 'node-3': '192.168.1.13' }
const ROUTER = '192.168.1.1'
const SPEAKER = 'system:serviceaccount:metallb-system:speaker'
const WRITES = new Set(['create', 'update', 'patch', 'delete'])
/** The speakers are considered done after this long without a write. */
const QUIET_MS = 5000

/** Counts writes in the API server's audit log, starting when a BGPAdvertisement is created. */
export async function bench(): Promise<readonly Figure[]> {
  const scene = await makeScene({ nodes: NODES, protocol: null })
  const assignments = new Assignments()
  const router = await Router.start(Object.values(NODES).map((node) => ({ router: ROUTER, node })))
  try {
    for (const address of Object.values(NODES).slice(1)) {
      await run(['ip', 'address', 'add', `${address}/24`, 'dev', 'node0'])
    }
    return await measure(scene, assignments, router)
  } finally {
    assignments.stop()
    await router.stop()
    await scene.server.stop()
  }
}

async function measure(scene: Scene, assignments: Assignments, router: Router): Promise<readonly Figure[]> {
  const { server } = scene
  await createEndpoints(server.client, 0, MANY)
  await startController(scene)
  await assignments.start(server.client)
  await createServices(server.client, 0, MANY)
  await allAssigned(assignments, 0, MANY)
  for (const [node, sourceAddress] of Object.entries(NODES)) {
    const nodeSelectors = [{ matchLabels: { 'kubernetes.io/hostname': node } }]
    const spec = { myASN: OWN_ASN, peerASN: ROUTER_ASN, peerAddress: ROUTER, sourceAddress, nodeSelectors }
    await server.client.create(metallb('BGPPeer', node, spec, 'v1beta2'))
  }
  const speakers = []
  for (const [at, [node, address]] of Object.entries(NODES).entries()) {
    speakers.push(await startSpeaker(scene, [], { node, address, port: 7473 + at }))
  }
  await router.until(async () => (await router.sessions()) === 3, 'three sessions')
  await calm(scene)
  const before = writesOf(scene).length
  const cpuBeforeMs = cpuMs(server.pid)
  const began = performance.now()
  await server.client.create(metallb('BGPAdvertisement', 'benchmark', {}))
  await calm(scene)
  const tookMs = performance.now() - began - QUIET_MS
  const busy = (cpuMs(server.pid) - cpuBeforeMs) / tookMs
  const writes = writesOf(scene).slice(before)
  await Promise.all(speakers.map((speaker) => speaker.stop()))
  const name = `${MANY.toLocaleString('en-US')} Services advertised by BGP on three nodes`
  return [
    { name: `${name}: writes by speakers`, value: writes.length, unit: '', bound: 3 * MANY },
    { name: `${name}: most writes in a second`, value: mostInSecond(writes), unit: '', bound: 100 },
    // At the rate limit of 80 writes per second this takes 75 s. The margin covers the pauses in which announcements
    // have priority.
    { name: `${name}: time until all is written`, value: tookMs / 1000, unit: 's', bound: 100 },
    { name: `${name}: API server, meanwhile`, value: 100 * busy, unit: '% of a core', bound: null },
  ]
}

/** Waits until the speakers have written nothing for `QUIET_MS`. */
async function calm(scene: Scene): Promise<void> {
  for (let [before, count] = [-1, 0]; count !== before; ) {
    await sleep(QUIET_MS)
    before = count
    count = writesOf(scene).length
  }
}

function writesOf({ server }: Scene): AuditEvent[] {
  return server.auditEvents().filter(({ user, verb }) => user.username === SPEAKER && WRITES.has(verb))
}

/** Returns the highest number of writes in any sliding window of one second. */
function mostInSecond(writes: readonly AuditEvent[]): number {
  const timesMs = writes
    .map(({ requestReceivedTimestamp }) => Date.parse(requestReceivedTimestamp))
    .toSorted((a, b) => a - b)
  let first = 0
  let most = 0
  for (const [at, timeMs] of timesMs.entries()) {
    while (timeMs - (timesMs[first] ?? 0) >= 1000) first++
    most = Math.max(most, at - first + 1)
  }
  return most
}
