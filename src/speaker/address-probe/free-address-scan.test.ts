// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { buildService, withIngressIps } from '../../../test/framework/builders/ipam/parsed-objects.ts'
import {
  buildBgpAdvertisement,
  buildL2Advertisement,
  buildPoolObject,
  NAMESPACE,
} from '../../../test/framework/builders/model/kube-objects.ts'
import { SimClock } from '../../../test/framework/fake/clock.ts'
import { ETH0 } from '../../../test/framework/fake/peering-fixture.ts'
import { sleep } from '../../lib/clock.ts'
import type { KubeObject } from '../../lib/kube-object.ts'
import { loadConfig } from '../../model/config/load-config.ts'
import { EMPTY_NODE_NETWORK_INFO, MAX_REPORTED_EXTERNAL_HOSTS } from '../../model/node/node-network.ts'
import type { CachedService } from '../service-cache.ts'
import { FreeAddressScanner, MAX_REPORTED_ADDRESSES_PER_MAC, memoizeWithExpiry } from './free-address-scan.ts'
import {
  MAX_PROBES_PER_BURST,
  MAX_PROBES_PER_WINDOW,
  PROBE_BURST_RATE_WINDOW_MS,
} from './new-pool-probe-burst-planner.ts'

const LAN = { prefix: '192.0.2.0/24', gateways: ['192.0.2.1'] }
const MAC = '02:00:00:00:00:99'
const PROXY_MAC = '02:00:00:00:00:fe'
const NODE_MAC = '02:00:00:00:00:0b'
const listAddresses = (first: number, count: number) =>
  Array.from({ length: count }, (_, at) => `192.0.2.${first + at}`)

type FixtureOptions = Readonly<{
  objects?: readonly KubeObject[]
  networks?: readonly Readonly<{ prefix: string }>[]
  /** Returns the MAC addresses that reply to a probe for the address. */
  reply?(ip: string): readonly string[]
  canProbe?: boolean
  /** Duration of a rate-limited probe. */
  probeMs?: number
}>

function createFixture(options: FixtureOptions = {}) {
  const { networks = [LAN], reply = () => [], canProbe = true, probeMs = 1 } = options
  const clock = new SimClock()
  let { model } = loadConfig(
    options.objects ?? [buildPoolObject('lan', ['192.0.2.0/24']), buildL2Advertisement('all')],
    { namespace: NAMESPACE },
  )
  const services = new Map<string, CachedService>()
  const probed: string[] = []
  const burst: string[] = []
  const report = { ...EMPTY_NODE_NETWORK_INFO }
  const send = async (ip: string, log: string[], delayMs: number) => {
    log.push(ip)
    await sleep(clock, delayMs)
    return reply(ip)
  }
  const scanner = new FreeAddressScanner({
    node: 'a',
    model: () => model,
    services,
    networks: () => networks,
    listInterfaceAddresses: () => [],
    mayBurst: () => true,
    macResolver: {
      findLink: () => ETH0,
      canProbe: () => canProbe,
      probe: (ip) => send(ip, probed, probeMs),
      probeImmediately: (ip) => send(ip, burst, 100),
      findNode: (mac) => (mac === NODE_MAC ? 'b' : null),
    },
    report: (networkInfo) => void Object.assign(report, networkInfo),
    clock,
  })
  scanner.start()
  const allocate = (address: string, ips = [address]) => {
    services.set(address, { service: buildService('s', withIngressIps(...ips)), uid: '', endpoints: [] })
    scanner.onServicePlanned(address)
  }
  const configure = (...objects: readonly KubeObject[]) => {
    model = loadConfig(objects, { namespace: NAMESPACE }).model
    scanner.onConfigChange()
  }
  const collectProbes = async (ms: number) => {
    await clock.advance(ms)
    return probed.splice(0)
  }
  return { allocate, configure, collectProbes, burst, report }
}

test('FreeAddressScanner probes the next 8 free addresses, one more after an allocation, and all again after 5 minutes', async () => {
  const { allocate, collectProbes } = createFixture()
  assert.deepEqual(await collectProbes(1000), listAddresses(2, 8))
  allocate('192.0.2.2')
  assert.deepEqual(await collectProbes(1000), ['192.0.2.10'])
  assert.deepEqual(await collectProbes(290_000), [])
  assert.deepEqual(await collectProbes(12_000), listAddresses(3, 8))
})

