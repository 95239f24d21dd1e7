// SPDX-License-Identifier: Apache-2.0
/** Classifies the replies to an ARP/NDP probe of an announced address. Performs no I/O. */

import { pluralize } from '../../../lib/plural.ts'
import { formatList, formatNamedList } from '../../../model/message-format.ts'
import type { ArpProxy, ProbeResponders } from '../../../speaker/address-probe/reply-sender-identifier.ts'
import type { L2ProbeFailure } from '../report.ts'

/**
 * State of another node's speaker as seen by the probing node.
 * - `native`, `metallb`: a metallb-ts or upstream MetalLB speaker that is in the memberlist.
 * - `changing`: starting or leaving.
 * - `unreachable`: its Pod exists in Kubernetes, but it is not in the memberlist.
 * - `otherKey`: not in the memberlist, and gossip messages arrive that cannot be decrypted.
 * - `none`: there is no speaker, or the memberlist is disabled.
 */
export type OtherSpeakerKindAndLiveness = 'native' | 'metallb' | 'changing' | 'unreachable' | 'otherKey' | 'none'

/** The replies to one ARP/NDP probe that `node` sent on the interface `link`. */
export type ProbeReplies = ProbeResponders &
  Readonly<{
    node: string
    link: string
    owner: string
    /** Whether the kernel of `node` also replies for the address. */
    hasLocalKernelReply: boolean
    /**
     * Whether `node` has the address on an ordinary interface. The interface of a service proxy, such as kube-ipvs0,
     * does not count.
     */
    isHostAddress?: boolean
    /** The interfaces on which the owner announces the address. */
    interfaces: 'all' | readonly string[]
    /** Whether the owner does not reply for its Node's address either, although another host on the link replies. */
    isOwnerSilent?: boolean
    /** Whether `node` has left the address to another speaker in the roll call. */
    hasYielded?: boolean
  }>

/** The memberlist port and the state of the other speakers, as seen by the probing node. */
export type ProberMemberlistView = Readonly<{
  port: number
  getSpeakerState(node: string): OtherSpeakerKindAndLiveness
}>

/**
 * Outcome of verifying an announced address with an ARP/NDP probe. `ok`: only the announcing node replied.
 * `unverified`: no failure was observed, but this node cannot verify the announcing node's reply. `skipped`: no probe
 * could be sent.
 */
export type L2ProbeOutcome = 'ok' | 'unverified' | 'pending' | 'skipped' | L2ProbeFailure

/**
 * Remediation for an address conflict. It never suggests removing the address from the other host, where it may be the
 * API server's virtual IP.
 */
const RENUMBER_HINT = 'take the address out of the pool, and give the Service another one.'
const KERNEL_REPLY_HINT = `If kube-proxy runs in IPVS mode, set strictARP: true. If the node uses the address itself, ${RENUMBER_HINT}`

/**
 * Classifies the replies to an ARP/NDP probe of an announced address as success, unverified or a specific failure.
 * `addressUnresponsive` is valid only if the probing node gets a reply from any host on the link, which the caller
 * must check.
 */
