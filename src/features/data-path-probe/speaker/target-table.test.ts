// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { DataPathTargetTable } from './target-table.ts'
import type { DataPathAttemptOutcome } from './transport.ts'

const PATH = { address: '192.0.2.1', node: 'a', protocol: 'layer2', nextHop: '192.0.2.1', revision: 0 } as const
const SILENT = 'noReplyWithEbpf'

/** Records the outcomes of the probes of a new target, one in each second, and returns the target. */
function probe(outcomes: readonly DataPathAttemptOutcome[]) {
  const table = new DataPathTargetTable(() => {})
  table.set('shop/web', [{ ...PATH, port: 80, outcome: 'pending' }], true)
  const target = table.get('shop/web')[0] ?? assert.fail('the table has no target')

  for (const [second, outcome] of outcomes.entries()) {
    table.record(target, outcome, { monotonicMs: 1000 * second, wallMs: 1000 * second })
  }
  return { table, target }
}

for (const { outcomes, expected, state } of [
  { outcomes: [SILENT, SILENT, SILENT, SILENT], expected: 'pending', state: 'retrying' },
  { outcomes: [SILENT, SILENT, SILENT, SILENT, SILENT], expected: SILENT, state: 'settled' },
  { outcomes: ['ok', SILENT, SILENT, 'ok', SILENT], expected: 'ok', state: 'retrying' },
  { outcomes: ['ok', SILENT, SILENT, SILENT, SILENT], expected: SILENT, state: 'settled' },
] as const) {
  test(`DataPathTargetTable reports ${expected} after the probes ${outcomes.join(', ')}`, () => {
    const { table, target } = probe(outcomes)

    assert.deepEqual([target.outcome, table.getState(target)], [expected, state])
  })
}
