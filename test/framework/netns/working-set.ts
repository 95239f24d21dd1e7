// SPDX-License-Identifier: Apache-2.0
import { readFileIfExists } from './read-file-if-exists.ts'

/** The fields of /proc/PID/status (proc(5)) for memory that the kernel charges to the cgroup and cannot drop. */
const CHARGED_FIELDS = ['RssAnon', 'RssShmem', 'VmPTE']

/**
 * Estimates the working set of a container that runs only this process, in MB (10^6 bytes). Returns NaN if the process
 * has exited.
 *
 * Most benchmarks run without a cgroup, so this adds up anonymous memory, shared memory and page tables. The kubelet's
 * `container_memory_working_set_bytes` also includes other kernel memory, and active page cache that the container was the
 * first to read. test/bench/cluster/resource-limits.bench.ts reports both values for the same processes.
 */
export function estimateWorkingSetMb(pid: number | undefined): number {
  return (CHARGED_FIELDS.reduce((sum, field) => sum + readMemoryKib(pid, field), 0) * 1024) / 1e6
}

/** Returns a size in /proc/PID/status, such as `RssAnon`, or NaN if the process has exited. */
export function readMemoryKib(pid: number | undefined, field: string): number {
  const status = readFileIfExists(`/proc/${pid}/status`) ?? ''
  return Number(new RegExp(`^${field}:\\s+(\\d+) kB$`, 'm').exec(status)?.[1])
}
