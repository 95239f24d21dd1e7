// SPDX-License-Identifier: Apache-2.0
/** Checks for deprecated API versions and annotations, the unsupported legacy ConfigMap, and unknown annotations. */

import { metallbObjects, type Subject, warning } from '../../../advice/warnings/subject.ts'
import type { Problem } from '../../../lib/problem.ts'
import { fieldText } from '../../../lib/problem.ts'
import { textAt } from '../../../lib/unchecked.ts'
import { isDeprecated, LEGACY_PREFIX, PREFIX, unknownAnnotations } from '../../../model/annotations.ts'
import { quote } from '../../../model/wording.ts'

const OLD_PEER = 'metallb.io/v1beta1'
const NEW_PEER = 'metallb.io/v1beta2'
const OLD_CONFIGURATION = /^(?:address-pools|peers):/m
const NOT_READ =
  'MetalLB 0.13 and later do not read this ConfigMap; replace it with an IPAddressPool, and an L2Advertisement or BGPAdvertisement'

/**
 * Yields warnings for deprecated BGPPeer API versions, followed by warnings for legacy ConfigMaps and for deprecated or
 * unknown Service annotations.
 */
export function* deprecationWarnings(subject: Subject): Generator<Problem> {
  for (const object of metallbObjects(subject, 'BGPPeer')) {
    if (object.apiVersion !== OLD_PEER) continue
    const message = `BGPPeer ${OLD_PEER} is deprecated; write ${NEW_PEER}, whose fields have the same names`
    yield warning(object, { field: 'apiVersion', code: 'deprecatedVersion', message })
  }
  for (const object of subject.objects) {
    if (object.kind === 'ConfigMap' && OLD_CONFIGURATION.test(textAt(object['data'], 'config'))) {
      yield warning(object, { field: 'data.config', code: 'oldConfiguration', message: NOT_READ })
    }
    if (object.kind !== 'Service' || textAt(object.spec, 'type') !== 'LoadBalancer') continue
    const { annotations } = object.metadata
    for (const { field, key, message } of unknownAnnotations(object.metadata)) {
      yield warning(object, { field: fieldText(['metadata', field, key]), code: 'unknownAnnotation', message })
    }
    for (const key of Object.keys(annotations).filter(isDeprecated)) {
      const current = PREFIX + key.slice(LEGACY_PREFIX.length)
      const advice = Object.hasOwn(annotations, current)
        ? `${current} is there too and counts, so remove this one`
        : `write ${current}`
      const message = `annotation ${quote(key)} is deprecated; ${advice}`
      const field = fieldText(['metadata', 'annotations', key])
      yield warning(object, { field, code: 'deprecatedAnnotation', message })
    }
  }
}
