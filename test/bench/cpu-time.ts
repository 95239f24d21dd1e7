// SPDX-License-Identifier: Apache-2.0
import { readdirSync, readFileSync } from 'node:fs'

/**
 * Returns the CPU time in milliseconds that all threads of a process have used so far, at the precision of the
 * scheduler's statistics.
 */
export function readSchedulerCpuMs(pid: number): number {
  const readThreadNs = (id: string) => Number(readFileSync(`/proc/${pid}/task/${id}/schedstat`, 'utf8').split(' ')[0])
  return readdirSync(`/proc/${pid}/task`).reduce((sum, id) => sum + readThreadNs(id), 0) / 1e6
}
