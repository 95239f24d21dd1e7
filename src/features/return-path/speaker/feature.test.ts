// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { mustParseIp } from '../../../../test/framework/builders/must-parse-ip.ts'
import {
  buildBgpAdvertisement,
  buildClusterState,
  buildL2Advertisement,
  buildPeer,
  buildPool,
  buildService,
} from '../../../../test/framework/builders/plan/cluster-state-fixture.ts'
import { buildDmzModel, buildNodeLink } from '../../../../test/framework/builders/plan/return-path-fixture.ts'
import { buildArpReply, SimArpProbeSocket } from '../../../../test/framework/fake/arp-probe-socket.ts'
import { SimClock } from '../../../../test/framework/fake/clock.ts'
import { buildLink } from '../../../../test/framework/fake/link-builder.ts'
import { SimNeighborFastPath } from '../../../../test/framework/fake/neighbor-fast-path.ts'
import { SimLinks } from '../../../../test/framework/fake/network-links.ts'
import { decodeArpFrame } from '../../../l2/arp.ts'
import { L2Responder } from '../../../l2/responder.ts'
import { createLog } from '../../../lib/log.ts'
import { MetricRegistry } from '../../../lib/metric-registry.ts'
import type { ConfigModel } from '../../../model/config/config-model.ts'
import { formatIp, type IpFamily } from '../../../net/ip.ts'
import type { Link, RouteEgress } from '../../../net/links.ts'
import type { InterfaceWithNeighborProtocol } from '../../../net/neighbor-fast-path.ts'
import type { TableEntry } from '../../../nftables-agent/agent-protocol.ts'
import type { ServicePlans } from '../../../speaker/planner.ts'
import type { GatewayResults } from '../../../speaker/standing/last-resort-tracker.ts'
import { ReturnPath } from './feature.ts'

const [GATEWAY, ADDRESS] = ['192.0.2.1', '192.0.2.80']
const [ROUTER_MAC, OTHER_MAC] = ['02:00:00:00:01:01', '02:00:00:00:01:02']
const ETH0 = buildNodeLink(0, '10.0.0.1/24')
const ADDRESSED = [ETH0, buildNodeLink(1, '192.0.2.11/24')]
const UNADDRESSED = [ETH0, buildNodeLink(1), buildNodeLink(2)]

const ENTRY_NAMES = ['interface', 'nextHop', 'duplicate', 'policy', 'route', 'neighbor', 'ttlCheck']
const NO_PLANS: ServicePlans = { l2: { announce: true, claims: [] }, bgp: null }

type NodeOptions = Readonly<{
  probes?: boolean
  neighbors?: ReadonlyMap<number, string>
  model?: ConfigModel
  defaultRoute?: RouteEgress
}>

