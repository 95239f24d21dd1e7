// SPDX-License-Identifier: Apache-2.0
import { readFileSync } from 'node:fs'

/** Length of the clock tick in which the kernel counts CPU time in /proc/PID/stat. */
const TICK_MS = 10

/** Returns the CPU time in milliseconds that all threads of a process have used so far. */
export function readProcessCpuMs(pid: number): number {
  const fields = readFileSync(`/proc/${pid}/stat`, 'utf8').split(') ')[1]?.split(' ') ?? []
  return TICK_MS * (Number(fields[11]) + Number(fields[12]))
}
