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

const CASES: readonly Readonly<{
  name: string
  manifestAnnotations: Readonly<Record<string, string>>
  writes: readonly Annotations[]
  expectedWritten: Annotations
  expectedMerged: Annotations
}>[] = [
  {
    name: 'status overlay adds a written annotation to those of the manifest',
    manifestAnnotations: { own: '1' },
    writes: [{ ours: 'a' }],
    expectedWritten: { ours: 'a' },
    expectedMerged: { own: '1', ours: 'a' },
  },
  {
    name: 'status overlay keeps an annotation that a later write omits',
    manifestAnnotations: {},
    writes: [{ ours: 'a' }, {}],
    expectedWritten: { ours: 'a' },
    expectedMerged: { ours: 'a' },
  },
  {
    name: 'status overlay updates a changed annotation',
    manifestAnnotations: {},
    writes: [{ ours: 'a' }, { ours: 'b' }],
    expectedWritten: { ours: 'b' },
    expectedMerged: { ours: 'b' },
  },
  {
    name: 'status overlay drops a removed annotation',
    manifestAnnotations: {},
    writes: [{ ours: 'a' }, { ours: null }],
    expectedWritten: {},
    expectedMerged: {},
  },
  {
    name: 'status overlay hides a manifest annotation that the controller removed',
    manifestAnnotations: { ours: 'old' },
    writes: [{ ours: null }],
    expectedWritten: { ours: null },
    expectedMerged: {},
  },
  {
    name: 'status overlay overrides a manifest annotation that the controller set',
    manifestAnnotations: { ours: 'old' },
    writes: [{ ours: 'new' }],
    expectedWritten: { ours: 'new' },
    expectedMerged: { ours: 'new' },
  },
]
for (const { name, manifestAnnotations, writes, expectedWritten, expectedMerged } of CASES) {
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
