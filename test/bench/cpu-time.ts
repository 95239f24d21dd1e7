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

/** Returns the combined CPU time of this process and the single-threaded process `pid`, in milliseconds. */
export function readCombinedCpuMs(pid: number | undefined): number {
  const { user, system } = process.cpuUsage()
  return (user + system) / 1000 + Number(readFileSync(`/proc/${pid}/schedstat`, 'utf8').split(' ')[0]) / 1e6
}
