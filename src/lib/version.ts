// SPDX-License-Identifier: Apache-2.0
import { spawnSync } from 'node:child_process'
import { join } from 'node:path'
import manifest from '../../package.json' with { type: 'json' }

/** Defined by tools/build/bundle.ts. */
declare const BUILD_COMMIT: string | undefined

/** The release version. It is defined only in package.json and copied into the bundle. */
export const VERSION: string = manifest.version

/** The abbreviated Git commit of this program, or '' if its sources had no history. */
export const COMMIT: string = (typeof BUILD_COMMIT === 'string' ? BUILD_COMMIT : readHeadCommit()).slice(0, 9)

/** Formats a version with its commit, if known, as SemVer build metadata: `0.1.0+a57f31dc2`. */
export function formatBuild(version: string, commit: string | undefined): string {
  return commit ? `${version}+${commit}` : version
}

function readHeadCommit(): string {
  // Without --git-dir, sources that were unpacked inside another repository would report that repository's commit.
  const args = ['--git-dir', join(import.meta.dirname, '../../.git'), 'rev-parse', 'HEAD']
  const { status, stdout } = spawnSync('git', args, { encoding: 'utf8' })

  return status === 0 ? stdout : ''
}
