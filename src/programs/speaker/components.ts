// SPDX-License-Identifier: Apache-2.0
/** Defines the components of a running speaker, as passed to the code that reports their state. */
import type { Responder } from '../../l2/responder.ts'
import type { NamePattern } from '../../l2/scan.ts'
import type { Links } from '../../lib/net.ts'
import type { OpenConnections } from './connections/open-connections.ts'
import type { Conflicts } from './layer2/conflicts.ts'
import type { SecondLook } from './look/second-look.ts'
import type { Stations } from './look/stations.ts'
import type { OpenMembership } from './ring/open-membership.ts'
import type { Peering } from './routers/peering.ts'
import type { Speaker } from './speaker.ts'

/** The speaker components whose state is reported to the API server. */
export type Reported = Readonly<{
  speaker: Speaker
  responder: Pick<Responder, 'findUnusable'>
  membership: OpenMembership | null
  routing: Peering
  conflicts: Conflicts
  /** Connection forwarding, or null if it is disabled. */
  connections: OpenConnections | null
  /** Resolves which hosts on the local links reply to ARP/NDP for an address. */
  stations: Stations
  look: SecondLook
  links: Links
  excludeInterfaces: readonly NamePattern[]
}>
