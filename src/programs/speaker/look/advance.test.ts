// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { holds, service } from '../../../../test/ipam/objects.ts'
import { bgp, l2, NAMESPACE, pool } from '../../../../test/model/objects.ts'
import { ETH0 } from '../../../../test/scenarios/peering-world.ts'
import { SimClock } from '../../../../test/sim/clock.ts'
import { sleep } from '../../../lib/clock.ts'
import type { KubeObject } from '../../../lib/object.ts'
import { draftModel } from '../../../model/load.ts'
import { EMPTY_SURROUNDING, MOST_STRANGERS } from '../../../model/network.ts'
import type { Known } from '../catalog.ts'
import { Advance, kept, MAX_ANSWERS_PER_MAC } from './advance.ts'
import { BURST_WINDOW_MS, MAX_BURST_PROBES, MAX_PROBES_PER_WINDOW } from './burst-planner.ts'

const LAN = { prefix: '192.0.2.0/24', gateways: ['192.0.2.1'] }
const MAC = '02:00:00:00:00:99'
const PROXY_MAC = '02:00:00:00:00:fe'
const NODE_MAC = '02:00:00:00:00:0b'
const from = (first: number, count: number) => Array.from({ length: count }, (_, at) => `192.0.2.${first + at}`)

type Setup = Readonly<{
  objects?: readonly KubeObject[]
  networks?: readonly Readonly<{ prefix: string }>[]
  /** Returns the MAC addresses that reply to a probe for the address. */
  answer?(ip: string): readonly string[]
  canProbe?: boolean
  /** Duration of a rate-limited probe. */
  probeMs?: number
}>

function rig(setup: Setup = {}) {
  const { networks = [LAN], answer = () => [], canProbe = true, probeMs = 1 } = setup
  const clock = new SimClock()
  let { model } = draftModel(setup.objects ?? [pool('lan', ['192.0.2.0/24']), l2('all')], { namespace: NAMESPACE })
  const services = new Map<string, Known>()
  const asked: string[] = []
  const burst: string[] = []
  const seen = { ...EMPTY_SURROUNDING }
  const send = async (ip: string, log: string[], delayMs: number) => {
    log.push(ip)
    await sleep(clock, delayMs)
    return answer(ip)
  }
  const advance = new Advance({
    node: 'a',
    model: () => model,
    services,
    networks: () => networks,
    listInterfaceAddresses: () => [],
    mayBurst: () => true,
    stations: {
      linkTo: () => ETH0,
      canProbe: () => canProbe,
      probe: (ip) => send(ip, asked, probeMs),
      probeAtOnce: (ip) => send(ip, burst, 100),
      findNode: (mac) => (mac === NODE_MAC ? 'b' : null),
    },
    tell: (surrounding) => void Object.assign(seen, surrounding),
    clock,
  })
  advance.start()
  const give = (address: string, ips = [address]) => {
    services.set(address, { service: service('s', holds(...ips)), uid: '', endpoints: [] })
    advance.planned(address)
  }
  const configure = (...objects: readonly KubeObject[]) => {
    model = draftModel(objects, { namespace: NAMESPACE }).model
    advance.configured()
  }
  const askedWithin = async (ms: number) => {
    await clock.advance(ms)
    return asked.splice(0)
  }
  return { give, configure, askedWithin, burst, seen }
}

test('FreeAddressScanner probes the next 8 free addresses, one more after an allocation, and all again after 5 minutes', async () => {
  const { give, askedWithin } = rig()
  assert.deepEqual(await askedWithin(1000), from(2, 8))
  give('192.0.2.2')
  assert.deepEqual(await askedWithin(1000), ['192.0.2.10'])
  assert.deepEqual(await askedWithin(290_000), [])
  assert.deepEqual(await askedWithin(12_000), from(3, 8))
})

test('FreeAddressScanner reports an address that replies, probes one more in its place, and clears it when the host disappears', async () => {
  const there = new Set(['192.0.2.3'])
  const { askedWithin, seen } = rig({ answer: (ip) => (there.has(ip) ? [MAC] : []) })
  assert.deepEqual(new Set(await askedWithin(1000)), new Set(from(2, 9)))
  assert.deepEqual(seen.strangers, [{ address: '192.0.2.3', mac: MAC }])
  there.clear()
  await askedWithin(302_000)
  assert.deepEqual(seen.strangers, [])
})

test('FreeAddressScanner keeps reporting an address when one reply is lost', async () => {
  let probes = 0
  const { askedWithin, seen } = rig({ answer: (ip) => (ip === '192.0.2.3' && ++probes !== 2 ? [MAC] : []) })
  await askedWithin(1000)
  assert.deepEqual([probes, seen.strangers.length], [3, 1])
})

test('FreeAddressScanner includes the node name when a cluster node replies for a free address', async () => {
  const { askedWithin, seen } = rig({ answer: (ip) => (ip === '192.0.2.2' ? [NODE_MAC] : []) })
  await askedWithin(1000)
  assert.deepEqual(seen.strangers, [{ address: '192.0.2.2', mac: NODE_MAC, node: 'b' }])
})

