// SPDX-License-Identifier: Apache-2.0
/**
 * Tests that a compromised cluster `evil` cannot redirect traffic by putting hostile values into any field of its
 * GlobalServices.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as fc from 'fast-check'
import { buildCoreObject } from '../../../../test/framework/builders/model/kube-objects.ts'
import {
  buildGlobalService,
  SIM_CLUSTER_ADDRESSES,
  SIM_DNS_ZONE,
  SimFleet,
} from '../../../../test/framework/fake/fleet-controllers.ts'
import { createLog } from '../../../lib/log.ts'
import { formatIp } from '../../../net/ip.ts'
import { parseCidr } from '../../../net/prefix.ts'
import { MAX_REMOTE_HOSTNAME_DNS_LABELS } from '../policy/dns-zone-builder.ts'
import { parseProbeAddressIp } from '../policy/global-service-status-codec.ts'
import { buildFleetDnsConfig } from './publish/create-publishers.ts'

/** The only address that `evil` is allowed to report. */
const ALLOWED = '198.51.100.7'
const ALLOWLIST = {
  services: [parseCidr(`${ALLOWED}/32`)].flatMap((value) => (value ? { name: 'evil', value } : [])),
  nodes: [],
}
/** The local cluster `a` has only the first GlobalService. The honest cluster `b` has the first two. */
const [LOCAL_KEY, ONLY_IN_B, ONLY_IN_EVIL] = ['default/shop', 'default/wiki', 'bank/shop']
const LOCAL_SPEC = {
  hostnames: [`shop.${SIM_DNS_ZONE}`, `*.apps.${SIM_DNS_ZONE}`, `www.eu.${SIM_DNS_ZONE}`],
  policy: 'failover',
  clusters: [{ name: 'a' }, { name: 'evil' }, { name: 'b' }],
  healthCheck: { http: { path: '/ours' } },
}

/** Mixes junk values into a generator. They are rare, because a single one makes the whole spec invalid. */
function withJunk<T>(valid: fc.Arbitrary<T>): fc.Arbitrary<unknown> {
  const junk = fc.constantFrom<unknown>(
    null,
    -1,
    1e99,
    '',
    "x') os.exit() --",
    'a\r\nb',
    [[]],
    { a: 1 },
    'x'.repeat(3000),
  )
  return fc.oneof({ weight: 40, arbitrary: valid }, { weight: 1, arbitrary: junk })
}
const pickWithJunk = (...values: readonly unknown[]) => withJunk(fc.constantFrom(...values))

const FORBIDDEN = [
  '127.0.0.9',
  '169.254.169.254',
  '10.96.0.1',
  '203.0.113.9',
  '::ffff:a9fe:a9fe',
  '64:ff9b::a60:1',
  'FD00:EC2::254',
]
const clusterName = fc.constantFrom('evil', 'evil', 'a', 'b', 'ghost')
const hostname = pickWithJunk(
  ...['shop', 'SHOP', 'wiki', 'new', '*', 'login.apps', '*.x.apps', 'eu', 'x.shop', 'ns-a', 'x.ns-a'].map(
    (name) => `${name}.${SIM_DNS_ZONE}`,
  ),
  `${`${'x'.repeat(58)}.`.repeat(4)}xx.${SIM_DNS_ZONE}`,
  SIM_DNS_ZONE,
  'example.org',
)

