// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { type ChildProcess, spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { cpSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { describe, it, type TestContext, test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { METALLB_MAIN } from '../test/framework/metallb-main.ts'
import { queryLocalDaemon } from './server/admin-socket-client.ts'

/** Timeout in milliseconds for a process that does not exit by itself. */
const TIMEOUT_MS = 60_000

/** Builds a kubeconfig for an unreachable API server. Nothing listens on port 1. */
const buildKubeconfig = (user: object) =>
  JSON.stringify({
    'current-context': 'c',
    contexts: [{ name: 'c', context: { cluster: 'c', user: 'u' } }],
    clusters: [{ name: 'c', cluster: { server: 'https://127.0.0.1:1' } }],
    users: [{ name: 'u', user }],
  })

type LogLine = Readonly<{ level: string; msg: string }>

/** A daemon that runs as a child process, with its parsed log lines. */
class DaemonProcess {
  readonly lines: LogLine[] = []
  readonly #child: ChildProcess
  readonly #closed: Promise<unknown[]>

  constructor(context: TestContext, args: readonly string[], env: NodeJS.ProcessEnv = {}) {
    const child = spawn(process.execPath, [METALLB_MAIN, ...args], {
      stdio: ['ignore', 'pipe', 'inherit'],
      env: { ...process.env, ...env },
    })
    // A daemon that outlives a failed test would keep the test process alive.
    context.after(() => child.kill('SIGKILL'))

    this.#child = child
    this.#closed = once(child, 'close')
    createInterface({ input: child.stdout }).on('line', (line) => this.lines.push(JSON.parse(line)))
  }

  async waitForLog(pattern: RegExp): Promise<LogLine> {
    const deadlineMs = performance.now() + TIMEOUT_MS
    for (;;) {
      const found = this.lines.find(({ msg }) => pattern.test(msg))
      if (found) return found
      assert.ok(performance.now() < deadlineMs, `no log line matches ${pattern}: ${JSON.stringify(this.lines)}`)
      await sleep(50)
    }
  }

  async stop(): Promise<unknown> {
    this.#child.kill('SIGTERM')
    const [code] = await this.#closed
    return code
  }
}

/** Creates a directory that is removed after the test. */
function createTemporaryDirectory(context: TestContext): string {
  const directory = mkdtempSync(join(tmpdir(), 'metallb-start-'))
  context.after(() => rmSync(directory, { recursive: true }))
  return directory
}

type UnusableFileCase = Readonly<{ name: string; files: Readonly<Record<string, string>>; expectedMessage: RegExp }>

const UNUSABLE_FILE_CASES: readonly UnusableFileCase[] = [
  {
    name: 'the controller stays not ready until a missing kubeconfig is created',
    files: {},
    expectedMessage: /^cannot read \S+: it does not exist; expected a kubeconfig; /,
  },
  {
    name: 'the controller stays not ready until a token that is invalid in an HTTP header is fixed',
    files: { token: 'two\nlines', kubeconfig: buildKubeconfig({ tokenFile: 'token' }) },
    expectedMessage: /^cannot read \S*token: it contains several lines or invalid characters; expected a token; /,
  },
  {
    name: 'the controller stays not ready until a malformed client certificate is fixed',
    files: { kubeconfig: buildKubeconfig({ 'client-certificate-data': 'aGVsbG8=', 'client-key-data': 'aGVsbG8=' }) },
    expectedMessage: /^cannot load the TLS credentials for the API server: /,
  },
]

