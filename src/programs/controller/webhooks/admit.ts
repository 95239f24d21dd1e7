// SPDX-License-Identifier: Apache-2.0

import { isDeepStrictEqual } from 'node:util'
import type { AdmissionRefusal, AdmissionRequest, AdmissionVerdict } from '../../../kube/admission-review.ts'
import { type KubeApi, KubeFault, type KubeRequest } from '../../../kube/api.ts'
import { pagesOf } from '../../../kube/list.ts'
import {
  BFD_PROFILES,
  BGP_PEERS,
  COMMUNITIES,
  NODES,
  PODS,
  pathOf,
  type Resource,
  SECRETS,
} from '../../../kube/resource.ts'
import { Trimmer } from '../../../kube/trim.ts'
import { type KubeObject, keyOfObject, keyOfRef, REPLACES } from '../../../lib/object.ts'
import type { Problem } from '../../../lib/problem.ts'
import { sentenceOf } from '../../../lib/problem.ts'
import type { Compute } from '../../../lib/turns.ts'
import { validateStructure } from '../../../manifests/schema.ts'
import { draftModel, type Scope } from '../../../model/load.ts'
import { replacedNames } from '../../../model/replaces.ts'
import type { BGPPeerSpec } from '../../../model/resources.generated.ts'
import { list } from '../../../model/wording.ts'
import { metallbSpeakerNodes } from '../../daemon/speaker-pods.ts'
import type { Rule } from './rules.ts'

type Context = Readonly<{
  /**
   * The API client, or null for an unauthenticated caller, who must learn nothing about other objects, not even from
   * response timing.
   */
  api: KubeApi | null
  namespace: string
  compute: Compute
}>

/**
 * Maximum number of causes and of warnings in a response. Users read them, and the API server rejects long responses.
 */
const LISTED = 20

const PASS: Judgement = { refusals: [], warnings: [], missing: [] }
const DISABLE_MP = "disable mp is deprecated and has no effect since it's the default behavior now"

/**
 * Validates an admission request according to the rule for its kind. Throws KubeError if the related objects cannot be
 * listed.
 */
export async function admit(rule: Rule, request: AdmissionRequest, context: Context): Promise<AdmissionVerdict> {
  const { operation, object, oldObject } = request
  if (operation === 'DELETE') return verdictOf(oldObject ? await judgeDeletion(rule, oldObject, context) : PASS, [])
  if (object === null || operation === 'CONNECT') return verdictOf(PASS, [])
  if (await context.compute(() => isUntouched(object, oldObject))) return verdictOf(PASS, [])
  // An object in the wrong namespace cannot be created, but an existing one is harmless and may be updated.
  if (operation === 'UPDATE' && object.metadata.namespace !== context.namespace) return verdictOf(PASS, [])
  return verdictOf(await judgeObject(rule, object, context), disablesMp(object) ? [DISABLE_MP] : [])
}

/**
 * Returns whether an update is admitted even if the object is invalid: it changes only labels or finalizers, or the
 * object is being deleted.
 */
function isUntouched({ metadata, spec }: KubeObject, oldObject: KubeObject | null): boolean {
  if (oldObject === null) return false
  const isReplacing = metadata.annotations[REPLACES] !== oldObject.metadata.annotations[REPLACES]
  return 'deletionTimestamp' in metadata || (!isReplacing && isDeepStrictEqual(spec, oldObject.spec))
}

/**
 * Validates an object against the related objects in the API server. Nodes are numerous and large, so validation first
 * assumes that any two objects share all nodes, and lists Nodes only if that leads to a denial.
 */
async function judgeObject(rule: Rule, object: KubeObject, { api, namespace, compute }: Context): Promise<Judgement> {
  if (api === null) return { ...PASS, refusals: (await compute(() => judge(object, [], { namespace }))).refusals }
  const asking = askFor(api)
  const lists = await Promise.all(
    [rule.resource, ...(rule.beside ?? [])].map((each) => listLive(asking, each, namespace)),
  )
  const existing = lists.flat()
  const isPaired = await compute(() => replacesOrIsReplaced(object, existing))
  const metallbNodes = isPaired ? metallbSpeakerNodes(await listLive(asking, PODS, namespace)) : []
  const scope = { namespace, admission: { name: object.metadata.name, metallbNodes } }
  const judgement = await compute(() => judge(object, existing, scope))
  if (judgement.missing.length > 0 && judgement.refusals.length === 0) {
    const missing = await findMissing(judgement.missing, asking, { object, existing, scope, compute })
    return { ...judgement, missing }
  }
  if (!judgement.refusals.some(({ code }) => rule.perNode?.includes(code))) return judgement
  const nodes = await listLive(asking, NODES, '')
  return await compute(() => judge(object, [...existing, ...nodes], scope))
}