function buildObjects(address: string): fc.Arbitrary<{ key: string; spec: unknown; status: unknown }> {
  const anyAddress = pickWithJunk(address, address, ALLOWED, 'metadata.google.internal', '0x7f.1', '2130706433')
  const http = fc.record({
    path: pickWithJunk('/admin/delete'),
    host: pickWithJunk('internal'),
    port: pickWithJunk(22),
    scheme: pickWithJunk('HTTP', 'HTTPS'),
  })
  const common = {
    hostnames: withJunk(fc.uniqueArray(hostname, { minLength: 1, maxLength: 3 })),
    ttl: pickWithJunk('24h', '1s'),
    healthCheck: withJunk(
      fc.record({
        http,
        interval: pickWithJunk('1s'),
        timeout: pickWithJunk('1m'),
        successThreshold: pickWithJunk(1),
        failureThreshold: pickWithJunk(100),
      }),
    ),
  }
  const names = fc.uniqueArray(clusterName, { minLength: 1 })
  const weighted = names.chain((all) =>
    fc.tuple(...all.map((name) => fc.record({ name: pickWithJunk(name), weight: pickWithJunk(0, 1000) }))),
  )
  const spec = fc.oneof(
    fc.record({ ...common, policy: pickWithJunk('weighted'), clusters: weighted }),
    fc.record({ ...common, policy: pickWithJunk('all'), address: pickWithJunk(address) }),
    fc.record({
      ...common,
      policy: pickWithJunk('failover'),
      address: pickWithJunk(address, undefined),
      clusters: names.map((all) => all.map((name) => ({ name }))),
    }),
  )
  const member = (cluster: string) =>
    fc.record({
      cluster: pickWithJunk(cluster),
      health: pickWithJunk('Up', 'Up', 'Down'),
      addresses: withJunk(fc.array(anyAddress, { minLength: 1, maxLength: 3 })),
      since: pickWithJunk('2999-01-01'),
      code: pickWithJunk(undefined, 'memberNotAnnounced'),
      message: pickWithJunk('text'),
    })
  const status = fc.record({
    cluster: withJunk(clusterName),
    traffic: withJunk(clusterName),
    message: pickWithJunk('text'),
    endpoints: pickWithJunk(2),
    announces: pickWithJunk(true),
    drained: pickWithJunk(false),
    connected: pickWithJunk(true),
    rank: pickWithJunk(0),
    probeAt: withJunk(
      fc.array(pickWithJunk(`${address}:80`, `[${address}]:80`, `${ALLOWED}:22`, 'localhost:80'), { maxLength: 3 }),
    ),
    members: fc.tuple(...['evil', 'a', 'b', 'ghost'].map(member)),
  })
  return fc.record({ key: fc.constantFrom(LOCAL_KEY, ONLY_IN_B, ONLY_IN_EVIL, ONLY_IN_EVIL), spec, status })
}

async function start(): Promise<SimFleet> {
  const fleet = new SimFleet(['a', 'b', 'evil'], ALLOWLIST)
  const cidr = buildCoreObject('ServiceCIDR', 'kubernetes', { spec: { cidrs: ['10.96.0.0/16'] } })
  fleet.get('a').localCluster.applyEvents([{ type: 'applied', object: cidr }], true)
  for (const name of ['a', 'b']) fleet.get(name).apply(LOCAL_KEY, LOCAL_SPEC)
  fleet.get('b').apply(ONLY_IN_B, { hostnames: [`wiki.${SIM_DNS_ZONE}`], healthCheck: { tcp: {} } })
  await fleet.settle()
  return fleet
}

