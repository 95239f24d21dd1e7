// SPDX-License-Identifier: Apache-2.0
/**
 * Decides what an object loses when our CRDs replace the installed ones, which may be those of a newer MetalLB. The
 * chart applies the same rule in templates/_pruning.tpl. The installed CRDs come from files, and are not validated.
 */
import { isDeepStrictEqual } from 'node:util'
import type { KubeObject } from '../lib/kube-object.ts'
import { getNestedField, getNestedList, getNestedString, isRecord } from '../lib/unstructured.ts'
import type { FieldPath, UnknownField } from './prune-and-default.ts'

/** Returns the schema that the installed CRD of an object has for a field, or undefined if it has none. */
export function findInstalledField(
  crds: readonly KubeObject[],
  { apiVersion, kind }: KubeObject,
  path: FieldPath,
): unknown {
  const crd = crds.find(
    ({ spec }) =>
      getNestedField(spec, 'names', 'kind') === kind && apiVersion.startsWith(`${getNestedString(spec, 'group')}/`),
  )
  const version = getNestedList(crd?.spec, 'versions').find((each) =>
    apiVersion.endsWith(`/${getNestedString(each, 'name')}`),
  )

  return path.reduce(getChildSchema, getNestedField(version, 'schema', 'openAPIV3Schema'))
}

/**
 * Reports whether a user loses a field that we prune, given its schema in the installed CRD. The daemons rewrite a
 * status, and the API server adds a default to every object, so neither is a user's choice.
 */
export function isLostByPruning({ path, value }: UnknownField, installed: unknown): boolean {
  if (installed === undefined) return true
  return path[0] !== 'status' && !isDefault(value, getNestedField(installed, 'default'), installed)
}

function getChildSchema(schema: unknown, key: string | number): unknown {
  if (typeof key === 'number') return getNestedField(schema, 'items')
  return getNestedField(schema, 'properties', key) ?? getNestedField(schema, 'additionalProperties')
}

/** Compares a value with a default. The API server completes an object's default with the defaults of its fields. */
function isDefault(value: unknown, expected: unknown, schema: unknown): boolean {
  if (!isRecord(value) || !isRecord(expected)) return isDeepStrictEqual(value ?? null, expected ?? null)

  return Object.keys({ ...value, ...expected }).every((key) => {
    const field = getChildSchema(schema, key)
    return isDefault(
      getNestedField(value, key),
      getNestedField(expected, key) ?? getNestedField(field, 'default'),
      field,
    )
  })
}
