// SPDX-License-Identifier: Apache-2.0
/** Discovers the peer speakers to join in the memberlist, from their Pods or from the Nodes. */

import * as v from 'valibot'
import { hasKubeErrorCode, type KubeApi, type KubeErrorCode } from '../../kube/api.ts'
import { PODS } from '../../kube/api-resources.ts'
import { listAllObjects } from '../../kube/list.ts'
import { awaitWithTimeout, type Clock } from '../../lib/clock.ts'
import { OperationalError } from '../../lib/errors.ts'
import type { Log } from '../../lib/log.ts'
import { TimeSlicer } from '../../lib/time-slicer.ts'
import type { Node } from '../../model/node/node.ts'
import { lenientObject, listOf, RawText } from '../../model/schema.ts'
import { formatIp, type Ip, isSameIp, parseIp } from '../../net/ip.ts'
import type { SocketAddress } from '../../net/socket-interfaces.ts'

/** The memberlist address of a speaker, and the name of its node if that is known. */
export type DiscoveredSpeaker = SocketAddress & Readonly<{ node?: string }>

export type SpeakerDiscovery = Readonly<{
  /**
   * Returns the memberlist addresses of all known peer speakers. It never rejects, and resolves within about a second.
   */
  listPeers(): Promise<readonly DiscoveredSpeaker[]>
}>

export type SpeakerDiscoveryOptions = Readonly<{
  /** Returns the currently known Nodes. */
  nodes(): Iterable<Pick<Node, 'name' | 'addresses'>>
  /** The memberlist port, which is the same on all nodes. */
  port: number
  /** The local node's name and memberlist address. Only peer addresses of the same IP family are returned. */
  local: Readonly<{ node: string; address: string }>
}>

export type PodDiscoveryOptions = SpeakerDiscoveryOptions &
  Readonly<{
    api: KubeApi
    namespace: string
    /** Label selector for speaker Pods, from --ml-labels. */
    labels: string
    clock: Clock
    log: Log
  }>

/** The node name and addresses of a Pod or Node. Nothing else is cached, because there may be a thousand of them. */
type NodeAddresses = Readonly<{ node: string; addresses: readonly Ip[] }>

/** Interval between Pod lists, as in MetalLB. A speaker that starts in between discovers this speaker by itself. */
const RELIST_INTERVAL_MS = 5 * 60_000
/** Delay before listing again after a failure. Callers may retry quickly, and the API server may be overloaded. */
const RETRY_DELAY_MS = 10_000
/** Maximum time for which a starting speaker waits for the Pod list. The Node addresses are enough to start with. */
const LIST_WAIT_MS = 1000

/**
 * Creates a source of memberlist join addresses that returns the InternalIP addresses of the Nodes, since each of them
 * may run a speaker.
 */
export function createNodeDiscovery({ nodes, port, local }: SpeakerDiscoveryOptions): SpeakerDiscovery {
  return { listPeers: () => Promise.resolve(selectPeerAddresses(listNodeAddresses(nodes()), port, local)) }
}

/**
 * Discovers peer speakers by listing their Pods, on first use and then every 5 minutes. If the list fails, it falls
 * back to the previously listed Pods, or else to the Nodes.
 */
export class SpeakerPodDiscovery implements SpeakerDiscovery {
  readonly #options: PodDiscoveryOptions
  readonly #slicer = new TimeSlicer()
  #pods: readonly NodeAddresses[] | null = null
  #nextListMs = Number.NEGATIVE_INFINITY
  #refreshing: Promise<void> | null = null
  /** Code of the last error, so that each error is logged once. It is null after a success. */
  #lastErrorCode: string | null = null

  constructor(options: PodDiscoveryOptions) {
    this.#options = options
  }

