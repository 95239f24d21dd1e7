// SPDX-License-Identifier: Apache-2.0
/**
 * Tests L2 probes with complete speakers in simulated time: each speaker sends ARP requests to check which host replies
 * for each address.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { L2ProbeReport } from '../../src/features/l2-probe/report.ts'
import type { L2Prober } from '../../src/features/l2-probe/speaker/prober.ts'
import { createL2Prober } from '../../src/features/l2-probe/speaker/prober-setup.ts'
import { decodeArpFrame } from '../../src/l2/arp.ts'
import type { EventWrite } from '../../src/lib/kube-object.ts'
import { createLog } from '../../src/lib/log.ts'
import { formatIp } from '../../src/net/ip.ts'
import { createProbeReplySenderIdentifier } from '../../src/speaker/address-probe/reply-sender-identifier-setup.ts'
import { buildArpReply, SimArpProbeSocket } from '../framework/fake/arp-probe-socket.ts'
import {
  buildServiceObjects,
  formatSimNodeAddress,
  SimSpeakerCluster,
  type SpeakerNodeSettings,
} from '../framework/fake/speaker-cluster.ts'
import type { SimSpeakerNode } from '../framework/fake/speaker-node.ts'
import { SimUpstreamSpeaker } from '../framework/fake/upstream-speaker.ts'

const EXTERNAL_MAC = '02:00:00:00:00:ff'

function isFromExternalHost(frame: Uint8Array): boolean {
  const reply = decodeArpFrame(frame)
  return !('malformed' in reply) && reply.senderMac === EXTERNAL_MAC
}

/** A cluster of speakers that are in the subnet of the Service addresses and run the L2 prober. */
class ProbeFixture {
  readonly cluster: SimSpeakerCluster
  readonly probers: L2Prober[] = []
  readonly probes: Readonly<{ ip: string; atMs: number; senderIp: number }>[] = []
  readonly events: EventWrite[] = []
  /** The MAC addresses whose replies were only noted, because of a migration. */
  readonly noted = new Set<string>()
  readonly reports: L2ProbeReport[] = []
  /** External hosts by MAC address, each with a predicate for the addresses that it replies for. */
  readonly externalHosts = new Map<string, (ip: string) => boolean>()
  /** Reply delay of the external host, in milliseconds. */
  externalReplyDelayMs = 0
  /** Selects the addresses for which replies from the cluster's nodes are dropped. */
  isDropped: (ip: string) => boolean = () => false
  /** Nodes whose switch port does not carry the network of the addresses. Their memberlist is not affected. */
  readonly cutOff = new Set<string>()
  /** The nodes' default gateways on the link. */
  gateways: readonly string[] = []

  constructor(cluster: SimSpeakerCluster) {
    this.cluster = cluster
  }

  static async start(
    settings: readonly SpeakerNodeSettings[],
    { services = 8, nodes = settings.length } = {},
  ): Promise<ProbeFixture> {
    const fixture = new ProbeFixture(new SimSpeakerCluster({ nodes, services }))
    const { cluster } = fixture
    for (const [number, each] of settings.entries()) {
      const links = [{ name: 'eth0', addresses: [{ address: formatSimNodeAddress(number), prefixBits: 8 }] }]
      fixture.#addProber(await cluster.addSpeaker(number, { links, ...each }))
    }
    await cluster.start([])
    for (const prober of fixture.probers) prober.start()
    return fixture
  }

  /** Probe result counts summed over all speakers, omitting zeros. */
  get progress(): Record<string, number> {
    const sums: Record<string, number> = {}
    for (const [name, count] of this.probers.flatMap((prober) => Object.entries(prober.report().progress))) {
      if (count > 0) sums[name] = (sums[name] ?? 0) + count
    }
    return sums
  }

  get eventLines(): string[] {
    return this.events.map(({ reason, message }) => `${reason} ${message}`)
  }

