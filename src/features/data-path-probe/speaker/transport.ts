// SPDX-License-Identifier: Apache-2.0
/** Sends a data path probe through an announcing node: selects the link and the source, and resolves the node's MAC. */

import type { SynRequest, SynResult, SynSender } from '../../../daemon/tcp-probe/syn-sender.ts'
import type { DataPathFailure } from '../../../findings/data-path-result.ts'
import type { Clock } from '../../../lib/clock.ts'
import { type Ip, parseIp } from '../../../net/ip.ts'
import type { Link } from '../../../net/links.ts'
import { findOnLinkInterface } from '../../../net/on-link.ts'
import type { ProbeQueue } from '../../../speaker/address-probe/probe-queue.ts'
import type { DataPathAssignment, LocalPods } from '../plan.ts'

export type DataPathTransportOptions = Readonly<{
  probeQueue: Pick<ProbeQueue, 'links' | 'probe' | 'waitForSlot'>
  sender: Pick<SynSender, 'send'>
  /** Returns an address of the link from which a probe for `target` can be sent through the node, or null. */
  selectSource(link: Link, target: Ip, node: string): Ip | null
  /** Returns the node that has a MAC address, or null if it is unknown. */
  findNode(mac: string): string | null
  /** Reports whether this node has an eBPF data plane. */
  isEbpf(): boolean
  clock: Clock
}>

/**
 * The result of a single probe.
 * - `noPeerOnLink`: this node does not reach the announcing node on any link.
 * - `pending`: this node could not open a socket.
 * - `noReplyWithEbpf` replaces `timeout` where a working Service may not reply either. On an eBPF data plane with direct
 *   server return, the reply of a Pod on this node never appears on an interface.
 */
export type DataPathAttemptOutcome =
  'ok' | 'noPeerOnLink' | 'noReplyWithEbpf' | 'pending' | Exclude<DataPathFailure, 'intermittent'>

type Destination = Pick<DataPathAssignment, 'address' | 'node' | 'nextHop' | 'nodeAddress' | 'isBalanced'>
type ResolvedMac = Readonly<{ mac: Promise<string | null>; atMs: number }>

/** Age after which a MAC address that is missing or in doubt is resolved again. */
const MAC_RECHECK_MS = 5000
/** A successor has no periodic probe that would make up for a lost or late reply to ARP or NDP. */
const SUCCESSOR_RESOLVE_ATTEMPTS = 3
/**
 * This TTL is enough to reach a Pod on another node. It is too small if the announcing node first returns the packet to
 * a router. A node that balances flows does not pass a SYN with this TTL on to another balancing node.
 */
const DIRECT_PATH_TTL = 3
/** Even if three of four Pods are on this node, only one in a thousand bursts of this many SYNs misses the fourth. */
const SYNS_TO_REACH_REMOTE_POD = 24

export class DataPathTransport {
  /** Set once a Pod's node has replied directly. The replies of Pods on this node then never appear on the link. */
  hasSeenDirectServerReturn = false
  /** Set once a Pod on this node has replied, so that the data plane does not always hide such replies. */
  #hasSeenLocalPodReply = false
  readonly #options: DataPathTransportOptions
  /** The MAC addresses of the probed nodes, by node and interface index. */
  readonly #macs = new Map<string, ResolvedMac>()

  constructor(options: DataPathTransportOptions) {
    this.#options = options
  }

  /** Returns the link and the addresses for a probe, or null if this node has no suitable link or source address. */
  findPath({ address, node, nextHop }: Destination): Readonly<{ link: Link; source: Ip; ip: Ip }> | null {
    const { probeQueue, selectSource } = this.#options
    const ip = parseIp(address)
    const nextHopIp = parseIp(nextHop ?? '')
    const link = nextHopIp && findOnLinkInterface(nextHopIp, probeQueue.links)?.link
    if (!ip || !link) return null

    const source = selectSource(link, ip, node)
    return source ? { link, source, ip } : null
  }

