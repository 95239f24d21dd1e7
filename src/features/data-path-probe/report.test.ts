// SPDX-License-Identifier: Apache-2.0

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { buildManagedFields } from '../../../test/framework/builders/managed-fields.ts'
import type { DataPathResult } from '../../findings/data-path-result.ts'
import { parseConfigurationState } from '../../model/configuration-state.ts'
import { buildDataPathReport, buildDataPathStatus, parseDataPathReport, parseOnDemandDataPathResult } from './report.ts'

const NOW_MS = Date.parse('2027-03-01T09:00:00Z')
const RESULT: DataPathResult = {
  service: 'shop/web',
  address: '192.0.2.1',
  port: 80,
  protocol: 'layer2',
  node: 'node-3',
  outcome: 'timeout',
  probedAtMs: NOW_MS - 2000,
}

const buildResults = (count: number, fields: Partial<DataPathResult> = {}) =>
  Array.from({ length: count }, (_, at) => ({ ...RESULT, service: `many/s${at}`, ...fields }))

test('parseDataPathReport reads what buildDataPathStatus writes', () => {
  const skipped = { ...RESULT, service: 'shop/dns', port: 0, outcome: 'noTcpPort', probedAtMs: 0 } as const
  const report = buildDataPathReport([{ ...RESULT, port: 443, outcome: 'ok' }, skipped, RESULT], NOW_MS)
  assert.deepEqual(report.nodes, [
    { node: 'node-3', ok: 1, failed: 1, pending: 0, skipped: 1, oldestProbeAtMs: NOW_MS - 2000 },
  ])
  assert.deepEqual(
    parseDataPathReport(parseConfigurationState({ status: { dataPath: buildDataPathStatus(report) } })),
    report,
  )
})

test('buildDataPathReport lists a limited number of results, and one namespace does not displace another', () => {
  const report = buildDataPathReport([...buildResults(5000), ...buildResults(5000, { outcome: 'ok' }), RESULT], NOW_MS)
  assert.equal(report.results.length, 200)
  assert.ok(report.results.some(({ service }) => service === RESULT.service))
  assert.deepEqual([report.nodes[0]?.failed, report.nodes[0]?.ok], [5001, 5000])
})

const INVALID = [
  { name: 'a control character in the Service', fields: { service: 'shop/\u001b[2Jweb' } },
  { name: 'a node name with a space', fields: { node: 'node 3' } },
  { name: 'an invalid address', fields: { address: 'example.org' } },
  { name: 'an unknown outcome', fields: { outcome: 'fine' } },
  { name: 'an unknown protocol', fields: { protocol: 'ospf' } },
  { name: 'a port above 65535', fields: { port: 65_536 } },
]

for (const { name, fields } of INVALID) {
  test(`parseDataPathReport skips a result with ${name}`, () => {
    const { results } = parseDataPathReport(
      parseConfigurationState({ status: { dataPath: { results: [{ ...RESULT, ...fields }, RESULT] } } }),
    )
    assert.equal(results.length, 1)
  })
}

test('parseOnDemandDataPathResult limits the number of results, and rejects a body without any list', () => {
  assert.equal(parseOnDemandDataPathResult({ results: buildResults(1000) })?.results.length, 16)
  assert.equal(parseOnDemandDataPathResult({ omitted: 1 }), null)
})

test("parseDataPathReport converts all times of a slow speaker to the API server's clock", () => {
  const target = { service: 'default/web', address: '192.0.2.1', port: 80, protocol: 'layer2', node: 'a' } as const
  const buildReport = (nowMs: number) =>
    buildDataPathReport([{ ...target, outcome: 'timeout', probedAtMs: nowMs - 5000 }], nowMs)
  const metadata = { managedFields: buildManagedFields({ updateTime: 900_000 }) }
  const status = { dataPath: buildDataPathStatus(buildReport(60_000)) }
  assert.deepEqual(parseDataPathReport(parseConfigurationState({ metadata, status })), buildReport(900_000))
})