  #addProber({ name, speaker, membership, responder, links, probeSources }: SimSpeakerNode): void {
    const deps = { membership, probeSources, clock: this.cluster.clock, log: createLog('none') }
    const openPort = () => {
      const port: SimArpProbeSocket = new SimArpProbeSocket((frame) => {
        const replies = this.#collectReplies(name, frame)
        const late = replies.filter((reply) => this.externalReplyDelayMs > 0 && isFromExternalHost(reply))
        for (const reply of late) this.cluster.clock.after(this.externalReplyDelayMs, () => port.deliver(reply))
        return replies.filter((reply) => !late.includes(reply))
      })
      return port
    }
    const resolvers = createProbeReplySenderIdentifier({
      ...deps,
      view: speaker.view,
      links,
      excludeInterfaces: [],
      openPort,
    })
    const conflicts = { noteClaim: ({ mac }: { mac: string }) => void this.noted.add(mac) }
    const prober = createL2Prober({
      ...deps,
      ...resolvers,
      conflicts,
      speaker,
      responder,
      links,
      readDefaultGateways: () => this.gateways,
    })
    prober.listen({ probeReport: (report) => this.reports.push(report), event: (event) => this.events.push(event) })
    this.probers.push(prober)
  }

  #collectReplies(proberNode: string, frame: Uint8Array): Uint8Array[] {
    const { nodes, clock } = this.cluster
    const [probe, link] = [decodeArpFrame(frame), nodes[0]?.links.list()[0]]
    assert.ok(!('malformed' in probe) && link)
    const ip = formatIp({ family: 'ipv4', bits: BigInt(probe.targetIp) })
    this.probes.push({ ip, atMs: clock.monotonicMs(), senderIp: probe.senderIp })
    if (this.cutOff.has(proberNode)) return []
    const others = this.isDropped(ip) ? [] : nodes.filter(({ name }) => name !== proberNode && !this.cutOff.has(name))
    const externalHosts = [...this.externalHosts].filter(([, has]) => has(ip))
    return [
      ...others.flatMap((node) => node.handleFrame(frame)),
      ...externalHosts.flatMap(([mac]) => buildArpReply({ ...link, mac }, ip, frame) ?? []),
    ]
  }
}

test('in a healthy cluster, ARP/NDP probes verify every address at up to five per second and report only progress', async () => {
  const fixture = await ProbeFixture.start([{}, {}], { services: 200 })
  const { cluster, probes } = fixture
  await cluster.advance(50_000)
  assert.deepEqual([fixture.progress, fixture.reports], [{ ok: 200 }, []])
  await cluster.advance(15_000)
  assert.equal(
    fixture.reports.flatMap(({ checked }) => [...checked]).length,
    200,
    'results are published after a minute',
  )
  await cluster.advance(240_000)
  assert.deepEqual([fixture.reports.length, fixture.events], [10, []])
  assert.ok(probes.every(({ atMs }, at) => atMs - (probes[at - 5]?.atMs ?? Number.NEGATIVE_INFINITY) >= 1000))
  assert.deepEqual(new Set(probes.map(({ senderIp }) => senderIp)), new Set([0x0a00_0001, 0x0a00_0002]))

  assert.ok(
    probes.length > 800 && probes.length < 200 + 2 * 75 * 5,
    'each speaker may repeat at most 75 probes a minute',
  )

  const sinceMs = cluster.clock.monotonicMs()
  const [added = ''] = cluster.addServices(1)
  assert.ok(await cluster.runUntil(() => probes.at(-1)?.ip === added, 60_000))
  assert.ok(
    cluster.clock.monotonicMs() - sinceMs < 6000,
    'a new address must be probed without waiting for the next round',
  )
})

test('three speakers send ARP/NDP probes at a rate of 2,000 addresses per 7 minutes, in the first round and in later ones', async () => {
  const { cluster, probes } = await ProbeFixture.start([{}, {}, {}], { services: 200 })
  for (const round of ['first', 'second']) {
    await cluster.advance(3000)
    probes.length = 0
    await cluster.advance(42_000) // One tenth of 7 minutes, for one tenth of the addresses.
    assert.ok(probes.length >= 200 && probes.length <= 211, `${round}: ${probes.length}`)
  }
})

test("the speakers' ARP/NDP probes report no failure for a drain, a graceful leave or a crash", async () => {
  const fixture = await ProbeFixture.start([{}, {}, {}, {}], { services: 40 })
  const { cluster, probers } = fixture
  await cluster.advance(4000)
  cluster.setDrained(0)
  await cluster.advance(8000)
  probers[3]?.stop()
  await cluster.terminate(cluster.getNode(3))
  await cluster.advance(3000)
  probers[2]?.stop()
  cluster.crash(cluster.getNode(2))
  await cluster.advance(60_000)
  probers.length = 2
  assert.deepEqual([fixture.eventLines, fixture.progress], [[], { ok: 40 }])
})

