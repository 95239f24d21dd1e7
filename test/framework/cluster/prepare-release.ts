// SPDX-License-Identifier: Apache-2.0
/** Prepares release.test.ts, whose sandbox has no network: builds a release as the workflow does. */
import { execFileSync } from 'node:child_process'
import { join } from 'node:path'
import { CONTROL_PLANE } from './e2e-cluster.ts'

const ROOT = join(import.meta.dirname, '../../..')

const env = {
  ...process.env,
  // Names of owners on GitHub may have capital letters, but names of images may not.
  REGISTRY: `${CONTROL_PLANE}:5000/Some-Owner`,
  REPOSITORY_URL: 'https://git.example.org/Some-Owner/metallb-ts',
  EXECUTABLES: 'build/cli',
  NPM_PACKAGE: '@some-owner/metallb-ts',
}
execFileSync('make', ['release'], { cwd: ROOT, env, stdio: 'pipe' })
for (const tool of ['cosign', 'krew']) execFileSync(`tools/third-party/build-${tool}`, { cwd: ROOT, stdio: 'pipe' })
