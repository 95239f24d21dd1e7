// SPDX-License-Identifier: Apache-2.0
import { readFileSync } from 'node:fs'

/** Reads a file that another process may delete at any time. Returns undefined if it does not exist. */
export function readFileIfExists(file: string): string | undefined {
  try {
    return readFileSync(file, 'utf8')
  } catch (error) {
    if (error instanceof Error && 'code' in error && NOT_FOUND_CODES.has(String(error.code))) return undefined
    throw error
  }
}

/** ESRCH occurs if a process exits while its file under /proc is being read. */
const NOT_FOUND_CODES = new Set(['ENOENT', 'ESRCH'])
