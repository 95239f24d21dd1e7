// SPDX-License-Identifier: Apache-2.0
/**
 * Tests that a compromised cluster `evil` cannot redirect traffic by putting hostile values into any field of its
 * GlobalServices.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as fc from 'fast-check'
import { core } from '../../../test/model/objects.ts'
import { ADDRESSES, buildGlobalService, SimFleet, ZONE } from '../../../test/sim/fleet-controllers.ts'
import { ipOf } from '../../fleet/report.ts'
import { MAX_REMOTE_LABELS } from '../../fleet/zone-builder.ts'
import { formatIp } from '../../lib/ip.ts'
import { createLog } from '../../lib/log.ts'
import { parseCidr } from '../../lib/prefix.ts'
import { dnsSetupOf } from './publishers.ts'

/** The only address that `evil` is allowed to report. */
const ALLOWED = '198.51.100.7'
const ALLOWLIST = {
  services: [parseCidr(`${ALLOWED}/32`)].flatMap((value) => (value ? { name: 'evil', value } : [])),
  nodes: [],
}
/** The local cluster `a` has only the first GlobalService. The honest cluster `b` has the first two. */
const [OURS, ONLY_IN_B, ONLY_IN_EVIL] = ['default/shop', 'default/wiki', 'bank/shop']
const OUR_SPEC = {
  hostnames: [`shop.${ZONE}`, `*.apps.${ZONE}`, `www.eu.${ZONE}`],
  policy: 'failover',
  clusters: [{ name: 'a' }, { name: 'evil' }, { name: 'b' }],
  healthCheck: { http: { path: '/ours' } },
}

