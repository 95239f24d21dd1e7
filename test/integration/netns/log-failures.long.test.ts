// SPDX-License-Identifier: Apache-2.0
/** Tests that a daemon whose log cannot be written keeps running, and exits with status 0 on SIGTERM. */
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'

const ROOT = join(import.meta.dirname, '../../..')
const scratch = mkdtempSync(join(tmpdir(), 'metallb-log-failures-'))
after(() => rmSync(scratch, { recursive: true }))

/** Nothing listens on port 1, so the daemons keep logging that the API server is unreachable. */
const kubeconfig = join(scratch, 'kubeconfig')
writeFileSync(
  kubeconfig,
  JSON.stringify({
    'current-context': 'c',
    contexts: [{ name: 'c', context: { cluster: 'c', user: 'u' } }],
    clusters: [{ name: 'c', cluster: { server: 'https://127.0.0.1:1' } }],
    users: [{ name: 'u', user: { token: 'a' } }],
  }),
)

const buildMetallbCommand = (directory: string, ...args: readonly string[]) => [
  process.execPath,
  join(ROOT, 'src/main.ts'),
  ...args,
  '--port=0',
  '--health-probe-port=0',
  '--namespace=a',
  '--pod-name=a',
  `--kubeconfig=${kubeconfig}`,
  `--run-dir=${directory}`,
]

/** Each daemon creates a socket in the directory after it has installed its signal handlers. */
const DAEMONS: Readonly<Record<string, (directory: string) => readonly string[]>> = {
  controller: (directory) => buildMetallbCommand(directory, 'controller', '--webhook-mode=disabled'),
  speaker: (directory) => buildMetallbCommand(directory, 'speaker', '--node-name=a'),
  'fleet-controller': (directory) => buildMetallbCommand(directory, 'fleet-controller', '--cluster=a'),
  'nftables-agent': (directory) => [join(ROOT, 'build/native/nftables-agent'), `--socket=${directory}/socket`],
}

/** Shell commands that run `"$@"` with broken output. The test closes the reading end of the inherited pipes. */
const FAILURES = {
  ENOSPC: 'exec "$@" >/dev/full 2>&1',
  EPIPE: 'read -r _; exec "$@"',
  // Nothing is mapped at address 0, so each write fails and changes nothing.
  EIO: 'exec "$@" >/proc/$PPID/mem 2>&1',
  EBADF: 'exec "$@" 1</dev/zero 2</dev/zero',
  'closed descriptors': 'exec "$@" >&- 2>&-',
}

for (const [daemon, createCommand] of Object.entries(DAEMONS)) {
  for (const [failure, script] of Object.entries(FAILURES)) {
    test(`${daemon} survives ${failure} on standard output and error`, { timeout: 60_000 }, async (context) => {
      const directory = mkdtempSync(join(scratch, 'run-'))
      const child = spawn('unshare', ['--net', 'sh', '-c', script, 'sh', ...createCommand(directory)])
      context.after(() => child.kill('SIGKILL'))
      const exited = once(child, 'exit')
      child.stdout.destroy()
      child.stderr.destroy()
      child.stdin.on('error', () => {}).end('\n')
      const isListening = () => readdirSync(directory, { withFileTypes: true }).some((entry) => entry.isSocket())
      while (child.exitCode === null && child.signalCode === null && !isListening()) await sleep(20)
      child.kill('SIGTERM')
      assert.deepEqual(await exited, [0, null])
    })
  }
}
