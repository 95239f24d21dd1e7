// SPDX-License-Identifier: Apache-2.0
/** Manages the temporary directory of one test or demo run, named after the owning process. */
import { mkdirSync, readdirSync, rmSync, statSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'

/**
 * Returns the name of everything that a run creates outside its sandbox: `metallb-lab-NAMESPACE-PID`. A PID identifies
 * a process only within its PID namespace, and containers may share /tmp and the cgroups.
 */
export function getRunId(pid = process.pid): string {
  // Base 36 keeps the paths of Unix sockets short.
  return `metallb-lab-${statSync('/proc/self/ns/pid').ino.toString(36)}-${pid}`
}

/** Returns whether `name` starts with the ID of a run that has ended. It is false for other PID namespaces. */
export function belongsToDeadRun(name: string): boolean {
  const [runId, pid] = /^metallb-lab-\w+-(\d+)/.exec(name) ?? []
  return runId === getRunId(Number(pid)) && !isProcessAlive(Number(pid))
}

/** Creates an empty directory for this run, and returns its path. */
export function createRunDirectory(parent = tmpdir()): string {
  removeStaleDirectories(parent)
  const directory = join(parent, getRunId())
  mkdirSync(directory, { mode: 0o700 })
  return directory
}

export function removeRunDirectory(directory: string): void {
  rmSync(directory, { recursive: true, force: true })
}

/** Removes the directories of dead processes, since a run killed with SIGKILL cannot clean up after itself. */
function removeStaleDirectories(parent: string): void {
  for (const name of readdirSync(parent)) {
    if (name !== getRunId() && !belongsToDeadRun(name)) continue

    try {
      removeRunDirectory(join(parent, name))
    } catch {
      // The directory belongs to another user, whose next run removes it.
    }
  }
}

/** Returns whether a process with this PID exists, regardless of its owner. */
function isProcessAlive(pid: number): boolean {
  try {
    process.kill(pid, 0)
    return true
  } catch (error) {
    return error instanceof Error && 'code' in error && error.code === 'EPERM'
  }
}
