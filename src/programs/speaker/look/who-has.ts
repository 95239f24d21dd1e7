// SPDX-License-Identifier: Apache-2.0
/** Asks the link for one address because somebody wants to know now. The question takes its turn like all others. */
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

/** Below the time for which the command line waits. */
const ANSWER_MS = 4500

/** `instead`: a node whose speaker hears more. Null: the turn of this speaker has not come in time. */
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
  // The owner passes the question on, unless it is the only one there.
  const canProbe = link !== null && stations.canProbe(ip, link)
  if (instead !== undefined && (!link || isOwner)) return { instead }
  if (!link) return { node, link: '', isOwner, nodes: [], strangers: [] }
  if (!canProbe) return { node, link: link.name, isOwner, isSkipped: true, nodes: [], strangers: [] }
  const heard = await within(clock, ANSWER_MS, stations.whoHas(ip, link))
  return heard ? { node, link: link.name, isOwner, ...heard } : null
}
