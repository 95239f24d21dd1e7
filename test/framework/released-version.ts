// SPDX-License-Identifier: Apache-2.0
/** Locates the released version, which tools/test/build-released-version builds before a test enters its sandbox. */
import assert from 'node:assert/strict'
import { join } from 'node:path'

/** Returns the path of a file of the released version, such as `dist/metallb` or `deploy/helm/metallb`. */
export function getReleasedPath(path: string): string {
  const directory = process.env['METALLB_RELEASED_DIRECTORY']
  assert(directory, 'test/framework/netns/sandbox-requirements.ts must build the released version for this test file')

  return join(directory, path)
}
