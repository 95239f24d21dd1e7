// SPDX-License-Identifier: Apache-2.0
/** Tests redispatch during the faults of one of three nodes, for dual-stack Services on Layer 2 and with BGP. */
import assert from 'node:assert/strict'
import type { TestContext } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { assertFlowsSurvive } from '../../../framework/load-balancing/assertions.ts'
import { addTable, runIn } from '../../../framework/load-balancing/network.ts'
import { type TestService, Workload } from '../../../framework/load-balancing/workload.ts'
import { eventually } from '../../../framework/netns/poll.ts'
import {
  assertCopied,
  assertLosses,
  FLOWS_PER_TARGET,
  listAvoidedPods,
  MAX_AVOIDED_FLOWS,
  ORDINARY,
  type RedispatchCluster,
  readMetric,
  sum,
} from './redispatch-fixture.ts'

/** `workload` has a Service on Layer 2 and one with BGP. */
type Scene = Readonly<{ fixture: RedispatchCluster; workload: Workload }>

const MEMBERLIST_PORT = 7946
/** A silent node would be listed after a third of this time. */
const VERDICT_WAIT_MS = 3000
/** Longer than the interval of TRIAL_RATE in redispatch.c. */
const TRIAL_WAIT_MS = 1100

/** Runs the faults as subtests of `parent`. No node may have failed before, because its peers would keep their qdiscs. */
export async function runFaultScenario(parent: TestContext, fixture: RedispatchCluster): Promise<void> {
  const workload = await Workload.deploy(parent, fixture.cluster, ORDINARY)
  const scene = { fixture, workload }

  await parent.test('creates no table and no qdisc for a rollout or a killed speaker', () => restartSpeakers(fixture))
  await parent.test('after a power loss', (t) => cutPower(t, scene))

  await parent.test('ends when the node returns from a power loss', async (t) => {
    await fixture.restoreVictim()

    await assertAllPodsUsed(t, scene)
  })

  await parent.test('ends after a short gap', async (t) => {
    fixture.victim.setConnected(false)
    await fixture.waitUntilAvoided(workload.services).finally(() => fixture.victim.setConnected(true))

    await fixture.waitForRemoval()
    await fixture.waitForMembers(3)
    await assertAllPodsUsed(t, scene)
  })

  await parent.test('loses nothing after a wrong verdict, and counts no copy as a connection', (t) =>
    causeWrongVerdict(t, scene),
  )

  await parent.test('saves most new flows during a reboot, and ends with it', async (t) => {
    await fixture.restoreVictim()

    await fixture.shutDownVictim()
    await assertFewFlowsLost(t, fixture, workload.services)
    await t.test('forwards redispatched connections when their address moves', (step) => drainAnnouncer(step, scene))

    await fixture.restoreVictim()
    await assertAllPodsUsed(t, scene)
  })
}

async function restartSpeakers(fixture: RedispatchCluster): Promise<void> {
  const { cluster, victim } = fixture

  for (const node of cluster.nodes) await node.replaceSpeakerPod()
  await fixture.waitForMembers(3)

  victim.signalSpeaker('SIGKILL')
  await fixture.waitForMembers(2)
  await sleep(VERDICT_WAIT_MS)

  // A qdisc is never removed, so it also reveals a table that has come and gone.
  for (const { name } of cluster.nodes) {
    assert.doesNotMatch(await runIn(name, 'nft list tables', 'tc qdisc show dev lo'), /redispatch|clsact/, name)
  }

  await victim.crashSpeaker()
  await fixture.waitForMembers(3)
}

async function cutPower(parent: TestContext, { fixture, workload }: Scene): Promise<void> {
  const { cluster } = fixture
  const spec = { ...ORDINARY.spec, sessionAffinity: 'ClientIP' } as const
  const sticky = await Workload.create(parent, cluster, { ...ORDINARY, spec, pools: ['lan'] })
  const dmz = await Workload.deploy(parent, cluster, { ...ORDINARY, pools: ['dmz'], hasGateways: true })
  const balanced = await Workload.deploy(parent, cluster, { podCounts: ORDINARY.podCounts })

  await fixture.victim.powerOff()

  await parent.test('saves most new flows on Layer 2 and with ECMP', (t) =>
    assertFewFlowsLost(t, fixture, workload.services),
  )

  await parent.test('saves most new flows that need the return path', async (t) => {
    // These flows arrive on another interface, and the previous step may have used this second's trial copy.
    await sleep(TRIAL_WAIT_MS)

    await assertFewFlowsLost(t, fixture, dmz.services)
  })

  await parent.test('lists no Pod of a Service with session affinity', async () => {
    await fixture.waitUntilAvoided(workload.services)

    for (const node of fixture.survivors) {
      const listing = await listAvoidedPods(node)
      for (const ip of sticky.services.flatMap(({ ips }) => ips)) assert(!listing.includes(`${ip} `), listing)
    }
  })

  await parent.test('leaves the flows alone that DSR balances', (t) => assertBalancingUnaffected(t, fixture, balanced))
}

