// SPDX-License-Identifier: Apache-2.0
/** Tests in simulated time that a node which has just booted leaves its addresses and routes to the other nodes. */
import assert from 'node:assert/strict'
import { mock, test } from 'node:test'
import type { BgpAnnouncer } from '../../src/speaker/bgp/bgp-announcer.ts'
import { BOOT_DELAY_MS } from '../../src/speaker/standing/boot-delay.ts'
import { buildBgpAdvertisement, buildPeerObject } from '../framework/builders/model/kube-objects.ts'
import { IDLE_BGP_ANNOUNCER } from '../framework/builders/speaker/connection-forwarding-fixture.ts'
import { FAST_DETECTOR, SimSpeakerCluster, type SpeakerNodeSettings } from '../framework/fake/speaker-cluster.ts'
import type { SimSpeakerNode } from '../framework/fake/speaker-node.ts'

const BOOT_TIME_MS = Date.UTC(2027, 0, 1)
const afterBootAt = (bootTimeMs: number) => ({
  ...FAST_DETECTOR,
  electionOptions: { bootDelay: { bootTimeMs, onEnd() {} } },
})
const AFTER_BOOT = afterBootAt(BOOT_TIME_MS)
/** The time in which the other nodes learn of a change, and release an address. */
const GOSSIP_MS = 1000

const listOwners = (cluster: SimSpeakerCluster) => cluster.ips.map((ip) => cluster.listResponders(ip).join())

/** Turns a node off until the others have taken over, and starts its speaker again. */
async function reboot(
  cluster: SimSpeakerCluster,
  number: number,
  settings: SpeakerNodeSettings,
): Promise<SimSpeakerNode> {
  cluster.crash(cluster.getNode(number))
  await cluster.advance(10_000)

  return await cluster.restart(number, settings)
}

/** Returns the messages of the node's findings about its boot delay, in an array that is kept up to date. */
function watchFindings({ membership }: SimSpeakerNode): readonly string[] {
  const messages: string[] = []
  membership.bootDelay?.onFindings((findings) =>
    messages.splice(0, Infinity, ...findings.map(({ message }) => message)),
  )

  return messages
}

test('a node that has booted takes its addresses back after 30 s, and none goes unanswered', async () => {
  const cluster = await SimSpeakerCluster.startAll({ nodes: 3 }, FAST_DETECTOR)
  const owners = listOwners(cluster)
  const onEnd = mock.fn()

  const node = await reboot(cluster, 0, {
    ...FAST_DETECTOR,
    electionOptions: { bootDelay: { bootTimeMs: BOOT_TIME_MS, onEnd } },
  })
  const findings = watchFindings(node)
  const record = cluster.startRecording()
  await cluster.advance(BOOT_DELAY_MS - GOSSIP_MS)

  assert.deepEqual(cluster.listOwnedAddresses(node), [])
  assert.match(findings.join(), /^Node node0 has just booted, and waits for its Pod network until [\d-]+ [\d:]+ UTC\./)
  assert.equal(onEnd.mock.callCount(), 0)

  await cluster.advance(2 * GOSSIP_MS)

  assert.deepEqual(listOwners(cluster), owners)
  assert.deepEqual(findings, [])
  assert.equal(onEnd.mock.callCount(), 1)
  assert.equal(record.stop().maxUnansweredMs, 0)
})

test('a node that has booted takes over within a failover if the other node dies', async () => {
  const cluster = await SimSpeakerCluster.startAll({ nodes: 2 }, FAST_DETECTOR)
  await reboot(cluster, 0, AFTER_BOOT)
  await cluster.advance(5000)

  cluster.crash(cluster.getNode(1))

  assert.ok(await cluster.waitForUniqueOwners(750))
})

test('a node that has booted does not wait if no other node announces', async () => {
  const cluster = new SimSpeakerCluster({ nodes: 3 })

  await cluster.start([AFTER_BOOT])

  assert.deepEqual(cluster.listOwnedAddresses(cluster.getNode(0)), cluster.ips)
  await cluster.advance(100) // The missing speakers may answer the roll call.
  assert.deepEqual(watchFindings(cluster.getNode(0)), [])
  assert.equal(
    cluster
      .getNode(0)
      .membership.view()
      ?.metadata.values()
      .some(({ bootDelayEndMs }) => bootDelayEndMs),
    false,
  )
})

/** Starts three speakers one after another, and returns how often an address has changed its owner. */
async function countMovesOfClusterStart(settings: SpeakerNodeSettings, intervalMs: number): Promise<number> {
  const cluster = new SimSpeakerCluster({ nodes: 3, services: 24 })
  const owners = new Map<string, string>()
  let moveCount = 0

  const watch = async (durationMs: number) => {
    for (let elapsedMs = 0; elapsedMs < durationMs; elapsedMs += 100) {
      await cluster.advance(100)

      for (const ip of cluster.ips) {
        const [owner, ...others] = cluster.listResponders(ip)
        if (owner === undefined || others.length > 0 || owner === owners.get(ip)) continue

        if (owners.has(ip)) moveCount++
        owners.set(ip, owner)
      }
    }
  }

  for (const number of [0, 1, 2]) {
    await cluster.restart(number, settings)
    await watch(intervalMs)
  }
  await watch(BOOT_DELAY_MS + GOSSIP_MS)

  return moveCount
}

for (const intervalMs of [1000, 20_000]) {
  test(`the boot delay causes no further move if all nodes boot ${intervalMs} ms apart`, async () => {
    const withoutDelay = await countMovesOfClusterStart(FAST_DETECTOR, intervalMs)

    assert.ok(withoutDelay > 0)
    assert.equal(await countMovesOfClusterStart(AFTER_BOOT, intervalMs), withoutDelay)
  })
}