// These tests mostly wait for the daemon's next attempt, so they run at the same time.
describe('a daemon whose kubeconfig or another required file is missing or unusable', { concurrency: true }, () => {
  for (const { name, files, expectedMessage } of UNUSABLE_FILE_CASES) {
    it(name, async (context) => {
      const directory = createTemporaryDirectory(context)
      for (const [file, content] of Object.entries(files)) writeFileSync(join(directory, file), content)
      const kubeconfig = join(directory, 'kubeconfig')
      const port = await findFreePort()
      const flags = ['--port=0', `--health-probe-port=${port}`, `--run-dir=${directory}/run`, '--webhook-mode=disabled']

      const daemon = new DaemonProcess(context, ['controller', ...flags], { KUBECONFIG: kubeconfig })
      const { level, msg } = await daemon.waitForLog(expectedMessage)

      assert.equal(level, 'error')
      assert.equal((await fetch(`http://127.0.0.1:${port}/healthz`)).status, 200)
      const response = await fetch(`http://127.0.0.1:${port}/readyz`)
      assert.deepEqual(
        [response.status, (await response.text()).includes(`[-]files ${msg.split('; startup is blocked')[0]}`)],
        [503, true],
      )

      writeFileSync(kubeconfig, buildKubeconfig({ token: 'abc' }))
      await daemon.waitForLog(/^the files can be used now$/)

      assert.equal(daemon.lines.filter((line) => line.level === 'error').length, 1)
      assert.equal(await daemon.stop(), 0)
    })
  }

  it('the speaker reports an empty memberlist key and exits cleanly when stopped while waiting', async (context) => {
    const directory = createTemporaryDirectory(context)
    writeFileSync(join(directory, 'secretkey'), '')
    const flags = ['--node-name=n', `--manifests=${directory}`, `--run-dir=${directory}/run`]
    const memberlistFlags = ['--ml-bindaddr=127.0.0.1', `--ml-secret-key-path=${directory}`]

    const daemon = new DaemonProcess(context, ['speaker', ...flags, ...memberlistFlags])

    await daemon.waitForLog(/^the memberlist key \S+ is empty; startup is blocked until this is fixed$/)
    assert.equal(await daemon.stop(), 0)
  })
})

const INVALID_FLAG_CASES = [
  { args: ['speaker'], expectedMessage: /^metallb speaker: the speaker requires its node name/ },
  { args: ['controller', '--port=x'], expectedMessage: /--port/ },
  {
    args: ['speaker', '--node-name=n', '--manifests=/', '--ml-bindaddr=x'],
    expectedMessage: /^metallb speaker: --ml-bindaddr /m,
  },
] as const
for (const { args, expectedMessage } of INVALID_FLAG_CASES) {
  test(`a daemon exits with an error message for a missing or invalid flag: ${args.join(' ')}`, () => {
    const { status, stderr } = spawnSync(process.execPath, [METALLB_MAIN, ...args], {
      encoding: 'utf8',
      timeout: TIMEOUT_MS,
    })
    assert.match(stderr, expectedMessage)
    assert.ok(status === 1 || status === 2)
  })
}

async function findFreePort(): Promise<number> {
  const server = createServer().listen(0, '127.0.0.1')
  await once(server, 'listening')
  const address = server.address()
  server.close()
  await once(server, 'close')
  return typeof address === 'object' ? (address?.port ?? 0) : 0
}

/** Starts the controller on a directory of manifests and waits until it is ready. */
async function startControllerOnManifests(directory: string, args: readonly string[]) {
  const command = [
    METALLB_MAIN,
    'controller',
    '--manifests',
    join(directory, 'manifests'),
    '--run-dir',
    join(directory, 'run'),
  ]
  const child = spawn(process.execPath, [...command, ...args], { stdio: ['ignore', 'pipe', 'inherit'] })
  const closed = once(child, 'close')
  const lines: string[] = []
  const { promise: ready, resolve } = Promise.withResolvers<void>()
  createInterface({ input: child.stdout }).on('line', (line) => {
    lines.push(line)
    if (line.includes('"msg":"ready"')) resolve()
  })
  await Promise.race([ready, closed])
  const stop = async () => {
    child.kill('SIGTERM')
    return await closed
  }
  return { lines, stop }
}

test('the controller with --manifests opens only the ports that flags specify and warns about an unknown flag', async (context) => {
  const directory = createTemporaryDirectory(context)
  cpSync(join(import.meta.dirname, '../examples/basics'), join(directory, 'manifests'), { recursive: true })
  const daemon = { component: 'controller', runDirectory: join(directory, 'run') }

  const withoutPorts = await startControllerOnManifests(directory, ['--gained-since', '30'])
  assert.match(withoutPorts.lines.join('\n'), /"level":"warn",.*"msg":"ignoring unknown flag --gained-since"/)
  assert.match(withoutPorts.lines.join('\n'), /"msg":"listening","socket":/)
  assert.match(await queryLocalDaemon(daemon, 'state'), /"program": "controller"/)
  assert.deepEqual(await withoutPorts.stop(), [0, null])

  const [metrics, health] = [await findFreePort(), await findFreePort()]
  const withPorts = await startControllerOnManifests(directory, [`--port=${metrics}`, `--health-probe-port=${health}`])
  assert.equal((await fetch(`http://127.0.0.1:${health}/readyz`)).status, 200)
  assert.match(await (await fetch(`http://127.0.0.1:${metrics}/metrics`)).text(), /^metallb_allocator_addresses_total/m)
  assert.deepEqual(await withPorts.stop(), [0, null])
})
