// SPDX-License-Identifier: Apache-2.0
import { readdirSync, readFileSync } from 'node:fs'

/**
 * Returns the CPU time in milliseconds that all threads of a process have used so far, at the precision of the
 * scheduler's statistics.
 */
export function processorMs(pid: number): number {
  const ofThread = (id: string) => Number(readFileSync(`/proc/${pid}/task/${id}/schedstat`, 'utf8').split(' ')[0])
  return readdirSync(`/proc/${pid}/task`).reduce((sum, id) => sum + ofThread(id), 0) / 1e6
}
