// SPDX-License-Identifier: Apache-2.0
/** Implements the stage `arm64`: builds the speaker for arm64, and runs arm64-cases.ts on an emulated arm64 machine. */
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { copyFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { build } from 'esbuild'
import { buildBundle } from '../../tools/build/bundle.ts'
import { run } from '../framework/netns/run-command.ts'

const ROOT = join(import.meta.dirname, '../..')
/** Relative to the checkout, which is the only directory of this machine that the emulated one sees. */
const OUTPUT = 'build/arm64-test'

/** Builds what the arm64 image contains: the bundle, the addon, and the code cache of the arm64 Node. */
async function buildSpeaker(directory: string): Promise<void> {
  await buildBundle(directory)
  if (process.arch === 'arm64') return
  await run([join(ROOT, 'tools/build/build-native'), 'aarch64'])
  copyFileSync(join(ROOT, 'build/native/aarch64/metallb.node'), join(directory, 'metallb.node'))
  const parts = (await run([join(ROOT, 'tools/test/fetch-sysroot'), 'aarch64'])).trim()
  const node = ['qemu-aarch64', '-cpu', 'cortex-a72', '-L', join(parts, 'root'), join(parts, 'node/bin/node')]
  await run([join(ROOT, 'tools/build/compile-bundle'), directory, ...node])
}

test('the speaker works on an arm64 kernel (arm64-cases.ts, under QEMU)', async () => {
  await buildSpeaker(join(ROOT, OUTPUT))
  // The cases are bundled too, because the emulated Node would need a long time to strip their types.
  const cases = join(OUTPUT, 'cases.mjs')
  await build({
    entryPoints: [join(import.meta.dirname, 'arm64-cases.ts')],
    outfile: join(ROOT, cases),
    bundle: true,
    platform: 'node',
    format: 'esm',
  })
  // TAP is ASCII. The serial console delivers single bytes, which the test runner would not join into characters.
  const command = ['--arm64', 'bookworm', 'node', '--test-reporter=tap', cases]
  const { status } = spawnSync('tools/test/run-in-qemu', command, {
    cwd: ROOT,
    stdio: ['ignore', 'inherit', 'inherit'],
  })
  assert.equal(status, 0, 'the cases failed, or the emulated machine did not start; see the output above')
})