test('FreeAddressScanner reports an address that replies, probes one more in its place, and clears it when the host disappears', async () => {
  const hosts = new Set(['192.0.2.3'])
  const { collectProbes, report } = createFixture({ reply: (ip) => (hosts.has(ip) ? [MAC] : []) })
  assert.deepEqual(new Set(await collectProbes(1000)), new Set(listAddresses(2, 9)))
  assert.deepEqual(report.externalHosts, [{ address: '192.0.2.3', mac: MAC }])
  hosts.clear()
  await collectProbes(302_000)
  assert.deepEqual(report.externalHosts, [])
})

test('FreeAddressScanner keeps reporting a free pool address as in use when a single ARP/NDP reply is lost', async () => {
  let probes = 0
  const { collectProbes, report } = createFixture({
    reply: (ip) => (ip === '192.0.2.3' && ++probes !== 2 ? [MAC] : []),
  })
  await collectProbes(1000)
  assert.deepEqual([probes, report.externalHosts.length], [3, 1])
})

test('FreeAddressScanner includes the node name when a cluster node replies for a free address', async () => {
  const { collectProbes, report } = createFixture({ reply: (ip) => (ip === '192.0.2.2' ? [NODE_MAC] : []) })
  await collectProbes(1000)
  assert.deepEqual(report.externalHosts, [{ address: '192.0.2.2', mac: NODE_MAC, node: 'b' }])
})

test("FreeAddressScanner ignores a node's late reply for the address of a deleted Service", async () => {
  let lateReplies = 0
  const { allocate, collectProbes, report } = createFixture({
    reply: (ip) => (ip === '192.0.2.2' && lateReplies-- > 0 ? [NODE_MAC] : []),
  })
  allocate('192.0.2.2')
  await collectProbes(1000)
  lateReplies = 1
  allocate('192.0.2.2', [])
  assert.deepEqual(await collectProbes(1000), ['192.0.2.2', '192.0.2.2'])
  assert.deepEqual(report.externalHosts, [])
})

const ALLOCATION_RACES = [
  { name: 'during its probe', allocatedAtMs: 500 },
  { name: 'just after its probe', allocatedAtMs: 1300 },
]
for (const { name, allocatedAtMs } of ALLOCATION_RACES) {
  test(`FreeAddressScanner does not report an address that was allocated ${name} and then released`, async () => {
    // The node's reply for .3 is confirmed twice, which keeps the probe round running for 3 s.
    const replies: Record<string, readonly string[]> = {}
    const { allocate, configure, collectProbes, report } = createFixture({
      probeMs: 1000,
      reply: (ip) => replies[ip] ?? [],
    })
    await collectProbes(400)

    replies['192.0.2.2'] = [MAC]
    replies['192.0.2.3'] = [NODE_MAC]
    await collectProbes(allocatedAtMs - 400)
    allocate('192.0.2.2')
    await collectProbes(2400 - allocatedAtMs)

    // Release the address while the round is still running.
    replies['192.0.2.2'] = []
    allocate('192.0.2.2', [])
    configure(buildPoolObject('renamed', ['192.0.2.0/24']), buildL2Advertisement('all'))
    await collectProbes(400)

    assert.deepEqual(
      report.externalHosts.filter(({ address }) => address === '192.0.2.2'),
      [],
    )
  })
}

test('FreeAddressScanner limits the reported replies of an ARP proxy and still reports a real host', async () => {
  const printer = `192.0.2.${MAX_REPORTED_ADDRESSES_PER_MAC + 4}`
  const { collectProbes, report } = createFixture({ reply: (ip) => (ip === printer ? [MAC, PROXY_MAC] : [PROXY_MAC]) })
  await collectProbes(1000)
  assert.equal(report.externalHosts.length, MAX_REPORTED_ADDRESSES_PER_MAC + 1)
  assert.equal(report.externalHosts.find(({ address }) => address === printer)?.mac, MAC)
})