test('a speaker sends ARP/NDP probes for an address that it is not eligible to announce', async () => {
  const fixture = await ProbeFixture.start([{}, {}], { services: 0 })
  for (const each of buildServiceObjects('10.20.0.7', {}, { isLocal: true })) fixture.cluster.api.put(each)
  await fixture.cluster.advance(5000)
  assert.equal(fixture.probers[1]?.report().progress.ok, 1)
})

test("the speaker's ARP/NDP probes report an address as unresponsive after four attempts, and clear it when it replies again", async () => {
  const fixture = await ProbeFixture.start([{}, {}])

  fixture.isDropped = (ip) => ip === '10.20.0.3'
  assert.ok(await fixture.cluster.runUntil(() => fixture.reports.length > 0, 15_000))
  assert.match(
    fixture.eventLines.join('\n'),
    /^addressUnresponsive 10.20.0.3: Node node. should answer for the address, but node. gets no ARP\/NDP reply [^\n]+ promisc on"\.$/,
  )
  const times = fixture.probes.flatMap(({ ip, atMs }) => (ip === '10.20.0.3' ? atMs : []))
  assert.deepEqual(
    times.slice(1).map((atMs, at) => atMs - (times[at] ?? 0) >= 1000),
    [true, true, true],
  )

  await fixture.cluster.advance(40_000) // Ends before the periodic report at one minute.
  assert.deepEqual(
    [fixture.events.length, fixture.reports.length],
    [1, 1],
    'a persistent failure must be reported only once',
  )

  fixture.isDropped = () => false
  assert.ok(await fixture.cluster.runUntil(() => fixture.reports.at(-1)?.failures.size === 0, 15_000))
})

test('ARP/NDP probes report addresses as unverified if the switch drops all probes or there is only one speaker', async () => {
  for (const settings of [[{}, {}], [{}]]) {
    const fixture = await ProbeFixture.start(settings)
    fixture.isDropped = () => true
    await fixture.cluster.advance(90_000)
    assert.deepEqual([fixture.eventLines, fixture.progress], [[], { unverified: 8 }])
  }
})

test('ARP/NDP probes report an address conflict with an external host, even with one speaker, and the owner keeps announcing', async () => {
  for (const settings of [[{}, {}], [{}]]) {
    const fixture = await ProbeFixture.start(settings)
    fixture.externalHosts.set(EXTERNAL_MAC, (ip) => ip === '10.20.0.3')
    await fixture.cluster.advance(15_000)
    assert.match(fixture.eventLines.join('\n'), /^addressConflict 10.20.0.3: Host 02:00:00:00:00:ff answers [^\n]+$/)
    assert.ok(fixture.cluster.hasUniqueOwners())
  }
})

test("a host that replies for all addresses, including the Nodes', causes one proxy ARP warning per probing speaker and no conflict", async () => {
  const fixture = await ProbeFixture.start([{}, {}], { services: 20, nodes: 3 })
  fixture.externalHosts.set(EXTERNAL_MAC, () => true)
  await fixture.cluster.advance(90_000)
  const eventLines = fixture.events.map(({ reason, object }) => `${reason} ${object.name}`)
  assert.deepEqual([eventLines.toSorted(), fixture.progress], [['proxyArp node0', 'proxyArp node1'], { ok: 20 }])
})

test("ARP/NDP probes name both nodes and suggest strictARP when a second node's kernel also replies", async () => {
  const fixture = await ProbeFixture.start([{}, {}, {}], { services: 20 })
  fixture.externalHosts.set(fixture.cluster.getNode(2).links.list()[0]?.mac ?? '', (ip) => ip.startsWith('10.20.'))
  await fixture.cluster.advance(20_000)
  assert.ok(fixture.eventLines.length > 0)
  for (const line of fixture.eventLines) {
    assert.match(line, /Both node[01] and node2 answer for the address\. .*strictARP/)
  }
})

