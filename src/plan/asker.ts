// SPDX-License-Identifier: Apache-2.0
/**
 * Assigns each Layer 2 address to the node that verifies it with ARP/NDP probes. Like the election, the assignment is
 * computed independently by every speaker.
 */
import type { Claim } from '../l2/claims.ts'
import { formatIp, parseIp } from '../lib/ip.ts'
import type { Endpoint } from '../model/endpoint.ts'
import type { AnnouncedService } from '../model/service.ts'
import { comesBefore, winnerOf } from './election.ts'
import { ALL_NODES, findAround } from './grounds.ts'
import { planL2, surveyL2 } from './l2.ts'
import type { Site, World } from './world.ts'

/** An address that a node probes with ARP/NDP, and the node that is expected to reply. */
export type Duty = Claim & Readonly<{ owner: string }>

/**
 * Returns the addresses of a Service that the given node must probe. A node cannot receive its own reply, so the next
 * metallb-ts speaker in the address's subnet probes, even if it is not eligible to announce. If there is none, the
 * owner probes for external hosts.
 */
export function dutiesOf(service: AnnouncedService, endpoints: readonly Endpoint[], site: Site): readonly Duty[] {
  const mayAsk = ({ ip }: Readonly<{ ip: string }>) => isAmongFirstTwo(ip, site)
  if (!service.ingress.some(mayAsk) && !isLoneOwner(service, endpoints, site)) return []
  const { announcer, grounds } = surveyL2(service, endpoints, site.world)
  site.restsOn?.(...grounds())
  if (!announcer) return []
  const duties = announcer.claims.map((claim) => ({ ...claim, owner: announcer.node }))
  return duties.filter((duty) => askerOf(duty, site) === site.node)
}

/**
 * Selects the node that probes an address. Node preferences are ignored, because otherwise the second most preferred
 * node would have to probe every address.
 */
function askerOf({ ip, owner }: Duty, { world, restsOn }: Site): string {
  const isNear = nearTo(ip, world)
  if (!isNear(owner)) return owner
  const candidates = [...world.speakers].filter((one) => one !== owner && isNear(one) && canAsk(one, world))
  const asker = winnerOf({ candidates, ads: [], ip })
  restsOn?.(...(asker === null ? [ALL_NODES] : [asker, comesBefore(asker, { ads: [], ip })]))
  return asker ?? owner
}

/**
 * Reports whether the node is among the first two in hash order, which is necessary to be the prober because only the
 * owner can be skipped. This needs few hashes at any cluster size.
 */
function isAmongFirstTwo(text: string, { world, node, restsOn }: Site): boolean {
  const ip = parseIp(text)
  const isNear = ip && world.networks?.around(ip)
  if (!ip || !isNear?.(node)) return false
  const isBefore = comesBefore(node, { ads: [], ip: formatIp(ip) })
  const isAhead = (one: string) => isNear(one) && canAsk(one, world) && isBefore(one)
  const ahead = findAround(world.speakers, { seed: text, count: 2 }, isAhead)
  restsOn?.(...ahead)
  return ahead.length < 2
}

/** Reports whether the node announces an address outside its subnets, which no other node probes. */
function isLoneOwner(service: AnnouncedService, endpoints: readonly Endpoint[], site: Site): boolean {
  const isFar = service.ingress.some(({ ip }) => !nearTo(ip, site.world)(site.node))
  return isFar && planL2(service, endpoints, site).announce
}

function nearTo(text: string, { networks }: World): (node: string) => boolean {
  const ip = parseIp(text)
  return (ip && networks?.around(ip)) ?? (() => false)
}

function canAsk(node: string, { mute, unaware }: World): boolean {
  return !mute?.has(node) && !unaware?.has(node)
}
