// SPDX-License-Identifier: Apache-2.0
/** Applies Pod-like CPU and memory limits to a process with cgroup v1 or v2, as a kubelet would. */
import { readFileSync, writeFileSync } from 'node:fs'
import { basename, join } from 'node:path'
import { createCgroup, hasCgroupV2, removeCgroupsAfterExit } from '../cluster/host-isolation.ts'
import { readFileIfExists } from '../netns/read-file-if-exists.ts'
import { getRunId } from '../netns/run-directory.ts'
import { getSandboxDirectory } from '../netns/sandbox.ts'

const ROOT = '/sys/fs/cgroup'
const PERIOD_US = 100_000
let cgroupCount = 0

export type ResourceLimits = Readonly<{
  /** CPU limit in cores, so 0.2 is 20 % of one core. */
  cores: number
  memoryBytes: number
}>

export class ResourceCgroup {
  /** Command prefix that runs a command inside the cgroups. */
  readonly wrapperCommand: readonly string[]
  readonly #memory: string

  /**
   * Creates the cgroups, which are removed after the sandbox ends, or without one after this process exits. Requires
   * root; errors from the kernel are thrown.
   */
  constructor({ cores, memoryBytes }: ResourceLimits) {
    // PIDs are not unique across sandboxes, so a sandbox's cgroups are named after its directory. The sandbox's
    // launcher removes the cgroups by that name.
    const sandbox = getSandboxDirectory()
    const runId = basename(sandbox ?? getRunId())
    if (sandbox === undefined && cgroupCount === 0) removeCgroupsAfterExit(runId)

    cgroupCount++
    const path = createCgroup(runId, `limits-${cgroupCount}`)

    // cgroup v2 has one hierarchy for all controllers, and v1 has one for each controller.
    const unified = hasCgroupV2()
    const cpu = unified ? join(ROOT, path) : join(ROOT, 'cpu', path)
    const memory = unified ? join(ROOT, path) : join(ROOT, 'memory', path)
    const groups = [...new Set([cpu, memory])]

    const quotaUs = Math.round(cores * PERIOD_US)
    if (unified) {
      writeFileSync(join(cpu, 'cpu.max'), `${quotaUs} ${PERIOD_US}`)
      writeFileSync(join(memory, 'memory.max'), String(memoryBytes))
      writeFileSync(join(memory, 'memory.swap.max'), '0')
    } else {
      writeFileSync(join(cpu, 'cpu.cfs_period_us'), String(PERIOD_US))
      writeFileSync(join(cpu, 'cpu.cfs_quota_us'), String(quotaUs))
      writeFileSync(join(memory, 'memory.limit_in_bytes'), String(memoryBytes))
    }

    const enter = groups.map((group) => `echo $$ > ${group}/cgroup.procs`).join(' && ')
    this.wrapperCommand = ['sh', '-c', `${enter} && exec "$@"`, 'quota']
    this.#memory = memory
  }

  /** Returns the working set of the cgroup in MB (10^6 bytes). */
  readWorkingSetMb(): number {
    return readCgroupWorkingSetMb(this.#memory)
  }

  /** Returns the number of OOM kills in the cgroup. */
  countOomKills(): number {
    const text =
      readFileIfExists(join(this.#memory, 'memory.oom_control')) ??
      readFileSync(join(this.#memory, 'memory.events'), 'utf8')
    return Number(/^oom_kill (\d+)$/m.exec(text)?.[1])
  }
}

/**
 * Returns the working set of a memory cgroup and its descendants in MB (10^6 bytes), as the kubelet computes it: usage
 * minus inactive page cache.
 */
export function readCgroupWorkingSetMb(directory: string): number {
  const usage =
    readFileIfExists(join(directory, 'memory.usage_in_bytes')) ?? readFileIfExists(join(directory, 'memory.current'))
  return Number(usage ?? Number.NaN) / 1e6 - readCgroupMemoryStatMb(directory, 'inactive_file')
}

/** Returns a field of memory.stat for a cgroup and its descendants, in MB (10^6 bytes). */
export function readCgroupMemoryStatMb(directory: string, field: string): number {
  const stat = readFileSync(join(directory, 'memory.stat'), 'utf8')
  const find = (name: string) => new RegExp(`^${name} (\\d+)$`, 'm').exec(stat)?.[1]
  // In cgroup v1, only the `total_` fields include the descendants.
  return Number(find(`total_${field}`) ?? find(field)) / 1e6
}
