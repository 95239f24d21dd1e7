// SPDX-License-Identifier: Apache-2.0
/** Reads the files, directories and pipes named by PATH arguments. */
import { createReadStream, type Stats, statSync } from 'node:fs'
import { Fault } from '../../lib/fault.ts'
import { whyOf } from '../../manifests/faults.ts'
import { comparePaths, MAX_FILE_BYTES, manifestsBelow, readFile } from '../../manifests/files.ts'
import type { FileBytes } from '../../manifests/read.ts'

export type PathFault = { code: 'unreadablePath'; path: string }

/** Callback that receives the error for each unreadable file inside a directory. */
type Report = (fault: Fault<PathFault>) => void

/**
 * Yields the contents of the file that a PATH argument names, or of each manifest under a directory. Throws an
 * OperationalError with code `unreadablePath` if the argument itself cannot be read, because the result would be wrong
 * without it. Unreadable files inside a directory are passed to `onError` and skipped.
 */
export async function* openPath(path: string, report: Report): AsyncGenerator<FileBytes> {
  const stat = path === '-' ? null : statOf(path)
  if (stat?.isDirectory()) {
    for (const file of listed(path, report)) {
      const bytes = bytesOf(file)
      if (bytes instanceof Fault) report(bytes)
      else yield { file, bytes }
    }
  } else if (stat?.isFile()) {
    const bytes = bytesOf(path)
    if (bytes instanceof Fault) throw bytes
    yield { file: path, bytes }
  }
  // The path is stdin or a pipe, as in `metallb check <(helm template …)`.
  else yield { file: path, bytes: await collect(path, stat ? createReadStream(path) : process.stdin) }
}

function statOf(path: string): Stats {
  try {
    return statSync(path)
  } catch (thrown) {
    throw unreadable(path, whyOf(thrown), thrown)
  }
}

function listed(dir: string, report: Report): readonly string[] {
  const fail = (path: string, thrown: unknown): void => report(unreadable(path, whyOf(thrown), thrown))
  try {
    return [...manifestsBelow(dir, { fail })].toSorted(comparePaths)
  } catch (thrown) {
    throw unreadable(dir, whyOf(thrown), thrown)
  }
}

function bytesOf(path: string): Uint8Array | Fault<PathFault> {
  const reading = readFile(path)
  if (reading.type === 'read') return reading.bytes
  return reading.type === 'refused'
    ? new Fault<PathFault>({ code: 'unreadablePath', path }, reading.message)
    : unreadable(path, 'it is gone')
}

async function collect(path: string, stream: AsyncIterable<unknown>): Promise<Uint8Array> {
  const chunks: Uint8Array[] = []
  let length = 0
  try {
    for await (const chunk of stream) {
      const bytes = chunk instanceof Uint8Array ? chunk : Buffer.from(String(chunk))
      chunks.push(bytes)
      length += bytes.length
      if (length > MAX_FILE_BYTES) break
    }
  } catch (thrown) {
    throw unreadable(path, whyOf(thrown), thrown)
  }
  if (length > MAX_FILE_BYTES) throw unreadable(path, `it has more than ${MAX_FILE_BYTES} bytes, so split it`)
  return Buffer.concat(chunks)
}

/**
 * Creates the `unreadablePath` error for a PATH argument, or a file inside a directory argument, that cannot be read.
 */
export function unreadable(path: string, why: string, cause?: unknown): Fault<PathFault> {
  return new Fault({ code: 'unreadablePath', path }, `cannot read ${path === '-' ? 'stdin' : path}: ${why}`, cause)
}
