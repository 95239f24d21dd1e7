// SPDX-License-Identifier: Apache-2.0
/** Writes a tar.gz file that only its owner can read, either completely or not at all. */
import { randomBytes } from 'node:crypto'
import { accessSync, constants, lstatSync, renameSync, rmSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { gzipSync } from 'node:zlib'
import { pack } from 'tar-stream'
import { getErrorMessage } from '../../lib/errors.ts'
import { createUsageError } from '../exit-codes-and-output.ts'

const FILE_MODE = 0o600

/**
 * Throws a usage error if no archive can be written to `file`. An existing `file` must be a regular file. The archive
 * is renamed into place, which would replace a device or a symbolic link.
 */
export function validateArchivePath(file: string): void {
  if (file === '' || file === '-') throw createUsageError('--bundle must name a file, such as metallb-support.tar.gz')

  try {
    accessSync(dirname(file), constants.W_OK)
    if (lstatSync(file, { throwIfNoEntry: false })?.isFile() === false) throw new Error('it is not a regular file')
  } catch (error) {
    throwWriteError(file, error)
  }
}

/** Packs text files, by their paths, into a compressed tar archive. */
export async function packArchive(files: ReadonlyMap<string, string>, mtime: Date): Promise<Buffer> {
  const archive = pack()
  for (const [name, text] of files) archive.entry({ name, mode: FILE_MODE, mtime }, text)
  archive.finalize()

  const chunks: Uint8Array[] = []
  for await (const chunk of archive) {
    if (chunk instanceof Uint8Array) chunks.push(chunk)
  }
  return gzipSync(Buffer.concat(chunks))
}

/** Replaces `file` atomically. Throws a usage error, after which an existing file is unchanged. */
export function writePrivateFile(file: string, content: Buffer): void {
  const temporary = join(dirname(file), `.metallb-bundle-${randomBytes(8).toString('hex')}`)
  try {
    writeFileSync(temporary, content, { mode: FILE_MODE, flag: 'wx', flush: true })
    renameSync(temporary, file)
  } catch (error) {
    rmSync(temporary, { force: true })
    throwWriteError(file, error)
  }
}

function throwWriteError(file: string, error: unknown): never {
  throw createUsageError(`cannot write the support bundle ${file}: ${getErrorMessage(error)}`)
}
