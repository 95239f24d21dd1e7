// SPDX-License-Identifier: Apache-2.0
/**
 * Runs all validation rules of `check` on a set of manifests and collects the problems, deduplicated and with source
 * positions.
 */

import * as v from 'valibot'
import { Acknowledgements } from '../../diagnostics/acknowledgements.ts'
import { formatObjectLabel } from '../../findings/finding.ts'
import { AllocationTable } from '../../ipam/allocation-table.ts'
import { buildExcludedAddresses, listInfrastructureAddresses } from '../../ipam/infrastructure-addresses.ts'
import { compareStrings } from '../../lib/compare.ts'
import type { Problem } from '../../lib/config-problem.ts'
import { getObjectRefKey, type KubeObject, RESERVATION_KIND } from '../../lib/kube-object.ts'
import { lintAcknowledgedCodes } from '../../lint/acknowledged-codes.ts'
import { lintAdvertisements } from '../../lint/advertisements.ts'
import type { ClusterNetwork, LintContext, LintRule } from '../../lint/lint-context.ts'
import { lintNodeSelectors } from '../../lint/node-selectors.ts'
import { findClusterNetworks } from '../../lint/pool-overlaps.ts'
import { lintPools } from '../../lint/pools.ts'
import type { ManifestObjects } from '../../manifests/merge-objects.ts'
import { loadConfig } from '../../model/config/load-config.ts'
import { ServiceSpecFields } from '../../model/object-schemas.ts'
import { validateReservationObject } from '../../model/pool/reservation.ts'
import type { CompatibilityMode } from '../../model/service/compatibility.ts'
import { isHandledLoadBalancerClass, parseService, type Service } from '../../model/service/service.ts'
import { getAnnotation } from '../../model/service/service-annotations.ts'
import { addNamespaceDefaults } from '../api-server-defaults.ts'
import { evaluateFeatureManifests } from '../feature-manifests.ts'
import { CLI_FEATURES } from '../features.ts'
import { compareByPosition } from '../load-manifests.ts'
import { findUnrenderedTemplateKinds, mayReferToUnrenderedTemplate } from '../unrendered-templates.ts'
import { checkAddressConflicts, withKnownAddresses } from './address-conflicts.ts'
import { checkClosedPools } from './closed-pools.ts'
import { checkDeprecations } from './deprecations.ts'
import { checkEmbeddedAnnotations } from './embedded-annotations.ts'
import { listMissingFacts, resolveIpFamilies } from './missing-facts.ts'
import { checkSourceRanges } from './source-ranges.ts'
import { checkAddressRequests } from './unsatisfiable-address-requests.ts'

const RULES: readonly LintRule[] = [
  lintPools,
  lintAdvertisements,
  lintNodeSelectors,
  lintAcknowledgedCodes,
  checkDeprecations,
  ...CLI_FEATURES.flatMap(({ lintRule }) => lintRule ?? []),
  checkAddressRequests,
  checkAddressConflicts,
  checkClosedPools,
  checkSourceRanges,
]

/** Maximum number of problems listed with the same code for one object, or for a file without objects. */
const MAX_PROBLEMS_PER_CODE = 100

export type CollectProblemsOptions = Readonly<{
  /** Namespace in which metallb.io objects take effect. */
  namespace: string
  /** Value of --lb-class, which selects the Services to check. */
  classes: readonly string[]
  /** Value of --compatibility. If undefined, no mode is on, and `checkAgainstCluster` treats the setting as unknown. */
  compatibility?: readonly CompatibilityMode[] | undefined
  networks: readonly ClusterNetwork[]
  /** Kinds whose live objects were not read, so that a reference to one must not be reported as dangling. */
  unreadKinds?: readonly string[]
  /** Called with each fact that the result depends on, but that the objects do not contain. */
  onMissingFact?(description: string): void
}>

/**
 * Validates the manifests and returns the problems sorted by source position. A problem that another file could resolve
 * is reported as a warning instead of an error. `liveObjects` are additional objects read from a cluster.
 */
