// SPDX-License-Identifier: Apache-2.0
/** Manages the temporary directory of one test or demo run, named after the PID of the owning process. */
import { mkdirSync, readdirSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'

/** Name prefix of everything that a run creates outside its sandbox. The PID follows it. */
export const RUN_DIRECTORY_PREFIX = 'metallb-lab-'

/**
 * Creates the directory for this run. Its name contains the PID, so that later runs can detect whether the owner is
 * still alive.
 */
export function createRunDirectory(parent = tmpdir()): string {
  removeStaleDirectories(parent)
  const directory = join(parent, `${RUN_DIRECTORY_PREFIX}${process.pid}`)
  mkdirSync(directory, { mode: 0o700 })
  return directory
}

export function removeRunDirectory(directory: string): void {
  rmSync(directory, { recursive: true, force: true })
}

/** Removes the directories of dead processes, since a run killed with SIGKILL cannot clean up after itself. */
function removeStaleDirectories(parent: string): void {
  for (const name of readdirSync(parent)) {
    const pid = name.startsWith(RUN_DIRECTORY_PREFIX) ? Number(name.slice(RUN_DIRECTORY_PREFIX.length)) : Number.NaN
    if (!Number.isInteger(pid) || (pid !== process.pid && isProcessAlive(pid))) continue
    try {
      removeRunDirectory(join(parent, name))
    } catch {
      // The directory belongs to another user, whose next run removes it.
    }
  }
}

/** Returns whether a process with this PID exists, regardless of its owner. */
export function isProcessAlive(pid: number): boolean {
  try {
    process.kill(pid, 0)
    return true
  } catch (error) {
    return error instanceof Error && 'code' in error && error.code === 'EPERM'
  }
}
