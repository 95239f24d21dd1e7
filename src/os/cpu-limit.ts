// SPDX-License-Identifier: Apache-2.0
/** Reads the CPU limit of this process from its cgroups (cgroups(7), CFS bandwidth control), version 1 or 2. */
import { join } from 'node:path'
import { readOrEmpty } from './procfs.ts'

const CGROUP_ROOT = '/sys/fs/cgroup'

/**
 * Returns the lowest CPU limit of the process's cgroup and its ancestors in millicores, as in `resources.limits.cpu`.
 * Returns null if there is no limit, or if the cgroup file system is not mounted. `read` returns '' for a missing file.
 */
export function readCpuLimitMillicores(read: (path: string) => string = readOrEmpty): number | null {
  const limits: number[] = []
  for (const line of read('/proc/self/cgroup').split('\n')) {
    // A line has the form `ID:CONTROLLERS:PATH`. The list of controllers is empty for cgroup v2.
    const [, controllers, path = ''] = /^\d+:([^:]*):(.*)$/.exec(line) ?? []
    const isV2 = controllers === ''
    if (!isV2 && !controllers?.split(',').includes('cpu')) continue

    for (const group of listAncestors(path)) {
      const [quotaUs, periodUs] = isV2 ? readV2Bandwidth(read, group) : readV1Bandwidth(read, group)
      const millicores = Math.round((1000 * Number(quotaUs)) / Number(periodUs))
      // Without a limit, the quota is `max` or -1.
      if (millicores > 0) limits.push(millicores)
    }
  }

  return limits.length === 0 ? null : Math.min(...limits)
}

/** Returns the CPU quota and period of a version 2 cgroup, as text in microseconds. */
function readV2Bandwidth(read: (path: string) => string, group: string): readonly string[] {
  return read(join(CGROUP_ROOT, group, 'cpu.max')).split(' ')
}

/** Returns the CPU quota and period of a version 1 cgroup, as text in microseconds. */
function readV1Bandwidth(read: (path: string) => string, group: string): readonly string[] {
  const directory = join(CGROUP_ROOT, 'cpu', group)
  return [read(join(directory, 'cpu.cfs_quota_us')), read(join(directory, 'cpu.cfs_period_us'))]
}

/**
 * Returns a cgroup path and all its ancestors. This includes the root, where a container runtime mounts the container's
 * cgroup.
 */
function listAncestors(path: string): readonly string[] {
  const names = path.split('/')
  return names.map((_, index) => names.slice(0, index + 1).join('/'))
}