export function classifyProbeReplies(replies: ProbeReplies, memberlist: ProberMemberlistView): L2ProbeOutcome {
  const { node, link, owner, nodes, externalHosts } = replies
  const isSelfProbe = owner === node
  const hasOwnerReplied = isSelfProbe || nodes.includes(owner)

  // An owner probes by itself if the address is outside the nodes' networks. Such an address may be a routed floating
  // address that every node has on an interface, so the replies of other nodes are expected.
  const isFloating = replies.isHostAddress && isSelfProbe
  const otherReplyingNodes = isFloating ? [] : nodes.filter((name) => name !== owner && name !== node)

  // A speaker that is starting or leaving may briefly answer for an address that it does not own.
  const duplicate = otherReplyingNodes.find((name) => memberlist.getSpeakerState(name) !== 'changing')
  if (duplicate !== undefined) {
    const doesOwnerAnswer = isSelfProbe ? !replies.hasYielded : hasOwnerReplied
    const who = doesOwnerAnswer
      ? `Both ${owner} and ${duplicate} answer for the address.`
      : `Node ${duplicate} answers for the address in place of ${owner}.`
    return { code: 'duplicateResponder', message: `${who} ${explainDuplicateResponder(duplicate, memberlist)}` }
  }

  if (replies.hasLocalKernelReply && hasOwnerReplied && !isSelfProbe) {
    return {
      code: 'duplicateResponder',
      message: `Both ${owner} and ${node} answer for the address. The kernel of ${node} sends the extra reply. ${KERNEL_REPLY_HINT}`,
    }
  }

  if (externalHosts.length > 0) {
    const where = `Host ${externalHosts[0]} answers for the address on interface ${link} of ${node}.`
    return {
      code: 'addressConflict',
      message: `${where} To end the conflict, ${RENUMBER_HINT}`,
    }
  }

  // Any other node that has replied is starting or leaving, so a later probe must decide.
  if (otherReplyingNodes.length > 0) return 'pending'
  // A node does not receive its own reply, so it cannot verify it.
  if (hasOwnerReplied) return isSelfProbe ? 'unverified' : 'ok'

  const evidence = replies.isOwnerSilent ? 'Other hosts there reply.' : `Node ${owner} itself is reachable there.`
  const message = `Node ${owner} should answer for the address, but ${node} gets no ARP/NDP reply on interface ${link}. ${evidence}`
  return { code: 'addressUnresponsive', message: `${message} ${explainMissingReply(replies, memberlist)}` }
}

function explainMissingReply(
  { node, owner, link, interfaces, isOwnerSilent }: ProbeReplies,
  memberlist: ProberMemberlistView,
): string {
  if (memberlist.getSpeakerState(owner) === 'metallb') {
    return `MetalLB's speaker runs on ${owner}, and may elect another node. Read its log, or finish the switch to metallb-ts.`
  }
  if (interfaces !== 'all' && !interfaces.includes(link)) {
    return `It answers only on ${formatList(interfaces)}, but ${node} has the network of the address on ${link}. Correct spec.interfaces of the L2Advertisement.`
  }
  if (isOwnerSilent) {
    return `Check that the switch port of ${owner} carries this VLAN and is not isolated. Also check the uplink of any bridge in between.`
  }
  return 'Check for ARP inspection or port security on the switch, and for a firewall on that node. On a Wi-Fi interface, run "ip link set INTERFACE promisc on".'
}

function explainDuplicateResponder(other: string, memberlist: ProberMemberlistView): string {
  switch (memberlist.getSpeakerState(other)) {
    case 'unreachable':
      return `The speaker on ${other} is in a separate memberlist. Open port ${memberlist.port} (TCP and UDP) between the nodes, and give all speakers the same key.`
    case 'otherKey':
      return `The speaker on ${other} is in a separate memberlist with a different key. Restart the speakers that have the old key.`
    case 'metallb':
      return `MetalLB's speaker runs on ${other}, and elects by its own rule. Finish the switch to metallb-ts. ${KERNEL_REPLY_HINT}`
    case 'native':
    case 'changing':
    case 'none':
      return `The kernel of ${other} probably sends the reply. ${KERNEL_REPLY_HINT}`
  }
}

/** Returns a single Warning message that lists all detected ARP proxies, or '' if there are none. */
export function formatProxyArpWarning(proxies: readonly ArpProxy[]): string {
  if (proxies.length === 0) return ''

  const hosts = proxies.map(({ mac, link }) => `${mac} on interface ${link}`)
  const count = hosts.length
  return `${formatNamedList('Host', hosts)} ${pluralize(count, 'answers', 'answer')} for many addresses. ${pluralize(count, 'It', 'Each')} is a router with proxy ARP, or an attacker. The speakers ignore ${pluralize(count, 'its', 'these')} replies, but clients that accept them may not reach the Services. Turn proxy ARP off for the pools.`
}