/** Mixes junk values into a generator. They are rare, because a single one makes the whole spec invalid. */
function hostile<T>(valid: fc.Arbitrary<T>): fc.Arbitrary<unknown> {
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
const oneOf = (...values: readonly unknown[]) => hostile(fc.constantFrom(...values))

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
const hostname = oneOf(
  ...['shop', 'SHOP', 'wiki', 'new', '*', 'login.apps', '*.x.apps', 'eu', 'x.shop', 'ns-a', 'x.ns-a'].map(
    (name) => `${name}.${ZONE}`,
  ),
  `${`${'x'.repeat(58)}.`.repeat(4)}xx.${ZONE}`,
  ZONE,
  'example.org',
)

function buildObjects(address: string): fc.Arbitrary<{ key: string; spec: unknown; status: unknown }> {
  const anyAddress = oneOf(address, address, ALLOWED, 'metadata.google.internal', '0x7f.1', '2130706433')
  const http = fc.record({
    path: oneOf('/admin/delete'),
    host: oneOf('internal'),
    port: oneOf(22),
    scheme: oneOf('HTTP', 'HTTPS'),
  })
  const common = {
    hostnames: hostile(fc.uniqueArray(hostname, { minLength: 1, maxLength: 3 })),
    ttl: oneOf('24h', '1s'),
    healthCheck: hostile(
      fc.record({ http, interval: oneOf('1s'), timeout: oneOf('1m'), passes: oneOf(1), fails: oneOf(100) }),
    ),
  }
  const names = fc.uniqueArray(clusterName, { minLength: 1 })
  const weighted = names.chain((all) =>
    fc.tuple(...all.map((name) => fc.record({ name: oneOf(name), weight: oneOf(0, 1000) }))),
  )
  const spec = fc.oneof(
    fc.record({ ...common, policy: oneOf('weighted'), clusters: weighted }),
    fc.record({ ...common, policy: oneOf('all'), address: oneOf(address) }),
    fc.record({
      ...common,
      policy: oneOf('failover'),
      address: oneOf(address, undefined),
      clusters: names.map((all) => all.map((name) => ({ name }))),
      strict: oneOf(false, false, true),
      failback: oneOf('manual', 'immediate'),
    }),
  )
  const member = (cluster: string) =>
    fc.record({
      cluster: oneOf(cluster),
      health: oneOf('Up', 'Up', 'Down'),
      addresses: hostile(fc.array(anyAddress, { minLength: 1, maxLength: 3 })),
      since: oneOf('2999-01-01'),
      code: oneOf(undefined, 'noQuorum'),
      message: oneOf('text'),
    })
  const status = fc.record({
    cluster: hostile(clusterName),
    traffic: hostile(clusterName),
    message: oneOf('text'),
    endpoints: oneOf(2),
    announces: oneOf(true),
    drained: oneOf(false),
    connected: oneOf(true),
    rank: oneOf(0),
    probeAt: hostile(
      fc.array(oneOf(`${address}:80`, `[${address}]:80`, `${ALLOWED}:22`, 'localhost:80'), { maxLength: 3 }),
    ),
    members: fc.tuple(...['evil', 'a', 'b', 'ghost'].map(member)),
  })
  return fc.record({ key: fc.constantFrom(OURS, ONLY_IN_B, ONLY_IN_EVIL, ONLY_IN_EVIL), spec, status })
}

async function start(): Promise<SimFleet> {
  const world = new SimFleet(['a', 'b', 'evil'], ALLOWLIST)
  const cidr = core('ServiceCIDR', 'kubernetes', { spec: { cidrs: ['10.96.0.0/16'] } })
  world.get('a').own.take([{ type: 'applied', object: cidr }], true)
  for (const name of ['a', 'b']) world.get(name).apply(OURS, OUR_SPEC)
  world.get('b').apply(ONLY_IN_B, { hostnames: [`wiki.${ZONE}`], healthCheck: { tcp: {} } })
  await world.settle()
  return world
}

function checkVictim(world: SimFleet): void {
  const victim = world.get('a')
  const permitted = new Set([ADDRESSES['a'], ADDRESSES['b'], ALLOWED])
  assert.deepEqual([...victim.published.keys()], [OURS], 'only the local spec may reach the balancer and ExternalDNS')
  const balanced = victim.published.get(OURS)?.targets.flatMap(({ ips }) => ips.map(formatIp)) ?? []
  for (const ip of balanced) assert.ok(permitted.has(ip), `the balancer sends clients to ${ip}`)
  for (const { check, places } of victim.probed.values()) {
    assert.deepEqual(check.probe, { type: 'http', path: '/ours', host: null, port: null })
    for (const ip of places.map(ipOf))
      assert.ok(ip && permitted.has(formatIp(ip)), `health checks go to ${places.join()}`)
  }
  for (const { name, type, ttlSeconds, contents } of victim.records) {
    const text = contents.filter((content) => !content.startsWith('NS ')).join(' ')
    if (text === '') continue
    assert.ok(['A', 'AAAA', 'LUA'].includes(type) && ttlSeconds <= 10, `${name} ${ttlSeconds} ${type}`)
    assert.match(name, /^(?=.{1,254}$)(?:\*\.)?(?:[-a-z\d]+\.)*lb\.example\.com\.$/)
    assert.notEqual(name, `ns-a.${ZONE}.`)
    for (const ip of text.match(/[\da-f]+(?:[.:]+[\da-f]+){2,}/g) ?? [])
      assert.ok(permitted.has(ip), `${name} resolves to ${ip}`)
  }
  for (const name of ['shop', 'login.apps', 'y.login.apps', 'y.x.apps', 'www.eu']) {
    assert.equal(victim.resolve(`${name}.${ZONE}`), ADDRESSES['a'], `${name} must resolve to the local cluster`)
  }
  assert.notEqual(victim.resolve(`eu.${ZONE}`), 'SERVFAIL', 'QNAME minimisation has to reach www.eu')
  assert.doesNotMatch(
    victim.resolve(`wiki.${ZONE}`),
    /^N/,
    'the hostname of cluster b must not get a negative response',
  )
}

test('the fleet controller sends no client or health check outside the allowlist, whatever a remote cluster writes', async () => {
  const objects = fc
    .constantFrom(...FORBIDDEN)
    .chain((address) => fc.array(buildObjects(address), { minLength: 1, maxLength: 4 }))
  const property = fc.asyncProperty(objects, async (written) => {
    const world = await start()
    for (const { key, spec, status } of written) {
      world.store('evil', key, buildGlobalService(key, spec, status))
      await world.settle()
      checkVictim(world)
    }
  })
  await fc.assert(property, { numRuns: 60, seed: 1 })
})

const SERVES = { cluster: 'evil', endpoints: 1, announces: true, traffic: 'evil' }
const serveAt = (address: string, cluster = 'evil') => ({
  ...SERVES,
  cluster,
  members: [{ cluster, health: 'Up', addresses: [address] }],
})

test('the fleet controller resolves a remote hostname only to allowed addresses, even if the remote spec.address is another', async () => {
  const world = await start()
  for (const [address, expected] of [
    [ALLOWED, ALLOWED],
    ['203.0.113.9', 'SERVFAIL'],
  ] as const) {
    world.store(
      'evil',
      ONLY_IN_EVIL,
      buildGlobalService(ONLY_IN_EVIL, { address, hostnames: [`new.${ZONE}`] }, serveAt(address)),
    )
    await world.settle()
    assert.equal(world.get('a').resolve(`new.${ZONE}`), expected)
  }
})

test('the fleet controller ignores an address that a remote cluster reports on behalf of another cluster', async () => {
  const world = await start()
  world.nameServers = ['a']
  const spec = { hostnames: [`new.${ZONE}`], clusters: [{ name: 'ghost' }] }
  world.store('evil', ONLY_IN_EVIL, buildGlobalService(ONLY_IN_EVIL, spec, serveAt('203.0.113.9', 'ghost')))
  await world.settle()
  assert.equal(world.get('a').resolve(`new.${ZONE}`), 'SERVFAIL')
})

test('the fleet controller returns SERVFAIL if remote clusters disagree on a hostname that is not defined locally', async () => {
  for (const key of [ONLY_IN_B, ONLY_IN_EVIL]) {
    const world = await start()
    assert.equal(world.get('a').resolve(`wiki.${ZONE}`), ADDRESSES['b'])
    const spec = { hostnames: [`wiki.${ZONE}`], clusters: [{ name: 'evil' }] }
    world.store('evil', key, buildGlobalService(key, spec, serveAt(ALLOWED)))
    await world.settle()
    assert.equal(world.get('a').resolve(`wiki.${ZONE}`), 'SERVFAIL')
  }
})

test('the fleet controller limits the number of DNS record sets that deeply nested remote hostnames add', async () => {
  const world = new SimFleet(['a', 'evil'])
  for (let index = 0; index < 200; index++) {
    const [key, hostnames] = [`bank/n${index}`, [`*.${ZONE}`, `${'x.'.repeat(100)}n${index}.${ZONE}`]]
    world.store('evil', key, buildGlobalService(key, { hostnames }, serveAt(ALLOWED)))
  }
  await world.settle()
  const { length } = world.get('a').records
  assert.ok(length > 1000 && length <= 2 * MAX_REMOTE_LABELS + 2, `${length} record sets`)
})

const listDeepHostnames = (at: number) =>
  Array.from({ length: 8 }, (_, one) => `${'x.'.repeat(100)}n${at}-${one}.${ZONE}`)

test("the fleet controller does not let a remote wildcard match another cluster's hostname that exceeded the storage limits", async () => {
  const spec = { clusters: [{ name: 'evil' }] }
  const status = { cluster: 'evil', traffic: 'evil', endpoints: 1, announces: true, rank: 0, connected: true }
  const members = [{ cluster: 'evil', health: 'Up', addresses: [ALLOWED] }]
  const many = Array.from({ length: 99 }, (_, at) => `number-${at}.${ZONE}`)
  for (const [floods, others] of [
    [Math.ceil(MAX_REMOTE_LABELS / 800), []],
    [0, many],
  ] as const) {
    const world = await start()
    const store = (key: string, hostnames: readonly string[]) =>
      world.store('evil', key, buildGlobalService(key, { ...spec, hostnames }, { ...status, members }))
    store(ONLY_IN_EVIL, [`*.${ZONE}`])
    await world.settle()
    assert.equal(world.get('a').resolve(`new.${ZONE}`), ALLOWED)
    for (let at = 0; at < floods; at++) store(`bank/flood-${at}`, listDeepHostnames(at))
    await world.settle()
    world.get('b').apply(OURS, { ...OUR_SPEC, hostnames: [`new.${ZONE}`, ...others] })
    await world.settle()
    assert.equal(world.get('a').resolve(`new.${ZONE}`), 'SERVFAIL')
  }
})

test('buildFleetDnsConfig applies the allowlist to the DNS server address of a joined cluster', () => {
  const flags = {
    'dns-zones': [ZONE],
    'dns-name-servers': [{ name: 'a', value: { family: 'ipv4', bits: 1n } }],
  } as const
  const listServers = (address: string) => {
    const others = { nameServers: new Map([['evil', address]]) }
    const setup = dnsSetupOf(flags, { others, borders: { ...ALLOWLIST, around: () => [] }, log: createLog('none') })
    return setup?.nameServers.map(({ cluster }) => cluster)
  }
  assert.deepEqual([listServers(ALLOWED), listServers('127.0.0.9')], [['a', 'evil'], ['a']])
})
