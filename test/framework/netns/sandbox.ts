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
import { readFileIfExists } from './read-file-if-exists.ts'
import { run, SEARCH_PATH } from './run-command.ts'
import { createRunDirectory, removeRunDirectory } from './run-directory.ts'

/** Maps each required command to its Debian package. */
const TOOLS = { ip: 'iproute2', nft: 'nftables', unshare: 'util-linux', setpriv: 'util-linux', mount: 'mount' }
const DIRECTORY_ENV = 'METALLB_LAB_DIRECTORY'
/**
 * Adds a day to the machine's uptime. A speaker lets the other nodes announce first if its kernel has just booted, and
 * no test may depend on when the machine booted.
 */
const LONG_UPTIME_FLAGS = ['--time', '--boottime=86400']
const NAMESPACE_FLAGS = ['--mount', '--net', '--pid', ...LONG_UPTIME_FLAGS, '--fork', '--kill-child', '--mount-proc']
const USER_NAMESPACE_FLAGS = ['--user', '--map-root-user', ...NAMESPACE_FLAGS]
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
 * Runs Node in a new sandbox and resolves to the exit code to use. `wrapper` is a command prefix for Node. Throws an
 * `OperationalError` if the sandbox cannot be created.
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
  for (const flags of [NAMESPACE_FLAGS, USER_NAMESPACE_FLAGS]) {
    if (await succeeds(['unshare', ...flags, 'true'])) return flags
  }

  const message = 'Cannot create namespaces on this machine. Run as root, or allow unprivileged user namespaces.'
  throw new OperationalError({ code: 'noNamespaces' }, `${message}\n${explainUserNamespaces()}`)
}

/** Returns whether a process without privileges can create a sandbox. Root drops its capabilities to find out. */
export async function canCreateUnprivilegedSandbox(): Promise<boolean> {
  const wrapper = process.getuid?.() === 0 ? DROP_CAPABILITIES : []
  return await succeeds([...wrapper, 'unshare', ...USER_NAMESPACE_FLAGS, 'true'])
}

/** Returns the lines that say how to allow unprivileged user namespaces on this machine. */
export function explainUserNamespaces(): string {
  const isRestrictedByAppArmor = readFileIfExists('/proc/sys/kernel/apparmor_restrict_unprivileged_userns') === '1\n'
  const advice = isRestrictedByAppArmor
    ? [
        'AppArmor restricts them, which is the default of Ubuntu 24.04. To allow them for all users until the next boot, run:',
        '  sudo sysctl -w kernel.apparmor_restrict_unprivileged_userns=0',
      ]
    : [
        'The sysctls user.max_user_namespaces and, on Debian, kernel.unprivileged_userns_clone must not be 0.',
        'The time namespace also needs a kernel with CONFIG_TIME_NS, and util-linux 2.36 or newer.',
      ]

  return [...advice, 'A container must also be privileged: docker run --privileged'].join('\n')
}

async function succeeds(command: readonly string[]): Promise<boolean> {
  return await run(command).then(
    () => true,
    () => false,
  )
}
