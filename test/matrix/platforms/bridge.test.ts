// SPDX-License-Identifier: Apache-2.0
/**
 * Tests that `doctor` agrees with a client if the pool is on a bridge with a guest, as on Proxmox VE, and the memberlist
 * uses another network. node-1 owns an IPv4 and an IPv6 address, and node-2 probes them. The client is their router.
 */
import '../../framework/netns/enter-sandbox.ts'
import assert from 'node:assert/strict'
import { after, afterEach, before, test } from 'node:test'
import type { DoctorResponse } from '../../../src/diagnostics/run-doctor-checks.ts'
import { getNestedField } from '../../../src/lib/unstructured.ts'
import { DRAIN_ANNOTATION } from '../../../src/model/node/node.ts'
import { rankL2Candidates } from '../../../src/plan/l2-election.ts'
import { applyManifests, readInstallManifests } from '../../framework/apiserver/apply-manifests.ts'
import { NAMESPACE_FLAGS, startDefaultController } from '../../framework/apiserver/controller-fixture.ts'
import { createControllerPod, PORTS, routeServiceTo, runCli } from '../../framework/apiserver/live-api-fixture.ts'
import type { MetallbProcess } from '../../framework/apiserver/metallb-process.ts'
import {
  buildEndpointSlice,
  buildMetallbObject,
  buildPool,
  buildService,
} from '../../framework/apiserver/object-builders.ts'
import { MemberlistFixture, NODE_NAMES } from '../../framework/apiserver/speaker-memberlist-fixture.ts'
import { mention } from '../../framework/mention.ts'
import { LoggedProcess } from '../../framework/netns/logged-process.ts'
import { pollUntil } from '../../framework/netns/poll.ts'
import { run } from '../../framework/netns/run-command.ts'

const TIMEOUT_MS = 180_000
const isOwnedByNode1 = (ip: string) => rankL2Candidates({ candidates: NODE_NAMES, ads: [], ip })[0] === 'node-1'
const selectAddress = (prefix: string) =>
  Array.from({ length: 40 }, (_, at) => `${prefix}${200 + at}`).find(isOwnedByNode1) ?? assert.fail()
/** `remote` is an address of the client that the nodes reach only by their default route. */
const IPV4 = {
  name: 'web4',
  family: 'IPv4',
  address: selectAddress('10.40.0.'),
  router: '10.40.0.1',
  absent: '10.40.0.99',
  remote: '203.0.113.9',
}
const IPV6 = {
  name: 'web6',
  family: 'IPv6',
  address: selectAddress('fd40::'),
  router: 'fd40::1',
  absent: 'fd40::99',
  remote: '2001:db8::9',
}
const SERVICES = [IPV4, IPV6]

let cluster: MemberlistFixture
let controller: MetallbProcess

const runIn = (namespace: string, script: string) => run(['ip', 'netns', 'exec', namespace, 'sh', '-ec', script])

/** Creates the switch `dmz`, whose port for a host is `dmz-HOST`, and starts a server on each node. */
async function createNetwork(): Promise<void> {
  await run(['ip', 'link', 'add', 'dmz', 'up', 'type', 'bridge', 'mcast_snooping', '0'])
  for (const host of ['client', ...NODE_NAMES]) {
    await run(`ip link add dmz-${host} up master dmz type veth peer name eth1 netns ${host}`.split(' '))
  }
  await runIn(
    'client',
    `ip link set eth1 up; ip address add ${IPV4.router}/24 dev eth1; ip address add ${IPV6.router}/64 dev eth1 nodad
    ip address add ${IPV4.remote} dev lo; ip address add ${IPV6.remote} dev lo`,
  )
  for (const [at, node] of NODE_NAMES.entries()) {
    await runIn(
      node,
      `ip link add vmbr0 up address 02:00:00:00:40:1${at} type bridge mcast_snooping 0; ip link set eth1 master vmbr0 up
      ip netns add guest-${at}; ip link add tap100 up master vmbr0 type veth peer name eth0 netns guest-${at}; ip -n guest-${at} link set eth0 up
      ip address add 10.40.0.1${at}/24 dev vmbr0; ip address add fd40::1${at}/64 dev vmbr0 nodad
      ip route add default via ${IPV4.router}; ip route add default via ${IPV6.router}
      nft 'table inet kube_proxy { chain services { type nat hook prerouting priority dstnat
        ip daddr ${IPV4.address} tcp dport 80 dnat ip to 10.40.0.1${at}:8080
        ip6 daddr ${IPV6.address} tcp dport 80 dnat ip6 to [fd40::1${at}]:8080; }; }'`,
    )
    const server = "http.createServer((_, response) => response.end()).listen(8080, () => console.log('listening'))"
    const command = ['ip', 'netns', 'exec', node, process.execPath, '-e', server]
    await new LoggedProcess({ name: 'server', command }, cluster.getRunDirectory(node)).waitForLog(
      'listening',
      TIMEOUT_MS,
    )
  }
}

