// SPDX-License-Identifier: Apache-2.0
/**
 * Tests L2 probes with complete speakers in simulated time: each speaker sends ARP requests to check which host replies
 * for each address.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { LookReport } from '../../src/advice/look-report.ts'
import { decode } from '../../src/l2/arp.ts'
import { formatIp } from '../../src/lib/ip.ts'
import { createLog } from '../../src/lib/log.ts'
import type { EventWrite } from '../../src/lib/object.ts'
import { openLook } from '../../src/programs/speaker/look/open-look.ts'
import { openStations } from '../../src/programs/speaker/look/open-stations.ts'
import type { SecondLook } from '../../src/programs/speaker/look/second-look.ts'
import { answerOf, SimAnswerPort } from '../sim/answer-port.ts'
import type { SpeakerNode } from '../sim/speaker-node.ts'
import { addressOf, type NodeSettings, SpeakerCluster, serviceObjects } from '../sim/speaker-node-cluster.ts'
import { PlainMember } from '../sim/speaker-node-plain.ts'

const STRANGER = '02:00:00:00:00:ff'

function isFromMachine(frame: Uint8Array): boolean {
  const reply = decode(frame)
  return !('malformed' in reply) && reply.senderMac === STRANGER
}

/** A cluster of speakers that are in the subnet of the Service addresses and run the L2 prober. */
class Looking {
  readonly cluster: SpeakerCluster
  readonly looks: SecondLook[] = []
  readonly questions: Readonly<{ ip: string; atMs: number; senderIp: number }>[] = []
  readonly events: EventWrite[] = []
  readonly reports: LookReport[] = []
  /** External hosts by MAC address, each with a predicate for the addresses that it replies for. */
  readonly machines = new Map<string, (ip: string) => boolean>()
  /** Reply delay of the external host, in milliseconds. */
  machineDelayMs = 0
  /** Selects the addresses for which replies from the cluster's nodes are dropped. */
  isDropped: (ip: string) => boolean = () => false

  constructor(cluster: SpeakerCluster) {
    this.cluster = cluster
  }

  static async of(settings: readonly NodeSettings[], { services = 8, nodes = settings.length } = {}): Promise<Looking> {
    const looking = new Looking(new SpeakerCluster({ nodes, services }))
    const { cluster } = looking
    for (const [number, each] of settings.entries()) {
      const links = [{ name: 'eth0', addresses: [{ address: addressOf(number), prefixBits: 8 }] }]
      looking.#equip(await cluster.add(number, { links, ...each }))
    }
    await cluster.start([])
    for (const look of looking.looks) look.start()
    return looking
  }

  /** Probe result counts summed over all speakers, omitting zeros. */
  get progress(): Record<string, number> {
    const sums: Record<string, number> = {}
    for (const [name, count] of this.looks.flatMap((look) => Object.entries(look.report().progress))) {
      if (count > 0) sums[name] = (sums[name] ?? 0) + count
    }
    return sums
  }

  get said(): string[] {
    return this.events.map(({ reason, message }) => `${reason} ${message}`)
  }

  #equip({ name, speaker, membership, links, probeSources }: SpeakerNode): void {
    const around = { membership, probeSources, clock: this.cluster.clock, log: createLog('none') }
    const openPort = () => {
      const port: SimAnswerPort = new SimAnswerPort((frame) => {
        const replies = this.#answers(name, frame)
        const late = replies.filter((reply) => this.machineDelayMs > 0 && isFromMachine(reply))
        for (const reply of late) this.cluster.clock.after(this.machineDelayMs, () => port.deliver(reply))
        return replies.filter((reply) => !late.includes(reply))
      })
      return port
    }
    const asking = openStations({ ...around, view: speaker.view, links, excludeInterfaces: [], openPort })
    const look = openLook({ ...around, ...asking, speaker, links })
    look.listen({ report: (report) => this.reports.push(report), event: (event) => this.events.push(event) })
    this.looks.push(look)
  }

  #answers(asker: string, frame: Uint8Array): Uint8Array[] {
    const { nodes, clock } = this.cluster
    const [question, link] = [decode(frame), nodes[0]?.links.list()[0]]
    assert.ok(!('malformed' in question) && link)
    const ip = formatIp({ family: 'ipv4', bits: BigInt(question.targetIp) })
    this.questions.push({ ip, atMs: clock.monotonicMs(), senderIp: question.senderIp })
    const others = this.isDropped(ip) ? [] : nodes.filter(({ name }) => name !== asker)
    const machines = [...this.machines].filter(([, has]) => has(ip))
    return [
      ...others.flatMap((node) => node.answersTo(frame)),
      ...machines.flatMap(([mac]) => answerOf({ ...link, mac }, ip, frame) ?? []),
    ]
  }
}