test('FreeAddressScanner limits the reported replies of a host that uses a new MAC address for each', async () => {
  const objects = [buildPoolObject('lan', ['10.0.0.0/16']), buildL2Advertisement('all')]
  const { collectProbes, report } = createFixture({
    objects,
    networks: [{ prefix: '10.0.0.0/16' }],
    reply: (ip) => [`mac of ${ip}`],
  })
  assert.equal((await collectProbes(10_000)).length, MAX_REPORTED_EXTERNAL_HOSTS + 8)
  assert.equal(report.externalHosts.length, MAX_REPORTED_EXTERNAL_HOSTS)
})

test('FreeAddressScanner probes two new pools in one burst during a rate-limited scan and reports them together', async () => {
  const old = buildPoolObject('old', ['192.0.2.10-192.0.2.19'])
  const reply = (ip: string) => (ip === '192.0.2.200' ? [MAC] : [])
  const { configure, collectProbes, burst, report } = createFixture({
    objects: [old, buildL2Advertisement('all')],
    reply,
    probeMs: 60_000,
  })

  await collectProbes(1000)
  assert.deepEqual(burst.splice(0), listAddresses(10, 10))

  configure(
    old,
    buildPoolObject('x', ['192.0.2.100-192.0.2.199']),
    buildPoolObject('y', ['192.0.2.200-192.0.2.250']),
    buildL2Advertisement('all'),
  )
  await collectProbes(150)
  assert.deepEqual([report.probedPools.length, report.externalHosts], [1, []])

  await collectProbes(100)
  assert.deepEqual(burst.toSorted(), [
    ...listAddresses(100, MAX_PROBES_PER_BURST / 2),
    ...listAddresses(200, MAX_PROBES_PER_BURST / 2),
  ])
  assert.deepEqual([report.probedPools.length, report.externalHosts], [3, [{ address: '192.0.2.200', mac: MAC }]])
})

test('FreeAddressScanner limits its bursts of ARP/NDP probes when a pool changes repeatedly', async () => {
  const { configure, collectProbes, burst } = createFixture()
  for (let at = 0; at < PROBE_BURST_RATE_WINDOW_MS / 500 - 1; at++) {
    configure(buildPoolObject('lan', [`192.0.2.2-192.0.2.${100 + at}`]), buildL2Advertisement('all'))
    await collectProbes(500)
  }
  assert.equal(burst.length, MAX_PROBES_PER_WINDOW)
})

const WITHOUT_PROBES = [
  {
    name: 'for a BGP-only pool',
    options: { objects: [buildPoolObject('lan', ['192.0.2.0/24']), buildBgpAdvertisement('all')] },
    probedNetworks: [LAN.prefix],
  },
  { name: 'if it is not the first speaker of the network', options: { networks: [] }, probedNetworks: [] },
  { name: 'if probes are disabled or have no source address', options: { canProbe: false }, probedNetworks: [] },
]
for (const { name, options, probedNetworks } of WITHOUT_PROBES) {
  test(`FreeAddressScanner sends no probe and reports no pool as probed ${name}`, async () => {
    const { collectProbes, burst, report } = createFixture(options)
    assert.deepEqual([await collectProbes(600_000), burst, report.probedPools], [[], [], []])
    assert.deepEqual(report.probedNetworks, probedNetworks)
  })
}

test("memoizeWithExpiry reads the node's routes at most twice a minute", async () => {
  const clock = new SimClock()
  let reads = 0
  const settings = memoizeWithExpiry(() => ++reads, clock)
  for (let second = 0; second < 60; second++) {
    settings()
    await clock.advance(1000)
  }
  assert.equal(reads, 2)
})

const NAME_SERVER_CASES = [
  {
    name: 'probes a name server whose pool has no other address',
    addresses: '192.0.2.53/32',
    expected: ['192.0.2.53'],
  },
  { name: 'does not probe a name server in an ordinary pool', addresses: '192.0.2.52/31', expected: ['192.0.2.52'] },
]
for (const { name, addresses, expected } of NAME_SERVER_CASES) {
  test(`FreeAddressScanner ${name}`, async () => {
    const network = { ...LAN, nameServers: ['192.0.2.53'] }
    const objects = [buildPoolObject('dns', [addresses]), buildL2Advertisement('all')]
    const { collectProbes, report } = createFixture({ objects, networks: [network], reply: () => [MAC] })
    await collectProbes(1000)
    assert.deepEqual(
      report.externalHosts.map(({ address }) => address),
      expected,
    )
  })
}
