// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { MemoryApiServer } from '../../../test/framework/fake/memory-api-server.ts'
import { ConfigObjectStatusCache } from '../../cluster-state/config-object-status-cache.ts'
import { StatusWriteQueue } from '../../daemon/status-write-queue.ts'
import { systemClock } from '../../lib/clock.ts'
import type { Problem } from '../../lib/config-problem.ts'
import { createLog } from '../../lib/log.ts'
import { writeConfigurationState } from './configuration-state-writer.ts'

const A = { kind: 'IPAddressPool', namespace: 'metallb-system', name: 'a' }
const NO_OBJECT = { kind: '', namespace: '', name: '' }
const buildProblem = (fields: Partial<Problem>): Problem => ({
  severity: 'error',
  object: A,
  field: 'spec.addresses',
  code: 'noAddresses',
  message: 'wrong',
  transient: false,
  ...fields,
})

async function collectWrites(...lists: Problem[][]) {
  const api = new MemoryApiServer()
  const log = createLog('none', () => {})
  const writer = new StatusWriteQueue(api.createClient(), log, systemClock)
  let wallMs = 0
  const clock = { ...systemClock, wallMs: () => wallMs }
  const statuses = new ConfigObjectStatusCache('metallb-system')
  for (const list of lists) {
    writeConfigurationState(list, [], { statuses, writer, clock, namespace: 'metallb-system' })
    await writer.waitForFlush()
    wallMs += 1000
  }
  return api.statusWrites.map((write) => write.status)
}

const SUMMARIES: Readonly<{ name: string; problems: Problem[]; summary: string }>[] = [
  { name: 'no problems', problems: [], summary: '' },
  { name: 'is empty for warnings', problems: [buildProblem({ severity: 'warning' })], summary: '' },
  {
    name: 'names the object and field',
    problems: [buildProblem({})],
    summary: 'IPAddressPool a spec.addresses: wrong',
  },
  {
    name: 'names only the object if there is no field',
    problems: [buildProblem({ field: '' })],
    summary: 'IPAddressPool a: wrong',
  },
  {
    name: 'names the file and line if there is no object',
    problems: [buildProblem({ object: NO_OBJECT, field: '', file: 'a.yaml', line: 7 })],
    summary: 'a.yaml:7: wrong',
  },
  {
    name: 'names only the file if there is no line',
    problems: [buildProblem({ object: NO_OBJECT, field: '', file: 'a.yaml' })],
    summary: 'a.yaml: wrong',
  },
]
for (const { name, problems, summary } of SUMMARIES) {
  test(`the errorSummary of a ConfigurationState summarizes the configuration errors: ${name}`, async () => {
    const [status] = await collectWrites(problems)
    assert.equal(status?.['errorSummary'], summary)
    assert.equal(status['result'], summary === '' ? 'Valid' : 'Invalid')
  })
}

test('ConfigurationState lists the first 20 errors and the number of remaining ones', async () => {
  const many = Array.from({ length: 25 }, (_, index) => buildProblem({ message: `wrong ${index}` }))
  const [status] = await collectWrites(many)
  const lines = String(status?.['errorSummary']).split('\n')
  assert.equal(lines.length, 21)
  assert.match(lines.at(-1) ?? '', /5 more/)
})

test('ConfigurationState is written only on change, and lastTransitionTime changes only with the condition status', async () => {
  const statuses = await collectWrites([buildProblem({})], [buildProblem({})], [buildProblem({ message: 'other' })], [])
  const transitions = statuses.map((status) => {
    const text = JSON.stringify(status['conditions'])
    return [/"status":"(\w+)"/.exec(text)?.[1], Date.parse(/"lastTransitionTime":"([^"]+)"/.exec(text)?.[1] ?? '')]
  })
  assert.deepEqual(transitions, [
    ['False', 0],
    ['False', 0],
    ['True', 3000],
  ])
})
