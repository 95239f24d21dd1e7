// SPDX-License-Identifier: Apache-2.0
/**
 * Dispatches to a daemon or CLI subcommand by name. Each command is imported on demand, so that a daemon does not load
 * the modules of the other daemons or of the CLI.
 */

import { CONTROLLER_FEATURES } from './controller/features.ts'
import { FEATURE_DAEMONS } from './features.ts'
import { CONTROLLER_FLAGS, IGNORED_ENV_VARIABLES, SPEAKER_FLAGS } from './flags/daemon-flags.ts'
import { type DaemonCommand, defineCommand } from './flags/define-subcommand.ts'
import type { FlagSet } from './flags/parse.ts'
import { runInBackground } from './lib/background-task.ts'
import { ignoreStdioWriteErrors } from './lib/terminal-escape.ts'
import { SPEAKER_FEATURES } from './speaker/features.ts'

/** All daemons, in the order of `--help`. */
export const DAEMONS: readonly DaemonCommand[] = [
  defineCommand({
    name: 'controller',
    description: 'Allocates IP addresses to Services of type LoadBalancer. Replicas elect a leader.',
    flags: { ...CONTROLLER_FLAGS, ...mergeFlags(CONTROLLER_FEATURES) },
    run: async ({ values, warnings }) => {
      const { main } = await import('./controller/main.ts')
      await main(values, [...warnings, ...listIgnoredEnvWarnings()])
    },
  }),
  defineCommand({
    name: 'speaker',
    description: 'Announces Service addresses from this node with ARP, NDP or BGP. Run one per node.',
    flags: { ...SPEAKER_FLAGS, ...mergeFlags(SPEAKER_FEATURES) },
    run: async ({ values, warnings }) => {
      if (values['memberlist-debug']) {
        const { printMembers } = await import('./speaker/membership/memberlist-debug.ts')
        return await printMembers({ component: 'speaker', runDirectory: values['run-dir'] })
      }

      const { main } = await import('./speaker/main.ts')
      await main(values, [...warnings, ...listIgnoredEnvWarnings()])
    },
  }),
  ...FEATURE_DAEMONS,
]

/** Runs the daemon or CLI subcommand that `argv` names. `argv` has the format of `process.argv`. */
export function dispatchCommand(argv: readonly string[]): void {
  // `metallb help NAME` means `metallb NAME --help`.
  const words = argv.slice(2)
  const [name = '', ...args] = words[0] === 'help' ? [...words.slice(1), '--help'] : words

  // bin/metallb is also linked as the kubectl plugin, which offers no daemons.
  const isPlugin = process.env['METALLB_PROGRAM']?.startsWith('kubectl') ?? false
  const daemon = isPlugin ? undefined : DAEMONS.find((candidate) => candidate.name === name)
  if (!daemon) {
    runInBackground('metallb', runCliCommand(argv))
    return
  }

  ignoreStdioWriteErrors()
  runInBackground('metallb', exitWhenDone(daemon.start(args)))
}

/**
 * Exits the process when the daemon returns, even if handles are still open: a server that was started before an error
 * would respond to kubelet probes forever, and a retry backoff can last 30 s. Standard output and standard error are
 * written synchronously on Linux, so no message is lost.
 */
async function exitWhenDone(running: Promise<void>): Promise<void> {
  await running
  process.exit()
}

/** Runs the CLI, which is a bundle of its own in a build (tools/build/bundle.ts). */
async function runCliCommand(argv: readonly string[]): Promise<void> {
  const { runCli } = await import('./cli/main.ts')
  await runCli(argv, DAEMONS)
}

function mergeFlags(features: readonly Readonly<{ flags: FlagSet }>[]) {
  return Object.fromEntries(features.flatMap(({ flags }) => Object.entries(flags)))
}

function listIgnoredEnvWarnings(): string[] {
  return Object.entries(IGNORED_ENV_VARIABLES).flatMap(([name, reason]) =>
    process.env[name] ? [`${name} is accepted and has no effect: ${reason}`] : [],
  )
}
