// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createLog } from '../../lib/log.ts'
import { BgpSessionLogger } from './session-log.ts'

test('BgpSessionLogger logs a session that comes up and goes down', () => {
  const lines: unknown[] = []
  const logger = new BgpSessionLogger(createLog('info', (line) => lines.push(JSON.parse(line))))

  logger.logEvent({ type: 'up', peer: 'tor', local: null }, '192.0.2.1:179')
  logger.logEvent({ type: 'down', peer: 'tor', reason: 'the hold time is over' }, '192.0.2.1:179')

  assert.partialDeepStrictEqual(lines, [
    { msg: 'session up', event: 'sessionUp' },
    { msg: 'session down: the hold time is over', event: 'sessionDown' },
  ])
})
