// SPDX-License-Identifier: Apache-2.0
/**
 * Draws scenarios and test cases. Most fields have few values, and the usual value is the most likely, so that packets
 * interact with each other and with the rules. A value that is listed twice is twice as likely.
 */

import { TCP_FLAGS } from '../../../framework/nftables/conn-forwarding-forged-packets.ts'
import type { RandomInt } from '../../../framework/seeded-random.ts'
import { COPY_TTLS, IDS_PER_TEST_CASE, type Scenario } from './lab.ts'
import { type Batch, type Flow, OPTION_COUNT, type Packet, type TestCase, TRANSPORT_HEADER_BYTES } from './packets.ts'
import type { Firewall, FirewallChain, FirewallRule } from './rulesets.ts'
import {
  type AddressName,
  ENDPOINTS,
  FAMILIES,
  type Ingress,
  LINKS,
  LOAD_BALANCER_ADDRESSES,
  NODES,
  POD_PORT,
  PRIVATE_PORT,
  RESTRICTED_PORT,
  SERVICE_PORT,
} from './topology.ts'

const SERVICE_PORTS = [SERVICE_PORT, RESTRICTED_PORT]
const PORTS = [...SERVICE_PORTS, POD_PORT, PRIVATE_PORT]
/** None of these is used for masquerading. Conntrack would resolve the clash by changing the port that names the flow. */
const FORGED_SOURCES = ['gateway', 'node-1/uplink', 'deadNode', 'pod-2', 'loadBalancer', 'loopback'] as const
const OTHER_DESTINATIONS = ['balanced', 'clusterIp', 'node-1/uplink', 'pod-1', 'pod-2', 'loopback'] as const
/** The TTL thresholds of redispatch and forwarding, and the values next to them. */
const UNUSUAL_TTLS = [1, 2, 6, 7, 8, 14, 15, 16, 17, 23, 24, 25, 32, 33, 34, 35, 36, 37, 255]
const FRAGMENT_BOUNDARIES = [8, 24, 24, 32]
/** The length of the transport header and the data. */
const USUAL_PAYLOAD_BYTES = 48
/** With its IP header, 1,232 is the most that redispatch copies in IPv6. */
const UNUSUAL_PAYLOAD_BYTES = [40, 200, 1232, 1400]
const MAX_BATCH_PACKETS = 32
/** The interfaces of a node that expects no copies on `internal`, and of one that also announces there. */
const UNUSUAL_LINKS = [
  [{ name: 'uplink', role: 'ingress' }],
  [
    { name: 'uplink', role: 'ingress' },
    { name: 'internal', role: 'asymmetric' },
    { name: 'internal', role: 'transit' },
  ],
] as const

type Hook = 'prerouting' | 'input' | 'forward'

/** Draws random values from a seeded generator. */
export class Generator {
  readonly #randomInt: RandomInt

  constructor(randomInt: RandomInt) {
    this.#randomInt = randomInt
  }

