// SPDX-License-Identifier: Apache-2.0
/** Checks for deprecated API versions and annotations, the unsupported legacy ConfigMap, and unknown annotations. */

import * as v from 'valibot'
import { formatFieldPath, type Problem } from '../../lib/config-problem.ts'
import type { KubeObject } from '../../lib/kube-object.ts'
import { buildLintWarning, type LintContext, listMetallbObjects } from '../../lint/lint-context.ts'
import { quoteUserString } from '../../model/message-format.ts'
import { ServiceSpecFields, StringMap } from '../../model/object-schemas.ts'
import { BGP_PEER_API_V1BETA1, BGP_PEER_API_V1BETA2 } from '../../model/peer/convert-bgp-peer-version.ts'
import {
  ANNOTATION_PREFIX,
  describeIneffectiveRequest,
  findUnknownAnnotations,
  isDeprecatedAnnotation,
  LEGACY_ANNOTATION_PREFIX,
} from '../../model/service/service-annotations.ts'

const LEGACY_CONFIG_PATTERN = /^(?:address-pools|peers):/m
const LEGACY_CONFIG_MESSAGE =
  'MetalLB 0.13 and later do not read this ConfigMap, so it has no effect. Replace it with an IPAddressPool, and an L2Advertisement or BGPAdvertisement.'

/**
 * Yields warnings for deprecated BGPPeer API versions, followed by warnings for legacy ConfigMaps and for deprecated or
 * unknown Service annotations.
 */
export function* checkDeprecations(subject: LintContext): Generator<Problem> {
  for (const object of listMetallbObjects(subject, 'BGPPeer')) {
    if (object.apiVersion !== BGP_PEER_API_V1BETA1) continue
    const message = `BGPPeer ${BGP_PEER_API_V1BETA1} is deprecated. Use ${BGP_PEER_API_V1BETA2}, which has the same field names.`
    yield buildLintWarning(object, { field: 'apiVersion', code: 'deprecatedVersion', message })
  }

  for (const object of subject.objects) {
    if (isLegacyConfigMap(object)) {
      yield buildLintWarning(object, { field: 'data.config', code: 'obsoleteKind', message: LEGACY_CONFIG_MESSAGE })
    }

    if (object.kind !== 'Service') continue
    const spec = v.parse(ServiceSpecFields, object.spec)
    if (spec.type === 'LoadBalancer') yield* checkServiceAnnotations(object)
    else yield* checkServiceType(object, spec)
  }
}

function isLegacyConfigMap(object: KubeObject): boolean {
  if (object.kind !== 'ConfigMap') return false
  const data = v.parse(StringMap, object['data'])
  return LEGACY_CONFIG_PATTERN.test(data['config'] ?? '')
}

/** Returns a warning if a Service that is not a LoadBalancer requests an address, which has no effect. */
function checkServiceType(
  object: KubeObject,
  { type, externalIPs, ports }: v.InferOutput<typeof ServiceSpecFields>,
): readonly Problem[] {
  const message = describeIneffectiveRequest({
    ...object.metadata,
    type: type || 'ClusterIP',
    externalIps: externalIPs,
  })
  // A Service without ports is a patch, such as one for Kustomize, whose base may set the type.
  const isPatch = ports.length === 0
  if (message === null || isPatch) return []
  return [buildLintWarning(object, { field: 'spec.type', code: 'notLoadBalancer', message })]
}

/** Yields warnings for the deprecated and unknown annotations of a Service. */
export function* checkServiceAnnotations(object: KubeObject): Generator<Problem> {
  const { annotations } = object.metadata
  for (const { field, key, message } of findUnknownAnnotations(object.metadata)) {
    yield buildLintWarning(object, {
      field: formatFieldPath(['metadata', field, key]),
      code: 'unknownAnnotation',
      message,
    })
  }

  for (const key of Object.keys(annotations).filter(isDeprecatedAnnotation)) {
    const current = ANNOTATION_PREFIX + key.slice(LEGACY_ANNOTATION_PREFIX.length)
    const hint = Object.hasOwn(annotations, current)
      ? `Remove it, because ${current} is also set and takes precedence.`
      : `It still works. Use ${current} instead.`
    const message = `The annotation ${quoteUserString(key)} is deprecated. ${hint}`
    const field = formatFieldPath(['metadata', 'annotations', key])
    yield buildLintWarning(object, { field, code: 'deprecatedAnnotation', message })
  }
}
