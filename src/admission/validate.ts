// SPDX-License-Identifier: Apache-2.0

import { isDeepStrictEqual } from 'node:util'
import type { V1Pod } from '@kubernetes/client-node'
import { listUpstreamSpeakerNodes } from '../daemon/speaker-pods.ts'
import type { AdmissionDecision, AdmissionDenial, AdmissionRequest } from '../kube/admission-review.ts'
import { type KubeApi, KubeError } from '../kube/api.ts'
import { type ApiResource, BFD_PROFILES, BGP_PEERS, COMMUNITIES, NODES, PODS, SECRETS } from '../kube/api-resources.ts'
import { iterateListPages } from '../kube/objects.ts'
import { ObjectTrimmer } from '../kube/trim-cached-objects.ts'
import type { Problem } from '../lib/config-problem.ts'
import { formatProblem } from '../lib/config-problem.ts'
import { type ScheduleTaskFn, scheduleSteps } from '../lib/fair-scheduler.ts'
import type { Json } from '../lib/kube-json.ts'
import { getObjectKey, getObjectRefKey, type KubeObject, REPLACED_OBJECTS_ANNOTATION } from '../lib/kube-object.ts'
import { formatPluralizedCount, pluralize } from '../lib/plural.ts'
import { mapInSteps } from '../lib/steps.ts'
import { validateAgainstCrdSchema } from '../manifests/validate-against-crd.ts'
import { type LoadConfigOptions, loadConfigInSteps } from '../model/config/load-config.ts'
import { parseReplacedNames } from '../model/config/replaces-annotation.ts'
import { formatNamedList } from '../model/message-format.ts'
import type { BGPPeerSpec } from '../model/resources.generated.ts'
import type { AdmissionRule } from './rules.ts'

type AdmissionDeps = Readonly<{
  /**
   * The API client, or null for an unauthenticated caller, who must learn nothing about other objects, not even from
   * response timing.
   */
  api: KubeApi | null
  namespace: string
  compute: ScheduleTaskFn
}>

/**
 * Maximum number of causes and of warnings in a response. Users read them, and the API server rejects long responses.
 */
const MAX_LISTED_PROBLEMS = 20

/** Code of the denial to delete a BFDProfile that a BGPPeer uses. */
export const BFD_PROFILE_IN_USE_CODE = 'bfdProfileInUse'

const VALID: ObjectValidation = { errors: [], warnings: [], missing: [] }
const DISABLE_MP_WARNING =
  'BGPPeer spec.disableMP: This deprecated field is ignored. Remove it, and set dualStackAddressFamily if one session should carry both IP families.'

/**
 * Validates an admission request according to the rule for its kind. Throws KubeError if the related objects cannot be
 * listed.
 */
export async function reviewAdmissionRequest(
  rule: AdmissionRule,
  request: AdmissionRequest,
  context: AdmissionDeps,
): Promise<AdmissionDecision> {
  const { operation, object, oldObject } = request
  if (operation === 'DELETE') {
    return toAdmissionDecision(oldObject ? await validateDeletion(rule, oldObject, context) : VALID)
  }

  if (object === null || operation === 'CONNECT') return toAdmissionDecision(VALID)
  if (await context.compute(() => isExemptUpdate(object, oldObject))) return toAdmissionDecision(VALID)
  // An object in the wrong namespace cannot be created, but an existing one is harmless and may be updated.
  if (operation === 'UPDATE' && object.metadata.namespace !== context.namespace) return toAdmissionDecision(VALID)

  const validation = await validateWithLiveObjects(rule, object, context)
  const deprecationWarnings = disablesMp(object) ? [DISABLE_MP_WARNING] : []
  return toAdmissionDecision(validation, deprecationWarnings)
}

/**
 * Returns whether an update is admitted even if the object is invalid: it changes only labels or finalizers, or the
 * object is being deleted.
 */
