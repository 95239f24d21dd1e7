// SPDX-License-Identifier: Apache-2.0
/** Runs the steps of a simulation in order and returns the state after the last step and after the one before it. */

import { listSessionChanges, type SessionChange } from '../../admission/session-changes.ts'
import { formatStaleConfigCause } from '../../daemon/stale-config-messages.ts'
import { adoptFindingCode } from '../../findings/finding.ts'
import type { AllocationErrorCode } from '../../ipam/allocation-error.ts'
import type { PoolCounters } from '../../ipam/allocation-table.ts'
import type { InterfaceNetwork } from '../../l2/interface-networks.ts'
import { compareStrings } from '../../lib/compare.ts'
import type { Problem } from '../../lib/config-problem.ts'
import { getObjectKey, type KubeObject } from '../../lib/kube-object.ts'
import { runToCompletion } from '../../lib/steps.ts'
import type { ManifestObjects } from '../../manifests/merge-objects.ts'
import type { StaleConfigPart } from '../../model/config/config-error-scope.ts'
import type { ConfigModel } from '../../model/config/config-model.ts'
import {
  type ConfigWithLastGoodFallback,
  EMPTY_MERGED_CONFIG,
  mergeWithLastGoodConfig,
} from '../../model/config/merge-last-good.ts'
import { CEL_VALIDATED_CODES } from '../../model/config/problem-codes.ts'
import type { Selector } from '../../model/label-selector.ts'
import { formatDidYouMeanHint } from '../../model/message-format.ts'
import { listDrainedNodes } from '../../model/node/node.ts'
import { buildAssumedSecrets } from '../../model/peer/redact-bgp-passwords.ts'
import type { CompatibilityOptions } from '../../model/service/service.ts'
import { formatCidr } from '../../net/prefix.ts'
import type { PastElections } from '../../plan/l2-election.ts'
import {
  assumeMetadata,
  DEFAULT_ELECTION_RULES,
  describeInterfaces,
  type MetadataByNode,
} from '../../plan/members/known-metadata.ts'
import { NodeSubnetIndex } from '../../plan/node-subnet-index.ts'
import type { ClusterState } from '../../plan/planner-input.ts'
import { listNamespacesWithUnknownLabels, NAMESPACE_DEPENDENT_ERROR_CODES } from '../api-server-defaults.ts'
import { createUsageError } from '../exit-codes-and-output.ts'
import type { CliFeature } from '../feature.ts'
import { evaluateFeatureManifests } from '../feature-manifests.ts'
import { findUnrenderedTemplateKinds, mayReferToUnrenderedTemplate } from '../unrendered-templates.ts'
import { AllocationSimulator, type SimulatedService, type SimulatedServicesByKey } from './allocation.ts'
import { AnnouncementSimulator } from './announcements.ts'
import type { ObjectDeletion, SimulateArguments } from './arguments.ts'
import { listAssumptions } from './assumptions.ts'
import {
  addProblemSourcePosition,
  applyManifests,
  EMPTY_CLUSTER,
  keepServerFields,
  listClusterObjects,
  listConfigErrors,
  listGivenObjects,
  listInvalidObjects,
  listNodeNames,
  mutateServices,
  removeObjects,
  type SimulatedCluster,
} from './cluster.ts'
import type { Assumption } from './disruption.ts'
import { listPrunedKeys } from './prune.ts'

/** With `prune`, the step deletes the objects that match this selector and are not among its own. */
export type SimulationStep = Readonly<{
  objects: ManifestObjects
  deletions: readonly ObjectDeletion[]
  prune?: Selector | null
}>

/** What only the speakers of a cluster can tell. */
export type SpeakerReports = Readonly<{
  /** The BGP sessions that are known to be down, each as `NODE BGPPEER`. */
  downSessions?: ReadonlySet<string>
  /** The networks of each node's interfaces. */
  interfaceNetworks?: ReadonlyMap<string, readonly InterfaceNetwork[]>
}>

export type SimulationSettings = Omit<SimulateArguments, 'steps' | 'output' | 'gate' | 'namespace'> &
  SpeakerReports &
  Readonly<{
    namespace: string
    features: readonly CliFeature[]
    /**
     * Whether the result decides about a deployment. A later step then cannot set a status, as in a cluster. Unknown
     * endpoints are assumed to exist, because a Service that is not announced has nothing to lose.
     */
    isGate?: boolean
  }>

/**
 * The state after one simulation step: the LoadBalancer Services, ordered by namespace and name, with their addresses
 * and announcements.
 */