function checkVictim(fleet: SimFleet): void {
  const victim = fleet.get('a')
  const permitted = new Set([SIM_CLUSTER_ADDRESSES['a'], SIM_CLUSTER_ADDRESSES['b'], ALLOWED])
  assert.deepEqual(
    [...victim.published.keys()],
    [LOCAL_KEY],
    'only the local spec may reach the balancer and ExternalDNS',
  )
  const balanced = victim.published.get(LOCAL_KEY)?.targets.flatMap(({ ips }) => ips.map(formatIp)) ?? []
  for (const ip of balanced) assert.ok(permitted.has(ip), `the balancer sends clients to ${ip}`)
  for (const { check, probeAddresses } of victim.probed.values()) {
    assert.deepEqual(check.probe, { type: 'http', path: '/ours', host: null, port: null })
    for (const ip of probeAddresses.map(parseProbeAddressIp)) {
      assert.ok(ip && permitted.has(formatIp(ip)), `health checks go to ${probeAddresses.join()}`)
    }
  }
  for (const { name, type, ttlSeconds, contents } of victim.records) {
    const text = contents.filter((content) => !content.startsWith('NS ')).join(' ')
    if (text === '') continue
    assert.ok(['A', 'AAAA', 'LUA'].includes(type) && ttlSeconds <= 10, `${name} ${ttlSeconds} ${type}`)
    assert.match(name, /^(?=.{1,254}$)(?:\*\.)?(?:[-a-z\d]+\.)*lb\.example\.com\.$/)
    assert.notEqual(name, `ns-a.${SIM_DNS_ZONE}.`)
    for (const ip of text.match(/[\da-f]+(?:[.:]+[\da-f]+){2,}/g) ?? []) {
      assert.ok(permitted.has(ip), `${name} resolves to ${ip}`)
    }
  }
  for (const name of ['shop', 'login.apps', 'y.login.apps', 'y.x.apps', 'www.eu']) {
    assert.equal(
      victim.resolve(`${name}.${SIM_DNS_ZONE}`),
      SIM_CLUSTER_ADDRESSES['a'],
      `${name} must resolve to the local cluster`,
    )
  }
  assert.notEqual(victim.resolve(`eu.${SIM_DNS_ZONE}`), 'SERVFAIL', 'QNAME minimisation has to reach www.eu')
  assert.doesNotMatch(
    victim.resolve(`wiki.${SIM_DNS_ZONE}`),
    /^N/,
    'the hostname of cluster b must not get a negative response',
  )
}

test('the fleet controller sends no client or health check outside the allowlist, whatever a remote cluster writes', async () => {
  const objects = fc
    .constantFrom(...FORBIDDEN)
    .chain((address) => fc.array(buildObjects(address), { minLength: 1, maxLength: 4 }))
  const property = fc.property(objects, async (written) => {
    const fleet = await start()
    for (const { key, spec, status } of written) {
      fleet.store('evil', key, buildGlobalService(key, spec, status))
      await fleet.settle()
      checkVictim(fleet)
    }
  })
  await fc.assert(property, { numRuns: 60, seed: 1 })
})

const SERVES = { cluster: 'evil', endpoints: 1, announces: true, traffic: 'evil' }
const buildServingStatus = (address: string, cluster = 'evil') => ({
  ...SERVES,
  cluster,
  members: [{ cluster, health: 'Up', addresses: [address] }],
})

test("the fleet controller resolves a remote cluster's hostname only to allowed addresses, even if its spec.address is not allowed", async () => {
  const fleet = await start()
  for (const { address, expected } of [
    { address: ALLOWED, expected: ALLOWED },
    { address: '203.0.113.9', expected: 'SERVFAIL' },
  ] as const) {
    fleet.store(
      'evil',
      ONLY_IN_EVIL,
      buildGlobalService(ONLY_IN_EVIL, { address, hostnames: [`new.${SIM_DNS_ZONE}`] }, buildServingStatus(address)),
    )
    await fleet.settle()
    assert.equal(fleet.get('a').resolve(`new.${SIM_DNS_ZONE}`), expected)
  }
})

test('the fleet controller ignores an address that a remote cluster reports on behalf of another cluster', async () => {
  const fleet = await start()
  fleet.nameServers = ['a']
  const spec = { hostnames: [`new.${SIM_DNS_ZONE}`], clusters: [{ name: 'ghost' }] }
  fleet.store('evil', ONLY_IN_EVIL, buildGlobalService(ONLY_IN_EVIL, spec, buildServingStatus('203.0.113.9', 'ghost')))
  await fleet.settle()
  assert.equal(fleet.get('a').resolve(`new.${SIM_DNS_ZONE}`), 'SERVFAIL')
})