function isExemptUpdate({ metadata, spec }: KubeObject, oldObject: KubeObject | null): boolean {
  if (oldObject === null) return false
  const isReplacing =
    metadata.annotations[REPLACED_OBJECTS_ANNOTATION] !== oldObject.metadata.annotations[REPLACED_OBJECTS_ANNOTATION]
  return 'deletionTimestamp' in metadata || (!isReplacing && isDeepStrictEqual(spec, oldObject.spec))
}

/**
 * Validates an object against the related objects in the API server. Nodes are numerous and large, so validation first
 * assumes that any two objects share all nodes, and lists Nodes only if that leads to a denial.
 */
async function validateWithLiveObjects(
  rule: AdmissionRule,
  object: KubeObject,
  { api, namespace, compute }: AdmissionDeps,
): Promise<ObjectValidation> {
  // An unauthenticated caller must learn nothing about other objects, so the object is validated by itself.
  if (api === null) {
    const { errors } = await scheduleSteps(compute, validateWithExistingObjects(object, [], { namespace }))
    return { ...VALID, errors }
  }

  const reader = createAdmissionObjectReader(api)
  const list = async (resources: readonly ApiResource[]) => {
    const lists = await Promise.all(resources.map((resource) => listFromApiServer(reader, resource, namespace)))
    return lists.flat()
  }
  const existing = await list([rule.resource, ...(rule.related ?? [])])

  // All speakers must support the annotation metallb.io/replaces. If it is used, find the nodes that still run MetalLB.
  const usesReplaces = await compute(() => replacesOrIsReplaced(object, existing))
  // oxlint-disable-next-line typescript/no-unsafe-type-assertion -- a trimmed Pod has a subset of a Pod's fields
  const pods = usesReplaces ? ((await list([PODS])) as Json<V1Pod>[]) : []
  const upstreamNodes = listUpstreamSpeakerNodes(pods)
  const scope = { namespace, admission: { name: object.metadata.name, upstreamNodes } }
  const validate = (moreObjects: readonly KubeObject[]) =>
    scheduleSteps(compute, validateWithExistingObjects(object, existing.concat(moreObjects), scope))

  const result = await validate([])
  if (result.missing.length > 0 && result.errors.length === 0) {
    // A referenced object, such as a Secret, may look missing only because its kind has not been listed yet.
    const missing = await checkReferences(result.missing, list, validate)
    return { ...result, missing }
  }

  const dependsOnNodes = result.errors.some(({ code }) => rule.perNodeCodes?.includes(code))
  if (!dependsOnNodes) return result

  const allNamespaces = ''
  const nodes = await listFromApiServer(reader, NODES, allNamespaces)
  return await validate(nodes)
}

/**
 * Returns whether the object replaces or is replaced by another one. Only then must all speakers support the annotation
 * metallb.io/replaces.
 */
function replacesOrIsReplaced(object: KubeObject, existing: readonly KubeObject[]): boolean {
  const { kind, metadata } = object
  const names = parseReplacedNames(object)
  return existing
    .filter((other) => other.kind === kind)
    .some((other) => names.includes(other.metadata.name) || parseReplacedNames(other).includes(metadata.name))
}

/** The resources that an object may reference before they exist, keyed by problem code. */
const REFERENCED_RESOURCES: ReadonlyMap<string, ApiResource> = new Map<string, ApiResource>([
  ['unknownBfdProfile', BFD_PROFILES],
  ['unknownSecret', SECRETS],
  ['unknownCommunity', COMMUNITIES],
])

/**
 * Lists the resources that the `unresolved` references point to, and validates the object again with those objects.
 * Returns the errors and missing references that it then has, which the caller reports as warnings. Returns none if
 * listing fails, because a warning is no reason to deny the object.
 */
async function checkReferences(
  unresolved: readonly Problem[],
  list: (resources: ApiResource[]) => Promise<KubeObject[]>,
  validate: (moreObjects: KubeObject[]) => Promise<ObjectValidation>,
): Promise<readonly Problem[]> {
  const resources = new Set(unresolved.flatMap(({ code }) => REFERENCED_RESOURCES.get(code) ?? []))
  try {
    const { errors, missing } = await validate(await list([...resources]))
    return [...errors, ...missing]
  } catch (error) {
    if (error instanceof KubeError) return []
    throw error
  }
}