before(async () => {
  cluster = await MemberlistFixture.create({ 'service-cluster-ip-range': '10.96.0.0/16,fd96::/112' })
  await cluster.fixNodeAddresses()
  await createNetwork()
  const { client } = cluster.server
  await applyManifests(client, [
    ...readInstallManifests().filter(({ kind }) => kind === 'Service'),
    buildPool('lan', `${IPV4.address}/32`, `${IPV6.address}/128`),
    buildMetallbObject('L2Advertisement', 'lan', { interfaces: ['vmbr0'] }),
    ...SERVICES.flatMap(({ name, family }) => [
      buildService(name, { ipFamilies: [family], selector: null }),
      buildEndpointSlice(name, NODE_NAMES),
    ]),
  ])
  await createControllerPod(cluster, 'leader')
  await routeServiceTo(cluster, 'leader')
  const flags = [...NAMESPACE_FLAGS, `--secure-port=${PORTS.leader}`]
  controller = startDefaultController(cluster.server.createKubeconfig('controller'), flags, {
    env: { METALLB_POD_NAME: 'leader' },
  })
  // With the default interval, a busy machine would move addresses by itself.
  const speakerFlags = ['--secure-port=9120', '--data-path-probes=true', '--l2-bfd-interval=1s']
  await Promise.all(NODE_NAMES.map((node) => cluster.startSpeaker(node, speakerFlags)))
  await waitForHealthyCluster()
})
afterEach(async () => {
  for (const node of NODE_NAMES) await run(['ip', 'link', 'set', `dmz-${node}`, 'up', 'master', 'dmz'])
  await waitForHealthyCluster()
})
after(async () => {
  await controller.kill()
  await cluster.close()
})

/** Reports whether a request succeeds, which is sent from the router's address unless `source` is given. */
async function isReachable({ address, router }: typeof IPV4, source = router): Promise<boolean> {
  const url = address.includes(':') ? `[${address}]` : address
  // With a cached MAC address, the switch floods the request, and br_netfilter lets the other node answer it.
  await cluster.client.run(['ip', 'neighbor', 'flush', 'to', address])
  return await cluster.client.run(['curl', '-gsf', '--noproxy', '*', '-m', '3', '--interface', source, url]).then(
    () => true,
    () => false,
  )
}

const checkClient = () => Promise.all(SERVICES.map((service) => isReachable(service)))

async function runCommand(...args: readonly string[]) {
  const { status, out, err } = await runCli(...args, '-o', 'json', '--kubeconfig', cluster.server.kubeconfig)
  const { findings }: Pick<DoctorResponse, 'findings'> = JSON.parse(out || assert.fail(err))
  const problems = findings.filter(({ severity }) => severity !== 'note')
  return { status, out, problems, codes: [...new Set(problems.map(({ code }) => code))].join() }
}

/** Repeats a command until it reports exactly these codes, and exits accordingly. `onAttempt` runs before each one. */
async function waitForCodes(codes: string, args: readonly string[], onAttempt?: () => Promise<unknown>) {
  let out = ''
  const attempt = async () => {
    await onAttempt?.()
    const result = await runCommand(...args)
    out = result.out
    return result.codes === codes && result.status === Number(codes !== '') ? result : undefined
  }
  return await pollUntil(attempt, () => `${args.join(' ')} did not report "${codes}": ${out}`, TIMEOUT_MS)
}

async function waitForHealthyCluster(): Promise<void> {
  for (const { name } of SERVICES) await cluster.waitForL2Status(name, 'node-1')
  await waitForCodes('', ['doctor', '--probe'])
  await pollUntil(
    async () => (await checkClient()).every(Boolean) || undefined,
    () => 'the client does not connect',
    TIMEOUT_MS,
  )
}

/** Asserts that `doctor --probe` finds no problem, and returns its response unless the result is unknown. */
async function findVerdict(): Promise<DoctorResponse | undefined> {
  const { status, codes, out } = await runCommand('doctor', '--probe')
  assert.equal(codes, '', out)
  return status === 0 ? JSON.parse(out) : undefined
}

test('doctor --probe reaches both Services through the bridge, as the client does', async () => {
  const { out } = await waitForCodes('', ['doctor', '--probe'])
  const { remarks = [] }: DoctorResponse = JSON.parse(out)

  assert.match(remarks.join('\n'), mention('--probe reached', 'default/web4', 'default/web6'))
  assert.deepEqual(await checkClient(), [true, true])
})

