// SPDX-License-Identifier: Apache-2.0
/**
 * Implements the `who-has` query: an on-demand ARP/NDP probe of one address, subject to the same rate limit as all
 * other probes.
 */

import { awaitWithTimeout, type Clock } from '../../../lib/clock.ts'
import { formatIp, type Ip } from '../../../net/ip.ts'
import type { Link } from '../../../net/links.ts'
import { canSendProbes } from '../../../plan/members/known-metadata.ts'
import type { MembershipView } from '../../../plan/members/member-view.ts'
import type { ProbeReplySenderIdentifier } from '../../../speaker/address-probe/reply-sender-identifier.ts'
import type { SpeakerStateView } from '../../../speaker/read-only-state-view.ts'
import type { OnDemandL2ProbeResult } from '../on-demand-result.ts'

type WhoHasDeps = Readonly<{
  view: Pick<SpeakerStateView, 'node' | 'decisions'>
  memberlist: Pick<MembershipView, 'speakers' | 'networks' | 'metadata'> | null
  macResolver: Pick<ProbeReplySenderIdentifier, 'findLink' | 'canProbe' | 'whoHas' | 'isMigrating'>
  /** Returns whether this node's kernel replies for the address on the link. A node does not receive its own replies. */
  doesKernelReply(ip: string, link: Link): boolean
  clock: Clock
}>

/** Timeout for the probe, shorter than the CLI's request timeout. */
const PROBE_TIMEOUT_MS = 4500

/**
 * Probes an IP address with ARP/NDP and returns the hosts that replied. If another node is better placed to probe,
 * returns its name in the field `instead`. Returns null if the probe did not finish in time because of the rate limit.
 */
export async function probeAddressOnDemand(
  address: Ip,
  { view: { node, decisions }, memberlist, macResolver, doesKernelReply, clock }: WhoHasDeps,
): Promise<OnDemandL2ProbeResult | Readonly<{ instead: string }> | null> {
  const ip = formatIp(address)
  const link = macResolver.findLink(ip)
  const isOwner = Iterator.from(decisions('layer2')).some(([, { ips }]) => ips.includes(ip))
  const canProbe = link !== null && macResolver.canProbe(ip, link)

  // This node delegates the query to another speaker on the network if it has no link there itself. It also delegates if
  // it owns the address, because it would not receive its own reply.
  const isOnNetwork = memberlist?.networks.createContainsPredicate(address)
  const otherProber = memberlist?.speakers
    .values()
    .find((other) => other !== node && isOnNetwork?.(other) && canSendProbes(memberlist.metadata.get(other)))
  if (otherProber !== undefined && (!link || isOwner)) return { instead: otherProber }

  // An empty `link` tells the caller that no speaker is in the network of the address.
  if (!link) return { node, link: '', isOwner, nodes: [], externalHosts: [] }
  if (!canProbe) return { node, link: link.name, isOwner, isSkipped: true, nodes: [], externalHosts: [] }

  const responders = await awaitWithTimeout(clock, PROBE_TIMEOUT_MS, macResolver.whoHas(ip, link))
  if (!responders) return null

  const nodes = doesKernelReply(ip, link) ? [...new Set([...responders.nodes, node])] : responders.nodes
  return { node, link: link.name, isOwner, ...responders, nodes, ...(macResolver.isMigrating && { isMigrating: true }) }
}
