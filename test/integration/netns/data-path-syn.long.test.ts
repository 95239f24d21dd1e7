// SPDX-License-Identifier: Apache-2.0
/** Sends SYN probes from this process through a node with kube-proxy's kind of NAT rules to a Pod behind that node. */
import '../../framework/netns/enter-sandbox.ts'
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { connect, createServer } from 'node:net'
import { after, test } from 'node:test'
import { SynSender } from '../../../src/daemon/tcp-probe/syn-sender.ts'
import { systemClock } from '../../../src/lib/clock.ts'
import { createLog } from '../../../src/lib/log.ts'
import { reserveSourcePort } from '../../../src/os/source-port-reservation.ts'
import { mustParseIp } from '../../framework/builders/must-parse-ip.ts'
import { buildService } from '../../framework/builders/plan/cluster-state-fixture.ts'
import { mention } from '../../framework/mention.ts'
import { buildDataPathNetwork, createProberForServices, NODE_MAC, runIn } from './data-path-fixture.ts'

const FAMILIES = [
  { family: 'IPv4', source: '192.168.1.2', address: '198.18.0.1' },
  { family: 'IPv6', source: '2001:db8::2', address: '2001:db8:1::1' },
]

const network = await buildDataPathNetwork()
const { links, link, pod } = network
const sender = new SynSender({ clock: systemClock, log: createLog('none') })
after(() => {
  sender.closeSockets()
  links.close()
  pod.signal('SIGKILL')
})

/** Each case has its own port of the Service address, so that all cases run at once. */
const CASES = [
  { name: 'masquerading, as with policy Cluster', port: 80, expected: 'synAck' },
  { name: 'no masquerading, as with policy Local', port: 81, expected: 'synAck' },
  { name: 'a firewall that drops forwarded packets', port: 82, expected: 'timeout' },
  { name: 'a firewall that rejects forwarded packets', port: 83, expected: 'unreachable' },
  { name: 'a closed port of the Pod', port: 84, expected: 'reset' },
  { name: 'no NAT rule', port: 85, expected: 'timeout' },
]

/** Returns a counter of a network namespace from the contents of its /proc/net/snmp. */
function readTcpCounter(snmp: string, name: string): number {
  const [names = [], values = []] = snmp
    .split('\n')
    .flatMap((line) => (line.startsWith('Tcp:') ? [line.split(' ')] : []))
  return Number(values[names.indexOf(name)])
}

for (const { family, source, address } of FAMILIES) {
  const request = { link, source: mustParseIp(source), mac: NODE_MAC, ip: mustParseIp(address) }
  const results = new Map(CASES.map(({ port }) => [port, sender.send({ ...request, port })]))
  for (const { name, port, expected } of CASES) {
    test(`an ${family} probe through a node with ${name} ends with ${expected}`, async () =>
      assert.equal((await results.get(port))?.type, expected))
  }

  test(`an ${family} probe reaches the Pod behind the node with a TTL of 2, but not of 1`, async () => {
    const replies = await Promise.all([2, 1].map((ttl) => sender.send({ ...request, port: 81, ttl })))
    assert.deepEqual(
      replies.map(({ type }) => type),
      ['synAck', 'timeout'],
    )
  })
}

test('the prober resolves the node, selects a source address of each family, and respects source ranges', async () => {
  const services = [
    buildService({ key: 'default/open', ips: ['198.18.0.1', '2001:db8:1::1'] }),
    buildService({ key: 'default/admits', ips: ['198.18.0.2'], sourceRanges: ['192.168.1.2/32'] }),
    buildService({ key: 'default/excludes', ips: ['198.18.0.3'], sourceRanges: ['192.168.1.3/32'] }),
  ]
  const prober = createProberForServices(network, new Map(services.map((service) => [service.key, service])))
  prober.start()
  const responses = await Promise.all(services.map(({ key }) => prober.probeOnDemand({ service: key })))
  prober.stop()
  assert.deepEqual(
    responses.flatMap(({ results }) => results.map(({ address, node, outcome }) => `${address} ${node} ${outcome}`)),
    ['198.18.0.1 a ok', '2001:db8:1::1 a ok', '198.18.0.2 a ok', '198.18.0.3 a sourceRanges'],
  )
})

test('the prober probes a family without source ranges, and takes a refusal beside a UDP port for an idle port', async () => {
  const ports = (['TCP', 'UDP'] as const).map((protocol) => ({ protocol, port: 84 }))
  const service = buildService({ key: 'default/syslog', ips: ['2001:db8:1::1'], ports, sourceRanges: ['10.0.0.0/8'] })
  const prober = createProberForServices(network, new Map([[service.key, service]]))
  prober.start()
  const { results } = await prober.probeOnDemand({ service: service.key }, 60_000)
  prober.stop()
  assert.deepEqual(
    results.map(({ outcome }) => outcome),
    ['closed'],
  )
})

test("the probes leave no half-open connection, and the prober's kernel sends no RST of its own", async () => {
  assert.equal(await runIn('pod', 'ss -Htn state syn-recv'), '')
  assert.equal(readTcpCounter(readFileSync('/proc/net/snmp', 'utf8'), 'OutRsts'), 0)
})

test('the application has accepted no probe, although it accepts a real connection', async () => {
  await once(connect(80, '198.18.0.1').resume(), 'close')
  await pod.waitForLog('accepted')
  assert.equal(pod.log, 'listening\naccepted\n')
})

test('reserveSourcePort rejects a port that is in use, and keeps other sockets off its own', async () => {
  const source = mustParseIp('192.168.1.2')
  const server = createServer().listen(60_000)
  await once(server, 'listening')
  assert.throws(() => reserveSourcePort(source, 60_000), mention('cannot reserve', 'port'))
  server.close()
  const release = reserveSourcePort(source, 60_001)
  await assert.rejects(once(createServer().listen(60_001), 'listening'), { code: 'EADDRINUSE' })
  release()
})
