// SPDX-License-Identifier: Apache-2.0
/** Lists the facts on which the result of `simulate` depends, but which the manifests and flags do not contain. */

import type { AllocationErrorCode } from '../../ipam/allocation-error.ts'
import type { Problem } from '../../lib/config-problem.ts'
import { pluralize } from '../../lib/plural.ts'
import type { ManifestObjects } from '../../manifests/merge-objects.ts'
import type { ConfigModel } from '../../model/config/config-model.ts'
import { formatList, formatNamedList } from '../../model/message-format.ts'
import type { Peer } from '../../model/peer/peer.ts'
import { hasUnknownPassword } from '../../model/peer/redact-bgp-passwords.ts'
import { hasAnnotation, suggestAnnotation } from '../../model/service/service-annotations.ts'
import { listNamespacesWithUnknownLabels, listPossibleFamilies } from '../api-server-defaults.ts'
import { hasIpv6Pool, type SimulatedService } from './allocation.ts'
import type { AnnouncementSimulator } from './announcements.ts'
import type { SimulateArguments } from './arguments.ts'
import { hasNodes, listGivenObjects, type SimulatedCluster } from './cluster.ts'
import type { Assumption } from './disruption.ts'

export type AssumptionInput = Readonly<{
  cluster: SimulatedCluster
  model: ConfigModel | null
  /** The LoadBalancer Services after the last step. */
  services: readonly SimulatedService[]
  announcements: AnnouncementSimulator
  problems: readonly Problem[]
  manifests: readonly ManifestObjects[]
  /** The peers before and after the last step. */
  peers: readonly Peer[]
  settings: Pick<SimulateArguments, 'speakers' | 'interfaces' | 'networks'> & Readonly<{ isGate?: boolean }>
}>

/** `findSubjects` returns the names of what the assumption affects. The assumption is listed only if there are any. */
type AssumptionRule = Readonly<{
  code: string
  findSubjects(input: AssumptionInput): readonly string[]
  describe(subjects: readonly string[], input: AssumptionInput): string
}>

const RULES: readonly AssumptionRule[] = [
  {
    code: 'nodes',
    findSubjects: (input) => (hasNodes(input.cluster) ? [] : listKeys(listAdvertised(input))),
    describe: () =>
      'These files contain no Nodes, so the simulation assumes one node, node-1, without labels. Add the Nodes to simulate your cluster.',
  },
  {
    code: 'namespaces',
    findSubjects: ({ cluster }) => [...listNamespacesWithUnknownLabels(listGivenObjects(cluster))],
    describe: (names) =>
      `The labels of ${formatNamedList('Namespace', names)} are unknown, so the simulation assumes only the label kubernetes.io/metadata.name. Pools select namespaces by label, so add the Namespaces to these files.`,
  },
  {
    code: 'endpoints',
    findSubjects: (input) =>
      listKeys(listAdvertised(input).filter((assigned) => !input.announcements.hasEndpointFacts(assigned))),
    describe: (keys, { settings }) =>
      `The endpoints of ${formatList(keys)} are unknown. ${settings.isGate ? 'The simulation assumes one on every node.' : 'A Service without endpoints is not announced. Add the EndpointSlices to these files.'}`,
  },
  {
    code: 'passwords',
    findSubjects: ({ peers }) => peers.filter(hasUnknownPassword).map(({ name }) => name),
    describe: (names) =>
      `The password of ${formatNamedList('BGPPeer', names)} is unknown. The simulation assumes that it exists, and that it changes only together with spec.passwordSecret.`,
  },
  {
    code: 'gateways',
    findSubjects: ({ peers }) => peers.flatMap(({ name, dynamicAddress }) => (dynamicAddress ? name : [])),
    describe: (names) =>
      `The gateways of ${formatNamedList('BGPPeer', names)} are unknown. The simulation assumes that each node has one of its own, and that no peerAddress names it. A new BGPPeer that does so resets the session.`,
  },
  {
    code: 'ipFamilies',
    findSubjects: findServicesWithOpenFamilies,
    describe: (keys) =>
      `The IP families of ${formatList(keys)} are a guess, and your cluster may choose others. Set spec.ipFamilies.`,
  },
  {
    code: 'references',
    findSubjects: findDanglingReferences,
    describe: (names) =>
      `These files lack an object needed by ${formatList(names)}, so the simulation assumes that the object does not exist. If your cluster has the object, add it to these files.`,
  },
  {
    code: 'networks',
    findSubjects: (input) => {
      const contested = listLayer2Candidates(input).filter(({ nodes }) => nodes.length > 1)
      return contested.flatMap(({ nodes }) => nodes.filter((node) => !input.settings.networks.has(node)))
    },
    describe: (nodes) =>
      `The networks of ${formatList(nodes)} are unknown. Layer 2 mode prefers nodes in the network of the address, so your cluster may choose another node. Pass --networks.`,
  },
  {
    code: 'interfaces',
    findSubjects: (input) => {
      const restricted = listLayer2Candidates(input).filter(({ namesInterfaces }) => namesInterfaces)
      return restricted.flatMap(({ nodes }) => nodes.filter((node) => !input.settings.interfaces.has(node)))
    },
    describe: (nodes) =>
      `The network interfaces of ${formatList(nodes)} are unknown. The simulation assumes that every interface named in an L2Advertisement exists. Pass --interfaces to list the actual interfaces.`,
  },
  {
    code: 'healthChecks',
    findSubjects: (input) =>
      listKeys(listAdvertised(input).filter(({ service }) => hasAnnotation(service, 'healthCheckNodePort'))),
    describe: (keys) =>
      `The simulation cannot run the health check (annotation healthCheckNodePort) of ${formatNamedList('Service', keys)}. It assumes that the check passes on every node.`,
  },
  {
    code: 'readiness',
    findSubjects: ({ model }) => {
      const nodes = [...(model?.nodes.values() ?? [])]
      return nodes.filter(({ isNotReady }) => isNotReady).map(({ name }) => name)
    },
    describe: (nodes) =>
      `${formatNamedList('Node', nodes)} ${pluralize(nodes.length, 'is', 'are')} not ready, so the simulation chooses ${pluralize(nodes.length, 'it', 'them')} last to announce an address. In a real cluster, a node is chosen last only if it has never been ready since its speaker started.`,
  },
  {
    code: 'generatedServices',
    findSubjects: ({ manifests }) =>
      manifests
        .flatMap(({ embeddedAnnotations }) => embeddedAnnotations)
        .filter(({ annotations }) => Object.keys(annotations).some(suggestAnnotation))
        .map(({ ref }) => `${ref.kind} ${ref.name}`),
    describe: (names) =>
      `Another program, such as an operator, may create a Service for ${formatList(names)}. To simulate that Service, add it to these files.`,
  },
]

