// SPDX-License-Identifier: Apache-2.0
/** Tests the layer 2 example of the zones guide: which node announces an address as nodes fail and return. */
import '../../framework/netns/enter-sandbox.ts'
import assert from 'node:assert/strict'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { monotonicMs } from '../../framework/netns/arp-claim-log.ts'
import type { ArpProber } from '../../framework/netns/arp-prober.ts'
import type { FailoverFixture } from '../../framework/netns/failover-fixture.ts'
import { pollUntil } from '../../framework/netns/poll.ts'
import { readServiceStatus } from '../../framework/netns/read-service-status.ts'
import { createFailoverFixture, startArpProber } from './failover-setup.ts'

const ROOT = join(import.meta.dirname, '../../..')
const NODES = ['node-1', 'node-2', 'node-3', 'node-4']
const ZONES = { 'zone-a': ['node-1', 'node-2'], 'zone-b': ['node-3', 'node-4'] }

/** Starts the controller and all speakers on the example's manifests. */
async function startExample(): Promise<FailoverFixture> {
  const fixture = await createFailoverFixture({ nodes: NODES, example: join(ROOT, 'examples/zones') })
  const flags = ['--manifests', fixture.manifests, '--run-dir', join(fixture.manifests, '../run-controller')]
  fixture.startProcess('visitor', 'controller', [join(ROOT, 'bin/metallb'), 'controller', ...flags])
  await fixture.startAll()
  return fixture
}

async function waitForAddress(fixture: FailoverFixture, service: string): Promise<string> {
  const read = () => readServiceStatus(fixture.manifests, 'default', service).addresses[0]
  return await pollUntil(read, () => `${service} got no address`, 20_000)
}

/** Waits until the prober's address has a sole owner and returns that node. */
async function waitForOwner(fixture: FailoverFixture, prober: ArpProber): Promise<string> {
  const mac = await pollUntil(
    () => prober.record.findLastReply(prober.ips[0] ?? '')?.mac,
    () => 'no node replies',
  )
  await prober.waitForSoleOwner(mac)
  return NODES.find((node) => fixture.getMac(node) === mac) ?? mac
}

/** Simulates a power failure of a node and returns the node that takes over. */
async function powerOffNode(
  fixture: FailoverFixture,
  node: string,
  { prober, t }: { prober: ArpProber; t: TestContext },
) {
  const diedMs = monotonicMs()
  await fixture.setLinkState(node, 'down')
  fixture.speaker(node).signal('SIGKILL')
  const elapsedMs = (await prober.waitForTakeover(fixture.getMac(node), diedMs)) - diedMs
  const next = await waitForOwner(fixture, prober)
  t.diagnostic(`${next} answered after ${Math.round(elapsedMs)} ms`)
  return next
}

test('an address stays in its zone while a node there is alive, then moves to the other zone and fails back', async (t) => {
  const fixture = await startExample()
  const prober = await startArpProber(fixture, [await waitForAddress(fixture, 'shop')])
  const other = await startArpProber(fixture, [await waitForAddress(fixture, 'blog')], 'visitor')
  const first = await waitForOwner(fixture, prober)
  assert.ok(ZONES['zone-a'].includes(first), `${first} announces the address while all nodes are alive`)
  const blogOwner = await waitForOwner(fixture, other)
  assert.ok(ZONES['zone-b'].includes(blogOwner), `${blogOwner} announces the other zone's address`)

  const second = await powerOffNode(fixture, first, { prober, t })
  assert.deepEqual([first, second].toSorted(), ZONES['zone-a'])
  const third = await powerOffNode(fixture, second, { prober, t })
  assert.ok(ZONES['zone-b'].includes(third), `${third} announces the address while its zone is down`)

  await fixture.setLinkState(second, 'up')
  await fixture.start(second)
  await prober.waitForSoleOwner(fixture.getMac(second))
  assert.equal(await waitForOwner(fixture, other), blogOwner, "the other zone's address did not move")
})