  async listPeers(): Promise<readonly DiscoveredSpeaker[]> {
    const { clock, nodes, port, local } = this.#options
    const isListDue = clock.monotonicMs() >= this.#nextListMs
    if (isListDue) this.#refreshing ??= this.#refresh()
    if (this.#refreshing) await awaitWithTimeout(clock, LIST_WAIT_MS, this.#refreshing)

    // Until a list of the Pods succeeds, every Node is assumed to run a speaker.
    if (!this.#pods) return selectPeerAddresses(listNodeAddresses(nodes()), port, local)

    // The cache keeps no address that a Pod shares with its Node. Such addresses are taken from the current Nodes on
    // each call, so a Pod follows its Node to a new address. The cache is pruned here and not only after a list,
    // because the Nodes may have been unknown at that time.
    this.#pods = omitNodeAddresses(this.#pods, nodes())
    const candidates = addNodeAddresses(this.#pods, nodes())
    return selectPeerAddresses(candidates, port, local)
  }

  async #refresh(): Promise<void> {
    const { clock, log } = this.#options
    try {
      this.#pods = await this.#listPods()
      this.#nextListMs = clock.monotonicMs() + RELIST_INTERVAL_MS

      const hasRecovered = this.#lastErrorCode !== null
      if (hasRecovered) log.info('speaker Pods can be listed again', {})
      this.#lastErrorCode = null
    } catch (thrown) {
      if (!(thrown instanceof OperationalError)) throw thrown
      this.#nextListMs = clock.monotonicMs() + RETRY_DELAY_MS
      this.#logError(thrown)
    } finally {
      this.#refreshing = null
    }
  }

  async #listPods(): Promise<readonly NodeAddresses[]> {
    const { api, namespace, labels } = this.#options
    const entries: NodeAddresses[] = []
    await listAllObjects({
      api,
      slicer: this.#slicer,
      signal: new AbortController().signal, // The client aborts the request when it is closed.
      resource: PODS,
      namespace,
      query: { labelSelector: labels },
      transform(pod) {
        entries.push(...parsePodAddresses(pod))
        return null // Only the addresses are needed, so the list keeps nothing of the Pod.
      },
    })
    return entries
  }

  #logError(error: OperationalError<{ code: string }>): void {
    const { code } = error.kind
    if (code === this.#lastErrorCode || code === ('aborted' satisfies KubeErrorCode)) return
    this.#lastErrorCode = code

    const fallback = this.#pods ? 'using the previously listed Pods' : 'falling back to the Node addresses'
    const hint = hasKubeErrorCode(error, 'forbidden') ? ' (missing RBAC permission to list pods)' : ''
    this.#options.log.warn(`cannot list speaker Pods${hint}; ${fallback}`, { error: error.message })
  }
}

const Pod = lenientObject({
  spec: lenientObject({ nodeName: RawText }),
  status: lenientObject({ phase: RawText, podIP: RawText, podIPs: listOf(lenientObject({ ip: RawText })) }),
})

/** Returns the node name and IP addresses of a Pod as a single entry, or no entry if the Pod has terminated. */
function parsePodAddresses(pod: unknown): NodeAddresses[] {
  const { spec, status } = v.parse(Pod, pod)
  if (['Failed', 'Succeeded'].includes(status.phase)) return []

  const texts = [status.podIP, ...status.podIPs.map(({ ip }) => ip)]
  return [{ node: spec.nodeName, addresses: texts.flatMap((text) => parseIp(text) ?? []) }]
}

type KnownNodes = ReturnType<SpeakerDiscoveryOptions['nodes']>

function listNodeAddresses(nodes: KnownNodes): NodeAddresses[] {
  return Array.from(nodes, ({ name, addresses }) => ({ node: name, addresses }))
}

function indexAddressesByNode(nodes: KnownNodes): ReadonlyMap<string, readonly Ip[]> {
  return new Map(Array.from(nodes, ({ name, addresses }) => [name, addresses]))
}

/**
 * Removes each address of a Pod that `addNodeAddresses` would supply anyway. The Pod then follows its Node to a new
 * address before the Pods are listed again.
 */
function omitNodeAddresses(pods: readonly NodeAddresses[], nodes: KnownNodes): readonly NodeAddresses[] {
  const addressesByNode = indexAddressesByNode(nodes)
  return pods.map(({ node, addresses }) => {
    const nodeIp = addressesByNode.get(node)?.[0]
    return { node, addresses: addresses.filter((ip) => !nodeIp || !isSameIp(ip, nodeIp)) }
  })
}

/**
 * Adds the addresses of each speaker Pod's Node to the Pod's candidate memberlist addresses, because a Pod may have no
 * address yet, or none of the local IP family. The Pods of deleted Nodes are dropped.
 */
function addNodeAddresses(pods: readonly NodeAddresses[], nodes: KnownNodes): readonly NodeAddresses[] {
  const addressesByNode = indexAddressesByNode(nodes)
  return pods
    .filter(({ node }) => addressesByNode.size === 0 || addressesByNode.has(node))
    .map(({ node, addresses }) => ({ node, addresses: [...addresses, ...(addressesByNode.get(node) ?? [])] }))
}

/**
 * Returns one socket address per peer in the local IP family, without duplicates. The local address is excluded,
 * whichever Node or Pod has it.
 */
function selectPeerAddresses(
  entries: readonly NodeAddresses[],
  port: number,
  local: SpeakerDiscoveryOptions['local'],
): readonly DiscoveredSpeaker[] {
  const family = local.address.includes(':') ? 'ipv6' : 'ipv4'

  const nodeByAddress = new Map<string, string>()
  for (const { node, addresses } of entries) {
    if (node === local.node) continue
    const ip = addresses.find((address) => address.family === family)
    if (ip) nodeByAddress.set(formatIp(ip), node)
  }
  nodeByAddress.delete(local.address)

  return [...nodeByAddress].map(([address, node]) => ({ address, port, node }))
}
