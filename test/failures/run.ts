// SPDX-License-Identifier: Apache-2.0
import { join } from 'node:path'
import { runScript } from '../lab/failover-sandbox.ts'
import { buildTool } from '../lab/wire-namespace.ts'
import type { Measured } from './page.ts'
import type { Played } from './play.ts'

export const PAGE = join(import.meta.dirname, '../../docs/dev/failures-measured.md')

/**
 * Runs the failure scenarios in a sandbox and returns their measurements. `apiOutageSeconds` is the duration of the API
 * server outage, and `filters` select scenarios by title (default: all). Throws if a scenario fails.
 */
export async function measured(awayS: number, words: readonly string[] = []): Promise<readonly Measured[]> {
  buildTool('test/bench/arp-prober.c') // This also builds the native addon.
  process.env['FAILURES_AWAY_SECONDS'] = String(awayS)
  const output = await runScript([join(import.meta.dirname, 'play.ts'), ...words], (awayS + 400) * 1000)
  const played: readonly Played[] = JSON.parse(output)
  return played.map((one) => {
    if ('failure' in one) throw new Error(`${one.title}: ${one.failure}`)
    return one
  })
}
