// SPDX-License-Identifier: Apache-2.0
/**
 * Tests the DNS records of GlobalServices as dig, drill and a recursive resolver see them. fleet-dns.test.ts runs this
 * file in a sandbox.
 */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { Resolver } from 'node:dns/promises'
import { cpSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { before, test } from 'node:test'
import { run } from '../../lab/command.ts'
import { mountControlKeys, serversAt } from '../../lab/control-port.ts'
import { Program } from '../../lab/program.ts'
import { until } from '../../lab/wait.ts'
import { forwardBlockOf } from '../../src/fleet/name-servers.ts'
import { contentOf, startOf } from '../../src/fleet/zone.ts'
import { sleep, systemClock } from '../../src/lib/clock.ts'
import { parseIp } from '../../src/lib/ip.ts'
import type { NamesPublisher } from '../../src/programs/fleet/names/names-publisher.ts'
import { assertOnlyFleetIsAnswered } from './control-strangers.ts'
import { decided, dig, NamesScene, RESOLVER, SETUP, ZONE } from './names-scene.ts'

const KEY = 'default/shop'
const NAME = `shop.${ZONE}`
const WEIGHTS = { a: 70, b: 20, c: 10 }
const SHOP = { hostname: NAME, weights: WEIGHTS }
const CLUSTERS = new Map([
  ['192.0.2.10', 'a'],
  ['192.0.2.60', 'b'],
  ['192.0.2.110', 'c'],
])
const QUESTIONS = 10_000
/** Factor by which the publisher's clock is sped up in tests that would otherwise wait for seconds. */
const PACE = 20

const scene = await NamesScene.open()
const otherKeys = await mountControlKeys(join(scene.directory, 'other-keys'))
let publisher: NamesPublisher

before(async () => {
  await scene.startResolver()
  publisher = scene.publish()
})

/** Waits until the DNS server at `at` returns exactly these records. */
async function answers(at: string, type: string, ...lines: readonly string[]): Promise<void> {
  let said: readonly string[] = []
  const isSo = async () => {
    said = await dig({ at, name: NAME, type })
    return said.join('\n') === lines.join('\n') || undefined
  }
  await until(isSo, () => `${NAME} ${type} is ${said.join('\n') || 'nothing'}, and not ${lines.join('\n')}`)
}

/** Waits until the GlobalService has a problem with the given code, or none for undefined, and returns its message. */
async function problem(of: NamesPublisher, code: string | undefined): Promise<string> {
  const isSo = () => (of.problemOf(KEY)?.code === code ? (of.problemOf(KEY)?.message ?? '') : undefined)
  return await until(isSo, () => `the problem is ${of.problemOf(KEY)?.message}, and not ${code}`, 10_000)
}

/** Queries the name and returns the response code, such as NXDOMAIN. */
async function status(name = NAME): Promise<string | undefined> {
  const printed = await run(['dig', `@${scene.at}`, name, '+noall', '+comments', '+tries=1', '+time=2'])
  return / status: (\w+)/.exec(printed)?.[1]
}

test('a new DNS server returns REFUSED until the GlobalServices are synced, even if there are none', async () => {
  await sleep(systemClock, 500)
  assert.equal(await status(), 'REFUSED')
  publisher.settled()
  await until(
    async () => (await status()) === 'NXDOMAIN' || undefined,
    () => `there is no zone ${ZONE}`,
  )
})

test("DNS returns the addresses of the only serving cluster with the GlobalService's TTL", async () => {
  publisher.take(KEY, decided({ ...SHOP, ttlSeconds: 30 }, 'b', 'c'))
  await answers(scene.at, 'A', `${NAME}. 30 IN A 192.0.2.10`)
  await answers(scene.at, 'AAAA', `${NAME}. 30 IN AAAA 2001:db8::a`)
  const printed = await run(['drill', '-Q', NAME, 'AAAA', `@${scene.at}`])
  assert.equal(printed.trim(), '2001:db8::a')
})

test('DNS returns NXDOMAIN for an unknown name only while every cluster is readable', async () => {
  const isSo = async (expected: string) => {
    publisher.settled()
    const said = await Promise.all([`other.${ZONE}`, `x.${NAME}`].map((name) => status(name)))
    return said.every((one) => one === expected) || undefined
  }
  scene.unread.add('a')
  await until(
    () => isSo('SERVFAIL'),
    () => 'an unknown name does not return SERVFAIL',
  )
  assert.equal(await status(), 'NOERROR')
  scene.unread.clear()
  await until(
    () => isSo('NXDOMAIN'),
    () => 'an unknown name does not return NXDOMAIN',
  )
})

test("a recursive resolver follows the delegation to the fleet's DNS server", async () => {
  const [line] = await dig({ at: RESOLVER, name: NAME })
  assert.match(line ?? '', / IN A 192\.0\.2\.10$/)
  const servers = await dig({ at: RESOLVER, name: ZONE, type: 'NS' })
  assert.deepEqual(
    servers.map((found) => found.split(' ').at(-1)),
    [`ns-a.${ZONE}.`],
  )
})

test('CoreDNS resolves the zone with the server block that `metallb fleet dns` prints', async () => {
  const printed = execFileSync(join(import.meta.dirname, '../../tools/build-coredns'), { encoding: 'utf8' })
  const file = join(scene.directory, 'Corefile')
  writeFileSync(file, forwardBlockOf(ZONE, SETUP, 'a').replace(':53 {', ':5353 {'))
  const command = ['setpriv', '--pdeathsig', 'KILL', printed.trimEnd(), '-conf', file]
  const coreDns = new Program({ name: 'coredns', command }, scene.directory)
  await coreDns.said('CoreDNS-')
  const question = ['dig', '@127.0.0.1', '-p', '5353', NAME, '+short']
  assert.equal((await run(question)).trim(), '192.0.2.10')
})

test('10,000 DNS queries through a shuffling resolver match the weights within 2 percentage points', async () => {
  publisher.take(KEY, decided(SHOP))
  await until(
    async () => ((await dig({ at: scene.at, name: NAME })).join().includes('192.0.2.10') ? undefined : true),
    () => 'only cluster a is returned',
  )
  const resolver = new Resolver({ timeout: 2000, tries: 3 })
  resolver.setServers([RESOLVER])
  const counts = new Map<string, number>()
  // The queries are sequential, because a resolver coalesces identical concurrent queries.
  for (let count = 0; count < QUESTIONS; count++) {
    const [address = '', ...others] = await resolver.resolve4(NAME)
    assert.deepEqual(others, [], 'each response has one address')
    const cluster = CLUSTERS.get(address) ?? address
    counts.set(cluster, (counts.get(cluster) ?? 0) + 1)
  }
  for (const [cluster, weight] of Object.entries(WEIGHTS)) {
    const share = (100 * (counts.get(cluster) ?? 0)) / QUESTIONS
    assert.ok(Math.abs(share - weight) <= 2, `${cluster} has ${share} %, and its weight is ${weight}`)
  }
})

test('DNS serves a wildcard hostname and the zone apex', async () => {
  for (const [hostname, name] of [
    [`*.${ZONE}`, `any.${ZONE}`],
    [ZONE, ZONE],
  ] as const) {
    publisher.take('default/other', decided({ ...SHOP, hostname }))
    const isThere = async () =>
      CLUSTERS.has((await dig({ at: scene.at, name })).join().split(' ').at(-1) ?? '') || undefined
    await until(isThere, () => `${name} has no address`)
  }
  publisher.take('default/other', null)
})

function buildRemote(...names: readonly string[]) {
  return { hostnames: names.map((one) => `${one}.${ZONE}`), isComplete: true }
}

test('a hostname known only to a remote cluster resolves or returns SERVFAIL, even below a wildcard', async () => {
  publisher.takeRemote('default/known', buildRemote('*.apps', 'a.b.apps'), decided(SHOP, 'b', 'c'))
  publisher.takeRemote('default/unknown', buildRemote('lost'), null)
  await until(
    async () => (await status(`lost.${ZONE}`)) === 'SERVFAIL' || undefined,
    () => 'a remote hostname does not return SERVFAIL',
  )
  for (const name of ['a.b.apps', 'b.apps', 'c.b.apps', 'c.a.b.apps']) {
    assert.match((await dig({ at: RESOLVER, name: `${name}.${ZONE}` })).join(), / IN A 192\.0\.2\.10$/, name)
  }
  for (const key of ['default/known', 'default/unknown']) publisher.takeRemote(key, buildRemote(), null)
})

test('PowerDNS accepts a zone larger than its default request limit of 2 MB', async () => {
  const contents = [Array.from({ length: 8 }, () => `"${'x'.repeat(250)}"`).join(' ')]
  const sets = Array.from({ length: 1200 }, (_, index) => {
    return { name: `n${index}.example.net.`, type: 'TXT', ttlSeconds: 10, contents }
  })
  await scene.api.create('example.net', [startOf('example.net', SETUP), ...sets])
  assert.equal((await scene.api.read('example.net'))?.length, 1 + sets.length)
})

test('the DNS server reveals neither its version nor its host name', async () => {
  for (const name of ['version.bind', 'version.server', 'version.pdns', 'id.server', 'hostname.bind']) {
    const printed = await run(['dig', `@${scene.at}`, name, 'TXT', 'CH', '+nsid', '+noall', '+comments', '+answer'])
    assert.match(printed, /status: (?:REFUSED|SERVFAIL)/, name)
    assert.doesNotMatch(printed, /NSID|ANSWER SECTION/, name)
  }
})

test('UDP responses are at most four times the query size, which limits amplification attacks', async () => {
  const zone = 'many.example.net'
  const ips = ['192.0.2.53', '2001:db8::53'].flatMap((text) => parseIp(text) ?? [])
  const nameServers = Array.from({ length: 12 }, (_, index) => ({ cluster: `cluster-${index}`, ips }))
  const setup = { zones: [zone], nameServers }
  await scene.api.create(zone, [
    startOf(zone, setup),
    ...contentOf(zone, setup, { names: new Map(), isComplete: true }).sets,
  ])
  const types = ['ANY', 'NS', 'SOA', 'TXT', 'TYPE65402', 'A', 'DNSKEY'].map((type) => [zone, type])
  for (const question of [...types, [NAME, 'ANY'], [`no.${zone}`, 'A'], [`ns-cluster-1.${zone}`, 'ANY']]) {
    for (const size of ['+noedns', '+bufsize=4096']) {
      const options = ['+nocookie', size, '+notcp', '+ignore', '+qr', '+tries=1']
      const printed = await run(['dig', `@${scene.at}`, ...question, ...options])
      const [, asked = ''] = /QUERY SIZE: (\d+)/.exec(printed) ?? []
      const [, answered = ''] = /MSG SIZE {2}rcvd: (\d+)/.exec(printed) ?? []
      assert.ok(
        Number(answered) > 0 && Number(answered) <= 4 * Number(asked),
        `${question.join(' ')}: ${asked}, ${answered} bytes`,
      )
    }
  }
  const byTcp = await run(['dig', `@${scene.at}`, zone, 'NS', '+tcp', '+short'])
  assert.equal(byTcp.trim().split('\n').length, nameServers.length)
})

test('PowerDNS keeps serving without the fleet controller, even after a restart', async () => {
  publisher.take(KEY, decided(SHOP, 'a', 'c'))
  await answers(scene.at, 'A', `${NAME}. 10 IN A 192.0.2.60`)
  publisher.close()
  await scene.stopServer()
  await scene.startServer()
  await answers(RESOLVER, 'A', `${NAME}. 0 IN A 192.0.2.60`)
})

test('the publisher reports a long PowerDNS outage and restores lost zones', async () => {
  publisher = scene.publish({ pace: PACE })
  publisher.take(KEY, decided(SHOP, 'a', 'b'))
  await answers(scene.at, 'A', `${NAME}. 10 IN A 192.0.2.110`)
  await problem(publisher, undefined)
  await scene.stopServer()
  const message = await problem(publisher, 'dnsUnreachable')
  assert.match(
    message,
    /^the names of lb\.example\.com stay as they are: Pod server-0 \(127\.0\.0\.10\): PowerDNS does not answer: /,
  )
  await scene.startServer({ isEmpty: true })
  await answers(scene.at, 'A', `${NAME}. 10 IN A 192.0.2.110`)
  await problem(publisher, undefined)
})

test('the publisher reverts external changes to the zone', async () => {
  await scene.api.change(ZONE, [{ name: `${NAME}.`, type: 'A', ttlSeconds: 5, contents: ['192.0.2.99'] }])
  await answers(scene.at, 'A', `${NAME}. 10 IN A 192.0.2.110`)
  publisher.close()
})

test('a fleet controller that has just started changes no record, not even a wildcard', async () => {
  const wildcard = { name: `*.${ZONE}.`, type: 'LUA', ttlSeconds: 10, contents: [`A "'192.0.2.10'"`] }
  await scene.api.change(ZONE, [wildcard])
  const serial = await scene.api.serialOf(ZONE)
  const starting = scene.publish({ pace: PACE })
  await sleep(systemClock, 300)
  starting.close()
  assert.equal(await scene.api.serialOf(ZONE), serial)
})

test('the PowerDNS control port rejects every client except the fleet controller, even with the API key', async () => {
  const [, key = ''] = readFileSync(join(scene.keys, 'pdns.conf'), 'utf8').trim().split('=')
  const request = `GET /api/v1/servers/localhost/zones HTTP/1.1\r\nHost: dns\r\nX-API-Key: ${key}\r\n\r\n`
  await assertOnlyFleetIsAnswered(scene, request, /^HTTP\/1\.1 200/)
})

const OTHER_KEYS = /the Pod has other keys than the fleet controller/
for (const [name, file, says] of [
  ['another server has the address of the Pod', 'server.crt', OTHER_KEYS],
  ["the Pod does not trust the controller's certificate", 'fleet.pem', OTHER_KEYS],
  ['the API key is wrong', 'pdns.conf', /PowerDNS refuses the API key; if the Secret has changed, restart the Pod$/],
] as const) {
  test(`the dnsUnreachable message names the cause if ${name}`, async (context) => {
    const keys = join(scene.directory, `wrong-${file}`)
    cpSync(scene.keys, keys, { recursive: true })
    cpSync(join(otherKeys, file), join(keys, file))
    const stranger = scene.publish({ pace: PACE, servers: serversAt(keys, scene.podIp) })
    context.after(() => stranger.close())
    stranger.take(KEY, decided(SHOP))
    assert.match(await problem(stranger, 'dnsUnreachable'), says)
  })
}

test('the zoneNotDelegated message contains the records that the parent zone needs', async () => {
  await scene.startResolver([])
  const watching = scene.publish({ pace: 5 * PACE })
  watching.take(KEY, decided(SHOP))
  const message = await problem(watching, 'zoneNotDelegated')
  const [, lines = ''] = message.split('The parent zone needs: ')
  await scene.startResolver(lines.split('; '))
  await problem(watching, undefined)
  watching.close()
})