export type StepSnapshot = Readonly<{
  services: ReadonlyMap<string, SimulatedService>
  announcements: AnnouncementSimulator
  step: SimulationStep
  settings: SimulationSettings
  cluster: SimulatedCluster
  /** The objects of `cluster`, and those that the simulation assumes. */
  objects: readonly KubeObject[]
  /** The configuration in effect, or null if the pools have never been valid. */
  model: ConfigModel | null
  /** The parts of the configuration that were not applied because of errors. */
  held: readonly StaleConfigPart[]
  errors: readonly Problem[]
  /** The BGP sessions that this step has reset or ended. */
  sessionChanges: readonly SessionChange[]
}>

export type SimulationResult = Readonly<{
  problems: readonly Problem[]
  /** True if the configuration of the last step has no errors. */
  configured: boolean
  /** State after the last step. */
  snapshot: StepSnapshot
  /** State after the previous step, or null if there was only one step. */
  before: StepSnapshot | null
  /** State after each step. */
  snapshots: readonly StepSnapshot[]
  pools: readonly PoolCounters[]
  ignored: ReadonlyMap<string, number>
  assumptions: readonly Assumption[]
}>

/**
 * Simulates the controller and speakers over a sequence of steps, without any I/O. Throws a usage error if the
 * arguments name an object or node that no step contains.
 */
export function simulate(steps: readonly SimulationStep[], settings: SimulationSettings): SimulationResult {
  const networks = [...settings.networks.values()]
    .flat()
    .map((network) => ({ prefix: formatCidr(network), isSubnet: true }))
  const allocator = new AllocationSimulator(settings, networks)

  const snapshots: StepSnapshot[] = []
  const nodes = new Set<string>()
  let cluster = EMPTY_CLUSTER
  let activeConfig: ConfigWithLastGoodFallback = EMPTY_MERGED_CONFIG
  let configErrors: readonly Problem[] = []
  let featureProblems: readonly Problem[] = []
  const deletedKeys = new Set<string>()
  const pastElections: PastElections = new Map()

  for (const step of steps) {
    const previous = snapshots.at(-1)
    cluster = applyStep(cluster, step, { ...settings, keepsStatus: previous !== undefined && settings.isGate === true })
    for (const { key } of step.deletions) deletedKeys.add(key)
    for (const node of listNodeNames(cluster)) nodes.add(node)

    // Passwords are usually kept out of the files, so a Secret is missing only if a step has deleted it.
    const clusterObjects = listClusterObjects(cluster)
    const secrets = buildAssumedSecrets(clusterObjects, settings.namespace)
    const objects = [...clusterObjects, ...secrets.filter((secret) => !deletedKeys.has(getObjectKey(secret)))]

    // As in a cluster, a part of the configuration that has errors keeps its last good version from an earlier step.
    configErrors = listConfigErrors(cluster)
    const configInput = { objects, unparsable: listInvalidObjects(cluster, configErrors) }
    activeConfig = runToCompletion(mergeWithLastGoodConfig(configInput, activeConfig.lastGood, settings))
    const { model } = activeConfig
    const blockingError = formatStaleConfigCause('pools', [...configErrors, ...activeConfig.problems])

    // Features may change a Service before the allocator sees it.
    const features = evaluateFeatureManifests(settings.features, objects)
    featureProblems = features.problems
    const mutated = mutateServices(cluster, features.mutateService)
    const assignment = allocator.step(mutated, { model, blockingError })

    const problems = [...[...cluster.documentProblems.values()].flat(), ...activeConfig.problems, ...featureProblems]
    snapshots.push({
      ...planServices(mutated, { model, assignment, settings, pastElections }),
      step,
      settings,
      cluster,
      objects,
      model,
      held: activeConfig.staleParts,
      errors: problems.filter(({ severity }) => severity === 'error'),
      sessionChanges: previous ? findSessionChanges(previous, { model, objects }, settings) : [],
    })
  }

  // The flags may name any node that existed in some step. The rest of the result describes the last step.
  validateNodeNames(settings, nodes)
  const snapshot = snapshots.at(-1)
  if (!snapshot) throw createUsageError('no simulation steps were given')
  const before = snapshots.at(-2) ?? null

  const configured = ![...configErrors, ...activeConfig.problems].some(({ severity }) => severity === 'error')
  const problems = collectProblems(cluster, [
    ...omitInapplicableProblems(activeConfig.problems, cluster, settings),
    ...featureProblems,
    ...allocator.getReservationProblems(),
  ])
  const assumptions = listAssumptions({
    cluster,
    model: activeConfig.model,
    services: [...snapshot.services.values()],
    announcements: snapshot.announcements,
    problems,
    peers: [before, snapshot].flatMap((step) => step?.model?.peers ?? []),
    manifests: steps.map(({ objects }) => objects),
    settings,
  })

  return {
    problems,
    configured,
    snapshot,
    before,
    snapshots,
    pools: allocator.getPoolCounters(),
    ignored: cluster.ignored,
    assumptions,
  }
}

