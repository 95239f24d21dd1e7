// SPDX-License-Identifier: Apache-2.0
/** Runs a daemon of the bundle as a child process through the dist/metallb launcher, as a user would. */
import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { join } from 'node:path'
import { createInterface } from 'node:readline'

export const LAUNCHER_PATH = join(import.meta.dirname, '../../dist/metallb')

/** Command prefix that runs a command in a new network namespace with CAP_NET_RAW, with or without root. */
export const UNSHARE_NETNS_ARGS: readonly string[] =
  process.getuid?.() === 0 ? ['unshare', '--net'] : ['unshare', '--user', '--map-root-user', '--net']

export class DaemonProcess {
  readonly child: ChildProcess
  /**
   * Resolves to the milliseconds from process start to its `ready` log line. Rejects with the process output if it
   * exits first.
   */
  readonly ready: Promise<number>
  output = ''

  constructor(command: readonly string[], env: NodeJS.ProcessEnv = {}) {
    const [executable = '', ...args] = command
    const started = performance.now()
    const child = spawn(executable, args, { env: { ...process.env, ...env }, stdio: ['ignore', 'pipe', 'pipe'] })
    this.child = child
    child.stderr.setEncoding('utf8').on('data', (text: string) => (this.output += text))
    this.ready = new Promise((resolve, reject) => {
      createInterface({ input: child.stdout }).on('line', (line) => {
        this.output += `${line}\n`
        if (isReady(line)) resolve(performance.now() - started)
      })
      child.on('error', reject)
      child.on('close', (code, signal) => {
        reject(new Error(`${command.join(' ')} ended (${signal ?? code}) before it was ready:\n${this.output}`))
      })
    })
    // Callers that await `ready` still see the rejection. A daemon that is stopped early has no such caller.
    this.ready.catch(() => {})
  }

  /** Stops the daemon with SIGTERM and returns its exit status, or null if an unhandled signal terminated it. */
  async stop(): Promise<number | null> {
    if (this.child.exitCode !== null || this.child.signalCode !== null) return this.child.exitCode
    const closed = once(this.child, 'close')
    this.child.kill('SIGTERM')
    await closed
    return this.child.exitCode
  }
}

function isReady(line: string): boolean {
  const entry: unknown = line.startsWith('{') ? JSON.parse(line) : null
  return typeof entry === 'object' && entry !== null && 'msg' in entry && entry.msg === 'ready'
}
