// SPDX-License-Identifier: Apache-2.0
/** Checks the annotations that a Gateway, a HelmRelease or another object passes on to a Service. */

import type { AllocationErrorCode } from '../../ipam/allocation-error.ts'
import type { AllocationTable } from '../../ipam/allocation-table.ts'
import { formatFieldPath, type Problem } from '../../lib/config-problem.ts'
import type { KubeObject } from '../../lib/kube-object.ts'
import type { LintContext } from '../../lint/lint-context.ts'
import type { ManifestObjects } from '../../manifests/merge-objects.ts'
import { parseService } from '../../model/service/service.ts'
import { suggestAnnotation } from '../../model/service/service-annotations.ts'
import { chooseIpFamilies, listPossibleFamilies } from '../api-server-defaults.ts'
import { checkServiceAnnotations } from './deprecations.ts'
import {
  buildOtherClassAllocationTable,
  findAllocationError,
  findErrorField,
} from './unsatisfiable-address-requests.ts'

/** The errors that do not depend on the namespace, labels or spec of the generated Service, which are unknown. */
const CERTAIN_ERROR_CODES: ReadonlySet<AllocationErrorCode> = new Set([
  'invalidRequest',
  'unknownPool',
  'poolMismatch',
  'addressInNoPool',
  'addressesInTwoPools',
  'addressAvoided',
])
/** Matches a value that Flux, Helm or Kustomize substitutes later. */
const PLACEHOLDER_PATTERN = /[${<]/
const ANNOTATIONS_FIELD = 'metadata.annotations'

/** Returns the warnings that the same annotations would get on a Service, with their positions in the files. */
export function checkEmbeddedAnnotations({ embeddedAnnotations }: ManifestObjects, context: LintContext): Problem[] {
  const table = embeddedAnnotations.length === 0 ? null : buildOtherClassAllocationTable(context)
  return embeddedAnnotations.flatMap(({ ref, path, annotations, locate }) => {
    // The map may be meant for a Node or a pool, so only the keys that are or resemble Service annotations are kept.
    const entries = Object.entries(annotations).filter(([key]) => suggestAnnotation(key) !== undefined)
    const literal = entries.filter(([, value]) => !PLACEHOLDER_PATTERN.test(value))

    // The checks run on a stand-in Service. Keys can always be checked, but values only if they have no placeholder.
    const found = [...checkServiceAnnotations(buildService(entries)), ...checkRequest(buildService(literal), table)]

    // The field of a warning points into the stand-in, so `metadata.annotations` is replaced with the path of the map.
    return found.map(({ field, code, message }): Problem => {
      const keySuffix = field.startsWith(ANNOTATIONS_FIELD) ? field.slice(ANNOTATIONS_FIELD.length) : ''
      const ownField = formatFieldPath(path) + keySuffix
      return { severity: 'warning', object: ref, field: ownField, code, message, transient: false, ...locate(ownField) }
    })
  })
}

function buildService(annotations: readonly (readonly [string, string])[]): KubeObject {
  const metadata = { name: 'generated', namespace: '', labels: {}, annotations: Object.fromEntries(annotations) }
  return {
    apiVersion: 'v1',
    kind: 'Service',
    metadata,
    spec: { type: 'LoadBalancer', ipFamilyPolicy: 'PreferDualStack' },
  }
}

/**
 * Tries to allocate an address for a stand-in Service, and returns the error if the real Service is certain to get it
 * too. `table` is null if the pools are unknown.
 */
function checkRequest(
  object: KubeObject,
  table: AllocationTable | null,
): Pick<Problem, 'field' | 'code' | 'message'>[] {
  const parsed = parseService(object, { fillDefaults: true })
  if (!parsed.ok) return []

  const service = chooseIpFamilies(parsed.service, listPossibleFamilies(parsed.service, object), table)
  const error = findAllocationError(service, table)
  if (!error || !CERTAIN_ERROR_CODES.has(error.code)) return []
  return [{ ...error, field: findErrorField(service, error.code) }]
}
