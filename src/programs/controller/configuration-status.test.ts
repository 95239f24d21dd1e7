// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { MemoryObjects } from '../../../test/sim/memory-objects.ts'
import { systemClock } from '../../lib/clock.ts'
import { createLog } from '../../lib/log.ts'
import type { Problem } from '../../lib/problem.ts'
import { Writer } from '../daemon/writer.ts'
import { reportConfiguration } from './configuration-status.ts'
import { Statuses } from './statuses.ts'

const A = { kind: 'IPAddressPool', namespace: 'metallb-system', name: 'a' }
const NOBODY = { kind: '', namespace: '', name: '' }
const problem = (fields: Partial<Problem>): Problem => ({
  severity: 'error',
  object: A,
  field: 'spec.addresses',
  code: 'noAddresses',
  message: 'wrong',
  transient: false,
  ...fields,
})

async function written(...lists: Problem[][]) {
  const api = new MemoryObjects()
  const log = createLog('none', () => {})
  const writer = new Writer(api.open(), log, systemClock)
  let wallMs = 0
  const clock = { ...systemClock, wallMs: () => wallMs }
  const statuses = new Statuses('metallb-system')
  for (const list of lists) {
    reportConfiguration(list, { statuses, writer, clock, namespace: 'metallb-system' })
    await writer.flushed()
    wallMs += 1000
  }
  return api.statusWrites.map((write) => write.status)
}

const SUMMARIES: [name: string, problems: Problem[], summary: string][] = [
  ['nothing', [], ''],
  ['is empty for warnings', [problem({ severity: 'warning' })], ''],
  ['names the object and field', [problem({})], 'IPAddressPool a spec.addresses: wrong'],
  ['names only the object if there is no field', [problem({ field: '' })], 'IPAddressPool a: wrong'],
  [
    'names the file and line if there is no object',
    [problem({ object: NOBODY, field: '', file: 'a.yaml', line: 7 })],
    'a.yaml:7: wrong',
  ],
  [
    'names only the file if there is no line',
    [problem({ object: NOBODY, field: '', file: 'a.yaml' })],
    'a.yaml: wrong',
  ],
]
for (const [name, problems, summary] of SUMMARIES) {
  test(`ConfigurationState errorSummary: ${name}`, async () => {
    const [status] = await written(problems)
    assert.equal(status?.['errorSummary'], summary)
    assert.equal(status['result'], summary === '' ? 'Valid' : 'Invalid')
  })
}

test('ConfigurationState lists the first 20 errors and the number of remaining ones', async () => {
  const many = Array.from({ length: 25 }, (_, index) => problem({ message: `wrong ${index}` }))
  const [status] = await written(many)
  const lines = String(status?.['errorSummary']).split('\n')
  assert.equal(lines.length, 21)
  assert.match(lines.at(-1) ?? '', /5 more/)
})

test('ConfigurationState is written only on change, and lastTransitionTime changes only with the condition status', async () => {
  const statuses = await written([problem({})], [problem({})], [problem({ message: 'other' })], [])
  const said = statuses.map((status) => {
    const text = JSON.stringify(status['conditions'])
    return [/"status":"(\w+)"/.exec(text)?.[1], Date.parse(/"lastTransitionTime":"([^"]+)"/.exec(text)?.[1] ?? '')]
  })
  assert.deepEqual(said, [
    ['False', 0],
    ['False', 0],
    ['True', 3000],
  ])
})