/** Starts the feature on a node. `answers` has the MAC addresses that answer for the gateway, by interface name. */
function startNode(
  initialLinks: readonly Link[],
  answers: Record<string, readonly string[]>,
  options: NodeOptions = {},
) {
  const { probes: isEnabled = true, neighbors = new Map(), model = buildDmzModel({ gateways: [GATEWAY] }) } = options
  const [clock, links] = [new SimClock(), new SimLinks([...initialLinks])]
  const [probes, warnings]: [string[], string[]] = [[], []]
  const sockets = new Map<number, SimArpProbeSocket>()
  const respond = (index: number, frame: Uint8Array) => {
    const request = decodeArpFrame(frame)
    if ('malformed' in request || request.senderIp === request.targetIp) return []
    const name = links.list().find((link) => link.index === index)?.name ?? ''
    probes.push(`${name} from ${formatIp({ family: 'ipv4', bits: BigInt(request.senderIp) })}`)
    // The hosts answer even a request for another MAC address, as an attacker would.
    return (answers[name] ?? []).flatMap((mac) => buildArpReply(buildLink({ mac }), GATEWAY, frame) ?? [])
  }
  class FastPath extends SimNeighborFastPath {
    override send(attachment: InterfaceWithNeighborProtocol, frame: Uint8Array) {
      for (const reply of respond(attachment.index, frame)) sockets.get(attachment.index)?.deliver(reply)
      return super.send(attachment, frame)
    }
  }
  const infos: string[] = []
  const log = {
    ...createLog('error'),
    warn: (message: string) => void warnings.push(message),
    info: (message: string) => void infos.push(message),
  }
  const common = { node: 'a', links, clock, log, excludeInterfaces: [] }
  const responder = new L2Responder({ ...common, fastPath: new FastPath() })
  const entryTypes = new Map<string, readonly number[]>()
  const agent = {
    familiesWithoutDup: [] as readonly IpFamily[],
    setEntries: (_: string, owner: string, entries: readonly TableEntry[]) =>
      void entryTypes.set(
        owner,
        entries.map(({ type }) => type),
      ),
    listOverQuota: () => new Set<string>(),
  }
  const results: GatewayResults[] = []
  const feature = new ReturnPath({
    ...common,
    membership: { lastResort: { setGateways: (result) => void results.push(result) } },
    responder,
    agent,
    probeSources: { isEnabled, select: ({ addresses }) => (isEnabled ? (addresses[0]?.address ?? null) : null) },
    openSocket: (_, { index }) =>
      sockets.set(index, new SimArpProbeSocket((frame) => respond(index, frame))).get(index) ?? assert.fail(),
    kernel: {
      isStrict: () => false,
      lookUpDefaultRoute: () => options.defaultRoute ?? { link: 'eth0', gateway: mustParseIp('10.0.0.254') },
      listPermanentNeighbors: () => neighbors,
    },
  })
  const configure = (next: ConfigModel) => feature.onAllPlanned(buildClusterState({}, { model: next }))
  configure(model)
  return {
    feature,
    responder,
    clock,
    links,
    probes,
    warnings,
    results,
    infos,
    configure,
    loseDup: (family: IpFamily) => {
      agent.familiesWithoutDup = [family]
      feature.onAgentChange()
    },
    /** Plans a Service with `ADDRESS`, and returns the names of its entries. */
    listEntries: () => {
      const service = buildService({ ips: [ADDRESS] })
      const clusterState = buildClusterState({}, { model })
      feature.onServicePlanned({ service, uid: '', endpoints: [] }, NO_PLANS, { clusterState })
      return entryTypes
        .get(service.key)
        ?.map((type) => ENTRY_NAMES[type])
        .join(' ')
    },
    announce: async (isAnnouncing = true) => {
      responder.set('default/web', isAnnouncing ? [{ ip: ADDRESS, interfaces: 'all' }] : [])
      await Promise.resolve()
    },
    /** Returns the interface and the MAC address to which replies go, or `off`. */
    describeRoute: () => {
      const route = feature.findRoute(mustParseIp(ADDRESS))
      return route?.isReachable ? `${route.interfaceName} ${route.mac ?? 'by the kernel'}` : 'off'
    },
    listCodes: () => feature.listFindings().map(({ code }) => code),
    listStates: () => feature.listGateways().map(({ state }) => state),
  }
}

test('ReturnPath probes a gateway every 2 s from the address of the node, and reports it', async () => {
  const { clock, feature, probes, describeRoute } = startNode(ADDRESSED, { eth1: [ROUTER_MAC] })
  await clock.advance(5000)
  assert.deepEqual(probes, Array.from({ length: 3 }).fill('eth1 from 192.0.2.11'))
  assert.equal(describeRoute(), 'eth1 by the kernel')
  assert.deepEqual(feature.listGateways(), [
    { address: GATEWAY, interface: 'eth1', method: 'Duplicate', state: 'Reachable' },
  ])
})

