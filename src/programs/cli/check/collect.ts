// SPDX-License-Identifier: Apache-2.0
/**
 * Runs all validation rules of `check` on a set of manifests and collects the problems, deduplicated and with source
 * positions.
 */

import { advertisementWarnings } from '../../../advice/warnings/advertisements.ts'
import { clusterNetworksIn } from '../../../advice/warnings/overlaps.ts'
import { poolWarnings } from '../../../advice/warnings/pools.ts'
import { selectorWarnings } from '../../../advice/warnings/selectors.ts'
import type { CheckRule, ClusterNetwork, Subject } from '../../../advice/warnings/subject.ts'
import { takenAddresses } from '../../../ipam/taken.ts'
import { type KubeObject, keyOfRef, RESERVATION } from '../../../lib/object.ts'
import type { Problem } from '../../../lib/problem.ts'
import { listAt, textAt } from '../../../lib/unchecked.ts'
import { comparePaths } from '../../../manifests/files.ts'
import type { ManifestObjects } from '../../../manifests/objects.ts'
import { draftModel } from '../../../model/load.ts'
import { reservationProblems } from '../../../model/reservation.ts'
import { handles, parseService, type Service } from '../../../model/service.ts'
import { globalServicesIn, withFleetAddress } from '../global-services.ts'
import { passedOverIn, seemsMissing } from '../passed-over.ts'
import { clashWarnings } from './clashes.ts'
import { deprecationWarnings } from './deprecations.ts'
import { globalServiceWarnings } from './global-services.ts'
import { requestWarnings } from './requests.ts'

const RULES: readonly CheckRule[] = [
  poolWarnings,
  advertisementWarnings,
  selectorWarnings,
  deprecationWarnings,
  globalServiceWarnings,
  requestWarnings,
  clashWarnings,
]

/** Maximum number of problems listed with the same code for one object, or for a file without objects. */
const LISTED = 100

export type CollectOptions = Readonly<{
  /** Namespace in which metallb.io objects take effect. */
  namespace: string
  /** Value of --lb-class, which selects the Services to check. */
  classes: readonly string[]
  networks: readonly ClusterNetwork[]
}>

/**
 * Validates the manifests and returns the problems sorted by source position. A problem that another file could resolve
 * is reported as a warning instead of an error. `liveObjects` are additional objects read from a cluster.
 */
export function collectProblems(
  files: ManifestObjects,
  options: CollectOptions,
  running: readonly KubeObject[] = [],
): readonly Problem[] {
  const objects = [...running, ...files.entries.flatMap(({ object }) => object ?? [])]
  const unusable = unusableIn(files)
  const draft = draftModel(objects, { namespace: options.namespace })
  const parsed = parseServices(objects)
  const globalServices = globalServicesIn(objects)
  const isOurs = (service: Service) => service.type === 'LoadBalancer' && handles(options.classes, service)
  const others = parsed.services.filter((service) => !isOurs(service))
  const services = parsed.services
    .filter(isOurs)
    .map((service) => withFleetAddress(service, globalServices))
    .toSorted((a, b) => Number(a.ingress.length === 0) - Number(b.ingress.length === 0) || (a.key < b.key ? -1 : 1))
  const networks = [...options.networks, ...clusterNetworksIn(objects)]
  const taken = [...takenAddresses(draft.model).values()]
  const subject: Subject = { draft, objects, services, others, networks, taken, unusable }
  const warnings = RULES.flatMap((rule) => [...rule(subject)])
  const ofConfiguration = draft.problems.filter((problem) => !isFollowOn(problem, subject))
  const reservations = objects.flatMap((one) =>
    one.kind === RESERVATION ? reservationProblems(one, options.namespace) : [],
  )
  const found = [...ofConfiguration, ...reservations, ...parsed.problems, ...globalServices.problems, ...warnings]
  // Locate the problems one object at a time, because locating reparses the YAML document and only the last one is
  // cached.
  const byObject = Map.groupBy(shortened(found.map(softened)), ({ object }) => keyOfRef(object))
  const located = [...byObject.values()].flat().map((problem) => files.locate(problem))
  return unique([...shortened(files.problems.map(hardened)), ...located]).toSorted(byPlace)
}

function unusableIn({ entries, problems }: ManifestObjects): ReadonlySet<string> {
  const kinds = entries.filter(({ object }) => object === null).map(({ ref }) => ref.kind)
  return new Set([...kinds, ...passedOverIn(problems)])
}

function parseServices(objects: Subject['objects']): { services: Service[]; problems: Problem[] } {
  const services: Service[] = []
  const problems: Problem[] = []
  for (const object of objects) {
    if (object.kind !== 'Service' || object.apiVersion !== 'v1') continue
    const isBalancer = textAt(object.spec, 'type') === 'LoadBalancer'
    if (!isBalancer && listAt(object.spec, 'externalIPs').length === 0) continue
    const parsed = parseService(object, { fillDefaults: true })
    if (parsed.ok) services.push(parsed.service)
    else if (isBalancer) problems.push(...parsed.problems)
  }
  return { services, problems }
}

/**
 * Returns true if the problem should not be reported, because the missing object may merely be invalid or the problem
 * concerns a Node of the cluster.
 */
function isFollowOn(problem: Problem, { unusable }: Subject): boolean {
  return problem.code === 'excludeLabelIgnored' || seemsMissing(problem, unusable)
}

function softened(problem: Problem): Problem {
  return problem.transient ? { ...problem, severity: 'warning' } : problem
}

/** Reports `unknownField` as an error. MetalLB's components ignore unknown fields, but `kubectl` rejects them. */
function hardened(problem: Problem): Problem {
  return problem.code === 'unknownField' ? { ...problem, severity: 'error' } : problem
}

/**
 * Truncates long runs of problems with the same code and object. The first problem's message states how many were
 * omitted.
 */
function shortened(problems: readonly Problem[]): Problem[] {
  return [
    ...Map.groupBy(problems, (problem) => `${problem.code} ${keyOfRef(problem.object)} ${problem.file ?? ''}`).values(),
  ].flatMap((alike) => {
    const [first, ...others] = alike
    if (!first || alike.length <= LISTED) return alike
    const message = `${first.message} (and ${alike.length - LISTED} more of this sort in this ${first.object.kind === '' ? 'file' : 'object'})`
    return [{ ...first, message }, ...others.slice(0, LISTED - 1)]
  })
}

function unique(problems: readonly Problem[]): Problem[] {
  const byIdentity = new Map(
    problems.map((problem) => {
      const { object, file, line, column, field, code, message } = problem
      return [JSON.stringify([keyOfRef(object), file, line, column, field, code, message]), problem]
    }),
  )
  return [...byIdentity.values()]
}

/** Compares two problems by file, line and column, which is the order in which they are displayed. */
export function byPlace(a: Problem, b: Problem): number {
  return comparePaths(a.file ?? '', b.file ?? '') || (a.line ?? 0) - (b.line ?? 0) || (a.column ?? 0) - (b.column ?? 0)
}
