// SPDX-License-Identifier: Apache-2.0
/**
 * Compares the BGP speaker with other implementations on one machine in one run: the time and bytes to send a large
 * table to BIRD, and the updates that four peers receive during Service churn. gobgpd has its table before its session
 * comes up. So does the speaker under test in the first measurement, whereas in the second its session comes up first.
 */
import { join } from 'node:path'
import { runScript } from '../lab/failover-sandbox.ts'
import type { Measured } from './bgp-scene.ts'
import { forExtent } from './extent.ts'
import { type Figure, median } from './figure.ts'

const ROUNDS = forExtent({ test: 3, bench: 3, record: 9 })
const TABLE = 'BGP: 100,000 prefixes with 10 sets of attributes to BIRD'
const CHURN = 'BGP: 1,000 Services created and deleted, 4 peers'

export async function bench(): Promise<readonly Figure[]> {
  const output = await runScript([join(import.meta.dirname, 'bgp-scene.ts'), String(ROUNDS)])
  const { fullMs, bytes, setMs, resets, needless }: Measured = JSON.parse(output)
  const theirs = median(fullMs.gobgp)
  const against = (ms: number): string => `${ms.toFixed(0)} ms against gobgpd's ${theirs.toFixed(0)} ms`
  const [ours, set] = [median(fullMs.ours), median(setMs)]
  return [
    { name: `${TABLE}, against gobgpd`, value: ours / theirs, unit: '', bound: 2, note: against(ours) },
    {
      name: `${TABLE}, against gobgpd, with the session already up`,
      value: set / theirs,
      unit: '',
      bound: 2,
      note: against(set),
    },
    {
      name: `${TABLE}, bytes against another BIRD's`,
      value: bytes.ours / bytes.bird,
      unit: '',
      bound: 1.2,
      note: `${bytes.ours} bytes against ${bytes.bird}; gobgpd's ${bytes.gobgp}`,
    },
    { name: `${CHURN}: sessions that ended`, value: resets, unit: '', bound: 0 },
    { name: `${CHURN}: redundant prefixes sent`, value: needless, unit: '', bound: 0 },
  ]
}