test("doctor --probe reports at once that nobody answers if the owner's switch port lacks the VLAN", async () => {
  await run(['ip', 'link', 'set', 'dmz-node-1', 'nomaster'])
  const { status, out } = await runCommand('doctor', '--probe')
  assert.notEqual(status, 0, out)
  // A busy machine may need a second run to confirm the failure.
  const isUnconfirmed = mention('first ARP/NDP probes', 'from node-2 failed').test(out)
  assert.ok(isUnconfirmed || out.includes('addressUnresponsive'), out)
  assert.deepEqual(await checkClient(), [false, false])
  const { problems } = await waitForCodes('addressUnresponsive', ['doctor', '--probe'])
  assert.match(problems[0]?.message ?? '', mention('node-1 should answer', 'other hosts', 'switch port', 'of node-1'))
  for (const { name } of SERVICES) await waitForCodes('addressUnresponsive', ['explain', 'service', name])
})

test("doctor reports no outage if only the probing node's switch port lacks the VLAN", async () => {
  await run(['ip', 'link', 'set', 'dmz-node-2', 'nomaster'])

  const { checks } = await pollUntil(findVerdict, () => 'doctor has no verdict', TIMEOUT_MS)

  const notChecked = checks.flatMap((check) => check.notChecked)
  assert.ok(
    notChecked.some((line) => mention('no other speaker', 'ARP/NDP replies').test(line)),
    notChecked.join('\n'),
  )
  assert.deepEqual(await checkClient(), [true, true])
})

test('the addresses move, and doctor names the node, if the uplink of its bridge loses its carrier', async () => {
  await run(['ip', 'link', 'set', 'dmz-node-1', 'down'])
  const { problems } = await waitForCodes('noCarrier', ['doctor', '--probe'])
  assert.deepEqual([problems[0]?.concerns, await checkClient()], [['Node node-1'], [true, true]])
})

for (const service of SERVICES) {
  test(`doctor, status and explain report a dead ${service.family} default gateway while remote clients fail`, async () => {
    const { name, router, absent, remote } = service
    assert.ok(await isReachable(service, remote))
    await runIn('node-1', `ip route replace default via ${absent}`)
    const assertClientFails = async () => assert.equal(await isReachable(service, remote), false)
    for (const args of [['doctor'], ['status'], ['explain', 'service', name]]) {
      const { problems } = await waitForCodes('defaultGatewayUnreachable', args, assertClientFails)
      assert.deepEqual(problems[0]?.concerns, ['Node node-1'])
      assert.match(problems[0]?.message ?? '', mention(`${absent} on vmbr0`))
    }
    await runIn('node-1', `ip route replace default via ${router}`)
    await waitForCodes('', ['doctor'])
    assert.ok(await isReachable(service, remote))
  })
}

test('doctor, status and explain report a link that loses 25 % of its packets, until it is repaired', async () => {
  const rules = ['iifname', 'oifname'].map((side) => `${side} node-1 numgen random mod 100 < 25 drop;`).join(' ')
  await run(['nft', `table bridge cable { chain loss { type filter hook forward priority 0; ${rules} }; }`])
  for (const args of [['doctor'], ['status'], ['explain', 'service', IPV4.name]]) {
    const { problems } = await waitForCodes('packetLoss', args)
    assert.match(problems[0]?.message ?? '', mention('node-1 or node-2'))
  }
  await run(['nft', 'delete table bridge cable'])
  await waitForCodes('', ['doctor'])
})

const runOnNode1 = (...args: string[]) => runCli(...args, 'node-1', '--kubeconfig', cluster.server.kubeconfig)

async function readDrainAnnotation(): Promise<unknown> {
  const node = await cluster.server.client.get('/api/v1/nodes/node-1')
  return getNestedField(node, 'metadata', 'annotations', DRAIN_ANNOTATION)
}

test("doctor --probe and drain name a successor that drops the pool's traffic, while the client succeeds", async () => {
  await runIn(
    'node-2',
    `nft 'table inet firewall { chain pool { type filter hook prerouting priority raw
      ip daddr ${IPV4.address} drop; ip6 daddr ${IPV6.address} tcp dport 80 drop; }; }'`,
  )
  const { problems } = await waitForCodes('dataPathFailed', ['doctor', '--probe'])
  assert.deepEqual(
    problems.map(({ severity, concerns }) => [severity, concerns]),
    [['warning', ['Node node-2']]],
  )
  assert.match(problems[0]?.message ?? '', mention('node-2', 'take over', 'default/web4', 'default/web6'))
  assert.doesNotMatch((await runCommand('status')).out, /"Unreachable"/)

  const refused = await runOnNode1('drain')
  assert.equal(refused.status, 1, refused.err)
  assert.match(refused.err, mention('error Node node-2', 'take over'))
  assert.deepEqual([await readDrainAnnotation(), await checkClient()], [undefined, [true, true]])

  const forced = await runOnNode1('drain', '--force')
  assert.equal(forced.status, 0, forced.err)
  assert.notEqual(await readDrainAnnotation(), undefined)
  assert.deepEqual(await checkClient(), [false, false])
  await runIn('node-2', 'nft delete table inet firewall')
  await runOnNode1('undrain')
})