test('in a healthy cluster, L2 probes verify every address at up to five per second and report only progress', async () => {
  const looking = await Looking.of([{}, {}], { services: 200 })
  const { cluster, questions } = looking
  await cluster.advance(50_000)
  assert.deepEqual([looking.progress, looking.reports], [{ seen: 200 }, []])
  await cluster.advance(255_000)
  assert.deepEqual([looking.reports.length, looking.events], [2, []])
  assert.ok(questions.every(({ atMs }, at) => atMs - (questions[at - 5]?.atMs ?? Number.NEGATIVE_INFINITY) >= 1000))
  assert.deepEqual(new Set(questions.map(({ senderIp }) => senderIp)), new Set([0x0a00_0001, 0x0a00_0002]))

  assert.ok(
    questions.length > 800 && questions.length < 200 + 2 * 75 * 5,
    'each speaker may repeat at most 75 probes a minute',
  )

  const sinceMs = cluster.clock.monotonicMs()
  const [added = ''] = cluster.addServices(1)
  assert.ok(await cluster.until(() => questions.at(-1)?.ip === added, 60_000))
  assert.ok(
    cluster.clock.monotonicMs() - sinceMs < 6000,
    'a new address must be probed without waiting for the next round',
  )
})

test('three speakers probe at a rate of 2,000 addresses per 7 minutes, in the first round and in later ones', async () => {
  const { cluster, questions } = await Looking.of([{}, {}, {}], { services: 200 })
  for (const round of ['first', 'second']) {
    await cluster.advance(3000)
    questions.length = 0
    await cluster.advance(42_000) // One tenth of 7 minutes, for one tenth of the addresses.
    assert.ok(questions.length >= 200 && questions.length <= 211, `${round}: ${questions.length}`)
  }
})

test('L2 probes report no failure for a drain, a graceful leave or a crash', async () => {
  const looking = await Looking.of([{}, {}, {}, {}], { services: 40 })
  const { cluster, looks } = looking
  await cluster.advance(4000)
  cluster.drain(0)
  await cluster.advance(8000)
  looks[3]?.stop()
  await cluster.terminate(cluster.node(3))
  await cluster.advance(3000)
  looks[2]?.stop()
  cluster.crash(cluster.node(2))
  await cluster.advance(60_000)
  looks.length = 2
  assert.deepEqual([looking.said, looking.progress], [[], { seen: 40 }])
})

test('a speaker probes an address that it is not eligible to announce', async () => {
  const looking = await Looking.of([{}, {}], { services: 0 })
  for (const each of serviceObjects('10.20.0.7', {}, { isLocal: true })) looking.cluster.api.put(each)
  await looking.cluster.advance(5000)
  assert.equal(looking.looks[1]?.report().progress.seen, 1)
})

test('L2 probes report an address as unresponsive after three attempts, and clear it when it replies again', async () => {
  const looking = await Looking.of([{}, {}])
  looking.isDropped = (ip) => ip === '10.20.0.3'
  assert.ok(await looking.cluster.until(() => looking.reports.length > 0, 15_000))
  assert.match(looking.said.join('\n'), /^addressDark 10.20.0.3: node. should answer, but node. hears only [^\n]+$/)
  const times = looking.questions.flatMap(({ ip, atMs }) => (ip === '10.20.0.3' ? atMs : []))
  assert.deepEqual(
    times.slice(1).map((atMs, at) => atMs - (times[at] ?? 0) >= 1000),
    [true, true],
  )
  await looking.cluster.advance(60_000)
  assert.deepEqual(
    [looking.events.length, looking.reports.length],
    [1, 1],
    'a persistent failure must be reported only once',
  )
  looking.isDropped = () => false
  assert.ok(await looking.cluster.until(() => looking.reports.at(-1)?.flaws.size === 0, 15_000))
})

test('L2 probes report addresses as unverified if the switch drops all probes or there is only one speaker', async () => {
  for (const settings of [[{}, {}], [{}]]) {
    const looking = await Looking.of(settings)
    looking.isDropped = () => true
    await looking.cluster.advance(90_000)
    assert.deepEqual([looking.said, looking.progress], [[], { inside: 8 }])
  }
})

test('L2 probes report an address conflict with an external host, even with one speaker, and the owner keeps announcing', async () => {
  for (const settings of [[{}, {}], [{}]]) {
    const looking = await Looking.of(settings)
    looking.machines.set(STRANGER, (ip) => ip === '10.20.0.3')
    await looking.cluster.advance(15_000)
    assert.match(looking.said.join('\n'), /^addressConflict 10.20.0.3: station 02:00:00:00:00:ff answers [^\n]+$/)
    assert.ok(looking.cluster.isOwnedOnce())
  }
})

test("a host that replies for all addresses, including the Nodes', causes one proxy ARP warning per prober and no conflict", async () => {
  const looking = await Looking.of([{}, {}], { services: 20, nodes: 3 })
  looking.machines.set(STRANGER, () => true)
  await looking.cluster.advance(90_000)
  const said = looking.events.map(({ reason, object }) => `${reason} ${object.name}`)
  assert.deepEqual([said.toSorted(), looking.progress], [['proxyArp node0', 'proxyArp node1'], { seen: 20 }])
})

