// SPDX-License-Identifier: Apache-2.0
/** Decides the admission and conversion reviews that the webhook server receives. */

import { isDeepStrictEqual } from 'node:util'
import type { ConfigObjectChange } from '../../admission/impact-warnings.ts'
import { ADMISSION_RULES, type AdmissionRule } from '../../admission/rules.ts'
import { formatAdmissionProblem, reviewAdmissionRequest } from '../../admission/validate.ts'
import type {
  AdmissionDecision,
  AdmissionRequest,
  ConversionRequest,
  ConversionResult,
} from '../../kube/admission-review.ts'
import type { KubeApi } from '../../kube/api.ts'
import { IP_ADDRESS_POOLS, SERVICES } from '../../kube/api-resources.ts'
import type { WebhookRoute } from '../../kube/webhook-server.ts'
import { type ScheduleTaskFn, scheduleSteps } from '../../lib/fair-scheduler.ts'
import { type KubeObject, RESERVATION_KIND } from '../../lib/kube-object.ts'
import type { Log } from '../../lib/log.ts'
import { type InfrastructureAddresses, lintPoolOverlaps } from '../../lint/pool-overlaps.ts'
import { validateAgainstCrdSchema } from '../../manifests/validate-against-crd.ts'
import {
  BGP_PEER_API_V1BETA1,
  BGP_PEER_API_V1BETA2,
  convertBgpPeer,
} from '../../model/peer/convert-bgp-peer-version.ts'
import { findUnknownAnnotations } from '../../model/service/service-annotations.ts'
import { WEBHOOK_PROBE_OBJECT_NAME } from './ca-injection.ts'

/** What the handlers need from the controller. The generators yield wherever they may be interrupted. */
export type WebhookRouteDeps = Readonly<{
  api: KubeApi
  /** The namespace in which MetalLB is installed. */
  namespace: string
  log: Log
  /** Returns warnings about what running Services would lose through a change. */
  getImpactWarnings?: (change: ConfigObjectChange) => Generator<void, readonly string[]>
  /** Returns admission warnings about an object that is valid but probably a mistake. */
  getLintWarnings?: (object: KubeObject) => Generator<void, readonly string[]>
  /** Returns the admission decision for an AddressReservation. */
  validateReservation?: (object: KubeObject) => AdmissionDecision
  /** Returns the addresses and networks that no pool should contain. */
  getExcludedAddresses?: () => Promise<InfrastructureAddresses>
}>

/** Maximum number of warnings of one kind; further ones usually have the same cause. */
const MAX_WARNINGS = 10
const MAX_QUOTED_VERSION_CHARS = 64
const VERSIONS = [BGP_PEER_API_V1BETA1, BGP_PEER_API_V1BETA2] as const

/**
 * Returns the webhook handler for a URL path. On the secret path, which only API servers know, objects are validated
 * against other objects. Any other path, including MetalLB's, validates an object only in isolation, because the answer
 * must not tell an unknown caller about other objects. Expensive steps run through `compute`, the server's scheduler.
 */
export function createWebhookRoute(path: string, isSecretPath: boolean, context: WebhookRouteDeps): WebhookRoute {
  if (path === '/convert') return { review: 'conversion', decide: convertBgpPeers }

  const { api, namespace, log } = context
  const decide = async (request: AdmissionRequest, compute: ScheduleTaskFn): Promise<AdmissionDecision> => {
    const { object, oldObject } = request
    const kind = (object ?? oldObject)?.kind
    if (object && kind === SERVICES.kind) return await checkServiceAnnotations(object, compute)

    const { validateReservation } = context
    const isReservation = object && kind === RESERVATION_KIND
    if (isReservation && isSecretPath && validateReservation) {
      return await compute(() => validateReservation(object))
    }

    const rule = ADMISSION_RULES.find(({ resource }) => resource.kind === kind)
    if (!rule) return { denial: null, warnings: [] }

    // Without an API client, the review reads no other objects.
    const apiForReview = isSecretPath ? api : null
    const { denial, warnings } = await reviewAdmissionRequest(rule, request, { api: apiForReview, namespace, compute })
    if (!isSecretPath) return { denial, warnings }

    const allWarnings = [...warnings]
    if (!denial) {
      const overlaps = await listOverlapWarnings(request, context, compute)
      const impacts = await scheduleSteps(compute, listImpactWarnings(request, context))
      const lints = await scheduleSteps(compute, listLintWarnings(request, context))
      allWarnings.push(...overlaps, ...lints, ...impacts)
    }

    const decision = { denial, warnings: allWarnings }
    logDecision(log, { rule, request, decision })
    return decision
  }
  return { review: 'admission', decide }
}

