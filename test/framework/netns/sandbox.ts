// SPDX-License-Identifier: Apache-2.0
/**
 * Runs a script in new network, mount, PID and time namespaces, plus a user namespace when not running as root.
 *
 * The kernel does the cleanup. PID 1 of the sandbox is a shell that waits for the script: when it exits for any reason,
 * the kernel kills all other processes there, which releases the network namespaces, links, rules and mounts.
 * Parent-death signals send SIGKILL to PID 1 when `unshare` dies, and to `unshare` when this launcher dies. A killed
 * launcher therefore leaves only its run directory behind.
 */
import { type ChildProcess, spawn } from 'node:child_process'
import { existsSync } from 'node:fs'
import { constants } from 'node:os'
import { join } from 'node:path'
import { OperationalError } from '../../../src/lib/errors.ts'
import { run, SEARCH_PATH } from './run-command.ts'
import { createRunDirectory, removeRunDirectory } from './run-directory.ts'

export type SandboxError = OperationalError<{ code: 'toolMissing' | 'noNamespaces' }>

/** Maps each required command to its Debian package. */
const TOOLS = { ip: 'iproute2', nft: 'nftables', unshare: 'util-linux', setpriv: 'util-linux', mount: 'mount' }
const DIRECTORY_ENV = 'METALLB_LAB_DIRECTORY'
/**
 * Adds a day to the machine's uptime. A speaker lets the other nodes announce first if its kernel has just booted, and
 * no test may depend on when the machine booted.
 */
const LONG_UPTIME_FLAGS = ['--time', '--boottime=86400']
/**
 * A command prefix with which root cannot create namespaces, except in a user namespace. That matches an ordinary user,
 * but can still read the checkout.
 */
export const DROP_CAPABILITIES = ['setpriv', '--bounding-set', '-all,+setfcap', '--inh-caps', '-all']
const STOP_SIGNALS = ['SIGINT', 'SIGTERM', 'SIGHUP'] as const
/**
 * PID 1 of the sandbox. `ip netns` stores namespace names in /run. The shell does not `exec` the script, because PID 1
 * ignores signals such as SIGSTOP from within its namespace.
 */
const INIT_SCRIPT = 'mount -t tmpfs lab /run && mkdir /run/netns && ip link set lo up && "$@"; exit $?'

/** Returns the run directory if this process is inside the sandbox, and undefined otherwise. */
export function getSandboxDirectory(): string | undefined {
  return process.env[DIRECTORY_ENV]
}

/** Makes this process, which runs in the sandbox, exit when the launcher receives a stop signal. */
export function initSandbox(): void {
  process.on('disconnect', () => process.exit(1))
  if (!process.connected) process.exit(1)
}

/** Sends the final exit code to the launcher, for a sandboxed script that keeps running until it is stopped. */
export function reportExitCode(exitCode: number): void {
  process.send?.(exitCode)
}

/**
 * Runs Node in a new sandbox and resolves to the exit code to use. `wrapper` is a command prefix for Node. Throws a
 * `SandboxError` if the sandbox cannot be created.
 */
export async function runInSandbox(nodeArgs: readonly string[], wrapper: readonly string[] = []): Promise<number> {
  checkTools()
  const namespaces = await detectUnshareFlags()

  const directory = createRunDirectory()
  process.on('exit', () => removeRunDirectory(directory))

  const init = ['sh', '-c', INIT_SCRIPT, 'init', ...wrapper, process.execPath, ...nodeArgs]
  const command = ['--pdeathsig', 'KILL', 'unshare', ...namespaces, ...init]
  const child = spawn('setpriv', command, {
    env: { ...process.env, PATH: SEARCH_PATH, [DIRECTORY_ENV]: directory },
    stdio: ['ignore', 'inherit', 'inherit', 'ipc'],
    detached: true, // Only the launcher receives Ctrl-C, and it stops the whole sandbox.
  })
  return await superviseChild(child)
}

async function superviseChild(child: ChildProcess): Promise<number> {
  const { promise, resolve, reject } = Promise.withResolvers<number>()
  let reportedExitCode: number | undefined
  let stoppedBy: (typeof STOP_SIGNALS)[number] | undefined

  child.on('message', (message) => {
    reportedExitCode = Number(message)
  })
  child.on('error', reject)

  for (const signal of STOP_SIGNALS) {
    process.on(signal, () => {
      if (child.connected) child.disconnect()
      else child.kill('SIGKILL') // This is a repeated stop signal.
      stoppedBy = signal
    })
  }

  // `unshare` exits after PID 1, which exits after all other processes, so nothing writes to the directory anymore.
  child.on('exit', (code) => {
    if (stoppedBy === undefined) {
      resolve(code ?? 1)
      return
    }

    process.stdout.write('\nStopped. The namespaces, processes and files of this run have been removed.\n')
    // Like a shell, report a stop by a signal as 128 plus the number of the signal.
    resolve(reportedExitCode ?? 128 + constants.signals[stoppedBy])
  })

  return await promise
}

function checkTools(): void {
  const missing = Object.entries(TOOLS).filter(([tool]) => !isInstalled(tool))
  if (missing.length === 0) return

  const packages = [...new Set(missing.map(([, name]) => name))].join(' ')
  const message = `Required commands are missing. Install them with: apt-get install ${packages}`
  throw new OperationalError({ code: 'toolMissing' }, message)
}

function isInstalled(tool: string): boolean {
  return SEARCH_PATH.split(':').some((folder) => existsSync(join(folder, tool)))
}

/**
 * Returns unshare flags that work on this machine: without a user namespace if possible, otherwise mapped to root in
 * one.
 */
async function detectUnshareFlags(): Promise<readonly string[]> {
  for (const users of [[], ['--user', '--map-root-user']]) {
    const flags = [
      ...users,
      '--mount',
      '--net',
      '--pid',
      ...LONG_UPTIME_FLAGS,
      '--fork',
      '--kill-child',
      '--mount-proc',
    ]
    const works = await run(['unshare', ...flags, 'true']).then(
      () => true,
      () => false,
    )
    if (works) return flags
  }
  throw new OperationalError({ code: 'noNamespaces' }, NO_NAMESPACES)
}

const NO_NAMESPACES =
  'Cannot create namespaces on this machine. Run as root (in a container, with ' +
  'CAP_SYS_ADMIN: docker run --privileged), or allow unprivileged user namespaces: sysctl -w kernel.unprivileged_userns_clone=1 ' +
  '(Debian) or sysctl -w kernel.apparmor_restrict_unprivileged_userns=0 (Ubuntu). ' +
  'The time namespace also needs a kernel with CONFIG_TIME_NS, and util-linux 2.36 or newer.'
