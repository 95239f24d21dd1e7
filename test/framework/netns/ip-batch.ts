// SPDX-License-Identifier: Apache-2.0
/** Runs several commands of iproute2's `ip` in one process, which stops at the first that fails. */
import { execFileSync } from 'node:child_process'
import { run } from './run-command.ts'

/** Runs the commands in the network namespace `host`, and returns their output. */
export function runIpBatch(host: string, commands: readonly string[]): Promise<string> {
  return run(['ip', '-n', host, '-batch', '-'], commands.join('\n'))
}

/** Runs the commands in this process's network namespace, and blocks meanwhile. `flags` are those of `ip`, such as -6. */
export function runLocalIpBatch(commands: readonly string[], ...flags: readonly string[]): void {
  execFileSync('ip', [...flags, '-batch', '-'], { input: commands.join('\n') })
}