/**
 * Omits the configuration problems that do not apply to the simulation. These are the warning that --ignore-exclude-lb
 * makes obsolete, and the warnings that an unrendered template may have caused.
 */
function omitInapplicableProblems(
  problems: readonly Problem[],
  { documentProblems }: SimulatedCluster,
  { ignoreExcludeLabel }: SimulationSettings,
): readonly Problem[] {
  const skippedKinds = findUnrenderedTemplateKinds([...documentProblems.values()].flat())
  const hasIgnoreExcludeFlag = ignoreExcludeLabel !== null

  return problems.filter((problem) => {
    // This warning concerns the label that excludes nodes, and --ignore-exclude-lb has settled how to treat it.
    if (hasIgnoreExcludeFlag && adoptFindingCode(problem.code) === 'allNodesExcluded') return false
    return problem.severity === 'error' || !mayReferToUnrenderedTemplate(problem, skippedKinds)
  })
}

function applyStep(
  before: SimulatedCluster,
  { objects, deletions, prune }: SimulationStep,
  options: CompatibilityOptions & Readonly<{ keepsStatus: boolean }>,
): SimulatedCluster {
  const applied = applyManifests(before, options.keepsStatus ? keepServerFields(objects, before) : objects, options)
  const cluster = applyDeletions(applied, deletions)
  return prune ? removeObjects(cluster, listPrunedKeys(cluster, objects, prune)) : cluster
}

type StepConfiguration = Pick<StepSnapshot, 'model' | 'objects'>

/** Returns the changes of the sessions that exist, which are those of running speakers that are not known to be down. */
function findSessionChanges(
  before: StepConfiguration,
  after: StepConfiguration,
  { speakers, downSessions }: SimulationSettings,
): readonly SessionChange[] {
  if (!before.model || !after.model) return []

  const changes = listSessionChanges({ ...before, model: before.model }, { ...after, model: after.model })
  return runToCompletion(changes).flatMap((change) => {
    const hasSession = (node: string) =>
      (speakers?.includes(node) ?? true) && !downSessions?.has(`${node} ${change.peer}`)
    const nodes = change.nodes.filter(hasSession)
    return nodes.length > 0 ? { ...change, nodes } : []
  })
}

function applyDeletions(cluster: SimulatedCluster, deletions: readonly ObjectDeletion[]): SimulatedCluster {
  for (const { key, text } of deletions) {
    if (cluster.objects.has(key) || cluster.unreadable.has(key) || cluster.documentProblems.has(key)) continue

    const hint = formatDidYouMeanHint(key, [...cluster.objects.keys()].toSorted(), 'objects')
    throw createUsageError(`--delete ${text}: object not found. ${hint}`)
  }

  const keys = deletions.map(({ key }) => key)
  return removeObjects(cluster, keys)
}

type SnapshotInput = Readonly<{
  model: ConfigWithLastGoodFallback['model']
  assignment: SimulatedServicesByKey
  settings: SimulationSettings
  pastElections: PastElections
}>

function planServices(
  cluster: SimulatedCluster,
  { model, assignment, settings, pastElections }: SnapshotInput,
): Pick<StepSnapshot, 'services' | 'announcements'> {
  const sorted = [...assignment.values()]
    .filter(({ service }) => service.type === 'LoadBalancer')
    .toSorted((a, b) => compareNamespacedNames(a.service, b.service))

  const skippedPoolMessage = describeSkippedPool(cluster)
  const unknownNamespaces = listNamespacesWithUnknownLabels(listGivenObjects(cluster))
  const services = new Map<string, SimulatedService>()
  for (const assigned of sorted) {
    const withPoolHint = addSkippedPoolHint(assigned, skippedPoolMessage)
    services.set(assigned.service.key, addNamespaceHint(withPoolHint, unknownNamespaces))
  }

  const nodes = model ? [...model.nodes.keys()] : listNodeNames(cluster)
  const { speakers: speakerNodes, interfaces, features } = settings
  const speakers = speakerNodes ? nodes.filter((node) => speakerNodes.includes(node)) : nodes
  const state: ClusterState | null = model && {
    model,
    speakers: new Set(speakers),
    metadata: buildMetadata(model, interfaces),
    rules: { ...DEFAULT_ELECTION_RULES, prefersReady: settings.prefersReady },
    networks: new NodeSubnetIndex(settings.networks),
    ignoreExcludeLabel: settings.ignoreExcludeLabel,
    pastElections,
  }

  const assumesEndpoints = settings.isGate ?? false
  const announcements = new AnnouncementSimulator(cluster, { state, speakers, features, assumesEndpoints }, sorted)
  return { services, announcements }
}

