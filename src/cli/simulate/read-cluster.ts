// SPDX-License-Identifier: Apache-2.0
/** Implements `simulate --cluster`, which takes the starting state and the daemons' flags from a cluster. */

import { CONTROLLER_REPORT_CONFIG_MAP } from '../../cluster-state/controller-report.ts'
import { parseLayer2Interfaces } from '../../cluster-state/responses/explain-interfaces.ts'
import { parseStandings } from '../../findings/speaker-standing.ts'
import { ignoreNotFound } from '../../kube/api.ts'
import {
  BGP_SESSION_STATES,
  CONFIG_MAPS,
  CONFIGURATION_STATES,
  ENDPOINT_SLICES,
  GLOBAL_SERVICES,
} from '../../kube/api-resources.ts'
import { getObject, listObjects } from '../../kube/objects.ts'
import type { Clock } from '../../lib/clock.ts'
import { OperationalError } from '../../lib/errors.ts'
import { type ManifestObjects, toManifestObjects } from '../../manifests/merge-objects.ts'
import { parseConfigurationState } from '../../model/configuration-state.ts'
import { MAX_REPORTED_INTERFACES } from '../../model/node/node-network.ts'
import { readLiveObjects, toValidObjects } from '../check/read-live-objects.ts'
import type { Cluster } from '../cluster/cluster.ts'
import type { SimulateFlags } from './arguments.ts'
import type { Assumption } from './disruption.ts'
import type { SpeakerReports } from './simulation.ts'

export type LiveState = Readonly<{
  objects: ManifestObjects
  namespace: string
  /** The flags of `simulate` that describe this installation. */
  flags: Partial<SimulateFlags>
  reports: SpeakerReports
  assumptions: readonly Assumption[]
}>

const UNKNOWN_FLAGS: Assumption = {
  code: 'controllerFlags',
  message:
    'The controller has published no report, so its flags are unknown. If you have set them, pass --lb-class and --compatibility.',
}

/** Reads the state of a cluster, but no Secret. Throws an OperationalError if any other object cannot be read. */
export async function readLiveState(cluster: Cluster, clock: Clock): Promise<LiveState> {
  const { api } = cluster
  const { objects: common, namespace, unreadKinds, classes, compatibility } = await readLiveObjects(cluster, clock)
  if (unreadKinds.size > 0) {
    const reasons = [...unreadKinds.values()].join('; ')
    throw new OperationalError({ code: 'forbidden' }, `cannot read the state of the cluster: ${reasons}`)
  }

  const [slices, globalServices, states, sessions] = await Promise.all([
    listObjects(api, ENDPOINT_SLICES, {}),
    ignoreNotFound(listObjects(api, GLOBAL_SERVICES, {})),
    ignoreNotFound(listObjects(api, CONFIGURATION_STATES, { namespace })),
    ignoreNotFound(listObjects(api, BGP_SESSION_STATES, { namespace })),
    // This request tells a report that may not be read, which is an error, from one that does not exist.
    classes ? null : getObject(api, CONFIG_MAPS, { namespace, name: CONTROLLER_REPORT_CONFIG_MAP }),
  ])
  const objects = [
    ...common,
    ...toValidObjects(ENDPOINT_SLICES, slices),
    ...toValidObjects(GLOBAL_SERVICES, globalServices ?? []),
  ]

  const nodes = new Set(objects.flatMap(({ kind, metadata }) => (kind === 'Node' ? metadata.name : [])))
  const speakerStates = (states ?? []).map(parseConfigurationState).filter(({ node }) => nodes.has(node))
  const [standing] = parseStandings(speakerStates).values()
  const ignoreExcludeLabel = standing?.ignoreExcludeLabel ?? null

  // An older speaker reports no interface if it has only one, and a full list may be truncated.
  const interfaces = speakerStates
    .map((state) => ({ node: state.node, ...parseLayer2Interfaces(state) }))
    .filter(({ names }) => names.length > 0 && names.length < MAX_REPORTED_INTERFACES)

  // A node with several default gateways sends routes to its BGPPeer while one of these sessions is up.
  const byPeer = Map.groupBy(sessions ?? [], ({ status }) => `${status?.node} ${status?.bgpPeer}`)
  const down = [...byPeer].filter(([, group]) => group.every(({ status }) => status?.bgpStatus !== 'Established'))
  return {
    objects: toManifestObjects(objects),
    namespace,
    flags: {
      lbClass: classes ?? [],
      compatibility: compatibility ?? [],
      interfaces: interfaces.map(({ node, names }) => `${node}=${names.join()}`),
      ...(speakerStates.length > 0 && { speakers: speakerStates.map(({ node }) => node) }),
      ...(ignoreExcludeLabel !== null && { ignoreExcludeLb: `${ignoreExcludeLabel}` }),
    },
    reports: {
      downSessions: new Set(down.map(([key]) => key)),
      interfaceNetworks: new Map(interfaces.map(({ node, networks }) => [node, networks])),
    },
    assumptions: classes ? [] : [UNKNOWN_FLAGS],
  }
}
