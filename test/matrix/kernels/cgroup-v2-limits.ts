// SPDX-License-Identifier: Apache-2.0
/** Creates a cgroup with limits, as a benchmark does. It prints the cgroup's CPU limit, and runs until it is killed. */
import { ResourceCgroup } from '../../framework/apiserver/cgroup-limits.ts'
import { run } from '../../framework/netns/run-command.ts'

const PRINT_OWN_LIMIT = 'cat "/sys/fs/cgroup$(cut -d : -f 3 /proc/self/cgroup)/cpu.max"'

const { wrapperCommand } = new ResourceCgroup({ cores: 0.5, memoryBytes: 2 ** 26 })
process.stdout.write(`cpu.max: ${await run([...wrapperCommand, 'sh', '-c', PRINT_OWN_LIMIT])}`)

setInterval(() => {}, 60_000)
