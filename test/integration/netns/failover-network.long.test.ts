// SPDX-License-Identifier: Apache-2.0
/** Tests layer 2 failover when the network fails between healthy speakers: link loss and partitions. */
import '../../framework/netns/enter-sandbox.ts'
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { mention } from '../../framework/mention.ts'
import { monotonicMs } from '../../framework/netns/arp-claim-log.ts'
import { FAST_DETECTOR_FLAG } from '../../framework/netns/failover-fixture.ts'
import { sleep } from '../../framework/netns/network-namespace.ts'
import { assertSoleOwner, createFailoverFixture, startArpProber, startSpeakerCluster } from './failover-setup.ts'

const MAX_FAILOVER_MS = 2000
const MAX_DUAL_OWNER_MS = 2000

test("with an explicit interval, other nodes take over while the owner's link is down, and it is the sole owner again afterwards", async () => {
  const { fixture, prober, owner } = await startSpeakerCluster({ flags: [FAST_DETECTOR_FLAG] })
  const linkDownMs = monotonicMs()
  await fixture.setLinkState('node-1', 'down')
  const elapsedMs = (await prober.waitForTakeover(owner, linkDownMs)) - linkDownMs
  assert.ok(elapsedMs <= MAX_FAILOVER_MS, `${elapsedMs} ms`)
  await sleep(500)
  const linkUpMs = monotonicMs()
  await fixture.setLinkState('node-1', 'up')
  await sleep(MAX_DUAL_OWNER_MS + 1000)
  await assertSoleOwner(prober, linkUpMs, MAX_DUAL_OWNER_MS)
  await prober.waitForSoleOwner(owner)
})

test('with an explicit interval, both sides of a partition announce every address, and the split brain ends within 2 s of healing', async () => {
  const { fixture, prober, owner } = await startSpeakerCluster({ flags: [FAST_DETECTOR_FLAG] })
  const remoteProber = await startArpProber(fixture, prober.ips, 'visitor')
  const partitioned = ['node-2', 'node-3', 'visitor']
  const partitionedMs = monotonicMs()
  await fixture.partition(partitioned)
  const elapsedMs = (await remoteProber.waitForTakeover(owner, partitionedMs)) - partitionedMs
  assert.ok(elapsedMs <= MAX_FAILOVER_MS, `${elapsedMs} ms`)
  await sleep(1500)
  await prober.waitForSoleOwner(owner)
  const others = new Set(['node-2', 'node-3'].map((node) => fixture.getMac(node)))
  for (const ip of remoteProber.ips) assert.ok(others.has(remoteProber.record.findLastReply(ip)?.mac ?? 'nobody'))
  const healedMs = monotonicMs()
  await fixture.heal(partitioned)
  await sleep(MAX_DUAL_OWNER_MS + 1000)
  for (const client of [prober, remoteProber]) {
    await assertSoleOwner(client, healedMs, MAX_DUAL_OWNER_MS)
    await client.waitForSoleOwner(owner)
  }
})

test('speakers rejoin after a partition that outlasts the suspicion timeout', async () => {
  const { fixture, prober, owner } = await startSpeakerCluster()
  const remoteProber = await startArpProber(fixture, prober.ips, 'visitor')
  const partitioned = ['node-2', 'node-3', 'visitor']
  await fixture.partition(partitioned)
  await sleep(7000) // The suspicion timeout for three members has expired by then.
  const healedMs = monotonicMs()
  await fixture.heal(partitioned)
  await sleep(MAX_DUAL_OWNER_MS + 1000)
  await assertSoleOwner(remoteProber, healedMs, MAX_DUAL_OWNER_MS)
  await prober.waitForSoleOwner(owner)
})

test("another node takes over when the owner's advertised interface becomes a bridge port, and the log names the bridge", async () => {
  const fixture = await createFailoverFixture({ interfaces: ['eth0'] })
  await fixture.startAll({})
  const prober = await startArpProber(fixture, fixture.findAddressesByRanking(['node-1'], 3))
  await prober.waitForSoleOwner(fixture.getMac('node-1'))
  const host = fixture.host('node-1')
  const changedMs = monotonicMs()
  // The bridge gets the node's address first, so that the memberlist stays connected.
  const commands = [
    `link add br0 address ${host.config.mac} up type bridge`,
    `address add ${host.config.address}/24 dev br0`,
    'link set eth0 master br0',
    'address flush dev eth0',
  ]
  await host.run(['sh', '-ec', commands.map((command) => `ip ${command}`).join('; ')])
  await prober.waitForTakeover(host.config.mac, changedMs)
  await fixture.speaker('node-1').waitForLog(mention('eth0', 'port of br0', 'name br0'))
  await fixture.speaker('node-1').waitForLog(mention('node-1', 'no usable interface'))
  await sleep(MAX_DUAL_OWNER_MS + 1000)
  await assertSoleOwner(prober, changedMs, MAX_DUAL_OWNER_MS)
})
