// SPDX-License-Identifier: Apache-2.0
/** Reads a support bundle with the system's tar, as its recipient would. */
import { execFileSync } from 'node:child_process'
import { mkdtempSync, readdirSync, readFileSync, rmSync, statSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'

/** Returns the text of each file in the bundle, by its path below the top directory. */
export function readBundle(file: string): ReadonlyMap<string, string> {
  const directory = mkdtempSync(join(tmpdir(), 'metallb-unpacked-'))
  try {
    execFileSync('tar', ['-xzf', file, '-C', directory, '--strip-components=1', '-m'])

    const paths = readdirSync(directory, { recursive: true, encoding: 'utf8' })
    const files = paths.filter((path) => statSync(join(directory, path)).isFile())
    return new Map(files.map((path) => [path, readFileSync(join(directory, path), 'utf8')]))
  } finally {
    rmSync(directory, { recursive: true })
  }
}
