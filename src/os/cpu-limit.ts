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
  const readV2 = (group: string) => read(join(CGROUP_ROOT, group, 'cpu.max')).split(' ')
  const readV1 = (group: string) =>
    ['cpu.cfs_quota_us', 'cpu.cfs_period_us'].map((file) => read(join(CGROUP_ROOT, 'cpu', group, file)))
  const limits = read('/proc/self/cgroup')
    .split('\n')
    .flatMap((line) => {
      const [, controllers, path = ''] = /^\d+:([^:]*):(.*)$/.exec(line) ?? []
      if (controllers === '') return listAncestors(path).map(readV2)
      return controllers?.split(',').includes('cpu') ? listAncestors(path).map(readV1) : []
    })
    .map(([quotaUs, periodUs]) => Math.round((1000 * Number(quotaUs)) / Number(periodUs)))
    .filter((millicores) => millicores > 0) // Without a limit, the quota is `max` or -1.
  return limits.length === 0 ? null : Math.min(...limits)
}

/**
 * Returns a cgroup path and all its ancestors. This includes the root, where a container runtime mounts the container's
 * cgroup.
 */
function listAncestors(path: string): readonly string[] {
  const names = path.split('/')
  return names.map((_, index) => names.slice(0, index + 1).join('/'))
}
