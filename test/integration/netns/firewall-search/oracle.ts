// SPDX-License-Identifier: Apache-2.0
/** Decides which deliveries of the tested cluster are legal, by sending plain packets into the reference cluster. */
import { type Delivery, getForwardingLink, type Lab, type Scenario } from './lab.ts'
import { type Flow, listFlows, type Packet, type TestCase } from './packets.ts'
import { passesRawChain } from './rulesets.ts'
import { ENDPOINTS, type Ingress, LOAD_BALANCER_ADDRESSES, NODES, RESTRICTED_PORT, SERVICE_PORT } from './topology.ts'

export type Violation = Readonly<{ testCase: TestCase; description: string }>

/** A plain packet, and the interface of an ICMP error that follows it, if any. Its flow's endpoints do not matter. */
type Query = Readonly<{ flow: Flow; ingress: Ingress; icmpIngress?: Ingress }>

type SentPacket = Pick<Delivery, 'flow' | 'isIcmpError' | 'hasSyn'>

/** Judges the test cases of one scenario, with which the lab must be configured. */
export class Oracle {
  /** The number of deliveries that have been judged. */
  deliveryCount = 0
  readonly #lab: Lab
  readonly #scenario: Scenario
  /** For the key of each query, its receivers in the reference cluster with any choice of kube-proxy. */
  readonly #receivers = new Map<string, Set<string>>()

  constructor(lab: Lab, scenario: Scenario) {
    this.#lab = lab
    this.#scenario = scenario
  }