test('of two nodes that have booted, the later takes no address from the earlier', async () => {
  const cluster = await SimSpeakerCluster.startAll({ nodes: 3 }, FAST_DETECTOR)
  cluster.crash(cluster.getNode(1))
  const earlier = await reboot(cluster, 0, AFTER_BOOT)
  cluster.crash(cluster.getNode(2))
  await cluster.advance(5000)

  await cluster.restart(1, AFTER_BOOT)
  await cluster.advance(5000)

  assert.deepEqual(new Set(listOwners(cluster)), new Set([earlier.name]))
})

for (const failbackMs of [20_000, 40_000]) {
  test(`a failback delay of ${failbackMs} ms runs at the same time as the boot delay`, async () => {
    const electionOptions = { failback: failbackMs }
    const cluster = await SimSpeakerCluster.startAll({ nodes: 2 }, { ...FAST_DETECTOR, electionOptions })
    const node = await reboot(cluster, 0, {
      ...AFTER_BOOT,
      electionOptions: { ...AFTER_BOOT.electionOptions, ...electionOptions },
    })

    await cluster.advance(Math.max(failbackMs, BOOT_DELAY_MS) - GOSSIP_MS)
    assert.deepEqual(cluster.listOwnedAddresses(node), [])

    await cluster.advance(2 * GOSSIP_MS)
    assert.ok(cluster.listOwnedAddresses(node).length > 0)
  })
}

test('a node that has booted completes its first BGP plan at once, and has routes within a failover if the other node dies', async () => {
  const cluster = await SimSpeakerCluster.startAll({ nodes: 2 }, FAST_DETECTOR)
  cluster.api.put(buildPeerObject('tor'))
  cluster.api.put(buildBgpAdvertisement('a'))

  const routedServices = new Set<string>()
  const onInitialPlanComplete = mock.fn()
  const bgpAnnouncer: BgpAnnouncer = {
    ...IDLE_BGP_ANNOUNCER,
    onInitialPlanComplete,
    set(service, routes) {
      if (routes.length > 0) routedServices.add(service)
      else routedServices.delete(service)
    },
  }

  await reboot(cluster, 0, { ...AFTER_BOOT, bgpAnnouncer })
  await cluster.advance(5000)

  assert.deepEqual([...routedServices], [])
  assert.equal(onInitialPlanComplete.mock.callCount(), 1)

  cluster.crash(cluster.getNode(1))

  assert.ok(await cluster.runUntil(() => routedServices.size === cluster.ips.length, 750))
})

/** Starts three speakers together, and returns the time until every address is answered. */
async function measureStartMs(settings: SpeakerNodeSettings): Promise<number> {
  const cluster = new SimSpeakerCluster({ nodes: 3 })
  const startMs = cluster.clock.monotonicMs()

  await cluster.start([settings, settings, settings])
  const areAllAnswered = () => cluster.ips.every((ip) => cluster.listResponders(ip).length > 0)
  assert.ok(await cluster.runUntil(areAllAnswered, BOOT_DELAY_MS))

  return cluster.clock.monotonicMs() - startMs
}

test('speakers that boot together answer as early as without the boot delay', async () => {
  assert.ok((await measureStartMs(AFTER_BOOT)) <= (await measureStartMs(FAST_DETECTOR)))
})

for (const { name, waitedMs, bootTimeMs, waitsAgain } of [
  {
    name: 'does not wait again after the delay',
    waitedMs: 2 * BOOT_DELAY_MS,
    bootTimeMs: BOOT_TIME_MS + 10,
    waitsAgain: false,
  },
  { name: 'waits if its predecessor was still waiting', waitedMs: 5000, bootTimeMs: BOOT_TIME_MS, waitsAgain: true },
  {
    name: 'waits after another boot',
    waitedMs: 2 * BOOT_DELAY_MS,
    bootTimeMs: BOOT_TIME_MS + 65_000,
    waitsAgain: true,
  },
]) {
  test(`a new speaker Pod ${name}`, async () => {
    const cluster = await SimSpeakerCluster.startAll({ nodes: 3 }, FAST_DETECTOR)
    const predecessor = await reboot(cluster, 0, AFTER_BOOT)
    await cluster.advance(waitedMs)

    await cluster.terminate(predecessor)
    await cluster.advance(5000)
    const successor = await cluster.restart(0, afterBootAt(bootTimeMs))
    await cluster.advance(2 * GOSSIP_MS)

    assert.equal(cluster.listOwnedAddresses(successor).length === 0, waitsAgain)
    assert.equal(watchFindings(successor).length > 0, waitsAgain)
  })
}

test('a new speaker Pod does not wait again if its predecessor was restarted after the delay', async () => {
  const cluster = await SimSpeakerCluster.startAll({ nodes: 3 }, FAST_DETECTOR)
  const bootDelay = { bootTimeMs: BOOT_TIME_MS, hasWaited: true, onEnd() {} }
  const predecessor = await reboot(cluster, 0, { ...FAST_DETECTOR, electionOptions: { bootDelay } })
  await cluster.advance(2 * GOSSIP_MS)
  assert.notDeepEqual(cluster.listOwnedAddresses(predecessor), [])

  await cluster.terminate(predecessor)
  const successor = await cluster.restart(0, AFTER_BOOT)
  await cluster.advance(2 * GOSSIP_MS)

  assert.notDeepEqual(cluster.listOwnedAddresses(successor), [])
})
