// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  buildBgpAdvertisement,
  buildL2Advertisement,
  buildNodeObject,
  buildPoolObject,
  loadTestConfig,
} from '../../test/framework/builders/model/kube-objects.ts'
import { SimClock } from '../../test/framework/fake/clock.ts'
import type { NewPoolProbeProgress } from '../cluster-state/node-networks.ts'
import type { KubeObject } from '../lib/kube-object.ts'
import { formatPoolNameWithRangeHash } from '../model/node/node-network.ts'
import { MAX_NEW_POOL_PROBE_WAIT_MS, NewPoolProbeWaiter } from './new-pool-probe-waiter.ts'

const LAN = buildPoolObject('lan', ['192.0.2.100-192.0.2.110'])
const LARGER = buildPoolObject('lan', ['192.0.2.100-192.0.2.120'])
const LAN_ID = formatPoolNameWithRangeHash(loadTestConfig(LAN).model?.pools[0] ?? assert.fail())
const SPEAKER: NewPoolProbeProgress = { node: 'a', coveredNetworks: ['192.0.2.0/24'], finishedPools: [] }
const DONE = { ...SPEAKER, finishedPools: [LAN_ID] }

function createWaiter(speakers: readonly NewPoolProbeProgress[], initial: readonly KubeObject[]) {
  const clock = new SimClock()
  const timeouts = { count: 0 }
  const waiter = new NewPoolProbeWaiter({ clock, listProbeProgress: () => speakers, onTimeout: () => timeouts.count++ })
  const update = (objects: readonly KubeObject[]) => [
    ...waiter.update(loadTestConfig(buildNodeObject('a'), buildNodeObject('b'), ...objects).model),
  ]
  update(initial)
  return { clock, timeouts, update }
}

const CASES = [
  { name: 'a new Layer 2 pool', now: [LAN, buildL2Advertisement('all')], waits: true },
  { name: 'a new pool whose advertisement has not arrived yet', now: [LAN], waits: true },
  { name: 'a pool whose ranges have changed', speakers: [DONE], initial: [LAN], now: [LARGER], waits: true },
  {
    name: 'a BGP pool that gets an L2Advertisement',
    initial: [LAN, buildBgpAdvertisement('b')],
    now: [LAN, buildL2Advertisement('all')],
    waits: true,
  },
  {
    name: 'a pool that one of two speakers has probed',
    speakers: [SPEAKER, { ...DONE, node: 'b' }],
    now: [LAN],
    waits: false,
  },
  { name: 'a pool that existed when the controller became leader', initial: [LAN], now: [LAN], waits: false },
  { name: 'a pool that is announced only by BGP', now: [LAN, buildBgpAdvertisement('b')], waits: false },
  {
    name: 'a pool outside the probed networks',
    now: [buildPoolObject('far', ['203.0.113.0/24']), buildL2Advertisement('all')],
    waits: false,
  },
  { name: 'a new pool while no speaker probes', speakers: [], now: [LAN, buildL2Advertisement('all')], waits: false },
  { name: 'a speaker whose Node is gone', speakers: [{ ...SPEAKER, node: 'gone' }], now: [LAN], waits: false },
]
for (const { name, speakers = [SPEAKER], initial = [], now, waits } of CASES) {
  test(`before allocating addresses, the controller ${waits ? 'waits' : 'does not wait'} for the speakers to probe ${name}`, () => {
    assert.deepEqual(createWaiter(speakers, initial).update(now), waits ? ['lan'] : [])
  })
}

test('the controller stops waiting for ARP/NDP probes of a pool within a second, even if the pool changes again meanwhile', async () => {
  const { clock, timeouts, update } = createWaiter([SPEAKER], [])
  assert.ok(MAX_NEW_POOL_PROBE_WAIT_MS < 1000)
  update([LAN])
  await clock.advance(MAX_NEW_POOL_PROBE_WAIT_MS - 1)
  assert.deepEqual(update([LARGER, buildL2Advertisement('all')]), ['lan'])
  await clock.advance(1)
  assert.equal(timeouts.count, 1)
  assert.deepEqual(update([LARGER, buildL2Advertisement('all')]), [])
})
