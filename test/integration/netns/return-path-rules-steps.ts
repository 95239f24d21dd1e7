// SPDX-License-Identifier: Apache-2.0
/**
 * Has the steps that test the return path rules of the nftables agent behind a stateful firewall. Each function runs
 * subtests, which continue from the state that the previous one left.
 */
import assert from 'node:assert/strict'
import { connect, createServer } from 'node:net'
import type { TestContext } from 'node:test'
import { listPingEntries } from '../../../src/features/ping/speaker/nftables-entries.ts'
import { mustParseIp } from '../../framework/builders/must-parse-ip.ts'
import { mention } from '../../framework/mention.ts'
import { runIpBatch } from '../../framework/netns/ip-batch.ts'
import { run } from '../../framework/netns/run-command.ts'
import {
  applyNftScript,
  buildNetnsCommand,
  countBrokenConnections,
  destroySockets,
  listNftObjects,
  stopForwardingFixture,
  TIMEOUT_MS,
  waitForCondition,
} from '../../framework/nftables/conn-forwarding-fixture.ts'
import {
  announceFromNode,
  assertHostConnects,
  assertOnLinkClientWorks,
  assertRepliesUseDefaultRoute,
  assertTcpWorks,
  buildAddressChanges,
  buildReturnPathNetwork,
  FAMILIES,
  forBothFamilies,
  formatAddress,
  formatMac,
  type GatewaySpec,
  getServiceIp,
  NODE,
  ON_LINK_PATHS,
  PORTS,
  ReturnPathAgent,
  readCounter,
  readRoutingState,
  requestDatagram,
  runShell,
} from '../../framework/nftables/return-path-rules-fixture.ts'

type Agents = Readonly<{ agent: ReturnPathAgent; otherAgent: ReturnPathAgent; binary: string }>
type Setup = Readonly<{ name: string; gateway: GatewaySpec; filter: number; hasAddress: boolean }>

const GATEWAY_MAC = formatMac(2, 254)
export const POLICY: GatewaySpec = { method: 'policyRouting' }
export const WITH_NEIGHBOR: GatewaySpec = { method: 'policyRouting', mac: GATEWAY_MAC }
export const setReversePathFilter = (mode: number) =>
  runShell(NODE, `echo ${mode} | tee /proc/sys/net/ipv4/conf/eth[12]/rp_filter`)
export const changeAddresses = (verb: 'replace' | 'delete') =>
  runIpBatch(NODE, buildAddressChanges(verb, 'eth1', [2, 1]))
export const readSrcValidMark = async (link = 'eth1') =>
  (await runShell(NODE, `cat /proc/sys/net/ipv4/conf/${link}/src_valid_mark`)).trim()
const changeMtuLimit = (verb: string, host: string, network: number, link: string) =>
  runIpBatch(
    host,
    FAMILIES.map((family) => `route ${verb} ${formatAddress(family, network, 1)} dev ${link} mtu lock 1300`),
  )

async function setMtu(mtu: number): Promise<void> {
  await runIpBatch(NODE, [`link set eth1 mtu ${mtu}`])
  await runIpBatch('firewall', [`link set net2 mtu ${mtu}`])
  await forgetPathMtus()
}

async function forgetPathMtus(): Promise<void> {
  const flush = 'ip -4 route flush cache; ip -6 route flush cache'
  await Promise.all([run(['sh', '-c', flush]), run(['ip', '-all', 'netns', 'exec', 'sh', '-c', flush])])
}

export async function assertEndpointsWork(size = 1): Promise<void> {
  for (const port of [PORTS.localPod, PORTS.masqueraded, PORTS.hostNetwork]) await assertTcpWorks(port, { size })
}

/** Returns whether this kernel lets a rule change the flags of an IPv4 header, which newer kernels refuse. */
async function canClearDontFragment(): Promise<boolean> {
  await applyNftScript(
    'node-2',
    'table inet probe { counter changed {}; chain out { type filter hook output priority 0; ip frag-off set 0 counter name changed; }; }',
  )
  await runShell('node-2', 'ping -c1 127.0.0.1')
  const count = await readCounter('node-2', 'probe', 'changed')
  await applyNftScript('node-2', 'delete table inet probe')
  return count > 0
}

/** If a copy keeps the DF flag of `dup`, the first large datagram only makes its sender discover the path MTU. */
async function assertFragmentsArrive({ method }: GatewaySpec, size: number): Promise<void> {
  if (method === undefined && !(await canClearDontFragment())) {
    await waitForCondition('the Pod knows the path MTU', async () => {
      await run(['nc', '-u', '-q0', getServiceIp('ipv4'), String(PORTS.localPod)], String(size))
      return (await runShell('pod', 'ip route get 10.0.9.1')).includes('mtu')
    })
  }
  assert.equal(await requestDatagram('ipv4', PORTS.localPod, size), size)
}

