// SPDX-License-Identifier: Apache-2.0
/** Names the build of this checkout. It asks Git itself, so that it shares no mistake with src/lib/version.ts. */
import { execFileSync } from 'node:child_process'
import manifest from '../../package.json' with { type: 'json' }

const HEAD_COMMAND = ['-c', 'safe.directory=*', 'rev-parse', 'HEAD']

export const CURRENT_COMMIT = execFileSync('git', HEAD_COMMAND, { cwd: import.meta.dirname, encoding: 'utf8' }).slice(
  0,
  9,
)

/** What `metallb --version` prints, without the final newline. */
export const CURRENT_BUILD = `${manifest.version}+${CURRENT_COMMIT}`
