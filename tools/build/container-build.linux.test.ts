// SPDX-License-Identifier: Apache-2.0
/**
 * Tests how tools/build/container-build rejects arguments and chooses an engine. test/e2e/image.test.ts runs a real
 * build.
 */
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, test } from 'node:test'

const scratch = mkdtempSync(join(tmpdir(), 'metallb-container-build-'))
after(() => rmSync(scratch, { recursive: true }))

const USAGE_CASES: Readonly<{ name: string; args: readonly string[]; message: string }>[] = [
  { name: 'no output', args: [], message: 'expected --archive, --load, --push, --oci-layout or --plugin' },
  { name: 'two outputs', args: ['--load', '--push', 'r'], message: '--load and --push exclude each other' },
  { name: 'an option without its value', args: ['--push', '--debug'], message: '--push needs a value' },
  {
    name: 'an invalid tag before it builds anything',
    args: ['--load', '--tag', 'feature/x'],
    message: "--tag is 'feature/x'; expected letters, digits, '_', '.' and '-'",
  },
  {
    name: 'a URL as registry',
    args: ['--push', 'https://r.example'],
    message:
      "--push is 'https://r.example'; expected HOST[:PORT][/PATH] in lower case and without https://, such as registry.example.org/team",
  },
  {
    name: 'a registry without a host, which Docker would take for an account on Docker Hub',
    args: ['--push', 'team'],
    message:
      "--push is 'team'; expected HOST[:PORT][/PATH] in lower case and without https://, such as registry.example.org/team",
  },
  { name: 'an unknown option', args: ['--lod'], message: "unknown argument '--lod'" },
  {
    name: 'an unsupported platform',
    args: ['--load', '--platforms', 'linux/arm/v7'],
    message: "cannot build for 'linux/arm/v7'; expected linux/amd64, linux/arm64 or linux/amd64,linux/arm64",
  },
  {
    name: 'an archive of two platforms',
    args: ['--archive', 'out', '--platforms', 'linux/amd64,linux/arm64'],
    message: '--archive takes one platform; use --push for both',
  },
]
for (const { name, args, message } of USAGE_CASES) {
  test(`tools/build/container-build rejects ${name}`, () => {
    const { status, stderr } = spawnSync(join(import.meta.dirname, 'container-build'), args, { encoding: 'utf8' })
    assert.deepEqual([status, stderr], [2, `container-build: ${message}; see tools/build/container-build --help\n`])
  })
}

test('tools/build/container-build finds its files if CDPATH is exported', () => {
  const options = {
    cwd: join(import.meta.dirname, '../..'),
    env: { ...process.env, CDPATH: '.' },
    encoding: 'utf8',
  } as const
  assert.match(spawnSync('tools/build/container-build', ['--help'], options).stdout, /^Usage: /)
})

/** `commands` maps the name of each installed command to the body of its stub script. */
const ENGINE_CASES: Readonly<{ name: string; commands: Record<string, string>; choice?: string; output: RegExp }>[] = [
  { name: 'prefers docker', commands: { docker: '', podman: '', buildah: '' }, output: /^docker\n$/ },
  {
    name: 'skips a Docker client without a daemon',
    commands: { docker: 'exit 1', buildah: '' },
    output: /^buildah\n$/,
  },
  { name: 'recognizes podman under the name docker', commands: { docker: 'echo podman 4.3.1' }, output: /^podman\n$/ },
  { name: 'obeys CONTAINER_ENGINE', commands: { docker: '', buildah: '' }, choice: 'buildah', output: /^buildah\n$/ },
  { name: 'reports a chosen engine that is missing', commands: {}, choice: 'podman', output: /is not installed\n$/ },
  { name: 'reports that there is no engine', commands: {}, output: /found no container engine; start Docker/ },
]
for (const { name, commands, choice, output } of ENGINE_CASES) {
  test(`find_engine ${name}`, () => {
    const bin = mkdtempSync(join(scratch, 'bin-'))
    symlinkSync('/usr/bin/grep', join(bin, 'grep'))
    for (const [command, body] of Object.entries(commands)) {
      writeFileSync(join(bin, command), `#!/bin/sh\n${body}\n`, { mode: 0o755 })
    }
    const options = {
      cwd: import.meta.dirname,
      env: { PATH: bin, CONTAINER_ENGINE: choice },
      encoding: 'utf8',
    } as const
    const { stdout, stderr } = spawnSync('/bin/sh', ['-c', '. ./container-engine.sh && find_engine'], options)
    assert.match(stdout + stderr, output)
  })
}
