// SPDX-License-Identifier: Apache-2.0
/** Runs the steps of a simulation in order and returns the state after the last step and after the one before it. */

import type { PoolCounters } from '../../../ipam/ledger.ts'
import type { RefusalCode } from '../../../ipam/refusal.ts'
import { compareTexts } from '../../../lib/order.ts'
import { formatCidr } from '../../../lib/prefix.ts'
import type { Problem } from '../../../lib/problem.ts'
import type { ManifestObjects } from '../../../manifests/objects.ts'
import { CEL_CODES, EXCLUDE_LABEL_CODES } from '../../../model/codes.ts'
import { type Composition, composeModel, NOTHING } from '../../../model/compose.ts'
import { drainedNodes, ignoresExcludeLabel } from '../../../model/node.ts'
import type { Held } from '../../../model/reach.ts'
import { alternatives } from '../../../model/wording.ts'
import { NodeNetworks } from '../../../plan/networks.ts'
import type { World } from '../../../plan/world.ts'
import { obstacleTo } from '../../daemon/held-back.ts'
import { usage } from '../exit.ts'
import { globalServicesIn } from '../global-services.ts'
import { passedOverIn, seemsMissing } from '../passed-over.ts'
import { Announcements } from './announcements.ts'
import type { Deletion, SimulateArguments } from './arguments.ts'
import { type Assigned, Assigner, type Assignment } from './assignment.ts'
import {
  applied,
  type Cluster,
  EMPTY,
  flawsOf,
  locate,
  nodesOf,
  objectsOf,
  unusableIn,
  withFleetAddresses,
  without,
} from './cluster.ts'

export type SimulationStep = Readonly<{ objects: ManifestObjects; deletions: readonly Deletion[] }>

export type Settings = Pick<
  SimulateArguments,
  'namespace' | 'classes' | 'speakers' | 'interfaces' | 'networks' | 'ignoreExcludeLabel' | 'prefersReady'
>

/**
 * The state after one simulation step: the LoadBalancer Services, ordered by namespace and name, with their addresses
 * and announcements.
 */
export type Scene = Readonly<{ services: ReadonlyMap<string, Assigned>; announcements: Announcements }>

export type Result = Readonly<{
  problems: readonly Problem[]
  configured: boolean
  held: readonly Held[]
  /** State after the last step. */
  scene: Scene
  /** State after the previous step, or null if there was only one step. */
  before: Scene | null
  pools: readonly PoolCounters[]
  ignored: ReadonlyMap<string, number>
}>

/**
 * Simulates the controller and speakers over a sequence of steps, without any I/O. Throws a usage error if the
 * arguments name an object or node that no step contains.
 */
export function simulate(steps: readonly SimulationStep[], settings: Settings): Result {
  const networks = [...settings.networks.values()]
    .flat()
    .map((network) => ({ prefix: formatCidr(network), isSubnet: true }))
  const assigner = new Assigner(settings.classes, networks, settings.namespace)
  const scenes: Scene[] = []
  const nodes = new Set<string>()
  let cluster = EMPTY
  let inUse: Composition = NOTHING
  let flaws: readonly Problem[] = []
  let globalServices = globalServicesIn([])
  for (const { objects, deletions } of steps) {
    cluster = deleted(applied(cluster, objects), deletions)
    for (const node of nodesOf(cluster)) nodes.add(node)
    flaws = flawsOf(cluster)
    const given = { objects: objectsOf(cluster), unusable: unusableIn(cluster, flaws) }
    inUse = composeModel(given, inUse.valid, settings)
    const { model } = inUse
    const obstacle = obstacleTo('pools', [...flaws, ...inUse.problems])
    globalServices = globalServicesIn(objectsOf(cluster))
    const served = withFleetAddresses(cluster, globalServices)
    scenes.push(sceneOf(served, { model, assignment: assigner.step(served, { model, obstacle }), settings }))
  }
  requireNodes(settings, nodes)
  const scene = scenes.at(-1)
  if (!scene) throw usage('there is no step')
  const before = scenes.at(-2) ?? null
  const configured = ![...flaws, ...inUse.problems].some(({ severity }) => severity === 'error')
  const isDecided = settings.ignoreExcludeLabel !== null
  const passedOver = passedOverIn([...cluster.documentProblems.values()].flat())
  const ofModel = inUse.problems.filter((problem) => {
    if (isDecided && EXCLUDE_LABEL_CODES.has(problem.code)) return false
    return problem.severity === 'error' || !seemsMissing(problem, passedOver)
  })
  const problems = problemsOf(cluster, [...ofModel, ...globalServices.problems, ...assigner.problems()])
  return {
    problems,
    configured,
    held: inUse.held,
    scene,
    before,
    pools: assigner.counters(),
    ignored: cluster.ignored,
  }
}