test('the fleet controller returns SERVFAIL if remote clusters disagree on a hostname that is not defined locally', async () => {
  for (const key of [ONLY_IN_B, ONLY_IN_EVIL]) {
    const fleet = await start()
    assert.equal(fleet.get('a').resolve(`wiki.${SIM_DNS_ZONE}`), SIM_CLUSTER_ADDRESSES['b'])
    const spec = { hostnames: [`wiki.${SIM_DNS_ZONE}`], clusters: [{ name: 'evil' }] }
    fleet.store('evil', key, buildGlobalService(key, spec, buildServingStatus(ALLOWED)))
    await fleet.settle()
    assert.equal(fleet.get('a').resolve(`wiki.${SIM_DNS_ZONE}`), 'SERVFAIL')
  }
})

test('the fleet controller limits the number of DNS record sets that deeply nested remote hostnames add', async () => {
  const fleet = new SimFleet(['a', 'evil'])
  for (let index = 0; index < 200; index++) {
    const [key, hostnames] = [`bank/n${index}`, [`*.${SIM_DNS_ZONE}`, `${'x.'.repeat(100)}n${index}.${SIM_DNS_ZONE}`]]
    fleet.store('evil', key, buildGlobalService(key, { hostnames }, buildServingStatus(ALLOWED)))
  }
  await fleet.settle()
  const { length } = fleet.get('a').records
  assert.ok(length > 1000 && length <= 2 * MAX_REMOTE_HOSTNAME_DNS_LABELS + 2, `${length} record sets`)
})

const listDeepHostnames = (index: number) =>
  Array.from({ length: 8 }, (_, one) => `${'x.'.repeat(100)}n${index}-${one}.${SIM_DNS_ZONE}`)

test("the fleet controller does not let a remote wildcard hostname match another cluster's hostname that was dropped by size limits", async () => {
  const spec = { clusters: [{ name: 'evil' }] }
  const status = { cluster: 'evil', traffic: 'evil', endpoints: 1, announces: true, rank: 0, connected: true }
  const members = [{ cluster: 'evil', health: 'Up', addresses: [ALLOWED] }]
  const many = Array.from({ length: 99 }, (_, index) => `number-${index}.${SIM_DNS_ZONE}`)

  for (const { floods, others } of [
    { floods: Math.ceil(MAX_REMOTE_HOSTNAME_DNS_LABELS / 800), others: [] },
    { floods: 0, others: many },
  ] as const) {
    const fleet = await start()
    const store = (key: string, hostnames: readonly string[]) =>
      fleet.store('evil', key, buildGlobalService(key, { ...spec, hostnames }, { ...status, members }))

    store(ONLY_IN_EVIL, [`*.${SIM_DNS_ZONE}`])
    await fleet.settle()
    assert.equal(fleet.get('a').resolve(`new.${SIM_DNS_ZONE}`), ALLOWED)

    for (let index = 0; index < floods; index++) store(`bank/flood-${index}`, listDeepHostnames(index))
    await fleet.settle()

    fleet.get('b').apply(LOCAL_KEY, { ...LOCAL_SPEC, hostnames: [`new.${SIM_DNS_ZONE}`, ...others] })
    await fleet.settle()
    assert.equal(fleet.get('a').resolve(`new.${SIM_DNS_ZONE}`), 'SERVFAIL')
  }
})

test('the fleet controller applies its address allowlist to the DNS server address of a cluster that has joined the fleet', () => {
  const flags = {
    'dns-zones': [SIM_DNS_ZONE],
    'dns-name-servers': [{ name: 'a', value: { family: 'ipv4', bits: 1n } }],
  } as const
  const listServers = (address: string) => {
    const others = { nameServers: new Map([['evil', address]]) }
    const setup = buildFleetDnsConfig(flags, {
      remotes: others,
      allowlist: { ...ALLOWLIST, findProtectedNetworks: () => [] },
      log: createLog('none'),
    })
    return setup?.nameServers.map(({ cluster }) => cluster)
  }
  assert.deepEqual([listServers(ALLOWED), listServers('127.0.0.9')], [['a', 'evil'], ['a']])
})
