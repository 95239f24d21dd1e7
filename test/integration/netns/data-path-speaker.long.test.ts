// SPDX-License-Identifier: Apache-2.0
/**
 * Tests three speakers that probe each other's data path. Each node masquerades the Services to a server on the host
 * `visitor`, and `client` is the router.
 */
import '../../framework/netns/enter-sandbox.ts'
import assert from 'node:assert/strict'
import { mkdtempSync, readFileSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { test } from 'node:test'
import { mention } from '../../framework/mention.ts'
import type { FailoverFixture } from '../../framework/netns/failover-fixture.ts'
import type { LoggedProcess } from '../../framework/netns/logged-process.ts'
import { pollUntil } from '../../framework/netns/poll.ts'
import { BirdRouter } from '../../framework/routers/bird.ts'
import { addHostAddresses, createL2ProbeFixture, LOG_TIMEOUT_MS } from './l2-probe-fixture.ts'

const [ROUTER, SERVER_V4, SERVER_V6] = ['192.168.1.200', '192.168.1.201', '2001:db8:1::aa']
const IPV6_ADDRESS = '2001:db8:1::5'
const SERVER = `require('net').createServer(() => console.log('accepted')).listen(8080, () => console.log('listening'))`
const FORWARD_DROP = 'table inet firewall { chain drop_all { type filter hook forward priority -10; policy drop; }; }'

/** The counters count the RSTs with which a prober ends a successful probe. */
const KUBE_PROXY_RULES = `table inet kube_proxy {
  counter resets4 { }
  counter resets6 { }
  chain services {
    type nat hook prerouting priority dstnat;
    meta nfproto ipv4 tcp dport 80 dnat ip to ${SERVER_V4}:8080
    meta nfproto ipv6 tcp dport 80 dnat ip6 to [${SERVER_V6}]:8080
  }
  chain count_resets {
    type filter hook forward priority filter;
    meta nfproto ipv4 tcp dport 8080 tcp flags rst counter name resets4
    meta nfproto ipv6 tcp dport 8080 tcp flags rst counter name resets6
  }
  chain masquerading {
    type nat hook postrouting priority srcnat;
    ct status dnat masquerade
  }
}`

async function startServerAndSpeakers(fixture: FailoverFixture): Promise<LoggedProcess> {
  await addHostAddresses(fixture, 'visitor', [SERVER_V6])
  const server = fixture.startProcess('visitor', 'server', [process.execPath, '-e', SERVER])
  for (const name of [...fixture.nodes, 'client']) {
    const sysctls = 'cd /proc/sys/net; echo 1 > ipv4/ip_forward; echo 1 > ipv6/conf/all/forwarding'
    await fixture.host(name).run(['sh', '-ec', sysctls])
  }
  for (const node of fixture.nodes) await fixture.host(node).run(['nft', '-f', '-'], KUBE_PROXY_RULES)
  await server.waitForLog('listening', LOG_TIMEOUT_MS)
  await fixture.startAll({ flags: ['--data-path-probes=true'] })
  return server
}

async function waitForPassedProbes(fixture: FailoverFixture, node: string): Promise<void> {
  const listCounters = () => fixture.host(node).run(['nft', 'list', 'counters'])
  const havePassed = async () => ((await listCounters()).match(/packets [1-9]/g)?.length === 2 ? true : undefined)
  await pollUntil(havePassed, async () => `too few probes passed ${node}: ${await listCounters()}`, LOG_TIMEOUT_MS)
}

/** Returns the failures that all speakers have logged, as sorted "prober: address through node" strings. */
function listFailures(fixture: FailoverFixture): string[] {
  const pattern = /"event":"dataPathFailed".*"ips":\["([^"]+)"\],"node":"([^"]+)"/g
  const listLogged = (prober: string) =>
    Array.from(fixture.speaker(prober).log.matchAll(pattern), ([, ip, node]) => `${prober}: ${ip} through ${node}`)
  return fixture.nodes.flatMap(listLogged).toSorted()
}

test('speakers report a Layer 2 owner that drops forwarded packets, and its recovery', async () => {
  const addresses = ['198.18.0.1', IPV6_ADDRESS]
  const fixture = await createL2ProbeFixture({ addresses, preferred: 'node-1' })
  const server = await startServerAndSpeakers(fixture)
  await waitForPassedProbes(fixture, 'node-1')
  assert.deepEqual(listFailures(fixture), [])

  await fixture.host('node-1').run(['nft', '-f', '-'], FORWARD_DROP)
  const prober = fixture.speaker('node-2')
  for (const ip of addresses) {
    await prober.waitForLog(mention(ip, 'port 80', 'node-1', 'timeout', 'dataPathFailed'), LOG_TIMEOUT_MS)
  }

  await fixture.host('node-1').run(['nft', 'delete', 'table', 'inet', 'firewall'])
  for (const ip of addresses) {
    await prober.waitForLog(mention(ip, 'port 80', 'node-1', 'dataPathRecovered'), LOG_TIMEOUT_MS)
  }

  assert.deepEqual(
    listFailures(fixture),
    addresses.map((ip) => `node-2: ${ip} through node-1`),
  )
  assert.equal(server.log, 'listening\n')
})

function replaceLayer2WithBgp(fixture: FailoverFixture): void {
  const file = join(fixture.manifests, 'objects.json')
  const list: { items: { kind: string }[] } = JSON.parse(readFileSync(file, 'utf8'))
  const metadata = { name: 'lab', namespace: 'metallb-system' }
  const spec = { myASN: 64_500, peerASN: 64_501, peerAddress: ROUTER, dualStackAddressFamily: true }
  const items = [
    ...list.items.filter(({ kind }) => kind !== 'L2Advertisement'),
    { apiVersion: 'metallb.io/v1beta1', kind: 'BGPAdvertisement', metadata, spec: {} },
    { apiVersion: 'metallb.io/v1beta2', kind: 'BGPPeer', metadata, spec },
  ]
  writeFileSync(file, JSON.stringify({ ...list, items }))
}

test('speakers report a BGP node without NAT rules, although its router passes the SYN to a working node', async (context) => {
  const addresses = ['10.0.0.1', IPV6_ADDRESS]
  const fixture = await createL2ProbeFixture({ addresses })
  replaceLayer2WithBgp(fixture)
  const directory = mkdtempSync(join(dirname(fixture.manifests), 'bird-'))
  const router = new BirdRouter({ host: fixture.host('client'), directory, name: 'router' })
  const neighbor = { localAddress: ROUTER, remoteAs: 64_500, families: ['ipv4', 'ipv6'], isPassive: true } as const
  const neighbors = fixture.nodes.map((node) => ({ ...neighbor, address: fixture.host(node).config.address }))
  await router.start({ asn: 64_501, routerId: ROUTER, neighbors })
  context.after(() => router.stop())
  await fixture.host('client').run(['ip', 'route', 'add', '10.0.0.1', 'via', fixture.host('node-3').config.address])
  await fixture.host('node-1').run(['ip', 'route', 'add', 'default', 'via', ROUTER])
  const server = await startServerAndSpeakers(fixture)
  for (const node of fixture.nodes) await waitForPassedProbes(fixture, node)
  assert.deepEqual(listFailures(fixture), [])

  await fixture.host('node-1').run(['nft', 'delete', 'table', 'inet', 'kube_proxy'])
  for (const ip of addresses) {
    await fixture.speaker('node-2').waitForLog(mention(ip, 'port 80', 'node-1', 'dataPathFailed'), LOG_TIMEOUT_MS)
  }
  assert.deepEqual(
    listFailures(fixture),
    addresses.map((ip) => `node-2: ${ip} through node-1`),
  )
  assert.equal(server.log, 'listening\n')
})