/**
 * Denies the deletion of a BFDProfile that a BGPPeer uses, because its sessions would lose BFD. Pools, advertisements
 * and peers may be deleted while in use.
 */
async function validateDeletion(
  rule: AdmissionRule,
  object: KubeObject,
  { api, namespace }: AdmissionDeps,
): Promise<ObjectValidation> {
  const { kind, metadata } = object
  if (api === null || rule.resource.kind !== 'BFDProfile' || metadata.namespace !== namespace) return VALID

  const peers = await listFromApiServer(createAdmissionObjectReader(api), BGP_PEERS, namespace)
  const users = peers.filter(({ spec }) => ((spec ?? {}) as Partial<BGPPeerSpec>).bfdProfile === metadata.name)
  if (users.length === 0) return VALID

  const names = users.map((peer) => peer.metadata.name).toSorted()
  const message = `This BFDProfile cannot be deleted while ${formatNamedList('BGPPeer', names)} ${pluralize(names.length, 'uses', 'use')} it. Change spec.bfdProfile there first.`
  const ref = { kind, namespace: metadata.namespace, name: metadata.name }
  const common = { severity: 'error', object: ref, transient: false } as const
  return { ...VALID, errors: [{ ...common, field: 'metadata.name', code: BFD_PROFILE_IN_USE_CODE, message }] }
}

function disablesMp({ kind, spec }: KubeObject): boolean {
  return kind === 'BGPPeer' && ((spec ?? {}) as Partial<BGPPeerSpec>).disableMP === true
}

function toAdmissionDecision(
  { errors, warnings, missing }: ObjectValidation,
  extraWarnings: readonly string[] = [],
): AdmissionDecision {
  // Each of these problems names a missing object, so "until then" means until that object exists.
  const referenceWarnings = missing.map(
    (problem) => `${formatAdmissionProblem(problem)} Until then, the affected nodes keep their BGP configuration.`,
  )
  const allWarnings = [...extraWarnings, ...referenceWarnings, ...warnings.map(formatAdmissionProblem)]
  return { denial: buildDenial(errors), warnings: allWarnings.slice(0, MAX_LISTED_PROBLEMS) }
}

/**
 * Builds an admission denial, or returns null if there are no problems. The message describes the first problem and
 * counts the rest; `causes` lists them.
 */
export function buildDenial(problems: readonly Problem[]): AdmissionDenial | null {
  const [first, ...others] = problems
  if (!first) return null

  const codes = [...new Set(others.map(({ code }) => code))].join(', ')
  const rest =
    others.length === 0 ? '' : ` The change causes ${formatPluralizedCount(others.length, 'more error')} (${codes}).`
  const causes = problems
    .slice(0, MAX_LISTED_PROBLEMS)
    .map(({ code, field, message }) => ({ reason: code, field, message }))
  return { message: formatAdmissionProblem(first) + rest, causes }
}

/** Formats a problem, with its code, as kubectl shows it in a denial or warning. */
export function formatAdmissionProblem(problem: Problem): string {
  return `${formatProblem(problem)} (${problem.code})`
}

/** Page size for lists. It keeps responses small, even for Nodes with hundreds of images each. */
const LIST_PAGE_SIZE = 100
/** Timeout for one API request. */
const REQUEST_TIMEOUT_MS = 4_000
/**
 * Timeout for all API requests of one admission review. The API server waits 10 s, and a timely error is better than no
 * response.
 */
const REVIEW_TIMEOUT_MS = 8_000

/** An API client with the deadline of one admission review, on the monotonic clock. */
type LiveReader = Readonly<{ api: KubeApi; deadlineMs: number }>

/** Creates an API client for one admission review, with a deadline that starts now. */
export function createAdmissionObjectReader(api: KubeApi): LiveReader {
  return { api, deadlineMs: performance.now() + REVIEW_TIMEOUT_MS }
}