export const COMMON_SETUPS: readonly Setup[] = [
  { name: 'dup with rp_filter=2', gateway: {}, filter: 2, hasAddress: true },
  { name: 'policy routing with rp_filter=1', gateway: POLICY, filter: 1, hasAddress: true },
  { name: 'no address with rp_filter=1', gateway: WITH_NEIGHBOR, filter: 1, hasAddress: false },
]

const BAD_MASKS = [
  { name: 'too few bits', mask: '0x1000' },
  { name: 'too many bits', mask: '0xff' },
  { name: "kube-proxy's bit", mask: '0x401f' },
  { name: 'more than 32 bits', mask: '0x10000101f' },
  { name: 'a decimal number', mask: '4127' },
  { name: 'trailing text', mask: '0x101fz' },
]

/** Builds the network, and runs the agent at the path `binary` on both nodes until `t` ends. */
export async function startAgents(t: TestContext, binary: string): Promise<Agents> {
  await buildReturnPathNetwork()
  const agent = new ReturnPathAgent(1, binary)
  const otherAgent = new ReturnPathAgent(2, binary)
  const remoteEndpoint = createServer((socket) => socket.on('error', () => {}).pipe(socket)).listen(80)
  await Promise.all([agent.restart(), otherAgent.restart()])
  agent.connect()
  otherAgent.connect()
  t.after(() => {
    agent.disconnect()
    otherAgent.disconnect()
    stopForwardingFixture()
    remoteEndpoint.close()
  })
  return { agent, otherAgent, binary }
}

/** Tests each kind of traffic in each setup, then unusual gateways, the removal of the rules, and `--mark-mask`. */
export async function testRules(t: TestContext, agents: Agents, setups: readonly Setup[]): Promise<void> {
  await t.test('without a gateway, the firewall drops the replies', assertRepliesUseDefaultRoute)
  for (const setup of setups) await testTraffic(t, agents, setup)
  await testGateways(t, agents)
  await testRemoval(t, agents)
  for (const { name, mask } of BAD_MASKS) {
    await t.test(`--mark-mask rejects ${name}`, () =>
      assert.rejects(run([agents.binary, `--mark-mask=${mask}`]), mention('out of range', 'six bits')),
    )
  }
}