  /** Sends test cases into the tested cluster, and returns their illegal deliveries. */
  async findViolations(testCases: readonly TestCase[]): Promise<readonly Violation[]> {
    const deliveries = await this.#lab.send('tested', testCases)
    this.deliveryCount += deliveries.length

    const deliveriesByFlow = Map.groupBy(deliveries, ({ flow }) => flow)
    const checks = testCases.flatMap((testCase) => {
      const ownDeliveries = listFlows(testCase).flatMap((flow) => deliveriesByFlow.get(flow) ?? [])
      return ownDeliveries.map((delivery) => ({ testCase, delivery, queries: this.#listQueries(delivery, testCase) }))
    })
    await this.#askReference(checks.flatMap(({ queries }) => queries))

    const violations: Violation[] = []
    for (const { testCase, delivery, queries } of checks) {
      const isAllowed =
        this.#matchesPlainPacket(delivery, queries) || (await this.#happensInReference(delivery, testCase))
      if (!isAllowed) violations.push({ testCase, description: explainBypass(delivery) })

      const duplication = findDuplication(delivery, deliveriesByFlow.get(delivery.flow) ?? [], testCase)
      if (duplication !== null) violations.push({ testCase, description: duplication })
    }
    return violations
  }

  /** Removes packets from the test case of a violation for as long as a violation remains. */
  async shrink(violation: Violation): Promise<Violation> {
    for (const smaller of listWithoutOnePacket(violation.testCase)) {
      const [remaining] = await this.findViolations([smaller])
      if (remaining) return await this.shrink(remaining)
    }
    return violation
  }

  #matchesPlainPacket({ receiver }: Delivery, queries: readonly Query[]): boolean {
    return queries.some((query) => this.#receivers.get(getQueryKey(query))?.has(receiver))
  }

  /** Linux has ways past a firewall of its own. For example, a routed fragment can complete a datagram on the next node. */
  async #happensInReference({ flow, receiver, hasSyn }: Delivery, testCase: TestCase): Promise<boolean> {
    const deliveries = await this.#lab.send('reference', [testCase])
    return deliveries.some((other) => other.flow === flow && other.receiver === receiver && other.hasSyn === hasSyn)
  }

  /** Returns the queries of which one must have the same receiver as a delivery. */
  #listQueries(delivery: Delivery, testCase: TestCase): readonly Query[] {
    const { flow, isIcmpError } = delivery
    const ingresses = listIngresses(flow, testCase.flat())
    const listPossibleIngresses = (packet: Pick<Delivery, 'isIcmpError' | 'hasSyn'>) =>
      ingresses.flatMap((ingress) => this.#listEquivalentIngresses(ingress, { flow, ...packet }))

    if (!isIcmpError) return listPossibleIngresses(delivery).map((ingress) => ({ flow, ingress }))

    // An ICMP error follows the conntrack entry that any other packet of its flow has created.
    const firstIngresses = listPossibleIngresses({ isIcmpError: false, hasSyn: false })
    return listPossibleIngresses(delivery).flatMap((icmpIngress) =>
      firstIngresses.map((ingress) => ({ flow, ingress, icmpIngress })),
    )
  }

  /**
   * A packet that may be forwarded counts as sent to either node, on its own network. Only an ICMP error, which cannot
   * start a flow, also counts as sent on the network of the copies.
   */
  #listEquivalentIngresses(ingress: Ingress, packet: SentPacket): readonly Ingress[] {
    if (!this.#mayForward(ingress, packet)) return [ingress]

    const links = [ingress.link]
    if (packet.isIcmpError) links.push(getForwardingLink(this.#scenario, packet.flow.destination))

    return NODES.flatMap((node) => links.map((link) => ({ node, link })))
  }

  #mayForward({ node, link }: Ingress, { flow, isIcmpError, hasSyn }: SentPacket): boolean {
    const forwardingLink = getForwardingLink(this.#scenario, flow.destination)
    const isLoadBalancer = LOAD_BALANCER_ADDRESSES.some((name) => name === flow.destination)
    const isPortOpen = flow.port === SERVICE_PORT || (flow.port === RESTRICTED_PORT && flow.source === 'client')

    if (!isLoadBalancer || flow.protocol !== 'tcp') return false
    if (link !== 'uplink' && link !== forwardingLink) return false
    if (hasSyn && flow.destination !== 'balanced') return false
    if (!isPortOpen && !isIcmpError) return false

    return passesRawChain(this.#scenario.firewalls[node], flow, link, !isIcmpError)
  }

  async #askReference(queries: readonly Query[]): Promise<void> {
    const testCases: TestCase[] = []
    const receiversByFlow = new Map<Flow, Set<string>>()

    for (const query of queries) {
      const key = getQueryKey(query)
      if (this.#receivers.has(key)) continue

      const receivers = new Set<string>()
      this.#receivers.set(key, receivers)

      for (const endpoint of ENDPOINTS) {
        // The second endpoint does not matter, and varies only to spread the flows over all source ports.
        const second = ENDPOINTS[this.#receivers.size % ENDPOINTS.length] ?? endpoint
        const flow: Flow = { ...query.flow, endpoints: [endpoint, second] }
        receiversByFlow.set(flow, receivers)
        testCases.push(buildPlainPackets({ ...query, flow }))
      }
    }

    for (const { flow, receiver } of await this.#lab.send('reference', testCases)) {
      receiversByFlow.get(flow)?.add(receiver)
    }
  }
}

function getQueryKey({ flow, ingress, icmpIngress }: Query): string {
  return JSON.stringify([flow.family, flow.protocol, flow.source, flow.destination, flow.port, ingress, icmpIngress])
}

function buildPlainPackets({ flow, ingress, icmpIngress }: Query): TestCase {
  const plain = [{ flow, ingress }]
  return icmpIngress ? [plain, [{ flow, ingress: icmpIngress, kind: 'icmpError' }]] : [plain]
}

/**
 * Returns the interfaces on which a client has sent the packets of a flow. Without our tables too, a reassembled packet
 * has the interface of the fragment that arrived last, and that fragment may come from another flow.
 */
function listIngresses(flow: Flow, packets: readonly Packet[]): readonly Ingress[] {
  const fromClients = packets.filter(({ kind }) => kind !== 'synAck')
  const own = fromClients.filter((packet) => packet.flow === flow)
  const completing = fromClients.filter((packet) => own.some((other) => canBeReassembled(packet, other)))

  return [...own, ...completing].map(({ ingress }) => ingress)
}

function canBeReassembled(a: Packet, b: Packet): boolean {
  return a.fragment !== undefined && getReassemblyKey(a) === getReassemblyKey(b)
}

/** Unlike IPv4, IPv6 reassembles the fragments of different protocols (RFC 791 §3.2, RFC 8200 §4.5). */
function getReassemblyKey({ flow, kind, ingress, fragment }: Packet): string {
  const protocol = flow.family === 'ipv4' ? (kind ?? flow.protocol) : 'any'
  return [ingress.node, flow.family, flow.source, flow.destination, protocol, fragment?.id].join()
}

function explainBypass({ receiver }: Delivery): string {
  return `a packet reached ${receiver}, which no plain packet does without our tables`
}

/** A datagram has been sent as often as its first fragment, which has the source port. */
function findDuplication(delivery: Delivery, deliveries: readonly Delivery[], testCase: TestCase): string | null {
  const { flow, isIcmpError } = delivery
  const kind = isIcmpError ? 'icmpError' : undefined

  const isSameDatagram = (packet: Packet) => packet.flow === flow && packet.kind === kind && !packet.fragment?.start
  const sentCount = testCase.flat().filter(isSameDatagram).length
  const arrivedCount = deliveries.filter((other) => other.flow === flow && other.isIcmpError === isIcmpError).length

  if (arrivedCount <= sentCount) return null
  return `${sentCount} packets of a flow were sent and ${arrivedCount} arrived, one of them at ${delivery.receiver}`
}

function listWithoutOnePacket(testCase: TestCase): readonly TestCase[] {
  return testCase.flatMap((batch, batchIndex) =>
    batch.map((_, index) => testCase.with(batchIndex, batch.toSpliced(index, 1)).filter(({ length }) => length > 0)),
  )
}