/**
 * Lists all objects of a resource directly from the API server; `namespace` '' selects all namespaces. An informer
 * cache would be cheaper but can lag, and an object must be compared with one that was applied just before it. Throws
 * KubeError.
 */
export async function listFromApiServer(
  { api, deadlineMs }: LiveReader,
  resource: ApiResource,
  namespace: string,
): Promise<KubeObject[]> {
  const trimmer = new ObjectTrimmer(resource)
  // Skip Helm releases, which are Secrets of about 100 kB each.
  const selector = resource === SECRETS ? { fieldSelector: 'type!=helm.sh/release.v1' } : {}
  const getOptions = () => {
    const timeoutMs = Math.max(1, Math.min(REQUEST_TIMEOUT_MS, deadlineMs - performance.now()))
    return { namespace: namespace || undefined, query: { limit: String(LIST_PAGE_SIZE), ...selector }, timeoutMs }
  }

  const objects: KubeObject[] = []
  for await (const page of iterateListPages(api, resource, getOptions)) {
    objects.push(...page.flatMap((item) => trimmer.trim(item) ?? []))
  }
  return objects
}

type ObjectValidation = Readonly<{
  /** Errors for which the object is denied; it is admitted if there are none. */
  errors: readonly Problem[]
  /** Warnings about the validated object. */
  warnings: readonly Problem[]
  /** Problems about references to objects that are not among the existing ones. */
  missing: readonly Problem[]
}>

/**
 * Validates an object (the candidate) together with the existing objects, using the same configuration model as the
 * controller and the speakers. `existing` holds the objects of the namespace, including the candidate's previous
 * version, if any.
 *
 * The candidate is denied for its own errors and for errors that it causes in other objects. The other objects matter
 * because the model reports a conflict on the object whose name sorts later, and that object need not be the candidate.
 *
 * Pre-existing errors are ignored, so that an invalid configuration can be repaired one object at a time. References to
 * missing objects are admitted, because the missing objects may be created later. Yields wherever it may be
 * interrupted.
 */
export function* validateWithExistingObjects(
  candidate: KubeObject,
  existing: readonly KubeObject[],
  scope: LoadConfigOptions,
): Generator<void, ObjectValidation> {
  const structure = validateAgainstCrdSchema(candidate)
  if (!structure.ok) return { errors: structure.problems.filter(isPermanentError), warnings: [], missing: [] }

  const readable = (yield* mapInSteps(existing, normalizeStoredObject)).flat()
  const key = getObjectKey(candidate)
  const others = readable.filter((object) => getObjectKey(object) !== key)
  const { problems: after } = yield* loadConfigInSteps([...others, structure.object], scope)

  const isAboutCandidate = ({ object }: Problem) => getObjectRefKey(object) === key
  const errors = after.filter(isPermanentError)
  // The previous configuration is loaded only if other objects have errors, to tell which of those errors are new.
  const previousProblems = errors.every(isAboutCandidate) ? [] : (yield* loadConfigInSteps(readable, scope)).problems
  const before = new Set(previousProblems.map(formatProblemKey))

  return {
    errors: errors.filter((problem) => isAboutCandidate(problem) || !before.has(formatProblemKey(problem))),
    warnings: after.filter((problem) => problem.severity === 'warning' && isAboutCandidate(problem)),
    missing: after.filter((problem) => isMissingReference(problem) && isAboutCandidate(problem)),
  }
}

/**
 * Returns the object as the API server would store it today, or nothing if it is invalid. An older API server may have
 * accepted invalid fields.
 */
function normalizeStoredObject(object: KubeObject): readonly KubeObject[] {
  const structure = validateAgainstCrdSchema(object)
  return structure.ok ? [structure.object] : []
}

function isPermanentError({ severity, transient }: Problem): boolean {
  return severity === 'error' && !transient
}

/** The configuration model reports a reference to an object that does not exist yet as a transient error. */
function isMissingReference({ severity, transient }: Problem): boolean {
  return severity === 'error' && transient
}

function formatProblemKey({ object, field, code, message }: Problem): string {
  return `${getObjectRefKey(object)} ${field} ${code} ${message}`
}
