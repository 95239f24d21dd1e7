// SPDX-License-Identifier: Apache-2.0
/**
 * Guards against ReDoS. Any client can send any string in any field, so validation time must be linear in its length.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { NAMESPACE } from '../../../../test/model/objects.ts'
import { CRD_SCHEMAS } from '../../../manifests/crd-schemas.generated.ts'
import type { Structural } from '../../../manifests/structural.ts'
import { judge } from './admit.ts'
import { RULES } from './rules.ts'

const LENGTH = 50_000
/**
 * CPU limit per object. Linear parsing takes a few milliseconds per million characters, while catastrophic backtracking
 * takes minutes.
 */
const MOST_MS = 250
const TEXTS = [
  '1',
  'a',
  ' ',
  '-',
  '.',
  ':',
  '/',
  ',',
  '1.',
  'a.',
  'a-',
  '1:',
  '1s',
  '1-',
  'a/',
  '1 ',
  '\\',
  '"',
].flatMap((part) => {
  const text = part.repeat(LENGTH / part.length)
  return [text, `1${text}!`]
})

/**
 * Yields, for each string field in the schema, a function that builds a whole value with the given text in that field.
 */
function* placesIn(schema: Structural): Generator<(text: string) => unknown> {
  if (schema.type === 'string') yield (text) => text
  for (const place of schema.items ? placesIn(schema.items) : []) yield (text) => [place(text)]
  for (const place of schema.additionalProperties ? placesIn(schema.additionalProperties) : []) {
    yield (text) => ({ a: place(text) })
    yield (text) => ({ [text]: place('a') })
  }
  for (const [name, field] of Object.entries(schema.properties ?? {})) {
    for (const place of placesIn(field)) yield (text) => ({ [name]: place(text) })
  }
}

/** The fields that each kind requires before its other fields are validated. */
const NEEDED: Readonly<Record<string, object>> = {
  IPAddressPool: { addresses: ['192.0.2.0/24'] },
  BGPPeer: { myASN: 64500, peerASN: 64501, peerAddress: '192.0.2.1' },
}

for (const { resource } of RULES) {
  test(`validateCandidate handles very long strings in every field of ${resource.kind} within the CPU limit`, () => {
    const { group, kind, version } = resource
    const spec = CRD_SCHEMAS[group]?.[kind]?.[version]?.properties?.['spec']
    assert.ok(spec)
    for (const place of placesIn(spec)) {
      for (const text of TEXTS) {
        const metadata = { name: 'x', namespace: NAMESPACE, labels: {}, annotations: {} }
        const given = place(text)
        const object = {
          apiVersion: `${group}/${version}`,
          kind,
          metadata,
          spec: Object.assign({}, NEEDED[kind], given),
        }
        const before = process.cpuUsage()
        judge(object, [], { namespace: NAMESPACE })
        const { user, system } = process.cpuUsage(before)
        const ms = (user + system) / 1000
        assert.ok(ms < MOST_MS, `${ms} ms for ${JSON.stringify(place(text.slice(0, 9)))}`)
      }
    }
  })
}
