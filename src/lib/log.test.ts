// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createLog, type Log } from './log.ts'
import type { LogLevel } from './log-levels.ts'

function captureLines(level: LogLevel, use: (log: Log) => void): string[] {
  const lines: string[] = []
  use(createLog(level, (line) => lines.push(line)))
  return lines
}

test('createLog writes ts, level and msg before the fields, and no other keys', (context) => {
  context.mock.timers.enable({ apis: ['Date'], now: Date.UTC(2026, 0, 31, 12) })
  const fields = { service: 'default/web', pool: null, socket: undefined, details: { ips: ['192.0.2.1'] } }
  assert.deepEqual(
    captureLines('info', (log) => log.warn('no address', fields)),
    [
      '{"ts":"2026-01-31T12:00:00.000Z","level":"warn","msg":"no address",' +
        '"service":"default/web","pool":null,"details":{"ips":["192.0.2.1"]}}\n',
    ],
  )
})

const LEVEL_CASES: readonly Readonly<{ level: LogLevel; expected: readonly string[] }>[] = [
  { level: 'all', expected: ['debug', 'info', 'warn', 'error'] },
  { level: 'debug', expected: ['debug', 'info', 'warn', 'error'] },
  { level: 'info', expected: ['info', 'warn', 'error'] },
  { level: 'warn', expected: ['warn', 'error'] },
  { level: 'error', expected: ['error'] },
  { level: 'none', expected: [] },
]
for (const { level, expected } of LEVEL_CASES) {
  test(`createLog at level ${level} writes ${expected.join(', ') || 'nothing'}`, () => {
    const lines = captureLines(level, (log) => {
      assert.equal(log.debug !== undefined, expected.includes('debug'))
      for (const write of [log.debug, log.info, log.warn, log.error]) write?.('message')
    })
    assert.deepEqual(
      lines.map((line) => JSON.parse(line).level),
      expected,
    )
  })
}

test('createLog keeps an untrusted message on one line and does not treat it as a format string', () => {
  const message = '100%% %s %o "quoted" \\ \n{"level":"error"}'
  const [line = '', ...others] = captureLines('info', (log) => log.info(message, { error: message }))
  assert.deepEqual([others, line.indexOf('\n')], [[], line.length - 1])
  const { level, msg, error } = JSON.parse(line)
  assert.deepEqual({ level, msg, error }, { level: 'info', msg: message, error: message })
})
