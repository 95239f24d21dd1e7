// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { buildSnapshot } from '../../../test/framework/builders/diagnostics/cluster-snapshot.ts'
import { runDoctorChecks } from '../run-doctor-checks.ts'
import { type ClusterSnapshot, defineCheck, type FullSnapshot } from './check.ts'

type Hidden<Field extends Exclude<keyof FullSnapshot, keyof ClusterSnapshot<'Node'>>> = Field

/** This compiles only while these fields are hidden from a check that declares another input. */
export type UndeclaredFields = Hidden<'backends' | 'dataPath' | 'fleet'>

test('a check that declares an input reads its fields, and is unknown while that input is unreadable', () => {
  const check = defineCheck({
    group: 'cluster',
    subject: 'Pods',
    inputs: ['ControllerReport'],
    run: ({ backends }) => ({ findings: [], summary: `${backends.size} checked` }),
  })
  const snapshot = buildSnapshot([])
  const overview = { ...snapshot.overview, unreadable: { ControllerReport: 'it is stale' } }
  assert.equal(runDoctorChecks(snapshot, [check]).checks[0]?.summary, '0 checked')
  assert.equal(runDoctorChecks({ ...snapshot, overview }, [check]).checks[0]?.result, 'unknown')
})
