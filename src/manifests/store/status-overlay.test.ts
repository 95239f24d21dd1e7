// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { KubeObject } from '../../lib/kube-object.ts'
import { applyStatusOverlay, applyStatusWrite, type WrittenStatus } from './status-overlay.ts'

type Annotations = Readonly<Record<string, string | null>>
const buildService = (annotations: Readonly<Record<string, string>>): KubeObject => ({
  apiVersion: 'v1',
  kind: 'Service',
  metadata: { name: 'web', namespace: 'default', labels: {}, annotations },
  status: 'of the file',
})

const CASES: readonly (readonly [
  string,
  Readonly<Record<string, string>>,
  readonly Annotations[],
  kept: Annotations,
  seen: Annotations,
])[] = [
  [
    'status overlay adds a written annotation to those of the manifest',
    { own: '1' },
    [{ ours: 'a' }],
    { ours: 'a' },
    { own: '1', ours: 'a' },
  ],
  [
    'status overlay keeps an annotation that a later write omits',
    {},
    [{ ours: 'a' }, {}],
    { ours: 'a' },
    { ours: 'a' },
  ],
  ['status overlay updates a changed annotation', {}, [{ ours: 'a' }, { ours: 'b' }], { ours: 'b' }, { ours: 'b' }],
  ['status overlay drops a removed annotation', {}, [{ ours: 'a' }, { ours: null }], {}, {}],
  [
    'status overlay hides a manifest annotation that the controller removed',
    { ours: 'old' },
    [{ ours: null }],
    { ours: null },
    {},
  ],
  [
    'status overlay overrides a manifest annotation that the controller set',
    { ours: 'old' },
    [{ ours: 'new' }],
    { ours: 'new' },
    { ours: 'new' },
  ],
]
for (const [name, manifestAnnotations, writes, expectedWritten, expectedMerged] of CASES) {
  test(name, () => {
    const file = buildService(manifestAnnotations)
    let written: WrittenStatus | undefined
    for (const annotations of writes) written = applyStatusWrite(written, { status: { n: 1 }, annotations }, file)
    assert.deepEqual(written?.annotations, expectedWritten)
    const object = applyStatusOverlay(file, written)
    assert.deepEqual([object.metadata.annotations, object['status']], [expectedMerged, { n: 1 }])
  })
}

test('applyStatusOverlay returns the manifest itself if no status was written', () => {
  const file = buildService({})
  assert.equal(applyStatusOverlay(file, undefined), file)
})