export function collectProblems(
  files: ManifestObjects,
  options: CollectProblemsOptions,
  liveObjects: readonly KubeObject[] = [],
): readonly Problem[] {
  const objects = [...liveObjects, ...files.entries.flatMap(({ object }) => object ?? [])]
  const unusableKinds = new Set([...findUnusableKinds(files), ...(options.unreadKinds ?? [])])
  const parsed = parseServices(objects, options)
  const features = evaluateFeatureManifests(CLI_FEATURES, objects)

  const isHandled = (service: Service) =>
    service.type === 'LoadBalancer' && isHandledLoadBalancerClass(options.classes, service)
  const services = parsed.services.filter(isHandled).map(features.mutateService).toSorted(compareAssignedFirst)
  const draft = loadConfig(addNamespaceDefaults(objects), { namespace: options.namespace })
  const initialContext: LintContext = {
    draft,
    objects,
    services,
    others: parsed.services.filter((service) => !isHandled(service)),
    networks: [...options.networks, ...findClusterNetworks(objects)],
    taken: listTakenAddresses(draft, services),
    invalidKinds: unusableKinds,
  }

  // A manifest may leave the IP families of a Service to the API server. The rules need them to be filled in.
  const resolved = resolveIpFamilies(initialContext, options.networks)
  const context = { ...initialContext, services: resolved.services }
  for (const fact of listMissingFacts(context, resolved.guessed)) options.onMissingFact?.(fact)

  const warnings = [...RULES.flatMap((rule) => [...rule(context)]), ...checkEmbeddedAnnotations(files, context)]
  const configProblems = draft.problems.filter(
    (problem) => !mayReferToUnrenderedTemplate(problem, context.invalidKinds),
  )
  const reservationProblems = objects
    .filter(({ kind }) => kind === RESERVATION_KIND)
    .flatMap((reservation) => validateReservationObject(reservation, options.namespace))
  const found = [...configProblems, ...reservationProblems, ...parsed.problems, ...features.problems, ...warnings]

  const marked = markAcknowledged(found, context, options.namespace)
  const listed = truncateSimilar(marked.map(downgradeTransient))
  const objectProblems = locateProblems(listed, files)
  const fileProblems = truncateSimilar(files.problems.map(escalateUnknownField))
  return deduplicate([...fileProblems, ...objectProblems]).toSorted(compareByPosition)
}

/**
 * Sorts the Services that already have an address first. A conflict is then reported on the Service that only requests
 * the address, and not on the Service that holds it.
 */
function compareAssignedFirst(a: Service, b: Service): number {
  const isAAssigned = a.ingress.length > 0
  const isBAssigned = b.ingress.length > 0
  if (isAAssigned !== isBAssigned) return isAAssigned ? -1 : 1
  return compareStrings(a.key, b.key)
}

/**
 * Adds the source positions to problems. It works through one object at a time, because locating a problem reparses the
 * YAML document, and only the last document is cached.
 */
function locateProblems(problems: readonly Problem[], files: ManifestObjects): readonly Problem[] {
  const byObject = Map.groupBy(problems, ({ object }) => getObjectRefKey(object))
  return [...byObject.values()].flat().map((problem) => files.locate(problem))
}

/** Returns the addresses of nodes and other infrastructure that no pool should contain. */
function listTakenAddresses({ model }: LintContext['draft'], services: readonly Service[]) {
  const allocations = new AllocationTable(model.pools)
  const assigned = services.map((service) => withKnownAddresses(service, allocations))

  return listInfrastructureAddresses(buildExcludedAddresses(model), assigned).filter(({ isShareable, isDedicated }) => {
    // On a single server, a dedicated pool may offer the node's own address, provided that no other node announces the
    // pool. A Service is then meant to get that address, even if the Service does not request it.
    const isMeantForService = isShareable && isDedicated && services.length > 0
    return !isMeantForService
  })
}

