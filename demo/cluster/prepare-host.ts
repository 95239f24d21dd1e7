// SPDX-License-Identifier: Apache-2.0
import { removeCgroups, removeCgroupsAfterExit } from '../../test/framework/cluster/host-isolation.ts'
import { getRunId } from '../../test/framework/netns/run-directory.ts'

/**
 * Checks for root and arranges cgroup cleanup. Cgroups outlive the sandbox, so those of killed runs are removed too.
 */
export function prepareHost(): string | undefined {
  if (process.getuid?.() !== 0) {
    return 'This demo requires root, because kubelets need to create cgroups and mounts.'
  }

  removeCgroups()
  process.on('exit', () => removeCgroups(getRunId()))
  removeCgroupsAfterExit(getRunId()) // SIGKILL skips the handler above.
  return undefined
}
