// SPDX-License-Identifier: Apache-2.0
/**
 * Implements the `who-has` query: an on-demand ARP/NDP probe of one address, subject to the same rate limit as all
 * other probes.
 */
import type { LinkAnswers } from '../../../advice/link-answers.ts'
import { type Clock, within } from '../../../lib/clock.ts'
import { formatIp, type Ip } from '../../../lib/ip.ts'
import type { RingView } from '../ring/ring-view.ts'
import type { SpeakerView } from '../speaker-view.ts'
import type { Stations } from './stations.ts'

type Asking = Readonly<{
  view: Pick<SpeakerView, 'node' | 'decisions'>
  ring: Pick<RingView, 'speakers' | 'networks' | 'unaware' | 'mute'> | null
  stations: Pick<Stations, 'linkTo' | 'canProbe' | 'whoHas'>
  clock: Clock
}>

/** Timeout for the probe, shorter than the CLI's request timeout. */
const ANSWER_MS = 4500

/**
 * Probes an address and returns the hosts that replied. Returns `instead` with the name of a node that is better placed
 * to probe, or null if the probe did not finish in time because of the rate limit.
 */
export async function whoHas(
  address: Ip,
  { view: { node, decisions }, ring, stations, clock }: Asking,
): Promise<LinkAnswers | Readonly<{ instead: string }> | null> {
  const ip = formatIp(address)
  const link = stations.linkTo(ip)
  const isOwner = Iterator.from(decisions('layer2')).some(([, { ips }]) => ips.includes(ip))
  const isNear = ring?.networks.around(address)
  const canAsk = (one: string) => one !== node && isNear?.(one) && !ring?.unaware.has(one) && !ring?.mute.has(one)
  const instead = ring?.speakers.values().find(canAsk)
  // The owner of the address delegates the query, unless it is the only speaker on that network.
  const canProbe = link !== null && stations.canProbe(ip, link)
  if (instead !== undefined && (!link || isOwner)) return { instead }
  if (!link) return { node, link: '', isOwner, nodes: [], strangers: [] }
  if (!canProbe) return { node, link: link.name, isOwner, isSkipped: true, nodes: [], strangers: [] }
  const heard = await within(clock, ANSWER_MS, stations.whoHas(ip, link))
  return heard ? { node, link: link.name, isOwner, ...heard } : null
}
