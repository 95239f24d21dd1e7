// SPDX-License-Identifier: Apache-2.0
import type { StructuralSchema } from './prune-and-default.ts'

const STRING: StructuralSchema = { type: 'string' }
const STRING_MAP: StructuralSchema = { type: 'object', additionalProperties: STRING }
const TIME: StructuralSchema = { type: 'string', format: 'date-time' }
const INT64: StructuralSchema = { type: 'integer', format: 'int64' }

/**
 * Schema of the Kubernetes ObjectMeta fields that a manifest may contain; CRDs leave these rules to the API server.
 * Names must be DNS names (RFC 1123), because they become the names of status files.
 */
export const OBJECT_META_SCHEMA: StructuralSchema = {
  type: 'object',
  description: 'a map with a name, and optionally labels and annotations',
  required: ['name'],
  properties: {
    name: {
      type: 'string',
      description: 'a name of at most 253 lower-case letters, digits, hyphens and dots',
      maxLength: 253,
      pattern: '^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$',
    },
    namespace: {
      type: 'string',
      description: 'a name of at most 63 lower-case letters, digits and hyphens',
      maxLength: 63,
      pattern: '^([a-z0-9]([-a-z0-9]*[a-z0-9])?)?$',
    },
    labels: STRING_MAP,
    annotations: STRING_MAP,
    generateName: STRING,
    uid: STRING,
    resourceVersion: STRING,
    selfLink: STRING,
    generation: INT64,
    creationTimestamp: TIME,
    deletionTimestamp: TIME,
    deletionGracePeriodSeconds: INT64,
    finalizers: { type: 'array', items: STRING },
    // These have no `items` schema and are kept unchanged, because nothing reads them.
    ownerReferences: { type: 'array' },
    managedFields: { type: 'array' },
  },
}

/** Adds the ObjectMeta schema to a CRD schema, because CRDs leave metadata validation to the API server. */
export function withMetadataSchema(crd: StructuralSchema = { type: 'object' }): StructuralSchema {
  return {
    ...crd,
    properties: { ...crd.properties, metadata: OBJECT_META_SCHEMA },
    required: [...(crd.required ?? []), 'metadata'],
  }
}