/**
 * Returns warnings about unknown annotations and never denies a Service. The API server calls this only for Services
 * that have such an annotation.
 */
async function checkServiceAnnotations({ metadata }: KubeObject, compute: ScheduleTaskFn): Promise<AdmissionDecision> {
  const unknown = await compute(() => findUnknownAnnotations(metadata, MAX_WARNINGS))
  return { denial: null, warnings: unknown.map(({ message }) => message) }
}

/** Returns warnings for the addresses of a pool that something else uses. The pool is still admitted. */
async function listOverlapWarnings(
  { object }: AdmissionRequest,
  { namespace, getExcludedAddresses }: WebhookRouteDeps,
  compute: ScheduleTaskFn,
): Promise<readonly string[]> {
  if (object?.kind !== IP_ADDRESS_POOLS.kind || object.metadata.namespace !== namespace || !getExcludedAddresses) {
    return []
  }

  const excluded = await getExcludedAddresses()
  return await compute(() => {
    const structure = validateAgainstCrdSchema(object)
    if (!structure.ok) return []
    return Array.from(lintPoolOverlaps(structure.object, excluded).take(MAX_WARNINGS), formatAdmissionProblem)
  })
}

/** Returns warnings about probable mistakes in an object that is created or whose spec changes. */
function* listLintWarnings(
  { object, oldObject }: AdmissionRequest,
  { getLintWarnings }: WebhookRouteDeps,
): Generator<void, readonly string[]> {
  if (!object || isDeepStrictEqual(object.spec, oldObject?.spec ?? null)) return []

  const structure = validateAgainstCrdSchema(object)
  if (!structure.ok || !getLintWarnings) return []
  return yield* getLintWarnings(structure.object)
}

/** Returns warnings about what Services and BGP sessions would lose through the request. */
function* listImpactWarnings(
  { object, oldObject }: AdmissionRequest,
  { getImpactWarnings }: WebhookRouteDeps,
): Generator<void, readonly string[]> {
  const old = oldObject && validateAgainstCrdSchema(oldObject)
  const updated = object && validateAgainstCrdSchema(object)

  // A creation has no old object, and a deletion has no updated one. The impact of an invalid object is not computed.
  if (old?.ok === false || updated?.ok === false || !getImpactWarnings) return []

  return yield* getImpactWarnings({ old: old?.object ?? null, updated: updated?.object ?? null })
}

/** Converts BGPPeers between v1beta1 and v1beta2. */
function convertBgpPeers({ desiredApiVersion, objects }: ConversionRequest): ConversionResult {
  const version = VERSIONS.find((known) => known === desiredApiVersion)
  if (version === undefined) {
    return {
      ok: false,
      message: `BGPPeer has no version ${desiredApiVersion.slice(0, MAX_QUOTED_VERSION_CHARS)}, only ${VERSIONS.join(', ')}`,
    }
  }

  const unsupported = objects.find(({ apiVersion, kind }) => {
    return kind !== 'BGPPeer' || !VERSIONS.some((known) => known === apiVersion)
  })
  if (unsupported) return { ok: false, message: `only BGPPeers of ${VERSIONS.join(', ')} are converted` }

  return { ok: true, objects: objects.map((object) => convertBgpPeer(object, version)) }
}

type ReviewRecord = Readonly<{ rule: AdmissionRule; request: AdmissionRequest; decision: AdmissionDecision }>

/**
 * Logs an admission decision. Denials and all decisions on BGP objects are logged, because users search for them; the
 * rest only at debug level.
 */
function logDecision(log: Log, { rule, request, decision }: ReviewRecord): void {
  const { object, oldObject, operation } = request
  const { name = '', namespace = '' } = (object ?? oldObject)?.metadata ?? {}
  // The webhook probe is not logged at all, because it runs every 10 s while the UI is open.
  if (name === WEBHOOK_PROBE_OBJECT_NAME && rule.resource.kind === 'Community') return

  const fields = { object: `${rule.resource.kind}/${namespace}/${name}`, details: { operation } }
  const subject = rule.isBgp ? 'bgp object' : 'object'
  if (decision.denial) log.warn(`${subject} refused`, { ...fields, error: decision.denial.message })
  else if (rule.isBgp) log.info(`${subject} admitted`, fields)
  else log.debug?.(`${subject} admitted`, fields)
}