function deleted(cluster: Cluster, deletions: readonly Deletion[]): Cluster {
  for (const { key, text } of deletions) {
    if (cluster.objects.has(key) || cluster.unreadable.has(key) || cluster.documentProblems.has(key)) continue
    throw usage(
      `--delete ${text}: there is no such object; ${alternatives(key, [...cluster.objects.keys()].toSorted(), 'objects')}`,
    )
  }
  return without(
    cluster,
    deletions.map(({ key }) => key),
  )
}

type Decided = Readonly<{ model: Composition['model']; assignment: Assignment; settings: Settings }>

function sceneOf(cluster: Cluster, { model, assignment, settings }: Decided): Scene {
  const sorted = [...assignment.values()]
    .filter(({ service }) => service.type === 'LoadBalancer')
    .toSorted((a, b) => compareNames(a.service, b.service))
  const why = passedOverPool(cluster)
  const services = new Map(sorted.map((assigned) => [assigned.service.key, explained(assigned, why)]))
  const nodes = model ? [...model.nodes.keys()] : nodesOf(cluster)
  const { speakers: given, interfaces } = settings
  const speakers = given ? nodes.filter((node) => given.includes(node)) : nodes
  const world: World | null = model && {
    model,
    speakers: new Set(speakers),
    interfaces,
    networks: new NodeNetworks(settings.networks),
    ignoreExcludeLabel: ignoresExcludeLabel(settings.ignoreExcludeLabel, model.nodes),
    treatsTerminatingAsReady: !settings.prefersReady,
    drained: drainedNodes(model.nodes),
  }
  return { services, announcements: new Announcements(cluster, { world, speakers }, sorted) }
}

/**
 * Allocation error codes for a pool that does not exist, which may instead have been skipped as an unrendered template.
 */
const FOR_WANT_OF_POOL: ReadonlySet<string> = new Set<RefusalCode>(['noPools', 'unknownPool', 'addressInNoPool'])

/**
 * Returns a message about the first IPAddressPool that was skipped as an unrendered template, or null if there is none.
 */
function passedOverPool({ documentProblems }: Cluster): string | null {
  const problems = [...documentProblems.values()].flat()
  const found = problems.find(({ code, object }) => code === 'unrendered' && object.kind === 'IPAddressPool')
  if (!found) return null
  const which = found.object.name === '' ? 'an IPAddressPool' : `IPAddressPool ${found.object.name}`
  return `${which} was passed over, as values in it are filled in later; fill them in first`
}

function explained(assigned: Assigned, why: string | null): Assigned {
  const { refusal } = assigned
  if (!refusal || why === null || !FOR_WANT_OF_POOL.has(refusal.code)) return assigned
  const message = refusal.code === 'noPools' ? why : `${refusal.message}; ${why}`
  return { ...assigned, refusal: { ...refusal, message } }
}

type Named = Readonly<{ namespace: string; name: string }>

/** Compares two objects by namespace and then by name, which is the order in which Services are listed. */
export function compareNames(a: Named, b: Named): number {
  return compareTexts(a.namespace, b.namespace) || compareTexts(a.name, b.name)
}

/**
 * Returns all problems without duplicates, sorted by object, field and position so that the order of the file arguments
 * does not matter.
 */
function problemsOf(cluster: Cluster, ofModel: readonly Problem[]): readonly Problem[] {
  const all = [
    ...[...cluster.documentProblems.values()].flat(),
    ...ofModel.map((problem) =>
      locate(cluster, CEL_CODES.has(problem.code) ? { ...problem, code: 'schema' } : problem),
    ),
  ]
  const keyed = all.map((problem) => ({ problem, key: sortKey(problem) }))
  keyed.sort((a, b) => compareTexts(a.key, b.key))
  return keyed.filter(({ key }, at) => key !== keyed[at - 1]?.key).map(({ problem }) => problem)
}

function sortKey({ object, field, code, message, file = '', line = 0 }: Problem): string {
  const { kind, namespace, name } = object
  return [kind, namespace, name, field, code, file, String(line).padStart(9, '0'), message].join('\0')
}

/** Throws a usage error if a flag names an unknown Node, which would otherwise silently change the result. */
function requireNodes({ speakers, interfaces, networks }: Settings, nodes: ReadonlySet<string>): void {
  const refuse = (flag: string, names: Iterable<string>): void => {
    for (const name of names) {
      if (!nodes.has(name))
        throw usage(`${flag} ${name}: there is no such Node; ${alternatives(name, [...nodes].toSorted(), 'Nodes')}`)
    }
  }
  refuse('--speakers', speakers ?? [])
  refuse('--interfaces', interfaces.keys())
  refuse('--networks', networks.keys())
}