test('ReturnPath keeps redirecting after three lost probes, warns once after four, and recovers', async () => {
  const answers = { eth1: [ROUTER_MAC] }
  const { clock, feature, probes, warnings, describeRoute, listCodes } = startNode(ADDRESSED, answers)
  const metrics = new MetricRegistry()
  feature.registerMetrics(metrics)
  await clock.advance(100)
  answers.eth1 = []
  await clock.runUntil(() => probes.length === 4, 10_000)
  answers.eth1 = [ROUTER_MAC]
  await clock.advance(2000)
  assert.deepEqual([describeRoute(), warnings], ['eth1 by the kernel', []])
  answers.eth1 = []
  await clock.advance(20_000)
  assert.deepEqual([describeRoute(), listCodes(), warnings.length], ['off', ['gatewayUnreachable'], 1])
  assert.equal(
    warnings[0],
    'Gateway 192.0.2.1 of pool dmz does not answer ARP on eth1. Replies follow the routing table, so a stateful firewall may drop them. Check the router, the VLAN and spec.gateways.',
  )
  assert.match(await metrics.render(), /^metallb_gateway_up\{gateway="192\.0\.2\.1"\} 0$/m)
  answers.eth1 = [ROUTER_MAC]
  await clock.advance(3000)
  assert.deepEqual([describeRoute(), listCodes()], ['eth1 by the kernel', []])
})

for (const { name, macs, expectedMs } of [
  { name: 'answers', macs: [ROUTER_MAC], expectedMs: 5 },
  { name: 'has missed four probes', macs: [], expectedMs: 2000 },
]) {
  test(`ReturnPath delays the first rules until the gateway ${name}`, async () => {
    const { clock, feature } = startNode(ADDRESSED, { eth1: macs })
    const startMs = clock.monotonicMs()
    const ready = feature.waitUntilReady().then(() => clock.monotonicMs() - startMs)
    await clock.advance(3000)
    assert.equal(await ready, expectedMs)
  })
}

test('ReturnPath without an address probes only while it announces, at once, and then keeps the result', async () => {
  const { clock, probes, announce, describeRoute, listStates } = startNode(UNADDRESSED, { eth2: [ROUTER_MAC] })
  await clock.advance(5000)
  assert.deepEqual([probes, describeRoute(), listStates()], [[], 'off', ['Unknown']])
  await announce()
  await clock.advance(10)
  assert.deepEqual([describeRoute(), listStates()], [`eth2 ${ROUTER_MAC}`, ['Reachable']])
  await clock.advance(2500)
  assert.deepEqual(probes.splice(0), [`eth1 from ${ADDRESS}`, `eth2 from ${ADDRESS}`, `eth2 from ${ADDRESS}`])
  await announce(false)
  await clock.advance(60_000)
  assert.deepEqual([probes, describeRoute(), listStates()], [[], `eth2 ${ROUTER_MAC}`, ['Unknown']])
})

test('ReturnPath sends no probe from a Service address once the speaker hands it over', async () => {
  const { clock, probes, announce, responder } = startNode(UNADDRESSED, { eth1: [ROUTER_MAC] })
  await announce()
  await clock.advance(100)
  probes.length = 0
  responder.setHold('shutdown', true)
  await clock.advance(10_000)
  assert.deepEqual(probes, [])
})

test('ReturnPath takes the result of the previous speaker from the permanent neighbor entry', async () => {
  const { feature, probes, describeRoute } = startNode(UNADDRESSED, {}, { neighbors: new Map([[4, ROUTER_MAC]]) })
  await feature.waitUntilReady()
  assert.deepEqual([probes, describeRoute()], [[], `eth2 ${ROUTER_MAC}`])
})

test('ReturnPath keeps the MAC address while it answers, and follows a new one when it stops', async () => {
  const answers = { eth1: [ROUTER_MAC] }
  const { clock, announce, describeRoute, warnings } = startNode(UNADDRESSED, answers)
  await announce()
  await clock.advance(100)
  answers.eth1 = [OTHER_MAC, ROUTER_MAC]
  await clock.advance(10_000)
  assert.equal(describeRoute(), `eth1 ${ROUTER_MAC}`)
  answers.eth1 = [OTHER_MAC]
  await clock.advance(2200)
  assert.deepEqual([describeRoute(), warnings], [`eth1 ${OTHER_MAC}`, []])
})

