// SPDX-License-Identifier: Apache-2.0
/**
 * Implements `make build`: writes dist/ with the launcher, the bundle, its compiled code cache and the native addon,
 * which is all that an image needs apart from Node. The bundle is one CommonJS file, because importing node:http from
 * an ES module loads undici, which costs 13 MB per process.
 */
import { execFile } from 'node:child_process'
import { chmod, copyFile, mkdir, rm } from 'node:fs/promises'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { build } from 'esbuild'
import { getErrorMessage } from '../src/lib/errors.ts'
import { buildWebUi } from './build-ui.ts'

const ROOT = join(import.meta.dirname, '..')
/**
 * Oldest Node major version on which the standalone bundle runs; `check` and `simulate` need no other files. Images use
 * the pinned Node version. The version check uses old JavaScript syntax, so that older versions can print the error.
 */
const MIN_NODE_VERSION = 22
const BANNER = `#!/usr/bin/env node
if (parseInt(process.versions.node) < ${MIN_NODE_VERSION}) {
  console.error('metallb: needs Node ${MIN_NODE_VERSION} or newer; this is ' + process.version);
  process.exit(1);
}`

/** Recreates dist/. Requires build/native/metallb.node (tools/build-native). Throws esbuild and file system errors. */
export async function buildBundle(directory: string = join(ROOT, 'dist')): Promise<void> {
  await rm(directory, { recursive: true, force: true })
  await mkdir(directory, { recursive: true })
  await build({
    entryPoints: [join(ROOT, 'src/main.ts')],
    outfile: join(directory, 'metallb.cjs'),
    bundle: true,
    minify: true,
    platform: 'node',
    target: `node${MIN_NODE_VERSION}`,
    banner: { js: BANNER },
    format: 'cjs',
    sourcemap: 'external',
    legalComments: 'eof',
    // All bundled modules resolve paths relative to the bundle, with the native addon next to it.
    define: { 'import.meta.dirname': '__dirname', 'import.meta.filename': '__filename' },
    logOverride: { 'empty-import-meta': 'error' },
    logLevel: 'warning',
  })
  await chmod(join(directory, 'metallb.cjs'), 0o755)
  await copyFile(join(ROOT, 'build/native/metallb.node'), join(directory, 'metallb.node'))
  await copyFile(join(ROOT, 'bin/metallb'), join(directory, 'metallb'))
  await chmod(join(directory, 'metallb'), 0o755)
  await copyFile(join(ROOT, 'bin/start.cjs'), join(directory, 'start.cjs'))
  await copyFile(join(ROOT, 'docs/errors.md'), join(directory, 'errors.md')) // Read by `metallb explain`.
  await copyFile(await buildWebUi(), join(directory, 'page.html'))
  await promisify(execFile)(join(ROOT, 'tools/compile-bundle'), [directory, process.execPath])
}

if (import.meta.main) {
  await buildBundle().catch((error: unknown) => {
    process.stderr.write(`build: ${getErrorMessage(error)}\n`)
    process.exitCode = 1
  })
}