async function testTraffic(t: TestContext, { agent, otherAgent }: Agents, setup: Setup): Promise<void> {
  const { name, gateway, filter, hasAddress } = setup
  await t.test(`${name}: TCP and UDP work with local, masqueraded and hostNetwork endpoints`, async () => {
    await setReversePathFilter(filter)
    if (!hasAddress) await changeAddresses('delete')
    await agent.setGateways(gateway)
    await applyNftScript(
      NODE,
      `table arp watch { chain out { type filter hook output priority 0; arp daddr ip 10.0.2.254 arp operation request counter; }; }`,
    )
    await assertEndpointsWork(200_000)
    await assertTcpWorks(PORTS.masqueradedByDefaultRoute)
    if (hasAddress) await assertTcpWorks(PORTS.masqueradedBehindGatewayInterface)
    for (const port of [PORTS.localPod, PORTS.masqueraded, PORTS.hostNetwork]) {
      assert.deepEqual(await forBothFamilies((family) => requestDatagram(family, port, 3000)), [3000, 3000])
    }
  })

  await t.test(`${name}: ICMP errors and resets reach the client`, async () => {
    for (const port of [PORTS.closedInPod, PORTS.closedOnHost]) {
      assert.deepEqual(await forBothFamilies((family) => requestDatagram(family, port, 1)), [
        'ECONNREFUSED',
        'ECONNREFUSED',
      ])
    }
    await assert.rejects(assertTcpWorks(PORTS.reset), /ECONNREFUSED/)
  })

  await t.test(`${name}: the replies of the ping table reach the client`, async () => {
    const entries = FAMILIES.flatMap((family) =>
      listPingEntries(mustParseIp(getServiceIp(family)), mustParseIp(formatAddress(family, 1, 1)), [
        { family, first: 0n, prefixBits: 0 },
      ]),
    )
    agent.client.setEntries('ping', 'default/ping', entries)
    await agent.waitUntilWritten()
    await forBothFamilies((family) => run(['ping', '-c1', '-s2000', `-W${TIMEOUT_MS / 1000}`, getServiceIp(family)]))
  })

  await t.test(`${name}: clients in Pods, on the link and on the first network can connect`, async () => {
    await assertHostConnects('client-pod')
    const neighbors = FAMILIES.map((family) => `${getServiceIp(family)} lladdr ${formatMac(2, 1)} dev eth1`)
    await runIpBatch(
      'node-2',
      neighbors.map((entry) => `neighbor replace ${entry}`),
    )
    if (hasAddress) await assertHostConnects('node-2')
    const routes = FAMILIES.map((family) => `${getServiceIp(family)} via ${formatAddress(family, 1, 254)}`)
    await runIpBatch(
      'node-2',
      routes.map((route) => `route add ${route}`),
    )
    await assertHostConnects('node-2')
    await runIpBatch(
      'node-2',
      routes.map((route) => `route delete ${route}`),
    )
  })

  await t.test(`${name}: a connection that arrives on another interface is not redirected`, async () => {
    const routes = FAMILIES.map((family) => `${getServiceIp(family)} via ${formatAddress(family, 1, 1)}`)
    await runIpBatch(
      'firewall',
      routes.map((route) => `route add ${route}`),
    )
    await assertEndpointsWork() // The firewall now drops the Service address as a source on the gateway's network.
    await runIpBatch(
      'firewall',
      routes.map((route) => `route delete ${route}`),
    )
  })

  await t.test(
    `${name}: with MTU 1400, path MTU discovery works, and a datagram without DF is fragmented`,
    async () => {
      await setMtu(1400)
      await assertFragmentsArrive(gateway, 1450)
      assert.equal(await requestDatagram('ipv4', PORTS.localPod, 3000), 3000)
      await forgetPathMtus()
      await assertEndpointsWork(20_000)
      await setMtu(1500)
    },
  )

  await t.test(
    `${name}: path MTU discovery works for a smaller MTU behind the gateway, and towards the Pod`,
    async () => {
      await changeMtuLimit('add', 'firewall', 9, 'net9')
      await changeMtuLimit('add', NODE, 8, 'pod')
      await assertFragmentsArrive(gateway, 1450)
      await forgetPathMtus()
      await assertEndpointsWork(20_000)
      await changeMtuLimit('delete', 'firewall', 9, 'net9')
      await changeMtuLimit('delete', NODE, 8, 'pod')
      await forgetPathMtus()
    },
  )

  await t.test(`${name}: connections that another node forwards to this one keep their return path`, async () => {
    const ends = FAMILIES.flatMap((family) => [PORTS.localPod, PORTS.masqueraded].map((port) => ({ family, port })))
    const sockets = ends.map(({ family, port }) => connect({ host: getServiceIp(family), port }).on('error', () => {}))
    assert.equal(await countBrokenConnections(sockets), 0)
    const forwards = ends.map(({ family, port }) => ({
      ip: mustParseIp(getServiceIp(family)),
      port,
      targets: [mustParseIp(formatAddress(family, hasAddress ? 2 : 1, 1))],
      links: [{ name: 'eth1', role: 'asymmetric' } as const],
    }))
    otherAgent.client.set('default/echo', { forwards, rejects: [] })
    await otherAgent.setGateways(gateway)
    await announceFromNode(2)
    assert.equal(await countBrokenConnections(sockets), 0)
    await announceFromNode(1)
    destroySockets(sockets)
    await otherAgent.setGateways()
  })

  await t.test(`${name}: the kernel sends ARP for the gateway only if the interface has an address`, async () => {
    if (!hasAddress) assert.match(await listNftObjects(NODE, 'table', 'arp', 'watch'), /packets 0 /)
    await applyNftScript(NODE, 'delete table arp watch')
    await changeAddresses('replace')
  })
}

