// SPDX-License-Identifier: Apache-2.0

import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  buildNodeRow,
  buildSnapshot,
  HEALTHY,
  WEB,
} from '../../../test/framework/builders/diagnostics/cluster-snapshot.ts'
import { buildBgpAdvertisement, buildPeerObject } from '../../../test/framework/builders/model/kube-objects.ts'
import { DIAGNOSTICS_FEATURES } from '../../cluster-state/responses/features.ts'
import { listDoctorChecks } from '../doctor-checks.ts'
import { runDoctorChecks } from '../run-doctor-checks.ts'
import type { NodeStatusRow } from '../status-response.ts'

const DOCTOR_CHECKS = listDoctorChecks(DIAGNOSTICS_FEATURES)

const RUNNING = buildNodeRow('n1', { announces: null })
const RESTARTING: NodeStatusRow = { ...RUNNING, name: 'n2', maintenance: 'restarting' }
const OBJECTS = [...HEALTHY, buildPeerObject('tor', { peerAddress: '192.168.1.1' }), buildBgpAdvertisement('bgp')]

const CASES: readonly Readonly<{ name: string; nodes: readonly NodeStatusRow[]; isExpected: boolean }>[] = [
  { name: 'all speakers have just been replaced', nodes: [RESTARTING], isExpected: true },
  { name: 'the other node is down', nodes: [RESTARTING, { ...RUNNING, ready: false }], isExpected: true },
  { name: 'the other node has no speaker', nodes: [RESTARTING, { ...RUNNING, speaker: false }], isExpected: true },
  { name: 'another speaker has run for a while', nodes: [RESTARTING, RUNNING], isExpected: false },
  { name: 'all nodes are down', nodes: [{ ...RUNNING, ready: false }], isExpected: false },
]
for (const { name, nodes, isExpected } of CASES) {
  test(`doctor reports missing speaker states as ${isExpected ? 'not checked' : 'unknown'} if ${name}`, () => {
    const snapshot = buildSnapshot(OBJECTS, { states: [], services: [{ ...WEB, announcers: [] }] })
    const { checks } = runDoctorChecks({ ...snapshot, overview: { ...snapshot.overview, nodes } }, DOCTOR_CHECKS)
    const unknown = checks.filter(({ result, summary }) => result === 'unknown' && summary.includes('speaker'))
    const subjects = unknown.map(({ subject }) => subject)
    assert.equal(subjects.length === 0, isExpected, subjects.join())
    const memberlist = checks.find(({ subject }) => subject === 'Memberlist between speakers')
    assert.equal(memberlist?.notChecked.length, isExpected ? 1 : 0)
    assert.notEqual(checks.find(({ subject }) => subject === 'RBAC permissions')?.result, 'passed')
  })
}
