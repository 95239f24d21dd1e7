// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { computeLongestOutageMs, type TcpProbeAttempt } from './tcp-probe.ts'

/** Builds connection attempts 10 ms apart from a string in which `+` is accepted and `-` is lost. */
const parseAttempts = (signs: string): TcpProbeAttempt[] =>
  signs.split('').map((sign, at) => ({ atMs: at * 10, isAccepted: sign === '+' }))
const GAPS: Readonly<{ attempts: string; gapMs: number }>[] = [
  { attempts: '', gapMs: 0 },
  { attempts: '++++', gapMs: 0 },
  { attempts: '+-+', gapMs: 20 },
  { attempts: '+-++---+', gapMs: 40 },
  { attempts: '--+', gapMs: 20 },
  { attempts: '++--', gapMs: 20 },
  { attempts: '----', gapMs: 30 },
]
for (const { attempts, gapMs } of GAPS) {
  test(`computeLongestOutageMs for the attempts "${attempts}" is ${gapMs} ms`, () =>
    assert.equal(computeLongestOutageMs(parseAttempts(attempts)), gapMs))
}
