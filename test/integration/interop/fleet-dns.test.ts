// SPDX-License-Identifier: Apache-2.0
/** Tests the DNS records of GlobalServices as dig, drill and a recursive resolver see them. */
import '../../framework/netns/enter-sandbox.ts'
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { Resolver } from 'node:dns/promises'
import { cpSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { before, test } from 'node:test'
import type { PowerDnsPublisher } from '../../../src/features/fleet/fleet-controller/publish/powerdns-publisher.ts'
import { buildSoaRecord, buildZoneContent } from '../../../src/features/fleet/policy/dns-zone-records.ts'
import { formatCoreDnsForwardBlock } from '../../../src/features/fleet/policy/name-servers.ts'
import { sleep, systemClock } from '../../../src/lib/clock.ts'
import { parseIp } from '../../../src/net/ip.ts'
import { createStaticServerPods, mountControlKeys } from '../../framework/netns/control-port.ts'
import { LoggedProcess } from '../../framework/netns/logged-process.ts'
import { pollUntil } from '../../framework/netns/poll.ts'
import { run } from '../../framework/netns/run-command.ts'
import { assertControlPortRequiresFleetKey } from './control-port-assertions.ts'
import {
  DNS_CONFIG,
  evaluateGlobalService,
  FleetDnsFixture,
  RESOLVER_ADDRESS,
  runDig,
  ZONE,
} from './fleet-dns-fixture.ts'

const KEY = 'default/shop'
const NAME = `shop.${ZONE}`
const WEIGHTS = { a: 70, b: 20, c: 10 }
const SHOP = { hostname: NAME, weights: WEIGHTS }
const CLUSTERS = new Map([
  ['192.0.2.10', 'a'],
  ['192.0.2.60', 'b'],
  ['192.0.2.110', 'c'],
])
const QUERY_COUNT = 10_000
/** Factor by which the publisher's clock is sped up in tests that would otherwise wait for seconds. */
const CLOCK_SPEEDUP = 20

const fixture = await FleetDnsFixture.create()
const otherKeys = await mountControlKeys(join(fixture.directory, 'other-keys'))
let publisher: PowerDnsPublisher

before(async () => {
  await fixture.startResolver()
  publisher = fixture.createPublisher()
})

/** Waits until the DNS server at `at` returns exactly these records. */
async function waitForRecords(at: string, type: string, ...lines: readonly string[]): Promise<void> {
  let results: readonly string[] = []
  const condition = async () => {
    results = await runDig({ at, name: NAME, type })
    return results.join('\n') === lines.join('\n') || undefined
  }
  await pollUntil(condition, () => `${NAME} ${type} is ${results.join('\n') || 'nothing'}, and not ${lines.join('\n')}`)
}

/** Waits until the GlobalService has a problem with the given code, or none for undefined, and returns its message. */
async function waitForProblem(source: PowerDnsPublisher, code: string | undefined): Promise<string> {
  const condition = () => (source.getProblem(KEY)?.code === code ? (source.getProblem(KEY)?.message ?? '') : undefined)
  return await pollUntil(condition, () => `the problem is ${source.getProblem(KEY)?.message}, and not ${code}`, 10_000)
}

/** Queries the name and returns the response code, such as NXDOMAIN. */
async function queryStatus(name = NAME): Promise<string | undefined> {
  const printed = await run(['dig', `@${fixture.serverAddress}`, name, '+noall', '+comments', '+tries=1', '+time=2'])
  return / status: (\w+)/.exec(printed)?.[1]
}

test('a new fleet DNS server returns REFUSED until the GlobalServices are synced, even if there are none', async () => {
  await sleep(systemClock, 500)
  assert.equal(await queryStatus(), 'REFUSED')
  publisher.onSyncComplete()
  await pollUntil(
    async () => (await queryStatus()) === 'NXDOMAIN' || undefined,
    () => `there is no zone ${ZONE}`,
  )
})

test("fleet DNS returns the addresses of the only serving cluster with the GlobalService's TTL", async () => {
  publisher.publish(KEY, evaluateGlobalService({ ...SHOP, ttlSeconds: 30 }, 'b', 'c'))
  await waitForRecords(fixture.serverAddress, 'A', `${NAME}. 30 IN A 192.0.2.10`)
  await waitForRecords(fixture.serverAddress, 'AAAA', `${NAME}. 30 IN AAAA 2001:db8::a`)
  const printed = await run(['drill', '-Q', NAME, 'AAAA', `@${fixture.serverAddress}`])
  assert.equal(printed.trim(), '2001:db8::a')
})

test('fleet DNS returns NXDOMAIN for an unknown name only while every cluster is readable', async () => {
  const condition = async (expected: string) => {
    publisher.onSyncComplete()
    const results = await Promise.all([`other.${ZONE}`, `x.${NAME}`].map((name) => queryStatus(name)))
    return results.every((entry) => entry === expected) || undefined
  }
  fixture.unreadableClusters.add('a')
  await pollUntil(
    () => condition('SERVFAIL'),
    () => 'an unknown name does not return SERVFAIL',
  )
  assert.equal(await queryStatus(), 'NOERROR')
  fixture.unreadableClusters.clear()
  await pollUntil(
    () => condition('NXDOMAIN'),
    () => 'an unknown name does not return NXDOMAIN',
  )
})

test("a recursive resolver follows the delegation to the fleet's DNS server", async () => {
  const [line] = await runDig({ at: RESOLVER_ADDRESS, name: NAME })
  assert.match(line ?? '', / IN A 192\.0\.2\.10$/)
  const servers = await runDig({ at: RESOLVER_ADDRESS, name: ZONE, type: 'NS' })
  assert.deepEqual(
    servers.map((found) => found.split(' ').at(-1)),
    [`ns-a.${ZONE}.`],
  )
})

test('CoreDNS resolves the zone with the server block that `metallb fleet dns` prints', async () => {
  const printed = execFileSync(join(import.meta.dirname, '../../../tools/third-party/build-coredns'), {
    encoding: 'utf8',
  })
  const file = join(fixture.directory, 'Corefile')
  writeFileSync(file, formatCoreDnsForwardBlock(ZONE, DNS_CONFIG, 'a').replace(':53 {', ':5353 {'))
  const command = ['setpriv', '--pdeathsig', 'KILL', printed.trimEnd(), '-conf', file]
  const coreDns = new LoggedProcess({ name: 'coredns', command }, fixture.directory)
  await coreDns.waitForLog('CoreDNS-')
  const query = ['dig', '@127.0.0.1', '-p', '5353', NAME, '+short']
  assert.equal((await run(query)).trim(), '192.0.2.10')
})

test("10,000 DNS queries through a shuffling resolver match the clusters' weights within 2 percentage points", async () => {
  publisher.publish(KEY, evaluateGlobalService(SHOP))
  await pollUntil(
    async () =>
      (await runDig({ at: fixture.serverAddress, name: NAME })).join().includes('192.0.2.10') ? undefined : true,
    () => 'only cluster a is returned',
  )

  const resolver = new Resolver({ timeout: 2000, tries: 3 })
  resolver.setServers([RESOLVER_ADDRESS])
  const counts = new Map<string, number>()
  // The queries are sequential, because a resolver coalesces identical concurrent queries.
  for (let count = 0; count < QUERY_COUNT; count++) {
    const [address = '', ...others] = await resolver.resolve4(NAME)
    assert.deepEqual(others, [], 'each response has one address')
    const cluster = CLUSTERS.get(address) ?? address
    counts.set(cluster, (counts.get(cluster) ?? 0) + 1)
  }

  for (const [cluster, weight] of Object.entries(WEIGHTS)) {
    const share = (100 * (counts.get(cluster) ?? 0)) / QUERY_COUNT
    assert.ok(Math.abs(share - weight) <= 2, `${cluster} has ${share} %, and its weight is ${weight}`)
  }
})

test('fleet DNS serves a wildcard hostname and the zone apex', async () => {
  for (const { hostname, name } of [
    { hostname: `*.${ZONE}`, name: `any.${ZONE}` },
    { hostname: ZONE, name: ZONE },
  ] as const) {
    publisher.publish('default/other', evaluateGlobalService({ ...SHOP, hostname }))
    const hasAddress = async () =>
      CLUSTERS.has((await runDig({ at: fixture.serverAddress, name })).join().split(' ').at(-1) ?? '') || undefined
    await pollUntil(hasAddress, () => `${name} has no address`)
  }
  publisher.publish('default/other', null)
})

function buildRemote(...names: readonly string[]) {
  return { hostnames: names.map((entry) => `${entry}.${ZONE}`), isComplete: true }
}

test('a GlobalService hostname that only a remote cluster knows resolves or returns SERVFAIL, even below a wildcard', async () => {
  publisher.publishRemote('default/known', buildRemote('*.apps', 'a.b.apps'), evaluateGlobalService(SHOP, 'b', 'c'))
  publisher.publishRemote('default/unknown', buildRemote('lost'), null)
  await pollUntil(
    async () => (await queryStatus(`lost.${ZONE}`)) === 'SERVFAIL' || undefined,
    () => 'a remote hostname does not return SERVFAIL',
  )
  for (const name of ['a.b.apps', 'b.apps', 'c.b.apps', 'c.a.b.apps']) {
    assert.match((await runDig({ at: RESOLVER_ADDRESS, name: `${name}.${ZONE}` })).join(), / IN A 192\.0\.2\.10$/, name)
  }
  for (const key of ['default/known', 'default/unknown']) publisher.publishRemote(key, buildRemote(), null)
})

test('PowerDNS accepts a zone larger than its default request limit of 2 MB', async () => {
  const contents = [Array.from({ length: 8 }, () => `"${'x'.repeat(250)}"`).join(' ')]
  const sets = Array.from({ length: 1200 }, (_, index) => {
    return { name: `n${index}.example.net.`, type: 'TXT', ttlSeconds: 10, contents }
  })
  await fixture.api.createZone('example.net', [buildSoaRecord('example.net', DNS_CONFIG), ...sets])
  assert.equal((await fixture.api.readZone('example.net'))?.length, 1 + sets.length)
})

test('the fleet DNS server reveals neither its version nor its host name', async () => {
  for (const name of ['version.bind', 'version.server', 'version.pdns', 'id.server', 'hostname.bind']) {
    const printed = await run([
      'dig',
      `@${fixture.serverAddress}`,
      name,
      'TXT',
      'CH',
      '+nsid',
      '+noall',
      '+comments',
      '+answer',
    ])
    assert.match(printed, /status: (?:REFUSED|SERVFAIL)/, name)
    assert.doesNotMatch(printed, /NSID|ANSWER SECTION/, name)
  }
})

test("the fleet DNS server's UDP responses are at most four times the query size, which limits amplification attacks", async () => {
  const zone = 'many.example.net'
  const ips = ['192.0.2.53', '2001:db8::53'].flatMap((text) => parseIp(text) ?? [])
  const nameServers = Array.from({ length: 12 }, (_, index) => ({ cluster: `cluster-${index}`, ips }))
  const setup = { zones: [zone], nameServers }
  await fixture.api.createZone(zone, [
    buildSoaRecord(zone, setup),
    ...buildZoneContent(zone, setup, { names: new Map(), isComplete: true }).sets,
  ])

  const types = ['ANY', 'NS', 'SOA', 'TXT', 'TYPE65402', 'A', 'DNSKEY'].map((type) => [zone, type])
  for (const query of [...types, [NAME, 'ANY'], [`no.${zone}`, 'A'], [`ns-cluster-1.${zone}`, 'ANY']]) {
    for (const size of ['+noedns', '+bufsize=4096']) {
      const options = ['+nocookie', size, '+notcp', '+ignore', '+qr', '+tries=1']
      const printed = await run(['dig', `@${fixture.serverAddress}`, ...query, ...options])
      const [, queryBytes = ''] = /QUERY SIZE: (\d+)/.exec(printed) ?? []
      const [, responseBytes = ''] = /MSG SIZE {2}rcvd: (\d+)/.exec(printed) ?? []
      assert.ok(
        Number(responseBytes) > 0 && Number(responseBytes) <= 4 * Number(queryBytes),
        `${query.join(' ')}: ${queryBytes}, ${responseBytes} bytes`,
      )
    }
  }

  const byTcp = await run(['dig', `@${fixture.serverAddress}`, zone, 'NS', '+tcp', '+short'])
  assert.equal(byTcp.trim().split('\n').length, nameServers.length)
})

test('PowerDNS keeps serving without the fleet controller, even after a restart', async () => {
  publisher.publish(KEY, evaluateGlobalService(SHOP, 'a', 'c'))
  await waitForRecords(fixture.serverAddress, 'A', `${NAME}. 10 IN A 192.0.2.60`)
  publisher.close()
  await fixture.stopServer()
  await fixture.startServer()
  await waitForRecords(RESOLVER_ADDRESS, 'A', `${NAME}. 0 IN A 192.0.2.60`)
})

test("the fleet controller's DNS publisher reports a long PowerDNS outage and restores lost zones", async () => {
  publisher = fixture.createPublisher({ pace: CLOCK_SPEEDUP })
  publisher.publish(KEY, evaluateGlobalService(SHOP, 'a', 'b'))
  await waitForRecords(fixture.serverAddress, 'A', `${NAME}. 10 IN A 192.0.2.110`)
  await waitForProblem(publisher, undefined)
  await fixture.stopServer()
  const message = await waitForProblem(publisher, 'dnsUnreachable')
  assert.match(
    message,
    /^The fleet controller cannot update the records of lb\.example\.com: Pod server-0 \(127\.0\.0\.10\): PowerDNS is not responding: /,
  )
  await fixture.startServer({ isEmpty: true })
  await waitForRecords(fixture.serverAddress, 'A', `${NAME}. 10 IN A 192.0.2.110`)
  await waitForProblem(publisher, undefined)
})

test("the fleet controller's DNS publisher reverts external changes to the zone", async () => {
  await fixture.api.patchZone(ZONE, [{ name: `${NAME}.`, type: 'A', ttlSeconds: 5, contents: ['192.0.2.99'] }])
  await waitForRecords(fixture.serverAddress, 'A', `${NAME}. 10 IN A 192.0.2.110`)
  publisher.close()
})

test('a fleet controller that has just started changes no DNS record, not even a wildcard', async () => {
  const wildcard = { name: `*.${ZONE}.`, type: 'LUA', ttlSeconds: 10, contents: [`A "'192.0.2.10'"`] }
  await fixture.api.patchZone(ZONE, [wildcard])
  const serial = await fixture.api.getSerial(ZONE)
  const starting = fixture.createPublisher({ pace: CLOCK_SPEEDUP })
  await sleep(systemClock, 300)
  starting.close()
  assert.equal(await fixture.api.getSerial(ZONE), serial)
})

test('the PowerDNS control port rejects every client except the fleet controller, even with the API key', async () => {
  const [, key = ''] = readFileSync(join(fixture.keys, 'pdns.conf'), 'utf8').trim().split('=')
  const request = `GET /api/v1/servers/localhost/zones HTTP/1.1\r\nHost: dns\r\nX-API-Key: ${key}\r\n\r\n`
  await assertControlPortRequiresFleetKey(fixture, request, /^HTTP\/1\.1 200/)
})

const OTHER_KEYS = /the keys of the Pod do not match those of the fleet controller/
for (const { name, file, expected } of [
  { name: 'another server has the address of the Pod', file: 'server.crt', expected: OTHER_KEYS },
  { name: "the Pod does not trust the controller's certificate", file: 'fleet.pem', expected: OTHER_KEYS },
  {
    name: 'the API key is wrong',
    file: 'pdns.conf',
    expected: /PowerDNS rejected the API key; if the Secret has changed, restart the Pod$/,
  },
] as const) {
  test(`a GlobalService's dnsUnreachable status message names the cause if ${name}`, async (context) => {
    const keys = join(fixture.directory, `wrong-${file}`)
    cpSync(fixture.keys, keys, { recursive: true })
    cpSync(join(otherKeys, file), join(keys, file))
    const misconfigured = fixture.createPublisher({
      pace: CLOCK_SPEEDUP,
      servers: createStaticServerPods(keys, fixture.podIp),
    })
    context.after(() => misconfigured.close())
    misconfigured.publish(KEY, evaluateGlobalService(SHOP))
    assert.match(await waitForProblem(misconfigured, 'dnsUnreachable'), expected)
  })
}

test('the zoneNotDelegated message contains the records that the parent zone needs', async () => {
  await fixture.startResolver([])
  const watching = fixture.createPublisher({ pace: 5 * CLOCK_SPEEDUP })
  watching.publish(KEY, evaluateGlobalService(SHOP))
  const message = await waitForProblem(watching, 'zoneNotDelegated')
  const [, lines = ''] = message.split('The parent zone needs: ')
  await fixture.startResolver(lines.split('; '))
  await waitForProblem(watching, undefined)
  watching.close()
})