/**
 * Sets `acknowledgedBy` on each warning that the user has acknowledged with an annotation. A pool can acknowledge the
 * warnings of its Services. Offline, the pool of a Service is known only if the Service requests it by name.
 */
function markAcknowledged(problems: readonly Problem[], context: LintContext, namespace: string): readonly Problem[] {
  const poolByService = new Map(
    context.services.map((service) => [service.key, getAnnotation(service, 'address-pool') || null]),
  )
  const acknowledgements = new Acknowledgements(context.objects, namespace, (key) => poolByService.get(key) ?? null)

  return problems.map((problem) => {
    const { object } = problem
    const name = object.kind === 'Service' ? `${object.namespace}/${object.name}` : object.name
    const concerns = [formatObjectLabel({ kind: object.kind, name })]
    const acknowledgedBy = acknowledgements.find({ ...problem, concerns })
    return acknowledgedBy === undefined ? problem : { ...problem, acknowledgedBy }
  })
}

/** Returns the kinds of which at least one manifest is invalid or is an unrendered template. */
function findUnusableKinds({ entries, problems }: ManifestObjects): ReadonlySet<string> {
  const kinds = entries.filter(({ object }) => object === null).map(({ ref }) => ref.kind)
  return new Set([...kinds, ...findUnrenderedTemplateKinds(problems)])
}

/**
 * Parses the Services that can use a pool's addresses: LoadBalancers, and those with externalIPs. Only the parse errors
 * of LoadBalancers are reported.
 */
function parseServices(
  objects: LintContext['objects'],
  { compatibility }: CollectProblemsOptions,
): { services: Service[]; problems: Problem[] } {
  const services: Service[] = []
  const problems: Problem[] = []
  for (const object of objects) {
    if (object.kind !== 'Service' || object.apiVersion !== 'v1') continue
    const { type, externalIPs } = v.parse(ServiceSpecFields, object.spec)
    const isLoadBalancer = type === 'LoadBalancer'
    if (!isLoadBalancer && externalIPs.length === 0) continue

    const parsed = parseService(object, { fillDefaults: true, compatibility })
    if (parsed.ok) services.push(parsed.service)
    else if (isLoadBalancer) problems.push(...parsed.problems)
  }
  return { services, problems }
}

function downgradeTransient(problem: Problem): Problem {
  return problem.transient ? { ...problem, severity: 'warning' } : problem
}

/** Reports `unknownField` as an error. MetalLB's components ignore unknown fields, but `kubectl` rejects them. */
function escalateUnknownField(problem: Problem): Problem {
  return problem.code === 'unknownField' ? { ...problem, severity: 'error' } : problem
}

/**
 * Truncates long runs of problems with the same code and object. The first problem's message states how many were
 * omitted.
 */
function truncateSimilar(problems: readonly Problem[]): Problem[] {
  const groups = Map.groupBy(problems, ({ code, object, file = '' }) => `${code} ${getObjectRefKey(object)} ${file}`)
  return [...groups.values()].flatMap((similar) => {
    const [first, ...others] = similar
    if (!first || similar.length <= MAX_PROBLEMS_PER_CODE) return similar

    const namesObject = first.object.kind !== ''
    const scope = namesObject ? 'object' : 'file'
    const omitted = similar.length - MAX_PROBLEMS_PER_CODE
    const message = `${first.message} This ${scope} has ${omitted} more similar problems that are not listed.`
    return [{ ...first, message }, ...others.slice(0, MAX_PROBLEMS_PER_CODE - 1)]
  })
}

function deduplicate(problems: readonly Problem[]): Problem[] {
  const byIdentity = new Map<string, Problem>()
  for (const problem of problems) {
    const { object, file, line, column, field, code, message } = problem
    const identity = JSON.stringify([getObjectRefKey(object), file, line, column, field, code, message])
    byIdentity.set(identity, problem)
  }
  return [...byIdentity.values()]
}