/** DSR needs the policy Local, with which kube-proxy never chooses the Pod of another node. */
async function assertBalancingUnaffected(t: TestContext, fixture: RedispatchCluster, balanced: Workload) {
  await fixture.waitUntilAvoided(balanced.services)
  await balanced.settle()

  for (const service of balanced.services) {
    const burst = await fixture.sendBurst(t, service)

    assertLosses(burst, 0)
    assert.deepEqual(burst.copies, [0, 0])
    for (const { pods } of burst.results.filter(({ target }) => target.protocol === 'TCP')) {
      assert.deepEqual(new Set(pods), new Set(balanced.listReadyPods()))
    }
  }
}

async function drainAnnouncer(t: TestContext, { fixture, workload }: Scene): Promise<void> {
  const announcer = await workload.findAnnouncer()
  t.after(() => announcer.setDrained(false))

  const drain = async () => {
    await fixture.waitUntilAvoided(workload.services)
    await announcer.setDrained(true)
    await workload.settle()
  }

  // The new connections that redispatch misses may fail, but no open one may break.
  await assertFlowsSurvive(t, workload, drain, { failed: MAX_AVOIDED_FLOWS / FLOWS_PER_TARGET })
}

async function causeWrongVerdict(t: TestContext, { fixture, workload }: Scene): Promise<void> {
  const { cluster, victim, survivors } = fixture
  const unused = await Workload.create(t, cluster, { ...ORDINARY, pools: ['routed'] })
  const [counted = assert.fail()] = unused.services
  const services = [...workload.services, counted]
  await unused.waitForNextHops(counted)

  victim.signalSpeaker('SIGKILL')
  const drop = `chain input { type filter hook input priority 0; tcp dport ${MEMBERLIST_PORT} drop; }`
  await addTable(t, victim.name, drop)
  t.after(() => victim.crashSpeaker())
  await fixture.waitUntilAvoided(services)
  await fixture.waitForFailover(services)

  const countedBurst = await fixture.sendBurst(t, counted)
  const bursts = [countedBurst]
  for (const service of workload.services) bursts.push(await fixture.sendBurst(t, service))

  for (const burst of bursts) {
    assertCopied(burst)
    assertLosses(burst, 0)
  }

  // The speakers' probes of the data path add a few connections.
  const series = `metallb_service_connections_total{service="default/${counted.name}"`
  const flows = countedBurst.results.length * FLOWS_PER_TARGET
  const excess = await eventually(async () => {
    const connections = sum(await Promise.all(survivors.map((node) => readMetric(node, series))))
    assert(connections >= flows, `${connections} of ${flows} connections were counted`)
    return connections - flows
  })
  t.diagnostic(`${excess} more connections were counted than the client has opened`)
  assert(excess < sum(countedBurst.copies) / 2)
}

async function assertFewFlowsLost(t: TestContext, fixture: RedispatchCluster, services: readonly TestService[]) {
  await fixture.waitUntilAvoided(services)
  await fixture.waitForFailover(services)

  for (const service of services) {
    const burst = await fixture.sendBurst(t, service)

    assertCopied(burst)
    assertLosses(burst, MAX_AVOIDED_FLOWS)
  }
}

async function assertAllPodsUsed(t: TestContext, { fixture, workload }: Scene): Promise<void> {
  await workload.settle()

  for (const service of workload.services) {
    const burst = await fixture.sendBurst(t, service)

    assertLosses(burst, 0)
    for (const { target, pods } of burst.results) {
      const { length } = pods.filter((pod) => fixture.victim.pods.includes(pod))
      assert(length > MAX_AVOIDED_FLOWS, `the returned Pod got ${length} ${target.protocol} flows to ${target.ip}`)
    }
  }
}
