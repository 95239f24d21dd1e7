// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { buildSnapshot } from '../../../test/framework/builders/diagnostics/cluster-snapshot.ts'
import { runDoctorChecks } from '../run-doctor-checks.ts'
import { type ClusterSnapshot, defineCheck } from './check.ts'

const run = ({ backends }: ClusterSnapshot<'ControllerReport'>) => ({
  findings: [],
  summary: `${backends.size} checked`,
})

test('defineCheck requires the input without which a check would pass although its data is unreadable', () => {
  const declared = defineCheck({ group: 'cluster', subject: 'a', inputs: ['ControllerReport'], run })
  // @ts-expect-error -- `backends` needs the input ControllerReport
  const forgotten = defineCheck({ group: 'cluster', subject: 'b', inputs: ['Node'], run })
  const snapshot = buildSnapshot([])
  const overview = { ...snapshot.overview, unreadable: { ControllerReport: 'it is stale' } }
  const { checks } = runDoctorChecks({ ...snapshot, overview }, [declared, forgotten])
  assert.deepEqual(
    checks.map(({ result }) => result),
    ['unknown', 'passed'],
  )
})