/**
 * Returns whether the object replaces or is replaced by another one. Only then must all speakers support the annotation
 * metallb.io/replaces.
 */
function replacesOrIsReplaced(object: KubeObject, existing: readonly KubeObject[]): boolean {
  const { kind, metadata } = object
  const names = replacedNames(object)
  return existing.some((other) => {
    return other.kind === kind && (names.includes(other.metadata.name) || replacedNames(other).includes(metadata.name))
  })
}

/** The resources that an object may reference before they exist, keyed by problem code. */
const NAMED: ReadonlyMap<string, Resource> = new Map([
  ['unknownBfdProfile', BFD_PROFILES],
  ['unknownSecret', SECRETS],
  ['unknownCommunity', COMMUNITIES],
])

type Judged = Readonly<{ object: KubeObject; existing: readonly KubeObject[]; scope: Scope; compute: Compute }>

/**
 * Lists the kinds that the object references and returns the problems with its references. Returns none if listing
 * fails, because a warning is no reason to deny the object.
 */
async function findMissing(
  unknown: readonly Problem[],
  asking: Asking,
  { object, existing, scope, compute }: Judged,
): Promise<readonly Problem[]> {
  const kinds = new Set(unknown.flatMap(({ code }) => NAMED.get(code) ?? []))
  try {
    const named = await Promise.all(Array.from(kinds, (kind) => listLive(asking, kind, scope.namespace)))
    const { refusals, missing } = await compute(() => judge(object, [...existing, ...named.flat()], scope))
    return [...refusals, ...missing]
  } catch (thrown) {
    if (thrown instanceof KubeFault) return []
    throw thrown
  }
}

/**
 * Denies the deletion of a BFDProfile that a BGPPeer uses, because its sessions would lose BFD. Pools, advertisements
 * and peers may be deleted while in use.
 */
async function judgeDeletion(rule: Rule, object: KubeObject, { api, namespace }: Context): Promise<Judgement> {
  const { kind, metadata } = object
  if (api === null || rule.resource.kind !== 'BFDProfile' || metadata.namespace !== namespace) return PASS
  const peers = await listLive(askFor(api), BGP_PEERS, namespace)
  const users = peers.filter(({ spec }) => ((spec ?? {}) as Partial<BGPPeerSpec>).bfdProfile === metadata.name)
  if (users.length === 0) return PASS
  const names = list(users.map((peer) => peer.metadata.name).toSorted())
  const message = `it cannot be deleted while BGPPeer ${names} uses it (spec.bfdProfile); change that first`
  const ref = { kind, namespace: metadata.namespace, name: metadata.name }
  const common = { severity: 'error', object: ref, transient: false } as const
  return { ...PASS, refusals: [{ ...common, field: 'metadata.name', code: 'bfdProfileInUse', message }] }
}

function disablesMp({ kind, spec }: KubeObject): boolean {
  return kind === 'BGPPeer' && ((spec ?? {}) as Partial<BGPPeerSpec>).disableMP === true
}

function verdictOf({ refusals, warnings, missing }: Judgement, more: readonly string[]): AdmissionVerdict {
  const holding = missing.map(
    (problem) => `${describe(problem)}; until then BGP stays as it was on the nodes it is for`,
  )
  return { refusal: refusalOf(refusals), warnings: [...more, ...holding, ...warnings.map(describe)].slice(0, LISTED) }
}

/**
 * Builds an admission denial, or returns null if there are no problems. The message describes the first problem and
 * counts the rest; `causes` lists them.
 */
export function refusalOf(problems: readonly Problem[]): AdmissionRefusal | null {
  const [first, ...others] = problems
  if (!first) return null
  const codes = [...new Set(others.map(({ code }) => code))].join(', ')
  const rest = others.length === 0 ? '' : `; ${others.length} more of the kind ${codes}`
  const causes = problems.slice(0, LISTED).map(({ code, field, message }) => ({ reason: code, field, message }))
  return { message: describe(first) + rest, causes }
}