test("FreeAddressScanner ignores a node's late reply for the address of a deleted Service", async () => {
  let lateAnswers = 0
  const { give, askedWithin, seen } = rig({
    answer: (ip) => (ip === '192.0.2.2' && lateAnswers-- > 0 ? [NODE_MAC] : []),
  })
  give('192.0.2.2')
  await askedWithin(1000)
  lateAnswers = 1
  give('192.0.2.2', [])
  assert.deepEqual(await askedWithin(1000), ['192.0.2.2', '192.0.2.2'])
  assert.deepEqual(seen.strangers, [])
})

const ALLOCATION_RACES = [
  { name: 'during its probe', allocatedAtMs: 500 },
  { name: 'just after its probe', allocatedAtMs: 1300 },
]
for (const { name, allocatedAtMs } of ALLOCATION_RACES) {
  test(`FreeAddressScanner does not report an address that was allocated ${name} and then released`, async () => {
    // The node's reply for .3 is confirmed twice, which keeps the probe round running for 3 s.
    const answers: Record<string, readonly string[]> = {}
    const { give, configure, askedWithin, seen } = rig({ probeMs: 1000, answer: (ip) => answers[ip] ?? [] })
    await askedWithin(400)
    answers['192.0.2.2'] = [MAC]
    answers['192.0.2.3'] = [NODE_MAC]
    await askedWithin(allocatedAtMs - 400)
    give('192.0.2.2')
    await askedWithin(2400 - allocatedAtMs)
    answers['192.0.2.2'] = []
    give('192.0.2.2', [])
    configure(pool('renamed', ['192.0.2.0/24']), l2('all'))
    await askedWithin(400)
    assert.deepEqual(
      seen.strangers.filter(({ address }) => address === '192.0.2.2'),
      [],
    )
  })
}

test('FreeAddressScanner limits the reported replies of an ARP proxy and still reports a real host', async () => {
  const printer = `192.0.2.${MAX_ANSWERS_PER_MAC + 4}`
  const { askedWithin, seen } = rig({ answer: (ip) => (ip === printer ? [MAC, PROXY_MAC] : [PROXY_MAC]) })
  await askedWithin(1000)
  assert.equal(seen.strangers.length, MAX_ANSWERS_PER_MAC + 1)
  assert.equal(seen.strangers.find(({ address }) => address === printer)?.mac, MAC)
})

test('FreeAddressScanner limits the reported replies of a host that uses a new MAC address for each', async () => {
  const objects = [pool('lan', ['10.0.0.0/16']), l2('all')]
  const { askedWithin, seen } = rig({
    objects,
    networks: [{ prefix: '10.0.0.0/16' }],
    answer: (ip) => [`mac of ${ip}`],
  })
  assert.equal((await askedWithin(10_000)).length, MOST_STRANGERS + 8)
  assert.equal(seen.strangers.length, MOST_STRANGERS)
})

test('FreeAddressScanner probes two new pools in one burst during a rate-limited scan and reports them together', async () => {
  const old = pool('old', ['192.0.2.10-192.0.2.19'])
  const answer = (ip: string) => (ip === '192.0.2.200' ? [MAC] : [])
  const { configure, askedWithin, burst, seen } = rig({ objects: [old, l2('all')], answer, probeMs: 60_000 })
  await askedWithin(1000)
  assert.deepEqual(burst.splice(0), from(10, 10))
  configure(old, pool('x', ['192.0.2.100-192.0.2.199']), pool('y', ['192.0.2.200-192.0.2.250']), l2('all'))
  await askedWithin(150)
  assert.deepEqual([seen.probedPools.length, seen.strangers], [1, []])
  await askedWithin(100)
  assert.deepEqual(burst.toSorted(), [...from(100, MAX_BURST_PROBES / 2), ...from(200, MAX_BURST_PROBES / 2)])
  assert.deepEqual([seen.probedPools.length, seen.strangers], [3, [{ address: '192.0.2.200', mac: MAC }]])
})

test('FreeAddressScanner limits probe bursts when a pool changes repeatedly', async () => {
  const { configure, askedWithin, burst } = rig()
  for (let at = 0; at < BURST_WINDOW_MS / 500 - 1; at++) {
    configure(pool('lan', [`192.0.2.2-192.0.2.${100 + at}`]), l2('all'))
    await askedWithin(500)
  }
  assert.equal(burst.length, MAX_PROBES_PER_WINDOW)
})

const WITHOUT_PROBES = [
  {
    name: 'for a BGP-only pool',
    setup: { objects: [pool('lan', ['192.0.2.0/24']), bgp('all')] },
    probedNetworks: [LAN.prefix],
  },
  { name: 'if it is not the first speaker of the network', setup: { networks: [] }, probedNetworks: [] },
  { name: 'if probes are disabled or have no source address', setup: { canProbe: false }, probedNetworks: [] },
]
for (const { name, setup, probedNetworks } of WITHOUT_PROBES) {
  test(`FreeAddressScanner sends no probe and reports no pool as probed ${name}`, async () => {
    const { askedWithin, burst, seen } = rig(setup)
    assert.deepEqual([await askedWithin(600_000), burst, seen.probedPools], [[], [], []])
    assert.deepEqual(seen.probedNetworks, probedNetworks)
  })
}

test("cacheNodeSettings reads the node's routes at most twice a minute", async () => {
  const clock = new SimClock()
  let reads = 0
  const settings = kept(() => ++reads, clock)
  for (let second = 0; second < 60; second++) {
    settings()
    await clock.advance(1000)
  }
  assert.equal(reads, 2)
})
