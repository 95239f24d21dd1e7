// SPDX-License-Identifier: Apache-2.0
/**
 * Sends SYN probes from this process through a node with kube-proxy's kind of NAT rules to a Pod behind that node.
 * data-path-syn.long.test.ts runs this file.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { connect, createServer } from 'node:net'
import { after, test } from 'node:test'
import { systemClock } from '../../../src/lib/clock.ts'
import { createLog } from '../../../src/lib/log.ts'
import { parseIp } from '../../../src/net/ip.ts'
import { startLinkMonitor } from '../../../src/os/link-monitor.ts'
import { reserveSourcePort } from '../../../src/os/source-port-reservation.ts'
import { SynSender } from '../../../src/speaker/data-path-probe/syn-sender.ts'
import { LoggedProcess } from '../../framework/netns/logged-process.ts'
import { waitUntil } from '../../framework/netns/network-namespace.ts'
import { run } from '../../framework/netns/run-command.ts'
import { getSandboxDirectory, initSandbox } from '../../framework/netns/sandbox.ts'

const directory = getSandboxDirectory() ?? assert.fail('data-path-syn.long.test.ts runs this file in a sandbox')
await initSandbox()
process.channel?.unref()

const NODE_MAC = '02:00:00:00:00:0b'
const FAMILIES = [
  { family: 'IPv4', source: '192.168.1.2', address: '198.18.0.1' },
  { family: 'IPv6', source: '2001:db8::2', address: '2001:db8:1::1' },
]
const toIp = (text: string) => parseIp(text) ?? assert.fail(text)
const runIn = (namespace: string, script: string) => run(['ip', 'netns', 'exec', namespace, 'sh', '-ec', script])

await run([
  'sh',
  '-ec',
  `ip netns add node; ip netns add pod; ip link set lo up
  ip link add eth0 type veth peer name eth0 address ${NODE_MAC} netns node
  ip -n node link add pod type veth peer name eth0 netns pod
  ip address add 192.168.1.2/24 dev eth0; ip address add 2001:db8::2/64 dev eth0 nodad; ip link set eth0 up
  ip route add default via 192.168.1.1; ip route add default via 2001:db8::1`,
])
await runIn(
  'node',
  `for link in eth0 pod; do echo 0 > /proc/sys/net/ipv6/conf/$link/accept_dad; ip link set $link up; done
  ip address add 192.168.1.1/24 dev eth0; ip address add 2001:db8::1/64 dev eth0
  ip address add 10.244.0.1/24 dev pod; ip address add fd00::1/64 dev pod
  ip route add blackhole default; ip -6 route add blackhole default
  cd /proc/sys/net; echo 1 > ipv4/ip_forward; echo 1 > ipv6/conf/all/forwarding; echo 1 > ipv4/conf/all/rp_filter`,
)
await runIn(
  'pod',
  `echo 0 > /proc/sys/net/ipv6/conf/eth0/accept_dad; ip link set eth0 up
  ip address add 10.244.0.2/24 dev eth0; ip address add fd00::2/64 dev eth0
  ip route add default via 10.244.0.1; ip route add default via fd00::1`,
)
const SERVER = `require('net').createServer((socket) => socket.end(() => console.log('accepted')))
  .listen(8080, () => console.log('listening'))`
const pod = new LoggedProcess(
  { name: 'pod', command: ['ip', 'netns', 'exec', 'pod', process.execPath, '-e', SERVER] },
  directory,
)
await pod.waitForLog('listening', 30_000)

const links = startLinkMonitor()
const findLink = () => links.list().find(({ name, carrier }) => name === 'eth0' && carrier)
await waitUntil(() => findLink() !== undefined, 'eth0 has a carrier')
const link = findLink() ?? assert.fail()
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
const RULES = `table inet node {
  chain services {
    type nat hook prerouting priority dstnat;
    ip daddr 198.18.0.1 tcp dport 80-83 dnat ip to 10.244.0.2:8080
    ip6 daddr 2001:db8:1::1 tcp dport 80-83 dnat ip6 to [fd00::2]:8080
    ip daddr 198.18.0.1 tcp dport 84 dnat ip to 10.244.0.2:9
    ip6 daddr 2001:db8:1::1 tcp dport 84 dnat ip6 to [fd00::2]:9
  }
  chain firewall {
    type filter hook forward priority filter;
    meta l4proto tcp ct original proto-dst 82 drop
    meta l4proto tcp ct original proto-dst 83 reject with icmpx admin-prohibited
  }
  chain masquerading {
    type nat hook postrouting priority srcnat;
    meta l4proto tcp ct original proto-dst 80 masquerade
  }
}`
await run(['ip', 'netns', 'exec', 'node', 'nft', '-f', '-'], RULES)

/** Returns a counter of a network namespace from the contents of its /proc/net/snmp. */
function readTcpCounter(snmp: string, name: string): number {
  const [names = [], values = []] = snmp
    .split('\n')
    .flatMap((line) => (line.startsWith('Tcp:') ? [line.split(' ')] : []))
  return Number(values[names.indexOf(name)])
}

for (const { family, source, address } of FAMILIES) {
  const request = { link, source: toIp(source), mac: NODE_MAC, ip: toIp(address) }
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
  const source = toIp('192.168.1.2')
  const server = createServer().listen(60_000)
  await once(server, 'listening')
  assert.throws(() => reserveSourcePort(source, 60_000), /cannot reserve a TCP port/)
  server.close()
  const release = reserveSourcePort(source, 60_001)
  await assert.rejects(once(createServer().listen(60_001), 'listening'), { code: 'EADDRINUSE' })
  release()
})
