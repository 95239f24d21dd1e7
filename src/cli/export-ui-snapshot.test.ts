// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createDiagnosedCluster, readClusterStatus } from '../../test/framework/fake/diagnosed-cluster.ts'
import { selectExplainedObjects } from './export-ui-snapshot.ts'

for (const { count, explained } of [
  { count: 200, explained: 200 },
  { count: 4999, explained: 20 },
]) {
  test(`a snapshot explains ${explained} of ${count} Services with one problem, and the one with another`, async () => {
    const status = await readClusterStatus(createDiagnosedCluster())
    const row = { ...(status.services[0] ?? assert.fail()), state: 'NotAnnounced', addresses: [] } as const
    const services = [
      ...Array.from(
        { length: count },
        (_, index) => ({ ...row, service: `a/s${index}`, code: 'noEndpoints' }) as const,
      ),
      { ...row, service: 'b/other', code: 'noSession' } as const,
    ]

    const { queries, repeatedServices } = selectExplainedObjects({ ...status, services })

    const names = queries.flatMap(({ kind, name }) => (kind === 'service' ? name : []))
    assert.deepEqual([names.length, names.at(-1), repeatedServices], [explained + 1, 'b/other', count - explained])
  })
}