for (const { name, mac } of [
  { name: 'the broadcast address', mac: 'ff:ff:ff:ff:ff:ff' },
  { name: 'a multicast address', mac: '01:00:5e:00:00:01' },
  { name: 'the zero address', mac: '00:00:00:00:00:00' },
  { name: 'an address of this node', mac: ETH0.mac ?? '' },
]) {
  test(`ReturnPath ignores a reply with ${name}`, async () => {
    const { clock, announce, describeRoute, listStates } = startNode(UNADDRESSED, { eth1: [mac] })
    await announce()
    await clock.advance(2500)
    assert.deepEqual([describeRoute(), listStates()], ['off', ['Unreachable']])
  })
}

test('ReturnPath warns about ARP flux, and does not let it hide a failure', async () => {
  const answers = { eth1: [ROUTER_MAC], eth2: [OTHER_MAC] }
  const { clock, announce, describeRoute, listCodes } = startNode(UNADDRESSED, answers)
  await announce()
  await clock.advance(100)
  assert.deepEqual([describeRoute(), listCodes()], [`eth1 ${ROUTER_MAC}`, ['gatewayAmbiguous']])
  answers.eth1 = []
  await clock.advance(20_000)
  assert.deepEqual([describeRoute(), listCodes()], ['off', ['gatewayUnreachable']])
})

test('ReturnPath limits its probes while addresses come and go', async () => {
  const { clock, announce, probes } = startNode([ETH0, buildNodeLink(1)], { eth1: [ROUTER_MAC] })
  for (let step = 0; step < 200; step++) {
    await announce(step % 2 === 0)
    await clock.advance(10)
  }
  assert.ok(probes.length > 0 && probes.length <= 10, `${probes.length} probes in 2 s`)
})

test('ReturnPath with --l2-probes=false redirects unchecked on an interface with an address', async () => {
  const { clock, announce, probes, describeRoute, listCodes } = startNode(ADDRESSED, {}, { probes: false })
  await announce()
  await clock.advance(5000)
  assert.deepEqual([probes, describeRoute(), listCodes()], [[], 'eth1 by the kernel', ['gatewayNotChecked']])
})

test('ReturnPath with --l2-probes=false still resolves the gateway on an interface without an address', async () => {
  const { clock, announce, describeRoute } = startNode(UNADDRESSED, { eth1: [ROUTER_MAC] }, { probes: false })
  await announce()
  await clock.advance(100)
  assert.equal(describeRoute(), `eth1 ${ROUTER_MAC}`)
})

test('ReturnPath warns about a gateway on no link only where the pool is announced', async () => {
  const { announce, listCodes, listStates } = startNode([ETH0], {})
  assert.deepEqual([listStates(), listCodes()], [['NotOnLink'], []])
  await announce()
  assert.deepEqual(listCodes(), ['returnPathDisabled'])
})

test('ReturnPath is off while there is an interface of IPVS', async () => {
  const { clock, links, describeRoute, listCodes } = startNode(ADDRESSED, { eth1: [ROUTER_MAC] })
  await clock.advance(100)
  links.replace([...ADDRESSED, buildLink({ index: 9, name: 'kube-ipvs0' })])
  await clock.advance(100)
  assert.deepEqual([describeRoute(), listCodes()], ['off', ['returnPathDisabled']])
  links.replace(ADDRESSED)
  await clock.advance(100)
  assert.deepEqual([describeRoute(), listCodes()], ['eth1 by the kernel', []])
})

test('ReturnPath stops probing and leaves no timer when the gateway is removed from the pool', async () => {
  const { clock, configure, describeRoute, listStates } = startNode(ADDRESSED, { eth1: [ROUTER_MAC] })
  await clock.advance(100)
  configure(buildDmzModel({ gateways: [] }))
  assert.deepEqual([describeRoute(), listStates(), clock.pendingTimerCount], ['off', [], 0])
})

test('ReturnPath reports the gateways beyond its limit', () => {
  const pools = Array.from({ length: 16 }, (_, at) => ({
    ...buildPool(`p${at}`, `198.51.100.${at}/32`),
    gateways: { ipv4: mustParseIp(`192.0.2.${100 + at}`) },
  }))
  const { feature } = startNode(ADDRESSED, {}, { model: buildClusterState({ pools }).model })
  assert.match(feature.listFindings()[0]?.message ?? '', /^Gateway 192\.0\.2\.115 of pool p15 is not used/)
  assert.equal(feature.listGateways().at(-1)?.state, 'Unknown')
})