test('ARP/NDP probes detect a split brain and report the other node and the cause, a blocked port or a key mismatch', async () => {
  const [first, second] = [1, 2].map((byte) => new Uint8Array(16).fill(byte))
  assert.ok(first && second)
  const keyMismatch = await ProbeFixture.start([{ key: first }, { key: second }])
  const port = await ProbeFixture.start([{}, {}])
  port.cluster.isolate(port.cluster.getNode(0))
  for (const { fixture, reason } of [
    { fixture: keyMismatch, reason: /with a different key/ },
    { fixture: port, reason: /Open port 7946/ },
  ] as const) {
    await fixture.cluster.advance(45_000)
    assert.deepEqual(fixture.progress, { failed: 16 })
    for (const line of fixture.eventLines) {
      assert.match(
        line,
        /^duplicateResponder .*answer for the address\. The speaker on node. is in a separate memberlist/,
      )
    }
    for (const line of fixture.eventLines) assert.match(line, reason)
  }
})

test('ARP/NDP probes verify the addresses of an upstream MetalLB speaker and report one that it does not reply for', async () => {
  const fixture = await ProbeFixture.start([{}, {}], { services: 12, nodes: 3 })
  const upstream = await SimUpstreamSpeaker.join(fixture.cluster, 2)
  const lost = fixture.cluster.ips.find((ip) => upstream.repliesToArp(ip))
  fixture.externalHosts.set(
    EXTERNAL_MAC,
    (ip) => ip === upstream.address || (ip.startsWith('10.20.') && ip !== lost && upstream.repliesToArp(ip)),
  )
  await fixture.cluster.advance(20_000)
  assert.deepEqual(fixture.progress, { ok: 11, failed: 1 })
  assert.match(
    fixture.eventLines.join('\n'),
    /^addressUnresponsive \S+ Node node2 should answer .* MetalLB's speaker runs on node2[^\n]+$/,
  )
})

test('ARP/NDP probes do not mistake an upstream MetalLB speaker that replies from another interface for proxy ARP', async () => {
  const fixture = await ProbeFixture.start([{}, {}], { services: 40, nodes: 3 })
  const upstream = await SimUpstreamSpeaker.join(fixture.cluster, 2)
  fixture.externalHosts.set(EXTERNAL_MAC, (ip) => ip.startsWith('10.20.') && upstream.repliesToArp(ip))
  await fixture.cluster.advance(60_000)
  const upstreamCount = fixture.cluster.ips.filter((ip) => upstream.repliesToArp(ip)).length
  assert.deepEqual([fixture.eventLines, fixture.progress], [[], { ok: 40 - upstreamCount, unverified: upstreamCount }])
})

for (const { name, count, reason } of [
  { name: 'one address', count: 1, reason: 'addressConflict' },
  { name: 'many addresses', count: 20, reason: 'proxyArp' },
]) {
  test(`ARP/NDP probes only note an unknown host that replies for ${name} until two minutes after MetalLB's speaker has left`, async () => {
    const fixture = await ProbeFixture.start([{}, {}], { services: 20, nodes: 3 })
    const { cluster } = fixture
    const upstream = await SimUpstreamSpeaker.join(cluster, 2)
    const claimed = new Set(cluster.ips.filter((ip) => !upstream.repliesToArp(ip)).slice(0, count))
    fixture.externalHosts.set(
      EXTERNAL_MAC,
      (ip) => claimed.has(ip) || (cluster.ips.includes(ip) && upstream.repliesToArp(ip)),
    )
    await cluster.advance(180_000)
    await cluster.runUntilSettled(upstream.gossip.leave(1000))
    upstream.halt()
    await cluster.advance(118_000)
    assert.deepEqual([fixture.eventLines, [...fixture.noted]], [[], [EXTERNAL_MAC]])
    await cluster.advance(70_000)
    assert.ok(
      fixture.events.some((event) => event.reason === reason),
      fixture.eventLines.join(),
    )
  })
}

for (const { name, repliesTo, expected } of [
  { name: 'a proxy ARP host', repliesTo: () => true, expected: ['proxyArp', 'proxyArp'] },
  { name: 'a conflicting host', repliesTo: (ip: string) => ip === '10.20.0.3', expected: ['addressConflict'] },
]) {
  test(`the speaker's ARP/NDP probes detect ${name} whose replies take 800 ms`, async () => {
    const fixture = await ProbeFixture.start([{}, {}], { services: 20 })
    fixture.externalHosts.set(EXTERNAL_MAC, repliesTo)
    fixture.externalReplyDelayMs = 800
    await fixture.cluster.advance(20_000)
    assert.deepEqual(
      fixture.events.map(({ reason }) => reason),
      expected,
    )
  })
}

