// SPDX-License-Identifier: Apache-2.0
/**
 * Tests tools/install-plugin with stand-ins for Docker and sudo, on what looks like a Mac. The stage `quickstart` runs it
 * for real, with buildah on Linux.
 */
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, test } from 'node:test'

const scratch = mkdtempSync(join(tmpdir(), 'metallb-install-plugin-'))
after(() => rmSync(scratch, { recursive: true }))

/** The only other programs in PATH. All of them are part of macOS. */
const SYSTEM_TOOLS = ['chmod', 'cp', 'dirname', 'grep', 'ln', 'mkdir', 'mktemp', 'rm', 'sed', 'tail']
const STAND_INS = {
  uname: 'case $1 in -s) echo Darwin ;; -m) echo arm64 ;; esac',
  docker: `echo "docker $*" >>"$HOME/calls"
    if [ "$1" = cp ]; then printf '#!/bin/sh\\necho "\${0##*/} $*"' >"$3/launcher" && chmod +x "$3/launcher"; fi`,
}

/** Creates a home directory with its own programs, which `overrides` adds to or replaces. */
function createHome(overrides: Readonly<Record<string, string>> = {}): string {
  const home = mkdtempSync(join(scratch, 'a home '))
  const tools = join(home, 'tools')
  mkdirSync(tools)
  for (const name of SYSTEM_TOOLS.filter((tool) => !(tool in overrides))) {
    symlinkSync(`/usr/bin/${name}`, join(tools, name))
  }
  for (const [name, body] of Object.entries({ ...STAND_INS, ...overrides })) {
    writeFileSync(join(tools, name), `#!/bin/sh\n${body}\n`, { mode: 0o755 })
  }
  return home
}

function installPlugin(home: string, path = `${home}/tools:${home}/.local/bin`) {
  const options = { cwd: '/', env: { HOME: home, PATH: path }, encoding: 'utf8' } as const
  const { status, stdout, stderr } = spawnSync(join(import.meta.dirname, 'install-plugin'), options)
  return { status, output: stdout + stderr }
}

test('tools/install-plugin packs the Node for macOS, installs into ~/.local, and removes its container', () => {
  const home = createHome()

  const { status, output } = installPlugin(home)

  assert.equal(status, 0, output)
  assert.match(output, /^kubectl-metallb version --client$/m)
  assert.ok(existsSync(join(home, '.local/bin/kubectl_complete-metallb')))
  const calls = readFileSync(join(home, 'calls'), 'utf8')
  assert.match(calls, /^docker build --target bundle --platform linux\/arm64 /m)
  assert.match(calls, /^docker run --name (\S+) .*pack-plugin darwin-arm64 \/plugin\ndocker cp \1:.*\ndocker rm \1$/m)
})

test('tools/install-plugin replaces an earlier installation, and does not write through a link into a clone', () => {
  const home = createHome()
  mkdirSync(join(home, '.local/bin'), { recursive: true })
  writeFileSync(join(home, 'source'), 'unchanged')
  symlinkSync(join(home, 'source'), join(home, '.local/bin/kubectl-metallb'))

  assert.deepEqual([installPlugin(home).status, installPlugin(home).status], [0, 0])

  assert.equal(readFileSync(join(home, 'source'), 'utf8'), 'unchanged')
  assert.ok(!existsSync(join(home, '.local/lib/metallb-ts/plugin')))
})

test('tools/install-plugin fails if another kubectl-metallb comes first in PATH', () => {
  const { status, output } = installPlugin(createHome({ 'kubectl-metallb': '' }))

  assert.match(output, /tools\/kubectl-metallb comes first in your PATH/)
  assert.equal(status, 1)
})

/** Makes /usr/local unwritable even if the test runs as root. */
const READ_ONLY_PREFIX = { mkdir: 'case $* in */usr/local*) exit 1 ;; esac; /usr/bin/mkdir "$@"' }

test('tools/install-plugin uses sudo for /usr/local if ~/.local/bin is not in PATH', () => {
  const home = createHome({ ...READ_ONLY_PREFIX, sudo: 'echo "sudo $*"' })

  const { output } = installPlugin(home, `${home}/tools`)

  assert.match(output, /^sudo ln -sf \/usr\/local\/lib\/metallb-ts\/launcher \/usr\/local\/bin\/kubectl-metallb$/m)
})

test('tools/install-plugin says what to do without sudo, before it builds anything', () => {
  const home = createHome(READ_ONLY_PREFIX)

  const { status, output } = installPlugin(home, `${home}/tools`)

  assert.match(output, /sudo is not installed; add .*\/\.local\/bin to your PATH/)
  assert.equal(status, 1)
  assert.ok(!existsSync(join(home, 'calls')))
})