test('ReturnPath replans no Service when it first resolves the gateway on its only interface without an address', async () => {
  const { clock, feature, announce, describeRoute } = startNode([ETH0, buildNodeLink(1)], { eth1: [ROUTER_MAC] })
  let replanCount = 0
  feature.onReplanNeeded(() => replanCount++)
  await announce()
  await clock.advance(100)
  assert.deepEqual([describeRoute(), replanCount], [`eth1 ${ROUTER_MAC}`, 0])
})

const ROUTED = { bgp: [buildBgpAdvertisement(['a'])], peers: [buildPeer('router', ['a'])] }
const LAYER2 = { l2: [buildL2Advertisement(['a'])] }
const ONE_NETWORK_CASES = [
  { name: 'a BGP-only address', ads: ROUTED, expected: 'interface ttlCheck nextHop duplicate' },
  {
    name: 'an address that Layer 2 announces too',
    ads: { ...ROUTED, ...LAYER2 },
    expected: 'interface nextHop duplicate',
  },
  { name: 'a Layer 2 address', ads: LAYER2, expected: '' },
  {
    name: 'a BGP-only address without dup',
    ads: ROUTED,
    lacksDup: true,
    expected: 'interface ttlCheck policy nextHop duplicate',
  },
  {
    name: 'a Layer 2 address without dup, if another router has the default route',
    ads: LAYER2,
    router: '192.0.2.2',
    lacksDup: true,
    expected: 'interface ttlCheck policy nextHop duplicate',
  },
]
for (const { name, ads, router = GATEWAY, lacksDup, expected } of ONE_NETWORK_CASES) {
  test(`ReturnPath on a node with one network has the entries "${expected}" for ${name}`, async () => {
    const { model } = buildClusterState({ pools: buildDmzModel({ gateways: [GATEWAY] }).pools, ...ads })
    const defaultRoute = { link: 'eth1', gateway: mustParseIp(router) }
    const { clock, loseDup, listEntries } = startNode(
      ADDRESSED.slice(1),
      { eth1: [ROUTER_MAC] },
      { model, defaultRoute },
    )
    await clock.advance(100)
    if (lacksDup) loseDup('ipv4')
    assert.equal(listEntries(), expected)
  })
}

test("ReturnPath replans with policy routing when the agent reports that the gateway's family lacks dup", async () => {
  const { clock, feature, loseDup, infos } = startNode(ADDRESSED, { eth1: [ROUTER_MAC] })
  await clock.advance(100)
  let replanCount = 0
  feature.onReplanNeeded(() => replanCount++)
  loseDup('ipv6')
  assert.deepEqual([feature.listGateways()[0]?.method, replanCount], ['Duplicate', 0])
  loseDup('ipv4')
  assert.deepEqual([feature.listGateways()[0]?.method, replanCount], ['PolicyRouting', 1])
  assert.equal(
    infos.at(-1),
    `gateway ${GATEWAY} answers on eth1 from ${ROUTER_MAC}; selected policy routing for replies`,
    'it must not claim that the rules exist',
  )
})

test('ReturnPath passes the result of each gateway in a network of the node to the election', async () => {
  const answers = { eth1: [ROUTER_MAC] }
  const { clock, results } = startNode(ADDRESSED, answers)
  await clock.advance(100)
  assert.deepEqual(results.at(-1), { answering: new Set([GATEWAY]), silent: new Set(), intervalMs: 2000 })
  answers.eth1 = []
  await clock.advance(4100)
  assert.deepEqual(results.at(-1), { answering: new Set(), silent: new Set([GATEWAY]), intervalMs: 2000 })
})

test('ReturnPath keeps a silent gateway out of the election if the node has no address on its link', async () => {
  const { clock, results, announce, listStates } = startNode(UNADDRESSED, {})
  await announce()
  await clock.advance(5000)
  assert.deepEqual(listStates(), ['Unreachable'])
  assert.deepEqual(results.at(-1)?.silent, new Set())
})
