// SPDX-License-Identifier: Apache-2.0
/** Implements `control-plane key`, which creates the memberlist key of the control-plane speakers. */
import { createHash, randomBytes } from 'node:crypto'
import { mkdirSync, readFileSync, statSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { CommandIo } from '../../../cli/command-context.ts'
import { EXIT_CODE } from '../../../cli/exit-codes-and-output.ts'
import { getErrorCode, OperationalError } from '../../../lib/errors.ts'
import { quoteShellArgument } from '../../../lib/shell-argument.ts'
import { MIN_CONTROL_PLANE_KEY_BYTES } from '../../../model/node/control-plane.ts'

const KEY_BYTES = 32
const FINGERPRINT_HEX_DIGITS = 16
const GROUP_AND_OTHER_PERMISSIONS = 0o077

/** Creates the key file unless it exists, and checks it. The key itself is never printed. */
export function runKey(io: CommandIo, directory: string): number {
  const path = join(directory, 'secretkey')
  const { isNew, key, mode } = ensureKeyFile(directory, path)

  const quoted = quoteShellArgument(path)
  if (Buffer.byteLength(key) < MIN_CONTROL_PLANE_KEY_BYTES) {
    io.warn(
      `error: ${path} has fewer than ${MIN_CONTROL_PLANE_KEY_BYTES} bytes; copy it again from another ` +
        'control-plane node, or delete it and repeat this command if this is the first node',
    )
    return EXIT_CODE.problemsFound
  }

  const fingerprint = createHash('sha256').update(`fingerprint ${key}`).digest('hex').slice(0, FINGERPRINT_HEX_DIGITS)
  io.print(isNew ? `Created ${path}.` : `${path} exists and was not changed.`)
  io.print(`Fingerprint: ${fingerprint}`)

  io.print('')
  io.print('Every control-plane node needs this same file. Copy it to each of the others:')
  io.print(`  sudo cat ${quoted} | ssh NODE sudo install -D -m 600 /dev/stdin ${quoted}`)

  // Windows has no permission bits.
  if ((mode & GROUP_AND_OTHER_PERMISSIONS) === 0 || process.platform === 'win32') return EXIT_CODE.ok
  io.warn(`warning: other users have access to ${path}; run: sudo chmod 600 ${quoted}`)
  return EXIT_CODE.problemsFound
}

function ensureKeyFile(directory: string, path: string): { isNew: boolean; key: string; mode: number } {
  try {
    mkdirSync(directory, { recursive: true, mode: 0o700 })
    const isNew = createKeyFile(path)
    return { isNew, key: readFileSync(path, 'utf8').trim(), mode: statSync(path).mode }
  } catch (error) {
    const code = getErrorCode(error)
    const advice = code === 'EACCES' ? 'run the command as root' : 'expected a regular file in a writable directory'
    throw new OperationalError({ code: 'unwritableFile' }, `cannot create or read ${path} (${code}); ${advice}`)
  }
}

/** Returns false if the file exists. */
function createKeyFile(path: string): boolean {
  if (statSync(path, { throwIfNoEntry: false })) return false
  writeFileSync(path, `${randomBytes(KEY_BYTES).toString('base64')}\n`, { mode: 0o600, flag: 'wx', flush: true })
  return true
}