/** Returns what the speakers would publish, as far as the Nodes and --interfaces tell. */
function buildMetadata({ nodes }: ClusterState['model'], interfaces: SimulationSettings['interfaces']): MetadataByNode {
  const metadata = new Map(interfaces.entries().map(([node, names]) => [node, describeInterfaces(names)]))
  const drained = [...listDrainedNodes(nodes)]
  return assumeMetadata(
    metadata,
    drained.map((node) => [node, { drained: true }]),
  )
}

/**
 * Allocation error codes for a pool that does not exist, which may instead have been skipped as an unrendered template.
 */
const MISSING_POOL_CODES: ReadonlySet<AllocationErrorCode> = new Set(['noPools', 'unknownPool', 'addressInNoPool'])

/**
 * Returns a message about the first IPAddressPool that was skipped as an unrendered template, or null if there is none.
 */
function describeSkippedPool({ documentProblems }: SimulatedCluster): string | null {
  const problems = [...documentProblems.values()].flat()
  const found = problems.find(({ code, object }) => code === 'unrendered' && object.kind === 'IPAddressPool')
  if (!found) return null

  const poolName = found.object.name === '' ? 'An IPAddressPool' : `IPAddressPool ${found.object.name}`
  return `${poolName} was skipped because it contains template placeholders. Render the template first.`
}

function addSkippedPoolHint(assigned: SimulatedService, skippedPoolMessage: string | null): SimulatedService {
  const { error } = assigned
  if (!error || skippedPoolMessage === null || !MISSING_POOL_CODES.has(error.code)) return assigned

  const message = error.code === 'noPools' ? skippedPoolMessage : `${error.message} ${skippedPoolMessage}`
  return { ...assigned, error: { ...error, message } }
}

function addNamespaceHint(assigned: SimulatedService, unknownNamespaces: ReadonlySet<string>): SimulatedService {
  const { error, service } = assigned
  if (!error || !unknownNamespaces.has(service.namespace) || !NAMESPACE_DEPENDENT_ERROR_CODES.has(error.code)) {
    return assigned
  }

  const caveat = `Namespace ${service.namespace} is not in these files. If a pool selects that Namespace by its labels, this error may not occur in your cluster.`
  return { ...assigned, error: { ...error, message: `${error.message} ${caveat}` } }
}

type Named = Readonly<{ namespace: string; name: string }>

/** Compares two objects by namespace and then by name, which is the order in which Services are listed. */
export function compareNamespacedNames(a: Named, b: Named): number {
  return compareStrings(a.namespace, b.namespace) || compareStrings(a.name, b.name)
}

/**
 * Returns all problems without duplicates, sorted by object, field and position so that the order of the file arguments
 * does not matter.
 */
function collectProblems(cluster: SimulatedCluster, modelProblems: readonly Problem[]): readonly Problem[] {
  const documentProblems = [...cluster.documentProblems.values()].flat()
  const locatedModelProblems = modelProblems.map((problem) => {
    // In a cluster, the CRD's CEL rules would reject such an object first, so the problem counts as a schema error.
    const reported = CEL_VALIDATED_CODES.has(problem.code) ? { ...problem, code: 'schema' } : problem
    return addProblemSourcePosition(cluster, reported)
  })

  const keyed = [...documentProblems, ...locatedModelProblems].map((problem) => ({ problem, key: getSortKey(problem) }))
  keyed.sort((a, b) => compareStrings(a.key, b.key))
  // After sorting, duplicates are adjacent.
  const distinct = keyed.filter(({ key }, index) => key !== keyed[index - 1]?.key)
  return distinct.map(({ problem }) => problem)
}

function getSortKey({ object, field, code, message, file = '', line = 0 }: Problem): string {
  const { kind, namespace, name } = object
  const sortableLine = String(line).padStart(9, '0')
  return [kind, namespace, name, field, code, file, sortableLine, message].join('\0')
}

/** Throws a usage error if a flag names an unknown Node, which would otherwise silently change the result. */
function validateNodeNames({ speakers, interfaces, networks }: SimulationSettings, nodes: ReadonlySet<string>): void {
  const validateFlag = (flag: string, names: Iterable<string>): void => {
    for (const name of names) {
      if (nodes.has(name)) continue
      const hint = formatDidYouMeanHint(name, [...nodes].toSorted(), 'Nodes')
      throw createUsageError(`${flag} ${name}: Node not found. ${hint}`)
    }
  }

  validateFlag('--speakers', speakers ?? [])
  validateFlag('--interfaces', interfaces.keys())
  validateFlag('--networks', networks.keys())
}