  drawScenario(): Scenario {
    const firewall = this.#drawFirewall()

    const scenario: Scenario = {
      firewalls: { 1: firewall, 2: this.#happens(50) ? firewall : this.#drawFirewall() },
      secondChoiceTtl: this.#pick([COPY_TTLS[0], ...COPY_TTLS]),
      avoided: this.#happens(70) ? ['deadPod'] : ['deadPod', this.#pick(['pod-1', 'pod-2'])],
      forwardingLink: this.#pick(['uplink', 'internal']),
      hasForwardingLoop: this.#happens(30),
      packetsPerSecond: this.#happens(80) ? 10_000_000 : 100,
    }

    if (scenario.forwardingLink === 'uplink' || this.#happens(60)) return scenario
    return { ...scenario, links: { [this.#pick(NODES)]: this.#pick(UNUSUAL_LINKS) } }
  }

  /** Draws up to three flows that mostly have the same addresses, interface and fragment boundaries. */
  drawTestCase(): TestCase {
    const ingress = this.#drawIngress()
    const template = this.#drawFlow(ingress)
    const datagrams = this.#repeat(this.#pick([1, 2, 2, 3]), () =>
      this.#drawDatagrams(this.#varyFlow(template), this.#happens(80) ? ingress : this.#drawIngress()),
    )

    const packets = this.#happens(50) ? this.#splitAll(datagrams.flat()) : datagrams.flat()
    return this.#groupIntoBatches(this.#disturb(packets))
  }

  #drawFirewall(): Firewall {
    const drawPrerouting = (): FirewallChain => {
      const rules = this.#repeat(this.#pick([0, 0, 1, 2]), () => this.#drawRule('drop', 'prerouting'))
      return { rules, policy: 'accept' }
    }

    const drawFilter = (hook: Hook): FirewallChain => {
      const policy = this.#happens(70) ? 'accept' : 'drop'
      const opposite = policy === 'accept' ? 'drop' : 'accept'
      const drawRule = () => this.#drawRule(this.#happens(85) ? opposite : policy, hook)
      return { rules: this.#repeat(1 + this.#randomInt(4), drawRule), policy }
    }

    return {
      chains: {
        raw: drawPrerouting(),
        mangle: drawPrerouting(),
        input: drawFilter('input'),
        forward: drawFilter('forward'),
      },
      isStateful: this.#happens(50),
      reversePathFilter: this.#pick([0, 0, 1, 2]),
    }
  }

  /**
   * Draws a rule with one to three matches, which mostly include the input interface. A rule in PREROUTING has at least
   * two, or it would drop most traffic.
   */
  #drawRule(verdict: FirewallRule['verdict'], hook: Hook): FirewallRule {
    const isBeforeNat = hook === 'prerouting'
    const destinations: readonly AddressName[] = isBeforeNat ? [...LOAD_BALANCER_ADDRESSES, 'pod-1'] : ENDPOINTS
    const otherMatches = this.#shuffle([
      { source: this.#pick(['client', 'otherClient', 'pod-1']) },
      { destination: this.#pick(destinations) },
      { port: this.#pick(isBeforeNat ? PORTS : [POD_PORT, PRIVATE_PORT]) },
      ...(hook === 'forward' ? [{ output: this.#pick(LINKS) }] : []),
    ])

    const matches = this.#happens(70) ? [{ input: this.#pick(['uplink', ...LINKS]) }, ...otherMatches] : otherMatches
    const count = isBeforeNat ? this.#pick([2, 3]) : this.#pick([1, 2, 2, 3])
    return Object.assign({ verdict }, ...matches.slice(0, count))
  }

  #drawIngress(): Ingress {
    if (this.#happens(70)) return { node: 1, link: 'uplink' }
    if (this.#happens(40)) return { node: 1, link: 'cali1' }

    return { node: this.#pick(NODES), link: this.#pick(LINKS) }
  }

  #drawFlow({ node, link }: Ingress): Flow {
    const trueSource = link === 'cali1' ? (`pod-${node}` as const) : this.#pick(['client', 'otherClient'] as const)

    return {
      family: this.#pick(FAMILIES),
      protocol: this.#pick(['tcp', 'udp']),
      source: this.#happens(85) ? trueSource : this.#pick(['client', 'pod-1', ...FORGED_SOURCES]),
      destination: this.#happens(75) ? 'loadBalancer' : this.#pick(OTHER_DESTINATIONS),
      port: SERVICE_PORT,
      endpoints: ['deadPod', 'pod-1'],
    }
  }

  #varyFlow(template: Flow): Flow {
    return {
      ...template,
      protocol: this.#happens(90) ? template.protocol : this.#pick(['tcp', 'udp']),
      port: this.#happens(65) ? SERVICE_PORT : this.#pick([PRIVATE_PORT, ...PORTS]),
      endpoints: [this.#happens(50) ? 'deadPod' : this.#pick(ENDPOINTS), this.#pick(ENDPOINTS)],
    }
  }

  /** Draws the unfragmented packets of a flow. Some TCP flows were opened on node-2, and have moved since. */
  #drawDatagrams(drawnFlow: Flow, ingress: Ingress): readonly Packet[] {
    const hasMoved = drawnFlow.protocol === 'tcp' && this.#happens(15)
    const flow: Flow = hasMoved ? { ...drawnFlow, endpoints: ['pod-2', drawnFlow.endpoints[1]] } : drawnFlow

    const drawDatagram = (): Packet =>
      flow.protocol === 'tcp' ? { flow, ingress, tcpFlags: this.#drawTcpFlags() } : { flow, ingress }
    const drawFollower = (): Packet => (this.#happens(40) ? { flow, ingress, kind: 'icmpError' } : drawDatagram())

    const first = hasMoved ? { flow, ingress, tcpFlags: TCP_FLAGS.ack } : drawDatagram()
    const followers = this.#repeat(this.#pick([0, 0, 0, 0, 1, 2]), drawFollower)
    const mutated = [first, ...followers].map((packet) => this.#mutate(packet))

    return hasMoved ? [...buildHandshake(flow), ...mutated] : mutated
  }

  #drawTcpFlags(): number {
    return this.#happens(75) ? this.#pick([TCP_FLAGS.syn, TCP_FLAGS.ack]) : this.#randomInt(256)
  }

  #mutate(packet: Packet): Packet {
    const payloadBytes = this.#happens(90) ? USUAL_PAYLOAD_BYTES : this.#pick(UNUSUAL_PAYLOAD_BYTES)

    return {
      ...packet,
      dataBytes: payloadBytes - TRANSPORT_HEADER_BYTES[packet.flow.protocol],
      ...(this.#happens(15) && { ttl: this.#pick(UNUSUAL_TTLS) }),
      ...(this.#happens(packet.flow.protocol === 'udp' ? 30 : 2) && { checksum: 'zero' }),
      ...(this.#happens(3) && { checksum: 'wrong' }),
      ...(this.#happens(10) && { dontFragment: true }),
      ...(this.#happens(10) && { option: this.#randomInt(OPTION_COUNT) }),
    }
  }

  /** Splits most datagrams, but none of a handshake. The later a datagram is, the more likely it stays incomplete. */
  #splitAll(datagrams: readonly Packet[]): readonly Packet[] {
    const usualStarts = this.#drawFragmentStarts()

    return datagrams.flatMap((datagram, index) => {
      if (datagram.dataBytes === 0 || this.#happens(10)) return [datagram]

      const fragments = this.#split(datagram, this.#happens(75) ? usualStarts : this.#drawFragmentStarts())
      return this.#happens(index === 0 ? 10 : 50) ? fragments.slice(0, -1) : fragments
    })
  }

  #drawFragmentStarts(): readonly number[] {
    const boundaries = this.#repeat(this.#pick([1, 1, 1, 2]), () => this.#pick(FRAGMENT_BOUNDARIES))
    return [0, ...new Set(boundaries.toSorted((a, b) => a - b))]
  }

  #split(datagram: Packet, starts: readonly number[]): readonly Packet[] {
    const id = this.#happens(90) ? 0 : this.#randomInt(IDS_PER_TEST_CASE)

    return starts.map((start, index): Packet => {
      const next = starts[index + 1]
      if (next === undefined) return { ...datagram, fragment: { id, start } }

      const overlapBytes = this.#happens(5) ? 8 : 0
      return { ...datagram, fragment: { id, start, end: next + overlapBytes } }
    })
  }

  /** Repeats some packets, gives some another TTL or interface, and sometimes changes the order. */
  #disturb(packets: readonly Packet[]): readonly Packet[] {
    const disturbed = packets.flatMap((packet) => {
      if (this.#happens(5)) return [packet, packet]
      if (this.#happens(2)) return [{ ...packet, ttl: this.#pick(UNUSUAL_TTLS) }]
      if (this.#happens(2)) return [{ ...packet, ingress: this.#drawIngress() }]

      return [packet]
    })

    return this.#happens(20) ? this.#shuffle(disturbed) : disturbed
  }

  #groupIntoBatches(packets: readonly Packet[]): readonly Batch[] {
    const newBatchPercent = this.#pick([0, 0, 30, 100])
    const batches: Packet[][] = []

    for (const packet of packets) {
      const batch = batches.at(-1)
      if (batch && batch.length < MAX_BATCH_PACKETS && !this.#happens(newBatchPercent)) batch.push(packet)
      else batches.push([packet])
    }
    return batches
  }

  #happens(percent: number): boolean {
    return this.#randomInt(100) < percent
  }

  #pick<const T>(values: readonly T[]): T {
    const value = values[this.#randomInt(values.length)]
    if (value === undefined) throw new Error('there is no value to pick')

    return value
  }

  #repeat<T>(count: number, draw: () => T): T[] {
    return Array.from({ length: count }, draw)
  }

  #shuffle<T>(values: readonly T[]): T[] {
    const keyed = values.map((value) => ({ value, key: this.#randomInt(2 ** 30) }))
    return keyed.toSorted((a, b) => a.key - b.key).map(({ value }) => value)
  }
}

/** Returns the packets with which a client opens a connection to pod-2, while node-2 announces the address. */
export function buildHandshake(flow: Flow): readonly Packet[] {
  const fromClient = { flow, ingress: { node: 2, link: 'uplink' }, dataBytes: 0 } as const

  return [
    fromClient,
    { flow, ingress: { node: 2, link: 'cali1' }, kind: 'synAck', dataBytes: 0 },
    { ...fromClient, tcpFlags: TCP_FLAGS.ack },
  ]
}
