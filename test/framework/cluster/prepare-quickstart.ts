// SPDX-License-Identifier: Apache-2.0
/**
 * Prepares quickstart.test.ts. Its sandbox has no network, so the build steps that download packages have to be in
 * buildah's cache already.
 */
import { execFileSync } from 'node:child_process'
import { cpSync, mkdtempSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { runAfterExit } from '../apiserver/cleanup-after-exit.ts'
import { listRepoFiles, ROOT } from '../repo-files.ts'

/** A copy of the repository without node_modules, like a new clone. The cases change a file in it. */
const clone = mkdtempSync(join(tmpdir(), 'metallb-quickstart-'))
const runTool = (path: string, ...args: string[]) => execFileSync(path, args, { cwd: ROOT, encoding: 'utf8' }).trim()

runAfterExit('rm -rf "$1"', clone)
for (const file of listRepoFiles()) cpSync(join(ROOT, file), join(clone, file), { verbatimSymlinks: true })
process.env['QUICKSTART_CLONE'] = clone
process.env['CONTAINER_ENGINE'] = 'buildah'
process.env['BASE_IMAGE'] = runTool('tools/build/build-base-image')
runTool(join(clone, 'tools/build/container-build'), '--archive', join(clone, 'build'))