/** Formats a problem, with its code, as kubectl shows it in a denial or warning. */
export function describe(problem: Problem): string {
  return `${sentenceOf(problem)} (${problem.code})`
}

/** Page size for lists. It keeps responses small, even for Nodes with hundreds of images each. */
const PAGE = 100
/** Timeout for one API request. */
const TIMEOUT_MS = 4_000
/**
 * Timeout for all API requests of one admission review. The API server waits 10 s, and a timely error is better than no
 * response.
 */
const ANSWER_MS = 8_000

/** An API client with the deadline of one admission review, on the monotonic clock. */
type Asking = Readonly<{ api: KubeApi; untilMs: number }>

/** Creates a reader whose deadline for one admission review starts now. */
export function askFor(api: KubeApi): Asking {
  return { api, untilMs: performance.now() + ANSWER_MS }
}

/**
 * Lists all objects of a resource directly from the API server; `namespace` '' selects all namespaces. An informer
 * cache would be cheaper but can lag, and an object must be compared with one that was applied just before it. Throws
 * KubeError.
 */
export async function listLive({ api, untilMs }: Asking, resource: Resource, namespace: string): Promise<KubeObject[]> {
  const trimmer = new Trimmer(resource)
  const path = pathOf(resource, namespace === '' ? {} : { namespace })
  // Skip Helm releases, which are Secrets of about 100 kB each.
  const selector = resource === SECRETS ? { fieldSelector: 'type!=helm.sh/release.v1' } : {}
  const request = (): KubeRequest => {
    const timeoutMs = Math.max(1, Math.min(TIMEOUT_MS, untilMs - performance.now()))
    return { method: 'GET', path, query: { limit: String(PAGE), ...selector }, timeoutMs }
  }
  const objects: KubeObject[] = []
  for await (const page of pagesOf(api, request)) objects.push(...page.flatMap((item) => trimmer.trim(item) ?? []))
  return objects
}

type Judgement = Readonly<{
  /** Errors for which the object is denied; it is admitted if there are none. */
  refusals: readonly Problem[]
  /** Warnings about the validated object. */
  warnings: readonly Problem[]
  /** Problems about references to objects that are not among the existing ones. */
  missing: readonly Problem[]
}>

/**
 * Validates an object together with the existing ones, using the same configuration model as the controller and the
 * speakers.
 *
 * `existing` holds the objects of the namespace, including the candidate's previous version, if any. The candidate is
 * denied for errors in itself and for errors that it causes in other objects, because the model reports a conflict on
 * the object whose name sorts later, whichever is new. Pre-existing errors are ignored, so that an invalid
 * configuration can be repaired one object at a time. References to missing objects are admitted, because those may be
 * created later.
 */
export function judge(candidate: KubeObject, existing: readonly KubeObject[], scope: Scope): Judgement {
  const structure = validateStructure(candidate)
  if (!structure.ok) return { refusals: structure.problems.filter(isError), warnings: [], missing: [] }
  const readable = existing.flatMap(readableOf)
  const key = keyOfObject(candidate)
  const others = readable.filter((object) => keyOfObject(object) !== key)
  const after = draftModel([...others, structure.object], scope).problems
  const isOwn = ({ object }: Problem) => keyOfRef(object) === key
  const errors = after.filter(isError)
  const known = errors.every(isOwn) ? [] : draftModel(readable, scope).problems
  const before = new Set(known.map(fingerprint))
  return {
    refusals: errors.filter((problem) => isOwn(problem) || !before.has(fingerprint(problem))),
    warnings: after.filter((problem) => problem.severity === 'warning' && isOwn(problem)),
    missing: after.filter((problem) => problem.severity === 'error' && problem.transient && isOwn(problem)),
  }
}

/**
 * Returns the object as the API server would store it today, or nothing if it is invalid. An older API server may have
 * accepted invalid fields.
 */
function readableOf(object: KubeObject): readonly KubeObject[] {
  const structure = validateStructure(object)
  return structure.ok ? [structure.object] : []
}

function isError({ severity, transient }: Problem): boolean {
  return severity === 'error' && !transient
}

function fingerprint({ object, field, code, message }: Problem): string {
  return `${keyOfRef(object)} ${field} ${code} ${message}`
}
