// SPDX-License-Identifier: Apache-2.0
/** Discovers the peer speakers to join in the memberlist, from their Pods or from the Nodes. */
import { type KubeApi, KubeFault } from '../../../kube/api.ts'
import { listAll } from '../../../kube/list.ts'
import { PODS, pathOf } from '../../../kube/resource.ts'
import { Slices } from '../../../kube/slices.ts'
import { type Clock, within } from '../../../lib/clock.ts'
import { Fault } from '../../../lib/fault.ts'
import { formatIp, type Ip, parseIp } from '../../../lib/ip.ts'
import type { Log } from '../../../lib/log.ts'
import type { SocketAddress } from '../../../lib/sockets.ts'
import { listAt, textAt } from '../../../lib/unchecked.ts'
import type { Node } from '../../../model/node.ts'

export type Discovery = Readonly<{
  /**
   * Returns the memberlist addresses of all known peer speakers. It never rejects, and resolves within about a second.
   */
  peers(): Promise<readonly SocketAddress[]>
}>

export type DiscoveryPlace = Readonly<{
  /** Returns the currently known Nodes. */
  nodes(): Iterable<Pick<Node, 'name' | 'addresses'>>
  /** The memberlist port, which is the same on all nodes. */
  port: number
  /** The local node's name and memberlist address. Only peer addresses of the same IP family are returned. */
  own: Readonly<{ node: string; address: string }>
}>

export type PodDiscoveryOptions = DiscoveryPlace &
  Readonly<{
    api: KubeApi
    namespace: string
    /** Label selector for speaker Pods, from --ml-labels. */
    labels: string
    clock: Clock
    log: Log
  }>

/** The node name and addresses of a Pod or Node. Nothing else is cached, because there may be a thousand of them. */
type Place = Readonly<{ node: string; addresses: readonly Ip[] }>

/** Interval between Pod lists, as in MetalLB. A speaker that starts in between finds this one by itself. */
const RELIST_MS = 5 * 60_000
/** Delay before listing again after a failure. Callers may retry quickly, and the API server may be overloaded. */
const RETRY_MS = 10_000
/** Maximum time for which a starting speaker waits for the Pod list. The Node addresses are enough to start with. */
const PATIENCE_MS = 1000

/** Creates a discovery that returns the InternalIP addresses of the Nodes, since each of them may run a speaker. */
export function nodeDiscovery({ nodes, port, own }: DiscoveryPlace): Discovery {
  return { peers: () => Promise.resolve(peersAt(placesOf(nodes()), port, own)) }
}

/**
 * Discovers peer speakers by listing their Pods, on first use and then every 5 minutes. If the list fails, it falls
 * back to the previously listed Pods, or else to the Nodes.
 */
export class PodDiscovery implements Discovery {
  readonly #options: PodDiscoveryOptions
  readonly #slices = new Slices()
  #pods: readonly Place[] | null = null
  #askAtMs = Number.NEGATIVE_INFINITY
  #asking: Promise<void> | null = null
  /** Code of the last error, so that each error is logged once. It is '' after a success. */
  #failure = ''

  constructor(options: PodDiscoveryOptions) {
    this.#options = options
  }

  async peers(): Promise<readonly SocketAddress[]> {
    const { clock, nodes, port, own } = this.#options
    if (clock.monotonicMs() >= this.#askAtMs) this.#asking ??= this.#ask()
    if (this.#asking) await within(clock, PATIENCE_MS, this.#asking)
    return peersAt(this.#pods ? withNodes(this.#pods, nodes()) : placesOf(nodes()), port, own)
  }

  async #ask(): Promise<void> {
    const { clock, log } = this.#options
    try {
      this.#pods = await this.#list()
      this.#askAtMs = clock.monotonicMs() + RELIST_MS
      if (this.#failure !== '') log.info('the Pods of the speakers can be listed again', {})
      this.#failure = ''
    } catch (thrown) {
      if (!(thrown instanceof Fault)) throw thrown
      this.#askAtMs = clock.monotonicMs() + RETRY_MS
      this.#report(thrown)
    } finally {
      this.#asking = null
    }
  }

  async #list(): Promise<readonly Place[]> {
    const { api, namespace, labels } = this.#options
    const places: Place[] = []
    await listAll({
      api,
      slices: this.#slices,
      signal: new AbortController().signal, // The client aborts the request when it is closed.
      path: pathOf(PODS, { namespace }),
      query: { labelSelector: labels },
      take(pod) {
        places.push(...placeOf(pod))
        return null
      },
    })
    return places
  }

  #report(fault: Fault<{ code: string }>): void {
    const { code } = fault.kind
    if (code === this.#failure || code === 'aborted') return
    this.#failure = code
    const instead = this.#pods ? 'those known before count' : 'the addresses of the Nodes are tried'
    const why = fault instanceof KubeFault && code === 'forbidden' ? ' (the right to list pods is missing)' : ''
    this.#options.log.warn(`the Pods of the speakers cannot be listed${why}; ${instead}`, { error: fault.message })
  }
}

/** Returns the node name and IP addresses of a Pod as a single entry, or no entry if the Pod has terminated. */
function placeOf(pod: unknown): Place[] {
  if (['Failed', 'Succeeded'].includes(textAt(pod, 'status', 'phase'))) return []
  const texts = [textAt(pod, 'status', 'podIP'), ...listAt(pod, 'status', 'podIPs').map((one) => textAt(one, 'ip'))]
  return [{ node: textAt(pod, 'spec', 'nodeName'), addresses: texts.flatMap((text) => parseIp(text) ?? []) }]
}

type KnownNodes = ReturnType<DiscoveryPlace['nodes']>

function placesOf(nodes: KnownNodes): Place[] {
  return Array.from(nodes, ({ name, addresses }) => ({ node: name, addresses }))
}

/** Appends its Node's addresses to each Pod, because a Pod may have no address yet, or none of the local IP family. */
function withNodes(pods: readonly Place[], nodes: KnownNodes): readonly Place[] {
  const known = new Map(Array.from(nodes, ({ name, addresses }) => [name, addresses]))
  return pods.map(({ node, addresses }) => ({ node, addresses: [...addresses, ...(known.get(node) ?? [])] }))
}

/**
 * Returns one socket address per peer in the local IP family, without duplicates. The local address is excluded,
 * whichever Node or Pod has it.
 */
function peersAt(places: readonly Place[], port: number, own: DiscoveryPlace['own']): readonly SocketAddress[] {
  const family = own.address.includes(':') ? 'ipv6' : 'ipv4'
  const others = new Set<string>()
  for (const { node, addresses } of places) {
    const ip = node === own.node ? undefined : addresses.find((one) => one.family === family)
    if (ip) others.add(formatIp(ip))
  }
  others.delete(own.address)
  return [...others].map((address) => ({ address, port }))
}
