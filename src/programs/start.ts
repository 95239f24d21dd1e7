// SPDX-License-Identifier: Apache-2.0
/**
 * Dispatches to a daemon or CLI subcommand by name. Each command is imported on demand, so that a daemon does not load
 * the modules of the other daemons or of the CLI.
 */
import { ignoreOutputErrors } from '../lib/output.ts'
import { supervise } from '../lib/supervise.ts'
import { CONTROLLER_FLAGS, FLEET_FLAGS, IDLE_VARIABLES, SPEAKER_FLAGS } from './flags/daemon-flags.ts'
import { type Program, program } from './flags/program.ts'

const DAEMONS: Readonly<Record<string, Program>> = {
  controller: program({
    about: 'Gives Services of type LoadBalancer their addresses. Any number per cluster; one of them leads.',
    flags: CONTROLLER_FLAGS,
    run: async ({ values, warnings }) => {
      const { main } = await import('./controller/main.ts')
      await main(values, [...warnings, ...idleVariables()])
    },
  }),
  speaker: program({
    about: 'Makes the network send traffic for the addresses to this node. One per node.',
    flags: SPEAKER_FLAGS,
    run: async ({ values, warnings }) => {
      if (values['memberlist-debug']) {
        const { printMembers } = await import('./speaker/ring/memberlist-debug.ts')
        return await printMembers({ program: 'speaker', runDirectory: values['run-dir'] })
      }
      const { main } = await import('./speaker/main.ts')
      await main(values, [...warnings, ...idleVariables()])
    },
  }),
  'fleet-controller': program({
    about: 'Decides which of several clusters announce an address. Any number per cluster; one of them leads.',
    flags: FLEET_FLAGS,
    run: async ({ values, warnings }) => await (await import('./fleet/main.ts')).main(values, warnings),
  }),
}

/** Runs the daemon or CLI subcommand that `argv` names. `argv` has the format of `process.argv`. */
export function start(argv: readonly string[]): void {
  const [, , name = '', ...args] = argv
  const daemon = Object.hasOwn(DAEMONS, name) ? DAEMONS[name] : undefined
  if (daemon) ignoreOutputErrors()
  supervise('metallb', daemon ? ended(daemon.start(name, args)) : runCommand(argv.slice(2)))
}

/**
 * Exits the process when the daemon returns, even if handles are still open: a server that was started before an error
 * would respond to kubelet probes forever, and a retry backoff can last 30 s. Standard output and standard error are
 * written synchronously on Linux, so no message is lost.
 */
async function ended(running: Promise<void>): Promise<void> {
  await running
  process.exit()
}

async function runCommand(args: readonly string[]): Promise<void> {
  const { run } = await import('./cli/run.ts')
  await run(args, DAEMONS)
}

function idleVariables(): string[] {
  return Object.entries(IDLE_VARIABLES).flatMap(([name, reason]) =>
    process.env[name] ? [`${name} is accepted and has no effect: ${reason}`] : [],
  )
}
