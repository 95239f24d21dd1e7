// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { buildControlPlaneStatus, VIP } from '../../../../test/framework/builders/control-plane-objects.ts'
import { MetricRegistry } from '../../../lib/metric-registry.ts'
import { registerControlPlaneMetrics } from './metrics.ts'

const readCounters = () => ({ changes: 3, resets: 4, proxyConnections: 5 })
const COUNTERS = ['backend_changes_total 3', 'backend_resets_total 4', 'proxy_connections 5']
const MEMBERS = [
  'members 2',
  'backend_state backend=192.0.2.101 state=Ready 1',
  'backend_state backend=192.0.2.102 state=Ready 1',
]
const PROBLEMS = [{ code: 'portInUse', message: 'busy' }] as const

for (const { name, status, expected } of [
  {
    name: 'the owner',
    status: buildControlPlaneStatus('cp-1'),
    expected: ['owner 1', 'active 1', ...MEMBERS, 'backend_selected backend=192.0.2.101 1'],
  },
  {
    name: 'another node',
    status: buildControlPlaneStatus('cp-2'),
    expected: ['active 1', ...MEMBERS, 'backend_selected backend=192.0.2.102 1'],
  },
  {
    name: 'a blocked node',
    status: buildControlPlaneStatus('cp-1', {
      phase: 'Blocked',
      owner: null,
      members: [],
      backends: [],
      problems: PROBLEMS,
    }),
    expected: ['problem code=portInUse 1'],
  },
]) {
  test(`registerControlPlaneMetrics describes ${name}, with the VIP in every series`, async () => {
    const metrics = new MetricRegistry()
    registerControlPlaneMetrics(metrics, { readStatus: () => status, readCounters })
    const series = (await metrics.render())
      .split('\n')
      .filter((line) => line.startsWith('metallb'))
      .map((line) => line.replace(/^metallb_control_plane_/, '').replace(`{address="${VIP}"`, ''))
      .map((line) => line.replaceAll(/["}]/g, '').replaceAll(',', ' '))
    assert.deepEqual(series.filter((line) => !line.endsWith(' 0')).toSorted(), [...COUNTERS, ...expected].toSorted())
    // The alerts need a series with the value 0 to tell a missing owner from a missing scrape.
    assert.ok(series.includes(`owner ${Number(expected.includes('owner 1'))}`))
  })
}
