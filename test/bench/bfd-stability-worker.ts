// SPDX-License-Identifier: Apache-2.0
/**
 * Checks that BFD sessions do not flap while each speaker's main thread is blocked for 300 ms per second and other
 * processes keep all CPUs busy. Covers SCHED_FIFO at 50 ms × 3, normal scheduling at 300 ms × 3, and the latter under a
 * CPU quota. Its argument is a `BfdStabilityOptions` and it prints a `BfdFlapCounts`, both as JSON.
 */
import assert from 'node:assert/strict'
import { readdirSync, readFileSync } from 'node:fs'
import { availableParallelism } from 'node:os'
import { setTimeout as sleep } from 'node:timers/promises'
import {
  buildBfdProfile,
  buildBfdTimers,
  buildNodeNeighbor,
  buildRouterBfdConfig,
  NODE_ASN,
  ROUTER_ASN,
} from '../framework/interop/bfd-config-builders.ts'
import { fetchRouterBfdStatus, fetchSpeakerPeers } from '../framework/interop/bfd-fixture.ts'
import {
  buildAddressPool,
  buildBgpAdvertisement,
  buildBgpPeerManifest,
  buildNode,
} from '../framework/interop/bgp-manifest-builders.ts'
import { pollUntil, SLOW_POLLING } from '../framework/netns/poll.ts'
import { FrrRouter } from '../framework/routers/frr.ts'
import type { TestRouter } from '../framework/routers/router.ts'
import { type BfdEndpointCounters, countFlaps } from './bfd-flap-count.ts'
import { type BfdSpeakerOptions, BfdTestbed, setRealTimePriority } from './bfd-testbed.ts'
import { withCpuLoad } from './cpu-load.ts'

export type BfdStabilityOptions = Readonly<{
  launcher: string
  seconds: number
  /** Command prefix that applies the CPU quota to the speaker named `quota`. */
  wrapperCommand: readonly string[]
}>

/** Number of BFD session failures per node name, summed over the speaker and the router. */
export type BfdFlapCounts = Readonly<Record<(typeof NODES)[number], number>>

/** A BFD session in the JSON output of FRR's bfdd. */
type FrrSession = Readonly<{ id: number; 'remote-id': number }>
type FrrCounters = Readonly<{ 'session-down': number }>

const NODES = ['fifo', 'plain', 'quota'] as const
const INTERVALS_MS = { fifo: 50, plain: 300, quota: 300 }
const BLOCKED_MS = 300
/** Index of the scheduling policy in /proc/PID/stat, counted from the field after the command name. */
const POLICY_FIELD_INDEX = 38
const SCHED_FIFO = '1'

const { launcher, seconds, wrapperCommand }: BfdStabilityOptions = JSON.parse(process.argv[2] ?? '')
const testbed = await BfdTestbed.build([...NODES, ...NODES.map((name) => `router-${name}`)])
const { fixture } = testbed
const speakerOptions: Readonly<Record<(typeof NODES)[number], Partial<BfdSpeakerOptions>>> = {
  fifo: { isRealTime: true },
  plain: {},
  quota: { wrapperCommand },
}

fixture.write('all', [
  buildAddressPool(),
  buildBgpAdvertisement('all'),
  ...NODES.map((name) => buildNode(name, fixture.ipv4(name), { name })),
  ...NODES.map((name) => buildBfdProfile(name, buildBfdTimers(INTERVALS_MS[name]))),
  ...NODES.map((name) =>
    buildBgpPeerManifest(name, {
      myASN: NODE_ASN,
      peerASN: ROUTER_ASN,
      peerAddress: fixture.ipv4(`router-${name}`),
      nodeSelectors: [{ matchLabels: { name } }],
      bfdProfile: name,
    }),
  ),
])

async function startRouter(name: (typeof NODES)[number]): Promise<TestRouter> {
  const addresses = { address: fixture.ipv4(name), localAddress: fixture.ipv4(`router-${name}`) }
  const router = await testbed.startRouter('frr', `router-${name}`, [
    buildNodeNeighbor(addresses, { bfd: buildRouterBfdConfig(INTERVALS_MS[name]) }),
  ])
  // A real router has dedicated CPUs. Here it needs real-time priority to compete with the busy processes.
  await setRealTimePriority(router)
  return router
}

const routers = await Promise.all(NODES.map(startRouter))
for (const name of NODES) {
  const speaker = await testbed.startSpeaker(name, { launcher, blockedMs: BLOCKED_MS, ...speakerOptions[name] })
  await testbed.waitForAllSessionsUp(name, 1)
  assert.equal(hasRealTime(speaker.pid), name === 'fifo', `${name}: whether a thread has SCHED_FIFO`)
}

/** Reports whether any thread of the process uses SCHED_FIFO (see proc(5)). */
function hasRealTime(pid: number): boolean {
  return readdirSync(`/proc/${pid}/task`).some((thread) => {
    const stat = readFileSync(`/proc/${pid}/task/${thread}/stat`, 'utf8')
    return stat.slice(stat.lastIndexOf(')') + 2).split(' ')[POLICY_FIELD_INDEX] === SCHED_FIFO
  })
}

/** Waits until the node's BFD session is up at both ends, and returns the counters of the speaker and of the router. */
async function readSessionEndpoints(index: number): Promise<readonly BfdEndpointCounters[]> {
  const [name, router] = [NODES[index], routers[index]]
  assert(name && router instanceof FrrRouter)
  await testbed.waitForAllSessionsUp(name, 1)
  await pollUntil(
    async () => (await fetchRouterBfdStatus(router, fixture.ipv4(name))).isUp || undefined,
    async () => `${name}: the router has ${(await fetchRouterBfdStatus(router, fixture.ipv4(name))).text}`,
    SLOW_POLLING,
  )
  const { bfd } = await fetchSpeakerPeers(name)
  const sessions: readonly FrrSession[] = JSON.parse(await router.runDaemonCommand('bfdd', 'show bfd peers json'))
  const counters: readonly FrrCounters[] = JSON.parse(
    await router.runDaemonCommand('bfdd', 'show bfd peers counters json'),
  )
  const [[local], [session], [counter]] = [bfd, sessions, counters]
  assert(
    local && session && counter && bfd.length + sessions.length + counters.length === 3,
    `${name}: expected exactly one BFD session`,
  )
  return [
    { id: session['remote-id'], downs: local.downEvents },
    { id: session.id, downs: counter['session-down'] },
  ]
}

async function readAllEndpoints(): Promise<readonly (readonly BfdEndpointCounters[])[]> {
  return await Promise.all(NODES.map((_, index) => readSessionEndpoints(index)))
}

const before = await readAllEndpoints()
await withCpuLoad(2 * availableParallelism(), () => sleep(seconds * 1000))
const after = await readAllEndpoints()
const [fifo = Number.NaN, plain = Number.NaN, quota = Number.NaN] = before.map((pair, index) => {
  const counts = pair.map((endpoint, position) =>
    countFlaps(endpoint, after[index]?.[position] ?? { id: endpoint.id, downs: Number.NaN }),
  )
  return counts.reduce((sum, count) => sum + count, 0)
})
await testbed.finish({ fifo, plain, quota } satisfies BfdFlapCounts)
