// SPDX-License-Identifier: Apache-2.0
import { errnoOf, Fault, reasonOf } from '../lib/fault.ts'

export type DirectoryFault =
  | { code: 'noDirectory'; path: string }
  | { code: 'cannotWatch'; path: string }
  | { code: 'cannotWrite'; path: string }
  | { code: 'locked'; path: string; pid: number }

const WORDS: Readonly<Record<string, string>> = {
  EACCES: 'permission denied',
  EPERM: 'not permitted',
  EROFS: 'the file system is read-only',
  ENOSPC: 'no space left',
  EDQUOT: 'the disk quota is used up',
  EMFILE: 'too many open files',
  ENFILE: 'too many open files',
  EISDIR: 'it is a directory',
  ENOTDIR: 'it is not a directory',
  ELOOP: 'it is a loop of links',
  EIO: 'the disk failed to read or write',
  ENOENT: 'it does not exist',
}

/** Returns a human-readable description of a failed file system call. */
export function whyOf(thrown: unknown): string {
  const code = errnoOf(thrown)
  return WORDS[code] ?? (code === '' ? reasonOf(thrown) : code)
}

/** Runs a file system write for `path`, and converts any failure into OperationalError `cannotWrite`. */
export function attemptWrite(path: string, action: (path: string) => void): void {
  try {
    action(path)
  } catch (thrown) {
    throw new Fault<DirectoryFault>({ code: 'cannotWrite', path }, `cannot write ${path}: ${whyOf(thrown)}`, thrown)
  }
}

/**
 * Creates the error for a failed directory watch. It names the inotify limit, because inotify reports it as ENOSPC,
 * which suggests a full disk.
 */
export function cannotWatch(path: string, cause: unknown): Fault<DirectoryFault> {
  const limit = ['ENOSPC', 'EMFILE'].includes(errnoOf(cause))
  const why = limit ? 'the limit of watches is reached; raise fs.inotify.max_user_watches' : whyOf(cause)
  return new Fault({ code: 'cannotWatch', path }, `cannot watch ${path} for changes: ${why}`, cause)
}
