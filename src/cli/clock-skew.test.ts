// SPDX-License-Identifier: Apache-2.0
/** Tests that the CLI judges ages by the API server's clock, whatever its own clock and the writer's say. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { buildManagedFields } from '../../test/framework/builders/managed-fields.ts'
import { NAMESPACE } from '../../test/framework/builders/model/kube-objects.ts'
import { createDiagnosedCluster, publishReport } from '../../test/framework/fake/diagnosed-cluster.ts'
import { CONTROLLER_REPORT_CONFIG_MAP, CONTROLLER_REPORT_KEY } from '../cluster-state/controller-report.ts'
import { parseAccessEvents } from '../findings/access-problems.ts'
import { CONFIG_MAPS, LEASES, PODS } from '../kube/api-resources.ts'
import { formatApiTime } from '../lib/time-format.ts'
import { CONTROLLER_LEASE } from './cluster/installation.ts'
import { ReadFailures } from './status/list-cluster-objects.ts'
import { readControllerState } from './status/read-controller-state.ts'

const HOUR_MS = 3_600_000
const NOW_MS = 24 * HOUR_MS

const CASES = [
  { name: 'a leader with a current report', expected: /^$/ },
  { name: 'an expired Lease', renewedAgoMs: HOUR_MS, expected: /^no controller is the leader/ },
  { name: 'a stale report', reportAgeMs: HOUR_MS + 5000, expected: /stale: it is 60 min old$/ },
  { name: 'a Lease that was just released', holderIdentity: '', expected: /^$/ },
  { name: 'a new leader without a report', holderIdentity: 'new_0', expected: /^$/ },
]
for (const [speed, skewMs] of Object.entries({ slow: -HOUR_MS, fast: HOUR_MS })) {
  const formatSkewed = (ageMs: number) => formatApiTime(NOW_MS + skewMs - ageMs)

  for (const { name, renewedAgoMs = 0, reportAgeMs = 0, holderIdentity = 'old_0', expected } of CASES) {
    test(`readControllerState recognizes ${name} if the controller's clock is ${speed}`, async () => {
      const context = createDiagnosedCluster()
      const { cluster, clock } = context
      cluster.clockOffsetMs = NOW_MS - clock.wallMs()
      cluster.stopLeader()
      cluster.api.put(PODS, {
        metadata: { namespace: NAMESPACE, name: 'new', labels: { app: 'metallb', component: 'controller' } },
        status: { conditions: [{ type: 'Ready', status: 'True' }] },
      })

      const renewTime = formatSkewed(renewedAgoMs)
      const managedFields = buildManagedFields({ labels: NOW_MS, renewTime: NOW_MS - renewedAgoMs })
      cluster.api.put(LEASES, {
        metadata: { namespace: NAMESPACE, name: CONTROLLER_LEASE, managedFields },
        spec: { holderIdentity, leaseDurationSeconds: 15, renewTime, acquireTime: renewTime },
      })

      publishReport(context, { leader: 'old_0', at: formatSkewed(reportAgeMs) })
      const metadata = { managedFields: buildManagedFields({ [CONTROLLER_REPORT_KEY]: NOW_MS - reportAgeMs }) }
      cluster.api.patch(CONFIG_MAPS, { namespace: NAMESPACE, name: CONTROLLER_REPORT_CONFIG_MAP }, { metadata })

      const failures = new ReadFailures()
      const { missingLeader } = await readControllerState(cluster, { clock, failures })

      assert.match(missingLeader ?? failures.reasons.ControllerReport ?? '', expected)
    })
  }

  test(`parseAccessEvents keeps only the renewed Event if the daemon's clock is ${speed}`, () => {
    const events = [0, HOUR_MS].map((ageMs) => ({
      metadata: { managedFields: buildManagedFields({ lastTimestamp: NOW_MS - ageMs }) },
      lastTimestamp: formatSkewed(ageMs),
    }))
    assert.deepEqual(
      events.map((event) => parseAccessEvents([event], NOW_MS).length),
      [1, 0],
    )
  })
}