test("L2 probes name both nodes and suggest strictARP when a second node's kernel also replies", async () => {
  const looking = await Looking.of([{}, {}, {}], { services: 20 })
  looking.machines.set(looking.cluster.node(2).links.list()[0]?.mac ?? '', (ip) => ip.startsWith('10.20.'))
  await looking.cluster.advance(20_000)
  assert.ok(looking.said.length > 0)
  for (const line of looking.said) assert.match(line, /node[01] answers, and node2 answers, too: .*strictARP/)
})

test('L2 probes detect a split brain and report the other node and the cause, a blocked port or a key mismatch', async () => {
  const [first, second] = [1, 2].map((byte) => new Uint8Array(16).fill(byte))
  assert.ok(first && second)
  const keys = await Looking.of([{ key: first }, { key: second }])
  const port = await Looking.of([{}, {}])
  port.cluster.cutOff(port.cluster.node(0))
  for (const [looking, reason] of [
    [keys, /with another key/],
    [port, /open port 7946/],
  ] as const) {
    await looking.cluster.advance(45_000)
    assert.deepEqual(looking.progress, { wrong: 16 })
    for (const line of looking.said)
      assert.match(line, /^otherNodeAnswers .*node. answers, too: its speaker is in another ring/)
    for (const line of looking.said) assert.match(line, reason)
  }
})

test('L2 probes verify the addresses of a legacy MetalLB speaker and report one that it does not reply for', async () => {
  const looking = await Looking.of([{}, {}], { services: 12, nodes: 3 })
  const plain = await PlainMember.join(looking.cluster, 2)
  const lost = looking.cluster.ips.find((ip) => plain.answers(ip))
  looking.machines.set(
    STRANGER,
    (ip) => ip === plain.address || (ip.startsWith('10.20.') && ip !== lost && plain.answers(ip)),
  )
  await looking.cluster.advance(20_000)
  assert.deepEqual(looking.progress, { seen: 11, wrong: 1 })
  assert.match(looking.said.join('\n'), /^addressDark \S+ node2 should answer, .* MetalLB's speaker runs there[^\n]+$/)
})

test('L2 probes do not mistake a legacy MetalLB speaker that replies from another interface for proxy ARP', async () => {
  const looking = await Looking.of([{}, {}], { services: 40, nodes: 3 })
  const plain = await PlainMember.join(looking.cluster, 2)
  looking.machines.set(STRANGER, (ip) => ip.startsWith('10.20.') && plain.answers(ip))
  await looking.cluster.advance(60_000)
  const theirs = looking.cluster.ips.filter((ip) => plain.answers(ip)).length
  assert.deepEqual([looking.said, looking.progress], [[], { seen: 40 - theirs, inside: theirs }])
})

for (const { name, answersFor, expected } of [
  { name: 'a proxy ARP host', answersFor: () => true, expected: ['proxyArp', 'proxyArp'] },
  { name: 'a conflicting host', answersFor: (ip: string) => ip === '10.20.0.3', expected: ['addressConflict'] },
]) {
  test(`L2 probes detect ${name} whose replies take 800 ms`, async () => {
    const looking = await Looking.of([{}, {}], { services: 20 })
    looking.machines.set(STRANGER, answersFor)
    looking.machineDelayMs = 800
    await looking.cluster.advance(20_000)
    assert.deepEqual(
      looking.events.map(({ reason }) => reason),
      expected,
    )
  })
}

const withAddress = (address: string, prefixBits: number) => ({
  links: [{ name: 'eth0', addresses: [{ address, prefixBits }] }],
})

for (const { name, settings, reason } of [
  { name: 'with --l2-probes=false', settings: { probes: false }, reason: /--l2-probes=false/ },
  {
    name: 'with only a /32 that is not the address of its Node',
    settings: withAddress('10.9.9.9', 32),
    reason: /no permanent address/,
  },
  { name: 'with only the address of a Service', settings: withAddress('10.20.0.3', 8), reason: /no permanent address/ },
]) {
  test(`a speaker ${name} sends no L2 probes and reports why they are skipped`, async () => {
    const looking = await Looking.of([settings])
    await looking.cluster.advance(5000)
    assert.deepEqual([looking.questions, looking.progress], [[], { inside: 8 }])
    assert.match(looking.reports.at(-1)?.skipped ?? '', reason)
  })
}

test('a speaker resumes probing when its interface gets a permanent address', async () => {
  const looking = await Looking.of([withAddress('10.9.9.9', 32)])
  await looking.cluster.advance(5000)
  looking.cluster.plug(looking.cluster.node(0), withAddress(addressOf(0), 8).links)
  await looking.cluster.advance(40_000)
  assert.deepEqual(
    looking.reports.map(({ skipped }) => skipped !== undefined),
    [true, false],
  )
})

test('L2 probes classify a host that also replies for a Node as proxy ARP, even with a single Service', async () => {
  const looking = await Looking.of([{}, {}], { services: 1 })
  looking.machines.set(STRANGER, () => true)
  await looking.cluster.advance(20_000)
  assert.deepEqual(
    looking.events.map(({ reason }) => reason),
    ['proxyArp'],
  )
})
