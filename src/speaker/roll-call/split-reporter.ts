// SPDX-License-Identifier: Apache-2.0
/** Tells the user that the cluster is split, which side answers for the Layer 2 addresses, and what to check. */
import { createFinding, type Finding } from '../../findings/finding.ts'
import type { Clock } from '../../lib/clock.ts'
import { Listeners } from '../../lib/listeners.ts'
import type { Log } from '../../lib/log.ts'
import { formatList } from '../../model/message-format.ts'
import { formatIp } from '../../net/ip.ts'
import type { MemberlistConfig } from '../membership/config.ts'
import type { NodeCache } from '../membership/node-cache.ts'
import type { RollCallResult } from './roll-call.ts'

/** Speakers also call each other for a moment when a link returns, and that needs no attention. */
const MIN_SPLIT_MS = 5000

type SplitReporterOptions = Readonly<{
  config: Pick<MemberlistConfig, 'bind'>
  nodes: NodeCache
  clock: Clock
  log: Log
}>

/** The node names of the speakers on one side of a split, and the weight of its strongest group. */
type SplitSide = Readonly<{ nodes: readonly string[]; weight: number }>

export class SplitReporter {
  readonly #options: SplitReporterOptions
  readonly #listeners = new Listeners<[findings: readonly Finding[]]>()
  #splitSinceMs = Infinity
  #message: string | null = null

  constructor(options: SplitReporterOptions) {
    this.#options = options
  }

  /** Adds a listener that receives the `clusterSplit` finding, and an empty list when the split has ended. */
  onFindings(listener: (findings: readonly Finding[]) => void): void {
    this.#listeners.add(listener)
  }

  /** Call it with each result of the roll call. */
  update({ view, strangers }: RollCallResult): void {
    const { config, clock, log } = this.#options

    // A stranger that is still a member has only a blocked port, which the node checks report.
    const others = strangers.filter(({ sender }) => !view.members.has(sender))

    const nowMs = clock.monotonicMs()
    this.#splitSinceMs = others.length > 0 ? Math.min(this.#splitSinceMs, nowMs) : Infinity
    if (nowMs - this.#splitSinceMs < MIN_SPLIT_MS) {
      if (this.#message !== null) this.#listeners.emit([])
      this.#message = null
      return
    }

    const own = { nodes: this.#listNames([config.bind.address, ...view.contacts]), weight: view.weight }
    const other = {
      nodes: this.#listNames(others.map(({ sender }) => sender)),
      weight: Math.max(...others.map(({ weight }) => weight)),
    }
    const message = describeSplit([own, other], config.bind.port)
    if (message === this.#message) return

    if (this.#message === null) log.warn(message, { code: 'clusterSplit' })
    this.#message = message
    this.#listeners.emit([createFinding('clusterSplit', message)])
  }

  /** Returns the sorted names of the Nodes with these addresses. An address without a Node stands for itself. */
  #listNames(addresses: readonly string[]): readonly string[] {
    const nodes = [...this.#options.nodes.byName.values()]
    const names = new Map(nodes.flatMap((node) => node.addresses.map((ip) => [formatIp(ip), node.name] as const)))

    return [...new Set(addresses.map((address) => names.get(address) ?? address))].toSorted()
  }
}

/** Describes a split. Both sides arrive at the same words. */
function describeSplit([a, b]: readonly [SplitSide, SplitSide], port: number): string {
  const isSmaller = a.weight === b.weight ? String(a.nodes) < String(b.nodes) : a.weight < b.weight
  const smaller = formatList((isSmaller ? a : b).nodes)
  const larger = formatList((isSmaller ? b : a).nodes)

  const split = `The cluster is split, because ${smaller} cannot reach ${larger}. Their speakers hear each other only on the clients' network.`
  const firewall = `port ${port} (TCP and UDP) is open between the two sides.`
  return a.weight === b.weight
    ? `${split} Each side keeps the Layer 2 addresses that it has. Check the links between the nodes' own addresses, and that ${firewall}`
    : `${split} The side with ${larger} answers for all Layer 2 addresses that it can serve. Check the link that has the node's own address on ${smaller}, and that ${firewall}`
}