test('ARP/NDP probes recognize proxy ARP for a range with only one announced address, and report no conflict', async () => {
  const fixture = await ProbeFixture.start([{}, {}], { services: 1 })
  fixture.externalHosts.set(EXTERNAL_MAC, (ip) => ip.startsWith('10.20.'))
  fixture.externalReplyDelayMs = 800
  await fixture.cluster.advance(30_000)
  assert.deepEqual(
    fixture.events.map(({ reason }) => reason),
    ['proxyArp'],
  )
})

test('ARP/NDP probes report a conflict with a host that has the adjacent addresses too', async () => {
  const fixture = await ProbeFixture.start([{}, {}], { services: 1 })
  fixture.externalHosts.set(EXTERNAL_MAC, (ip) => ip.startsWith('10.20.'))
  await fixture.cluster.advance(30_000)
  assert.deepEqual(
    fixture.events.map(({ reason }) => reason),
    ['addressConflict'],
  )
})

const buildLinkSettings = (address: string, prefixBits: number) => ({
  links: [{ name: 'eth0', addresses: [{ address, prefixBits }] }],
})

for (const { name, settings, reason } of [
  { name: 'with --l2-probes=false', settings: { probes: false }, reason: /--l2-probes=false/ },
  {
    name: 'with only a /32 that is not the address of its Node',
    settings: buildLinkSettings('10.9.9.9', 32),
    reason: /no permanent address/,
  },
  {
    name: 'with only the address of a Service',
    settings: buildLinkSettings('10.20.0.3', 8),
    reason: /no permanent address/,
  },
]) {
  test(`a speaker ${name} sends no ARP/NDP probes and reports why they are skipped`, async () => {
    const fixture = await ProbeFixture.start([settings])
    await fixture.cluster.advance(5000)
    assert.deepEqual([fixture.probes, fixture.progress], [[], { unverified: 8 }])
    assert.match(fixture.reports.at(-1)?.skipped ?? '', reason)
  })
}

test('a speaker sends no ARP/NDP probe into another network while the lease in the network of the address is missing', async () => {
  const internal = { name: 'eth0', addresses: [{ address: formatSimNodeAddress(0), prefixBits: 24 }] }
  const clients = { name: 'eth1', addresses: [{ address: '10.20.255.1', prefixBits: 16 }] }
  const { cluster, probes } = await ProbeFixture.start([{ links: [internal, clients] }])
  await cluster.advance(10_000)
  assert.deepEqual(new Set(probes.map(({ senderIp }) => senderIp)), new Set([0x0a14_ff01]))

  cluster.setLinks(cluster.getNode(0), [internal, { ...clients, addresses: [] }])
  probes.length = 0
  cluster.addServices(1)
  await cluster.advance(70_000)

  assert.deepEqual(probes, [])
})

test('a speaker resumes its ARP/NDP probes when its interface gets a permanent address', async () => {
  const fixture = await ProbeFixture.start([buildLinkSettings('10.9.9.9', 32)])
  await fixture.cluster.advance(5000)
  fixture.cluster.setLinks(fixture.cluster.getNode(0), buildLinkSettings(formatSimNodeAddress(0), 8).links)
  await fixture.cluster.advance(40_000)
  assert.deepEqual(
    fixture.reports.map(({ skipped }) => skipped !== undefined),
    [true, false],
  )
})

test("ARP/NDP probes classify a host that also replies for a Node's address as proxy ARP, even with a single Service", async () => {
  const fixture = await ProbeFixture.start([{}, {}], { services: 1 })
  fixture.externalHosts.set(EXTERNAL_MAC, () => true)
  await fixture.cluster.advance(20_000)
  assert.deepEqual(
    fixture.events.map(({ reason }) => reason),
    ['proxyArp'],
  )
})

test('ARP/NDP probes report within 30 s that an address has stopped answering just after its last probe', async () => {
  const fixture = await ProbeFixture.start([{}, {}, {}], { services: 1 })
  const { cluster } = fixture
  assert.ok(await cluster.runUntil(() => fixture.progress['ok'] === 1, 10_000))
  const address = fixture.probes[0]?.ip
  fixture.isDropped = (ip) => ip === address
  assert.ok(await cluster.runUntil(() => fixture.reports.some(({ failures }) => failures.size > 0), 30_000))
})

const ROUTER = '10.0.0.254'

