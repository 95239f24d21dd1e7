// SPDX-License-Identifier: Apache-2.0
/**
 * Manages a daemon's run directory, which holds its admin socket and the files that survive a restart, and checks
 * whether it is usable.
 */
import { accessSync, constants, existsSync, mkdirSync, type Stats, statSync } from 'node:fs'
import { getErrorMessage } from '../lib/errors.ts'

export type RunDirectory =
  | Readonly<{ usable: true; path: string }>
  /** `reason` is a human-readable message. */
  | Readonly<{ usable: false; path: string; reason: string }>

/** The run directory of a daemon that keeps no files and has no admin socket. */
export const NO_RUN_DIRECTORY: RunDirectory = { usable: false, path: '', reason: 'this daemon has none' }

/**
 * Creates the --run-dir directory with mode 0700 if necessary, and checks that it is usable. It is unusable on a
 * read-only file system. A directory that other users can write to, such as a Pod's emptyDir, is accepted. A directory
 * that another user owns is not, because that user could replace anything in it.
 */
export function prepareRunDirectory(path: string): RunDirectory {
  try {
    // The mkdir is not recursive: a missing parent (/run) is an error, and the recursive mkdir of Node.js never returns
    // for a path in /proc.
    if (!existsSync(path)) mkdirSync(path, { mode: 0o700 })
    accessSync(path, constants.W_OK | constants.X_OK)

    const ownerProblem = checkFileOwner(statSync(path))
    if (ownerProblem !== null) return { usable: false, path, reason: `${path} ${ownerProblem}` }
    return { usable: true, path }
  } catch (error) {
    return { usable: false, path, reason: `${path} cannot be written (${getErrorMessage(error)})` }
  }
}

const WRITABLE_BY_OTHERS = 0o022

/**
 * Checks that an opened file is safe to read and write. Returns the reason as a predicate such as "is not a regular
 * file", or null if it is safe. Other users who can write to the directory could plant links, pipes or their own files
 * there.
 */
export function checkFileSafety(stats: Stats): string | null {
  if (!stats.isFile()) return 'is not a regular file'
  if (stats.nlink > 1) return 'has more than one hard link'
  if ((stats.mode & WRITABLE_BY_OTHERS) !== 0) return 'can be written by other users'
  return checkFileOwner(stats)
}

/** Flags for open(2) that prevent following a symbolic link and blocking on a named pipe. */
export const NOFOLLOW_NONBLOCK_OPEN_FLAGS = constants.O_NOFOLLOW | constants.O_NONBLOCK

function checkFileOwner({ uid }: Stats): string | null {
  return uid === 0 || uid === process.geteuid?.() ? null : `belongs to another user (uid ${uid})`
}
