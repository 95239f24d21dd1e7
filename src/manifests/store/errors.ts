// SPDX-License-Identifier: Apache-2.0
import { getErrorCode, getErrorMessage, OperationalError } from '../../lib/errors.ts'

export type DirectoryErrorDetails =
  | { code: 'noDirectory'; path: string }
  | { code: 'cannotWatch'; path: string }
  | { code: 'cannotWrite'; path: string }
  | { code: 'locked'; path: string; pid: number }

const MESSAGE_BY_ERRNO: Readonly<Record<string, string>> = {
  EACCES: 'permission denied',
  EPERM: 'not permitted',
  EROFS: 'the file system is read-only',
  ENOSPC: 'no space left',
  EDQUOT: 'disk quota exceeded',
  EMFILE: 'too many open files',
  ENFILE: 'too many open files',
  EISDIR: 'it is a directory',
  ENOTDIR: 'it is not a directory',
  ELOOP: 'too many levels of symbolic links',
  EIO: 'input/output error',
  ENOENT: 'it does not exist',
}

/** Returns a human-readable description of a failed file system call. */
export function describeFileError(thrown: unknown): string {
  const code = getErrorCode(thrown)
  return MESSAGE_BY_ERRNO[code] ?? (code === '' ? getErrorMessage(thrown) : code)
}

/** Runs a file system write for `path`, and converts any failure into OperationalError `cannotWrite`. */
export function runFileWriteWrappingErrors(path: string, action: (path: string) => void): void {
  try {
    action(path)
  } catch (thrown) {
    throw new OperationalError<DirectoryErrorDetails>(
      { code: 'cannotWrite', path },
      `cannot write ${path}: ${describeFileError(thrown)}`,
      thrown,
    )
  }
}

/**
 * Creates the error for a failed directory watch. If the inotify limit is reached, the message says so, because the
 * error code ENOSPC would suggest a full disk.
 */
export function createFileWatchError(path: string, cause: unknown): OperationalError<DirectoryErrorDetails> {
  const isLimitReached = ['ENOSPC', 'EMFILE'].includes(getErrorCode(cause))
  const reason = isLimitReached
    ? 'the inotify watch limit is reached; raise fs.inotify.max_user_watches'
    : describeFileError(cause)
  return new OperationalError({ code: 'cannotWatch', path }, `cannot watch ${path} for changes: ${reason}`, cause)
}