/** Starts speakers on a link that has a router, and waits until they have verified all addresses. */
async function startWithRouter(count: number): Promise<ProbeFixture> {
  const fixture = await ProbeFixture.start(Array.from({ length: count }, () => ({})))
  fixture.externalHosts.set(EXTERNAL_MAC, (ip) => ip === ROUTER)
  fixture.gateways = [ROUTER]
  assert.ok(await fixture.cluster.runUntil(() => fixture.progress['ok'] === 8, 20_000))
  return fixture
}

const listFailedAddresses = ({ probers }: ProbeFixture) =>
  probers.flatMap((prober) => [...prober.report().failures.keys()]).toSorted()

const buildBlamePattern = (node: string) => new RegExp(`Node ${node} should answer`)

for (const { name, nodes, hasRouter } of [
  { name: 'a router', nodes: 2, hasRouter: true },
  { name: 'a third node', nodes: 3, hasRouter: false },
]) {
  test(`ARP/NDP probes report the addresses of a node that is cut off from the link, and no others, while ${name} replies`, async () => {
    const fixture = await startWithRouter(nodes)
    const { cluster } = fixture
    if (!hasRouter) fixture.gateways = []
    fixture.cutOff.add('node1')
    await cluster.advance(60_000)
    assert.deepEqual(listFailedAddresses(fixture), cluster.listOwnedAddresses(cluster.getNode(1)).toSorted())
    assert.equal(fixture.events.length, listFailedAddresses(fixture).length)
    for (const line of fixture.eventLines) {
      assert.match(line, buildBlamePattern('node1'))
      assert.match(line, /^addressUnresponsive .* Other hosts there reply\. .*switch port of node1/)
    }
    fixture.cutOff.clear()
    assert.ok(await cluster.runUntil(() => fixture.progress['ok'] === 8, 40_000))
  })
}

test('ARP/NDP probes blame no other node while the port of the probing node starts to forward', async () => {
  for (let cutOffMs = 20_000; cutOffMs < 34_000; cutOffMs += 1000) {
    const fixture = await startWithRouter(2)
    fixture.cutOff.add('node1')
    await fixture.cluster.advance(cutOffMs)
    fixture.cutOff.clear()
    await fixture.cluster.advance(15_000)
    assert.doesNotMatch(fixture.eventLines.join('\n'), buildBlamePattern('node0'))
  }
})

test('ARP/NDP probes report no outage if the ports are isolated and the router replies by proxy', async () => {
  const fixture = await startWithRouter(2)
  fixture.isDropped = () => true
  fixture.externalHosts.set(EXTERNAL_MAC, () => true)
  await fixture.cluster.advance(90_000)
  assert.deepEqual(listFailedAddresses(fixture), [])
})

test('L2Prober.probeOnDemand confirms within one request that a node is cut off, and that it is back', async () => {
  const fixture = await startWithRouter(2)
  const { cluster, probers } = fixture
  const probe = async (timeoutMs: number) => {
    const result = probers[0]?.probeOnDemand(null, timeoutMs)
    await cluster.advance(timeoutMs)
    return await result
  }
  fixture.cutOff.add('node1')
  assert.deepEqual([await probe(12_000), listFailedAddresses(fixture).length], [{ isUnconfirmed: false }, 1])
  fixture.cutOff.clear()
  assert.deepEqual([await probe(4000), listFailedAddresses(fixture)], [{ isUnconfirmed: false }, []])
  fixture.cutOff.add('node1')
  assert.deepEqual(await probe(2500), { isUnconfirmed: true })
})

test('ARP/NDP probes blame no owner if the probing node reaches another node but not the gateway', async () => {
  const fixture = await startWithRouter(3)
  // node0 and node2 share a hypervisor that has lost its uplink, behind which node1 and the router are.
  fixture.externalHosts.clear()
  fixture.cutOff.add('node1')
  await fixture.cluster.advance(60_000)
  assert.deepEqual(fixture.eventLines, [])
})

test('L2Prober.probeOnDemand needs no slot of the rate limit while the owners reply', async () => {
  const { cluster, probers, probes } = await ProbeFixture.start(
    Array.from({ length: 15 }, () => ({})),
    { services: 30 },
  )
  await cluster.advance(30_000)
  const before = probes.length
  let finished = 0
  for (const prober of probers) void prober.probeOnDemand(null, 12_000).then(() => finished++)
  await cluster.advance(300)
  assert.equal(finished, 15)
  assert.ok(probes.length - before >= 15)
})
