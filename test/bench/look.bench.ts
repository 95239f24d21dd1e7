// SPDX-License-Identifier: Apache-2.0
/** What the second look costs a speaker that repeats its questions as fast as it may, on a real link. */
import { execFile } from 'node:child_process'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { inNamespace } from '../lab/wire-namespace.ts'
import type { Figure } from './figure.ts'
import type { LookCost } from './look-scene.ts'

export async function bench(): Promise<Figure[]> {
  const [program, args] = inNamespace([process.execPath, join(import.meta.dirname, 'look-scene.ts')])
  const { stdout } = await promisify(execFile)(program, args, { timeout: 180_000 })
  const { shareOfCore, controlShareOfCore, perSecond }: LookCost = JSON.parse(stdout)
  const note = `${perSecond.toFixed(1)} questions a second, the share of one of three speakers`
  return [
    {
      name: 'second look: a round over 2,000 addresses',
      value: 100 * shareOfCore,
      unit: '% of a core',
      bound: 0.1,
      note,
    },
    {
      name: 'second look: the same, against a timer that only sends a prepared request',
      value: shareOfCore / controlShareOfCore,
      unit: '',
      bound: null,
      note: `the timer takes ${(100 * controlShareOfCore).toFixed(3)} % of a core`,
    },
  ]
}
