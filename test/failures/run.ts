// SPDX-License-Identifier: Apache-2.0
import { join } from 'node:path'
import { runScript } from '../lab/failover-sandbox.ts'
import { buildTool } from '../lab/wire-namespace.ts'
import type { Measured } from './page.ts'
import type { Played } from './play.ts'

export const PAGE = join(import.meta.dirname, '../../docs/dev/failures-measured.md')

/**
 * Plays the scenarios with the API server away for so many seconds in one of them. Throws where a story goes otherwise
 * than it should. `words` pick scenarios by their titles; without any it is all of them.
 */
export async function measured(awayS: number, words: readonly string[] = []): Promise<readonly Measured[]> {
  buildTool('test/bench/arp-prober.c') // and with it the native part
  process.env['FAILURES_AWAY_SECONDS'] = String(awayS)
  const output = await runScript([join(import.meta.dirname, 'play.ts'), ...words], (awayS + 400) * 1000)
  const played: readonly Played[] = JSON.parse(output)
  return played.map((one) => {
    if ('failure' in one) throw new Error(`${one.title}: ${one.failure}`)
    return one
  })
}