async function testGateways(t: TestContext, { agent }: Agents): Promise<void> {
  for (const method of ['duplicate', 'policyRouting'] as const) {
    await t.test(
      `${method}: two gateways on different interfaces work, and a missing interface does not affect them`,
      async () => {
        await setReversePathFilter(method === 'duplicate' ? 2 : 1)
        const missing = { method, network: 4, slot: 1, mac: GATEWAY_MAC }
        await agent.setGateways(missing, { method, slot: 5 }, { method, network: 3, slot: 10 })
        for (const network of [2, 3]) await assertTcpWorks(PORTS.localPod, { network })
      },
    )

    await t.test(
      `${method}: replies use the gateway even if the route to the client has another router on its link`,
      async () => {
        const routes = FAMILIES.map((family) => `${formatAddress(family, 9, 1)} via ${formatAddress(family, 2, 77)}`)
        await runIpBatch(
          NODE,
          routes.map((route) => `route add ${route}`),
        )
        await assertEndpointsWork()
        await runIpBatch(
          NODE,
          routes.map((route) => `route delete ${route}`),
        )
      },
    )

    for (const path of ON_LINK_PATHS) {
      await t.test(`${method}: a client in the nodes' subnet reaches a BGP-only address ${path.name}`, async () => {
        // Without the entries of `dup`, which a permanent neighbor entry leaves out, only policy routing can pass.
        const mac = method === 'duplicate' ? null : formatMac(1, 254)
        await agent.setGateways({ method, mac, network: 1, isBgpOnly: true })
        await assertOnLinkClientWorks(path)
      })
    }

    await t.test(`${method}: replies follow the node's routes while the gateway is unreachable`, async () => {
      await setReversePathFilter(2)
      await agent.setGateways({ method, isReachable: false })
      await assertRepliesUseDefaultRoute()
    })
  }

  await t.test('a link-local gateway works', async () => {
    await agent.setGateways({ ipv6Gateway: 'fe80::254' })
    await assertEndpointsWork()
  })

  await t.test('`nft list ruleset` can be loaded again', async () => {
    await agent.setGateways(POLICY)
    await applyNftScript(NODE, `flush ruleset\n${await listNftObjects(NODE, 'ruleset')}`)
    await assertEndpointsWork()
  })
}

async function testRemoval(t: TestContext, { agent, binary }: Agents): Promise<void> {
  const removals = [
    { name: 'the gateway is removed', remove: () => agent.setGateways(), keepsTables: true },
    { name: 'the speaker removes the rules', remove: () => agent.client.remove(), keepsTables: false },
    {
      name: 'a new agent gets a speaker without the feature',
      async remove() {
        await agent.restart()
        agent.connect(['forwarding'])
        await agent.waitUntilWritten()
      },
      keepsTables: false,
    },
    {
      name: '--remove runs',
      async remove() {
        agent.disconnect()
        await agent.fixture.stop()
        await run(buildNetnsCommand(NODE, binary, '--remove'))
        await agent.restart()
      },
      keepsTables: false,
    },
  ]

  for (const { name, remove, keepsTables } of removals) {
    await t.test(`rules, routes, neighbors and sysctls are restored when ${name}`, async () => {
      await agent.client.remove()
      await runShell(NODE, 'echo 1 >/proc/sys/net/ipv4/conf/eth2/src_valid_mark')
      const before = await readRoutingState()
      const ruleset = await listNftObjects(NODE, 'ruleset')
      agent.connect()
      await agent.setGateways(WITH_NEIGHBOR, { ...POLICY, network: 3, slot: 2 })
      assert.equal(await readSrcValidMark(), '1')
      await remove()
      assert.equal(await readRoutingState(), before)
      if (!keepsTables) assert.equal(await listNftObjects(NODE, 'ruleset'), ruleset)
      agent.connect()
    })
  }

  await t.test('src_valid_mark is restored on an interface that was renamed while no agent ran', async () => {
    await runIpBatch(NODE, ['link add before up type veth peer name unused'])
    await agent.setGateways({ ...POLICY, network: 4, interfaceName: 'before' })
    agent.disconnect()
    await agent.fixture.stop()
    await runIpBatch(NODE, ['link set before down', 'link set before name after', 'link set after up'])
    await agent.restart()
    agent.connect()
    await agent.setGateways({ ...POLICY, network: 4, interfaceName: 'after' })
    assert.equal(await readSrcValidMark('after'), '1')
    await agent.setGateways()
    assert.equal(await readSrcValidMark('after'), '0')
    await runIpBatch(NODE, ['link delete after'])
  })

  await t.test("an administrator's own rule and static neighbor entry stay as they are", async () => {
    const own = [
      'neighbor replace 10.0.2.254 lladdr 02:00:00:00:00:99 dev eth1',
      'rule add priority 107 fwmark 7 lookup 7',
    ]
    await runIpBatch(NODE, own)
    const before = await readRoutingState()
    await agent.setGateways(WITH_NEIGHBOR)
    await agent.setGateways()
    assert.equal(await readRoutingState(), before)
    await runIpBatch(NODE, ['neighbor delete 10.0.2.254 dev eth1', 'rule delete priority 107'])
  })
}

/** Stops the agents, and fails if one of them exits with an error. */
export async function stopAgents({ agent, otherAgent }: Agents): Promise<void> {
  for (const { client, fixture } of [agent, otherAgent]) {
    client.close()
    await fixture.stop()
  }
}
