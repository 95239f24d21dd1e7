// SPDX-License-Identifier: Apache-2.0

import { isDeepStrictEqual } from 'node:util'
import { type Occupied, overlapWarnings } from '../../../advice/warnings/overlaps.ts'
import type { WebhookRoute } from '../../../kube/admission.ts'
import type {
  AdmissionRequest,
  AdmissionVerdict,
  Conversion,
  ConversionRequest,
} from '../../../kube/admission-review.ts'
import type { KubeApi } from '../../../kube/api.ts'
import { IP_ADDRESS_POOLS, SERVICES } from '../../../kube/resource.ts'
import type { Log } from '../../../lib/log.ts'
import { type KubeObject, RESERVATION } from '../../../lib/object.ts'
import type { Compute } from '../../../lib/turns.ts'
import { validateStructure } from '../../../manifests/schema.ts'
import { unknownAnnotations } from '../../../model/annotations.ts'
import { convertPeer, PEER_V1BETA1, PEER_V1BETA2 } from '../../../model/convert-peer.ts'
import { admit, describe } from './admit.ts'
import { TRIAL_NAME } from './injection.ts'
import type { ObjectChange } from './losses.ts'
import { RULES, type Rule } from './rules.ts'

type Context = Readonly<{
  api: KubeApi
  namespace: string
  log: Log
  losses(change: ObjectChange): readonly string[]
  reservation?: (object: KubeObject) => AdmissionVerdict
  occupied?: () => Promise<Occupied>
}>

/**
 * Returns the webhook handler for a URL path. On the secret path, which only API servers know, objects are validated
 * against other objects. Any other path, including MetalLB's, validates an object only in isolation.
 */
export function routeOf(path: string, isSecret: boolean, context: Context): WebhookRoute {
  if (path === '/convert') return { review: 'conversion', decide: convert }
  const { api, namespace, log } = context
  const decide = async (request: AdmissionRequest, compute: Compute): Promise<AdmissionVerdict> => {
    const { object, oldObject } = request
    const kind = (object ?? oldObject)?.kind
    if (object && kind === SERVICES.kind) return await warnOfAnnotations(object, compute)
    const { reservation } = context
    if (object && kind === RESERVATION && isSecret && reservation) return await compute(() => reservation(object))
    const rule = RULES.find(({ resource }) => resource.kind === kind)
    if (!rule) return { refusal: null, warnings: [] }
    const { refusal, warnings } = await admit(rule, request, { api: isSecret ? api : null, namespace, compute })
    if (!isSecret) return { refusal, warnings }
    const overlaps = refusal ? [] : await warningsOfOverlap(request, context, compute)
    const losses = refusal ? [] : await compute(() => warningsOfLoss(request, context))
    const verdict = { refusal, warnings: [...warnings, ...overlaps, ...losses] }
    report(log, { rule, request, verdict })
    return verdict
  }
  return { review: 'admission', decide }
}

/**
 * Returns warnings about unknown annotations and never denies a Service. The API server calls this only for Services
 * that have such an annotation.
 */
async function warnOfAnnotations({ metadata }: KubeObject, compute: Compute): Promise<AdmissionVerdict> {
  const unknown = await compute(() => unknownAnnotations(metadata, WARNED))
  return { refusal: null, warnings: unknown.map(({ message }) => message) }
}

/** Returns warnings for the addresses of a pool that something else uses. The pool is still admitted. */
async function warningsOfOverlap(
  { object }: AdmissionRequest,
  { namespace, occupied }: Context,
  compute: Compute,
): Promise<readonly string[]> {
  if (object?.kind !== IP_ADDRESS_POOLS.kind || object.metadata.namespace !== namespace || !occupied) return []
  const around = await occupied()
  return await compute(() => {
    const structure = validateStructure(object)
    return structure.ok ? Array.from(overlapWarnings(structure.object, around).take(WARNED), describe) : []
  })
}

function warningsOfLoss({ object, oldObject }: AdmissionRequest, context: Context): readonly string[] {
  const [old, fresh] = [oldObject, object].map((one) => one && validateStructure(one))
  if (!old?.ok || fresh?.ok === false || isDeepStrictEqual(object?.spec, oldObject?.spec ?? {})) return []
  return context.losses({ old: old.object, fresh: fresh?.object ?? null })
}

/** Maximum number of warnings of one kind; further ones usually have the same cause. */
const WARNED = 10

/** Converts BGPPeers between v1beta1 and v1beta2. */
function convert({ desiredApiVersion, objects }: ConversionRequest): Conversion {
  const version = VERSIONS.find((known) => known === desiredApiVersion)
  if (version === undefined) {
    return {
      ok: false,
      message: `BGPPeer has no version ${desiredApiVersion.slice(0, 64)}, only ${VERSIONS.join(', ')}`,
    }
  }
  const stranger = objects.find(({ apiVersion, kind }) => {
    return kind !== 'BGPPeer' || !VERSIONS.some((known) => known === apiVersion)
  })
  if (stranger) return { ok: false, message: `only BGPPeers of ${VERSIONS.join(', ')} are converted` }
  return { ok: true, objects: objects.map((object) => convertPeer(object, version)) }
}

const VERSIONS = [PEER_V1BETA1, PEER_V1BETA2] as const

type Decided = Readonly<{ rule: Rule; request: AdmissionRequest; verdict: AdmissionVerdict }>

/**
 * Logs an admission decision. Denials and all decisions on BGP objects are logged, because users search for them; the
 * rest only at debug level.
 */
function report(log: Log, { rule, request, verdict }: Decided): void {
  const { object, oldObject, operation } = request
  const { name = '', namespace = '' } = (object ?? oldObject)?.metadata ?? {}
  // The webhook probe runs every 10 s while the UI is open.
  if (name === TRIAL_NAME && rule.resource.kind === 'Community') return
  const what = { object: `${rule.resource.kind}/${namespace}/${name}`, details: { operation } }
  const subject = rule.isBgp ? 'bgp object' : 'object'
  if (verdict.refusal) log.warn(`${subject} refused`, { ...what, error: verdict.refusal.message })
  else if (rule.isBgp) log.info(`${subject} admitted`, what)
  else log.debug?.(`${subject} admitted`, what)
}
