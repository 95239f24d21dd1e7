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
  /** Null: a stranger may ask, who hears nothing about other objects, not even by the time that the answer takes. */
  api: KubeApi | null
  namespace: string
  compute: Compute
}>

/** Maximum number of causes and of warnings: people read them, and the API server refuses long answers. */
const LISTED = 20

const PASS: Judgement = { refusals: [], warnings: [], missing: [] }
const DISABLE_MP = "disable mp is deprecated and has no effect since it's the default behavior now"

/** Decides on one request by its rule. Throws KubeFault if the objects to compare with cannot be read. */
export async function admit(rule: Rule, request: AdmissionRequest, context: Context): Promise<AdmissionVerdict> {
  const { operation, object, oldObject } = request
  if (operation === 'DELETE') return verdictOf(oldObject ? await judgeDeletion(rule, oldObject, context) : PASS, [])
  if (object === null || operation === 'CONNECT') return verdictOf(PASS, [])
  if (await context.compute(() => isUntouched(object, oldObject))) return verdictOf(PASS, [])
  // An object where it does not count cannot be created. An existing one does no harm and can be changed.
  if (operation === 'UPDATE' && object.metadata.namespace !== context.namespace) return verdictOf(PASS, [])
  return verdictOf(await judgeObject(rule, object, context), disablesMp(object) ? [DISABLE_MP] : [])
}

/** Changes of labels or finalizers and deletions always pass, even if the object itself is invalid. */
function isUntouched({ metadata, spec }: KubeObject, oldObject: KubeObject | null): boolean {
  if (oldObject === null) return false
  const isReplacing = metadata.annotations[REPLACES] !== oldObject.metadata.annotations[REPLACES]
  return 'deletionTimestamp' in metadata || (!isReplacing && isDeepStrictEqual(spec, oldObject.spec))
}

/**
 * Nodes are many and large, and few objects depend on them. Without Nodes, all nodes count as shared by both objects,
 * so Nodes are read only if that assumption leads to a refusal.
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

/** Only such an object needs speakers that know the annotation metallb.io/replaces. */
function replacesOrIsReplaced(object: KubeObject, existing: readonly KubeObject[]): boolean {
  const { kind, metadata } = object
  const names = replacedNames(object)
  return existing.some((other) => {
    return other.kind === kind && (names.includes(other.metadata.name) || replacedNames(other).includes(metadata.name))
  })
}

/** What an object may name before it exists, by the code of the problem. */
const NAMED: ReadonlyMap<string, Resource> = new Map([
  ['unknownBfdProfile', BFD_PROFILES],
  ['unknownSecret', SECRETS],
  ['unknownCommunity', COMMUNITIES],
])

type Judged = Readonly<{ object: KubeObject; existing: readonly KubeObject[]; scope: Scope; compute: Compute }>

/**
 * What is wrong with the references of the object: these kinds are read only if it has some. None if they cannot be
 * read, because a warning is no reason to refuse the object.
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

/** Pools, advertisements and peers can be deleted while in use, but without its profile a session loses BFD. */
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

/** The message describes the first problem and counts the others; `causes` lists them. */
export function refusalOf(problems: readonly Problem[]): AdmissionRefusal | null {
  const [first, ...others] = problems
  if (!first) return null
  const codes = [...new Set(others.map(({ code }) => code))].join(', ')
  const rest = others.length === 0 ? '' : `; ${others.length} more of the kind ${codes}`
  const causes = problems.slice(0, LISTED).map(({ code, field, message }) => ({ reason: code, field, message }))
  return { message: describe(first) + rest, causes }
}

/** The problem as kubectl shows it. */
export function describe(problem: Problem): string {
  return `${sentenceOf(problem)} (${problem.code})`
}

/** Keeps an answer small, even for Nodes with hundreds of images each. */
const PAGE = 100
/** Time limit for one request. */
const TIMEOUT_MS = 4_000
/** For all requests of one answer: the API server waits 10 s, and an error in time is better than silence. */
const ANSWER_MS = 8_000

/** The API server to read from, and the deadline on the monotonic clock. */
type Asking = Readonly<{ api: KubeApi; untilMs: number }>

/** Starts the time limit for one answer. */
export function askFor(api: KubeApi): Asking {
  return { api, untilMs: performance.now() + ANSWER_MS }
}

/**
 * Lists all objects of a resource as they are stored now; `namespace` '': in all. A
 * watch would be cheaper but slightly behind: if two objects
 * are applied one after the other, the second has to be compared with the first. Throws KubeFault.
 */
export async function listLive({ api, untilMs }: Asking, resource: Resource, namespace: string): Promise<KubeObject[]> {
  const trimmer = new Trimmer(resource)
  const path = pathOf(resource, namespace === '' ? {} : { namespace })
  // Helm's releases are Secrets of 100 kB.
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
  /** Reasons to refuse the object; if empty, it is accepted. */
  refusals: readonly Problem[]
  /** Warnings about the object itself. */
  warnings: readonly Problem[]
  /** Its references to objects that are not among the existing ones. */
  missing: readonly Problem[]
}>

/**
 * Decides whether an object is valid beside the existing ones, by the same model that controller and speakers use.
 *
 * `existing` are the objects of the namespace, including the candidate's former version, if it has one. A candidate is
 * refused for its own errors, and for errors of other objects that it causes: the model reports a conflict on the
 * object whose name is later, whichever of the two is new. Errors that existed before do not count, or an invalid
 * configuration could not be repaired one object at a time. References to missing objects are accepted, as these may
 * still be created.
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

/** Reads the object as the API server would store it today; an older one may have accepted invalid fields. */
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
