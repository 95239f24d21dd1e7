// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { randomUUID } from 'node:crypto'
import { test } from 'node:test'
import { SimClock } from '../../../test/framework/fake/clock.ts'
import { createLog } from '../../lib/log.ts'
import { MetricRegistry } from '../../lib/metric-registry.ts'
import { NftablesFeatureHost } from './feature-host.ts'

test('NftablesFeatureHost reports a missing agent only after two polls, with the fields of its features', async (t) => {
  const [clock, failed] = [new SimClock(), Promise.withResolvers<void>()]
  const options = { socketPath: `\0metallb-${randomUUID()}`, metrics: new MetricRegistry(), isLastAgent: undefined }
  const host = new NftablesFeatureHost({ ...options, tables: ['ping'], clock, log: createLog('none') })
  t.after(() => host.stop(() => Promise.resolve()))
  host.add((agent) => ({
    onServicePlanned() {},
    onServiceDeleted() {},
    onAgentChange: () => void (agent.state.code === 'absent' && failed.resolve()),
    pollStatus: () => ({ findings: [], fields: { pingEnabled: true } }),
    close() {},
  }))
  const reports: unknown[] = []
  host.report({ setFindings: (findings, _, fields) => reports.push([findings.map(({ code }) => code), fields]) })
  await failed.promise
  await clock.advance(20_000)
  const fields = { pingEnabled: true }
  assert.deepEqual(reports, [
    [[], fields],
    [[], fields],
    [['nftablesAgentMissing'], fields],
  ])
})
