// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  createDiagnosedCluster,
  publishReport,
  readClusterStatus,
} from '../../../test/framework/fake/diagnosed-cluster.ts'
import { listFindings, type NodeState } from '../../features/dead-nodes/node-state.ts'
import { runExplain } from './main.ts'

const HEALTHY: NodeState = {
  result: 'open',
  silentRounds: 0,
  isVerified: true,
  failedChecks: 0,
  roundsUntilCheck: 1,
  verdict: 'none',
}

type Case = Readonly<{ name: string; state?: NodeState; expected: RegExp; codes: readonly string[] }>
const CASES: readonly Case[] = [
  { name: 'name the Helm value if marking is off', expected: /controller\.markDeadNodePods=true/, codes: [] },
  { name: 'say that marking is on', state: HEALTHY, expected: /leave their Services within seconds/, codes: [] },
  {
    name: 'report marked Pods',
    state: { ...HEALTHY, result: 'timeout', verdict: 'dead' },
    expected: /node node-1 is silent, so its Pods are marked as not ready/i,
    codes: ['podsMarked'],
  },
  {
    name: 'report a probe that a NetworkPolicy rejects',
    state: { ...HEALTHY, result: 'refused', failedChecks: 5 },
    expected: /might not be marked if it dies: the controller cannot reach its speaker's memberlist port over TCP/,
    codes: ['podMarkingBlocked'],
  },
  {
    name: 'report a blocked second opinion',
    state: { ...HEALTHY, failedChecks: 5 },
    expected: /might not be marked if it dies: the API server cannot reach its speaker's HTTPS port/,
    codes: ['podMarkingBlocked'],
  },
]

for (const { name, state, expected, codes } of CASES) {
  test(`status and explain node ${name}`, async () => {
    const context = createDiagnosedCluster()
    if (state) {
      const findings = listFindings(new Map([['node-1', state]]))
      publishReport(context, { findings: [{ topic: 'deadNodes', findings }] })
    }

    await context.run(() => runExplain(context, ['node', 'node-1'], { output: 'table' }))
    const status = await readClusterStatus(context)

    assert.match(context.stdout.replaceAll(/\s+/g, ' '), expected)
    assert.deepEqual(
      status.findings.map(({ code }) => code).filter((code) => code.startsWith('pod')),
      codes,
    )
  })
}