  /**
   * Sends one probe. The caller applies the rate limit to its first SYN. With `verifiesLink`, the announcing node must
   * have replied to ARP or NDP in the last seconds, so that a fault of this node's own link is not blamed on that node.
   */
  async probe(
    target: Destination & Readonly<{ port: number; localPods?: LocalPods | undefined }>,
    { verifiesLink = false } = {},
  ): Promise<DataPathAttemptOutcome> {
    const { probeQueue, findNode, isEbpf } = this.#options
    const path = this.findPath(target)
    const mac = path && (await this.#resolveMac(target, path.link, { mustBeRecent: verifiesLink }))
    if (!path || !mac) return 'noPeerOnLink'

    const request = { ...path, mac, port: target.port, bypassesTc: isEbpf() }
    const hiddenPods = this.#mayHideLocalReplies(request) ? target.localPods : undefined

    // A node that balances flows could pass the SYN on to another balancing node. The small TTL prevents that.
    let result = await this.#send(target.isBalanced ? { ...request, ttl: DIRECT_PATH_TTL } : request, hiddenPods)
    if (result.type === 'timeout' && hiddenPods && hiddenPods !== 'some') return 'noReplyWithEbpf'
    this.#hasSeenLocalPodReply ||= result.type === 'synAck' && hiddenPods === 'all'

    // The reply may have bypassed the probed node. A switch floods a frame for a node that it cannot reach, and the
    // bridge of another node may pass that frame to kube-proxy. A reply from another MAC address therefore counts only
    // if the probed node still answers ARP or NDP.
    const isFromOtherMac = (reply: SynResult) => reply.type === 'synAck' && findNode(reply.senderMac) !== target.node
    if (isFromOtherMac(result)) {
      const recentMac = await this.#resolveMac(target, path.link, { mustBeRecent: true })
      if (!recentMac) return 'noPeerOnLink'
    }

    // A reply from another node has two possible causes. The first is direct server return, which is normal. The second
    // is that the probed node lacks the rules for the Service. It then routes the SYN to a router, and the router
    // passes it to another announcing node. That path is longer, so a second SYN with a small TTL gets a reply only
    // with direct server return.
    const replyingNode = result.type === 'synAck' ? findNode(result.senderMac) : null
    const isFromOtherNode = replyingNode !== null && replyingNode !== target.node
    if (isFromOtherNode) {
      await probeQueue.waitForSlot()
      result = await this.#send({ ...request, ttl: DIRECT_PATH_TTL }, hiddenPods)
      // The Service has just replied, and it is unknown how many hops an eBPF data plane needs.
      if (result.type === 'timeout' && request.bypassesTc) return 'noReplyWithEbpf'
      this.hasSeenDirectServerReturn ||= isFromOtherMac(result)
    }

    if (result.type === 'notSent') return 'pending'
    return result.type === 'synAck' ? 'ok' : result.type
  }

  #mayHideLocalReplies({ bypassesTc = false }: SynRequest): boolean {
    return bypassesTc && (this.hasSeenDirectServerReturn || !this.#hasSeenLocalPodReply)
  }

  /** Sends a SYN. If it may have reached a Pod whose reply is hidden, enough SYNs follow to reach one of the others. */
  async #send(request: SynRequest, hiddenPods: LocalPods | undefined): Promise<SynResult> {
    const { sender } = this.#options
    const first = await sender.send(request)
    if (first.type !== 'timeout' || hiddenPods !== 'some') return first

    const results = await Promise.all(Array.from({ length: SYNS_TO_REACH_REMOTE_POD }, () => sender.send(request)))
    return results.find(({ type }) => type === 'synAck') ?? results.find(({ type }) => type !== 'timeout') ?? first
  }

  /** Forgets all MAC addresses. Call it when the members change, so that those of removed nodes do not accumulate. */
  clearMacCache(): void {
    this.#macs.clear()
  }

  /**
   * Returns the MAC address of the probed node on a link, or null if the node does not answer ARP or NDP. A recent
   * result is always reused, even a negative one. An older MAC address is reused unless `mustBeRecent` is set.
   */
  async #resolveMac(
    { node, nextHop, nodeAddress }: Destination,
    link: Link,
    { mustBeRecent }: Readonly<{ mustBeRecent: boolean }>,
  ): Promise<string | null> {
    const { probeQueue, findNode, clock } = this.#options

    // Lookups of the Node's address are cached separately from lookups of an announced address. A node may ignore ARP
    // for its Node address on this link, and still answer for the addresses that it announces.
    const key = `${node}/${link.index}/${nodeAddress}`
    const cached = this.#macs.get(key)
    const cachedMac = await cached?.mac
    const isRecent = cached !== undefined && clock.monotonicMs() - cached.atMs < MAC_RECHECK_MS
    if (isRecent || (cachedMac && !mustBeRecent)) return cachedMac ?? null

    // `nodeAddress` is set for a node that does not announce the Service's address itself, such as a successor.
    const maxAttempts = nodeAddress ? SUCCESSOR_RESOLVE_ATTEMPTS : 1
    const resolve = async () => {
      for (let attempt = 0; attempt < maxAttempts; attempt++) {
        const replies = await probeQueue.probe(nodeAddress ?? nextHop ?? '', link)
        // Any host can reply, so only a MAC address that is known to be the node's counts.
        const mac = replies.values().find((sender) => findNode(sender) === node)
        if (mac) return mac
      }
      return null
    }

    const resolved = { mac: resolve(), atMs: clock.monotonicMs() }
    this.#macs.set(key, resolved)
    return await resolved.mac
  }
}
