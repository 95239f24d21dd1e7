// SPDX-License-Identifier: Apache-2.0
/** Which node asks the link whether an address is answered. Every speaker computes it alone, as it does the election. */
import type { Claim } from '../l2/claims.ts'
import { parseIp } from '../lib/ip.ts'
import type { Endpoint } from '../model/endpoint.ts'
import type { AnnouncedService } from '../model/service.ts'
import { winnerOf } from './election.ts'
import { surveyL2 } from './l2.ts'
import type { Site, World } from './world.ts'

/** An address that a node asks for, and the node that should answer. */
export type Duty = Claim & Readonly<{ owner: string }>

/**
 * The addresses of a Service that `node` asks for. A node does not hear its own answer, so the next speaker of ours in the
 * network of the address asks, whether or not it may announce the address. Without one, the owner asks for strangers.
 */
export function dutiesOf(service: AnnouncedService, endpoints: readonly Endpoint[], site: Site): readonly Duty[] {
  const { announcer } = surveyL2(service, endpoints, site.world)
  if (!announcer) return []
  const duties = announcer.claims.map((claim) => ({ ...claim, owner: announcer.node }))
  return duties.filter((duty) => askerOf(duty, site.world) === site.node)
}

/** Preferences do not count: the second choice of all addresses would have to ask for all of them. */
function askerOf({ ip, owner }: Duty, { speakers, networks, mute, unaware }: World): string {
  const parsed = parseIp(ip)
  const isNear = parsed && networks?.around(parsed)
  if (!isNear?.(owner)) return owner
  const candidates = [...speakers].filter(
    (one) => one !== owner && isNear(one) && !mute?.has(one) && !unaware?.has(one),
  )
  return winnerOf({ candidates, ads: [], ip }) ?? owner
}
