// SPDX-License-Identifier: Apache-2.0
/** Reads the text files that are shipped with the program, whether it runs from a checkout, a bundle or an executable. */
import { existsSync, readFileSync } from 'node:fs'
import { getAsset, isSea } from 'node:sea'

/**
 * Returns the text of a shipped file. A single executable contains it as the asset `name` (tools/build/package-cli.ts),
 * and throws if it lacks that asset. Every other build reads the first of `paths` that exists, or returns undefined.
 */
export function readBundledFile(name: string, paths: readonly string[]): string | undefined {
  if (isSea()) return getAsset(name, 'utf8')

  const path = paths.find((candidate) => existsSync(candidate))
  return path === undefined ? undefined : readFileSync(path, 'utf8')
}
