// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { randomUUID } from 'node:crypto'
import { test } from 'node:test'
import { SimClock } from '../../../test/framework/fake/clock.ts'
import { createLog } from '../../lib/log.ts'
import { MetricRegistry } from '../../lib/metric-registry.ts'
import { NftablesFeatureHost } from './feature-host.ts'

test('NftablesFeatureHost reports a missing agent only after two polls, with the fields of its features', async (t) => {
  const clock = new SimClock()
  const failed = Promise.withResolvers<void>()
  const options = { socketPath: `\0metallb-${randomUUID()}`, metrics: new MetricRegistry(), isLastAgent: undefined }
  const host = new NftablesFeatureHost({ ...options, tables: ['ping'], clock, log: createLog('none') })
  t.after(() => host.stop(() => Promise.resolve()))
  host.add((agent) => ({
    onServicePlanned() {},
    onServiceDeleted() {},
    onAgentChange: () => {
      if (agent.state.code === 'absent') failed.resolve()
    },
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

const OPTIONAL_TABLE_CASES = [
  { name: 'does not report a missing agent if all tables are optional', tables: ['forwarding'], expected: [] },
  {
    name: 'reports a missing agent if another table is required',
    tables: ['forwarding', 'ping'],
    expected: ['nftablesAgentMissing'],
  },
] as const
for (const { name, tables, expected } of OPTIONAL_TABLE_CASES) {
  test(`NftablesFeatureHost ${name}`, async (t) => {
    const failed = Promise.withResolvers<void>()
    const options = { socketPath: `\0metallb-${randomUUID()}`, metrics: new MetricRegistry(), isLastAgent: undefined }
    const host = new NftablesFeatureHost({ ...options, tables, clock: new SimClock(), log: createLog('none') })
    t.after(() => host.stop(() => Promise.resolve()))
    host.add(() => ({
      onServicePlanned() {},
      onServiceDeleted() {},
      getOptionalTable: () => 'forwarding' as const,
      onAgentChange: () => failed.resolve(),
      pollStatus: () => ({ findings: [] }),
      close() {},
    }))
    await failed.promise
    const reports: unknown[] = []
    host.report({ setFindings: (findings) => reports.push(findings.map(({ code }) => code)) })
    assert.deepEqual(reports, [expected])
  })
}
