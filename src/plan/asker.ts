// SPDX-License-Identifier: Apache-2.0
/** Which node asks the link whether an address is answered. Every speaker computes it alone, as it does the election. */
import type { Claim } from '../l2/claims.ts'
import { formatIp, parseIp } from '../lib/ip.ts'
import type { Endpoint } from '../model/endpoint.ts'
import type { AnnouncedService } from '../model/service.ts'
import { comesBefore, winnerOf } from './election.ts'
import { ALL_NODES, findAround } from './grounds.ts'
import { planL2, surveyL2 } from './l2.ts'
import type { Site, World } from './world.ts'

/** An address that a node asks for, and the node that should answer. */
export type Duty = Claim & Readonly<{ owner: string }>

/**
 * The addresses of a Service that `node` asks for. A node does not hear its own answer, so the next speaker of ours in the
 * network of the address asks, whether or not it may announce the address. Without one, the owner asks for strangers.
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

/** Preferences do not count: the second choice of all addresses would have to ask for all of them. */
function askerOf({ ip, owner }: Duty, { world, restsOn }: Site): string {
  const isNear = nearTo(ip, world)
  if (!isNear(owner)) return owner
  const candidates = [...world.speakers].filter((one) => one !== owner && isNear(one) && canAsk(one, world))
  const asker = winnerOf({ candidates, ads: [], ip })
  restsOn?.(...(asker === null ? [ALL_NODES] : [asker, comesBefore(asker, { ads: [], ip })]))
  return asker ?? owner
}

/** Only one of the first two can be the asker, since one of them may be the owner. That takes few hashes in any ring. */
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

/** Whether the node answers for an address outside its networks, for which no other node asks. */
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