/** Returns the assumptions on which the result of the last step depends, in a fixed order. */
export function listAssumptions(input: AssumptionInput): readonly Assumption[] {
  return RULES.flatMap((rule) => {
    const subjects = [...new Set(rule.findSubjects(input))].toSorted()
    return subjects.length === 0 ? [] : { code: rule.code, message: rule.describe(subjects, input) }
  })
}

function listKeys(services: readonly SimulatedService[]): readonly string[] {
  return services.map(({ service }) => service.key)
}

function listAdvertised({ services, announcements }: AssumptionInput): readonly SimulatedService[] {
  return services.filter((assigned) => announcements.hasAdvertisement(assigned))
}

/**
 * Lists the Services whose IP family is a guess. Returns none if there is no IPv6 pool, because a Service can then get
 * only an IPv4 address.
 */
function findServicesWithOpenFamilies({ cluster, model, services }: AssumptionInput): readonly string[] {
  if (!hasIpv6Pool(model?.pools ?? [])) return []

  const handledKeys = new Set(listKeys(services.filter(({ handled }) => handled)))
  return [...cluster.objects.values()].flatMap(({ service, object }) => {
    if (!service || !handledKeys.has(service.key)) return []
    return listPossibleFamilies(service, object).length > 1 ? service.key : []
  })
}

/**
 * Lists the objects that refer to a missing object. A configuration error counts if it is marked `transient`, which
 * means that creating another object can resolve it.
 */
function findDanglingReferences({ problems, services }: AssumptionInput): readonly string[] {
  const transientErrors = problems.filter(({ transient, severity }) => transient && severity === 'error')
  const missingObjectCodes = new Set<AllocationErrorCode>(['noPools', 'unknownPool', 'unknownReservation'])
  const failedServices = services.filter(({ error }) => error && missingObjectCodes.has(error.code))

  return [
    ...transientErrors.map(({ object }) => `${object.kind} ${object.name}`),
    ...listKeys(failedServices).map((key) => `Service ${key}`),
  ]
}

/**
 * Returns one entry for each pool in use. `nodes` are the running speakers that the pool's L2Advertisements select.
 * `namesInterfaces` is true if one of these L2Advertisements is restricted to named interfaces.
 */
function listLayer2Candidates(input: AssumptionInput): readonly { nodes: string[]; namesInterfaces: boolean }[] {
  const { model, settings, announcements } = input
  const withKnownEndpoints = listAdvertised(input).filter(
    (assigned) => settings.isGate || announcements.hasEndpointFacts(assigned),
  )
  const poolsInUse = new Set(withKnownEndpoints.map(({ pool }) => pool ?? ''))

  // Without --speakers, every node has a running speaker.
  const hasSpeaker = (node: string) => settings.speakers?.includes(node) ?? true

  return [...poolsInUse].map((pool) => {
    const advertisements = model?.l2ByPool.get(pool) ?? []
    const selected = new Set(advertisements.flatMap(({ nodes }) => [...nodes]))
    return {
      nodes: [...selected].filter(hasSpeaker),
      namesInterfaces: advertisements.some(({ interfaces }) => interfaces.length > 0),
    }
  })
}
