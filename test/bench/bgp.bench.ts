// SPDX-License-Identifier: Apache-2.0
/**
 * Compares the BGP speaker with other implementations on one machine in one run: the time and bytes to send a large
 * table to BIRD, and the updates that four peers receive during Service churn. gobgpd has its table before its session
 * comes up. So does the speaker under test in the first measurement, whereas in the second its session comes up first.
 */
import { join } from 'node:path'
import { runScriptInSandbox } from '../framework/netns/run-script-in-sandbox.ts'
import { selectByScale } from './bench-scale.ts'
import type { BgpBenchResult } from './bgp-worker.ts'
import { type Measurement, median } from './measurement.ts'

const ROUNDS = selectByScale({ test: 3, bench: 3, record: 9 })
const TABLE = 'BGP: 100,000 prefixes with 10 sets of attributes to BIRD'
const CHURN = 'BGP: 1,000 Services created and deleted, 4 peers'

export async function bench(): Promise<readonly Measurement[]> {
  const output = await runScriptInSandbox([join(import.meta.dirname, 'bgp-worker.ts'), String(ROUNDS)])
  const { fullMs, bytes, setMs, resets, redundantPrefixes }: BgpBenchResult = JSON.parse(output)
  const gobgpMs = median(fullMs.gobgp)
  const formatVersusGobgp = (ms: number): string => `${ms.toFixed(0)} ms against gobgpd's ${gobgpMs.toFixed(0)} ms`
  const [speakerMs, set] = [median(fullMs.ours), median(setMs)]
  return [
    {
      name: `${TABLE}, against gobgpd`,
      value: speakerMs / gobgpMs,
      unit: '',
      threshold: 2,
      note: formatVersusGobgp(speakerMs),
    },
    {
      name: `${TABLE}, against gobgpd, with the session already up`,
      value: set / gobgpMs,
      unit: '',
      threshold: 2,
      note: formatVersusGobgp(set),
    },
    {
      name: `${TABLE}, bytes against another BIRD's`,
      value: bytes.ours / bytes.bird,
      unit: '',
      threshold: 1.2,
      note: `${bytes.ours} bytes against ${bytes.bird}; gobgpd's ${bytes.gobgp}`,
    },
    { name: `${CHURN}: sessions that ended`, value: resets, unit: '', threshold: 0 },
    { name: `${CHURN}: redundant prefixes sent`, value: redundantPrefixes, unit: '', threshold: 0 },
  ]
}
