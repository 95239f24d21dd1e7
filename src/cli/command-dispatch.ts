// SPDX-License-Identifier: Apache-2.0
/**
 * Defines the CLI commands and dispatches to them. Each command's module is imported lazily so that `--help` is fast.
 */

import { type CliCommand, defineCommand, formatHelpColumns, isHelpFlag } from '../flags/define-subcommand.ts'
import {
  defineBooleanFlag,
  defineIntegerFlag,
  defineRepeatedStringFlag,
  defineStringFlag,
  defineStringListFlag,
} from '../flags/flag-types.ts'
import { findClosestMatch } from '../lib/did-you-mean.ts'
import { writeTerminalSafeOutput } from '../lib/terminal-escape.ts'
import { VERSION } from '../lib/version.ts'
import { OUTPUT_FORMATS } from './check/report.ts'
import { createOutputFlag, RUN_DIR_FLAG, TERMINAL_FLAGS } from './client-flags.ts'
import { EXIT_CODE, printOutput, snapshotProcessEnv } from './exit-codes-and-output.ts'
import { ROUTER_SYNTAXES } from './prefix-list/generate-prefix-lists.ts'
import { SIMULATE_FLAGS, SIMULATE_HELP_FOOTER } from './simulate/flags.ts'

const NAMESPACE_FLAG = {
  namespace: defineStringFlag({
    help: 'namespace in which MetalLB is installed; defaults to metallb-system, or to the single other namespace that contains all metallb.io objects',
    defaultValue: '',
    env: 'METALLB_NAMESPACE',
  }),
}

type CommandTable = Readonly<Record<string, CliCommand>>

/** The multi-cluster subcommands of `metallb fleet`. */
const FLEET_COMMANDS: CommandTable = {
  check: defineCommand({
    description:
      'Check for overlapping address pools across clusters (each PATH contains the manifests of one cluster)',
    argsUsage: '[PATH]...',
    flags: {
      contexts: defineStringListFlag({
        help: 'comma-separated kubeconfig contexts of live clusters to check; requires kubectl',
        defaultValue: [],
      }),
      output: createOutputFlag(OUTPUT_FORMATS),
      ...NAMESPACE_FLAG,
    },
    run: async ({ positionals, values }) =>
      printOutput(await (await import('./fleet/check-pool-overlaps.ts')).checkFleetPoolOverlaps(positionals, values)),
  }),
  dns: defineCommand({
    description:
      "Print the configuration that other DNS servers need to resolve this cluster's names (queries the local fleet controller)",
    argsUsage: '',
    flags: RUN_DIR_FLAG,
    run: async ({ values }) => await (await import('./fleet/print-dns-delegation.ts')).main(values),
  }),
  status: defineCommand({
    description: 'Show which clusters serve each GlobalService and why (queries the local fleet controller)',
    argsUsage: '',
    flags: TERMINAL_FLAGS,
    run: async ({ values }) => await (await import('./fleet/status.ts')).main(values),
  }),
}

const COMMANDS: CommandTable = {
  check: defineCommand({
    description: 'Validate manifests from files, directories, or stdin (-) without a cluster',
    argsUsage: 'PATH...',
    flags: {
      ...NAMESPACE_FLAG,
      'lb-class': SIMULATE_FLAGS['lb-class'],
      strict: defineBooleanFlag({ help: 'also exit with status 1 if there are warnings', defaultValue: false }),
      output: createOutputFlag(OUTPUT_FORMATS),
      'pod-network': defineStringListFlag({
        help: 'comma-separated Pod CIDRs that no pool may overlap',
        defaultValue: [],
      }),
      'service-network': defineStringListFlag({
        help: 'comma-separated Service (cluster IP) CIDRs that no pool may overlap',
        defaultValue: [],
      }),
      cluster: defineBooleanFlag({
        help: 'validate the files together with the live objects, using in-cluster credentials (run in a controller Pod)',
        defaultValue: false,
      }),
      kubeconfig: defineStringFlag({
        help: 'validate the files together with the live objects, using this kubeconfig file',
        defaultValue: '',
      }),
      'stdin-name': defineStringFlag({
        help: 'file name to show in messages for input read from stdin',
        defaultValue: '-',
      }),
    },
    run: async ({ positionals, values }) => {
      const { 'lb-class': lbClass, 'pod-network': podNetwork, 'service-network': serviceNetwork, ...others } = values
      const { runCheck } = await import('./check/main.ts')
      printOutput(
        await runCheck(positionals, {
          ...others,
          stdinName: values['stdin-name'],
          lbClass,
          podNetwork,
          serviceNetwork,
        }),
      )
    },
  }),
  simulate: defineCommand({
    description:
      'Simulate manifests without a cluster and show the resulting addresses, announcing nodes, routes, and failures',
    argsUsage: 'PATH...',
    flags: SIMULATE_FLAGS,
    helpFooter: SIMULATE_HELP_FOOTER,
    run: async ({ values }, args) => await (await import('./simulate/main.ts')).main(values, args),
  }),
  'prefix-list': defineCommand({
    description: 'Print a router prefix list that permits only the routes to the pools in the manifests',
    argsUsage: 'PATH...',
    flags: { output: createOutputFlag(ROUTER_SYNTAXES), ...NAMESPACE_FLAG },
    run: async ({ positionals, values }) => {
      writeTerminalSafeOutput(await (await import('./prefix-list/main.ts')).generatePrefixList(positionals, values))
    },
  }),
  fleet: {
    description: 'Inspect multiple clusters (subcommands: check, dns, status)',
    argsUsage: 'COMMAND',
    start: async (name, args) => await dispatchCommand(FLEET_COMMANDS, name, args),
  },
  status: defineCommand({
    description:
      'Show a cluster overview: pending Services, pools, nodes, and BGP sessions (queries the local controller)',
    argsUsage: '',
    flags: {
      ...TERMINAL_FLAGS,
      watch: defineBooleanFlag({ help: 'refresh the output every two seconds', defaultValue: false, shorthand: 'w' }),
    },
    run: async ({ values }) => await (await import('./status/main.ts')).main(values),
  }),
  explain: defineCommand({
    description:
      'Explain the state of a resource and suggest the smallest change that fixes it (queries the local controller)',
    argsUsage: 'KIND [NAME]',
    flags: {
      ...TERMINAL_FLAGS,
      namespace: defineStringFlag({ help: 'namespace of the Service', defaultValue: '', shorthand: 'n' }),
      'who-has-result': defineStringFlag({
        help: 'JSON output of who-has from a node, to include when explaining an address',
        defaultValue: '',
      }),
    },
    helpFooter:
      '\nKIND is one of: service, address, pool, peer, node, code. The kubectl form svc/web -n shop is also accepted.\n',
    run: async ({ positionals, values }) => await (await import('./explain/main.ts')).main(positionals, values),
  }),
  'who-has': defineCommand({
    description:
      "Probe this node's network for hosts that reply for an address, and print JSON for explain (queries the local speaker)",
    argsUsage: 'ADDRESS',
    flags: RUN_DIR_FLAG,
    run: async ({ positionals: [address = ''], values }) =>
      await (await import('./explain/arp-ndp-probe-command.ts')).main(address, values['run-dir']),
  }),
  doctor: defineCommand({
    description: 'Check the installation for known problems and suggest fixes (queries the local controller)',
    argsUsage: '',
    flags: TERMINAL_FLAGS,
    run: async ({ values }) => await (await import('./doctor.ts')).main(values),
  }),
  ui: defineCommand({
    description:
      'Export the web UI as a self-contained HTML snapshot, for example to attach to a ticket (queries the local controller)',
    argsUsage: '',
    flags: {
      output: defineStringFlag({
        help: 'path of the HTML file to write, or - for stdout',
        defaultValue: '',
        shorthand: 'o',
      }),
      ...RUN_DIR_FLAG,
    },
    run: async ({ values }) => await (await import('./export-ui-snapshot.ts')).main(values),
  }),
  peers: defineCommand({
    description: "List this node's BGP peers, or show the details and routes of one peer (queries the local speaker)",
    argsUsage: '[NAME]',
    flags: {
      ...TERMINAL_FLAGS,
      cluster: defineBooleanFlag({
        help: 'show the sessions of all nodes (queries the local controller)',
        defaultValue: false,
      }),
    },
    run: async ({ positionals: [name], values }) => await (await import('./peers/main.ts')).main(name, values),
  }),
  vtysh: defineCommand({
    description: 'Run a subset of FRR vtysh commands, such as -c "show bgp summary"',
    argsUsage: '',
    flags: {
      command: defineRepeatedStringFlag({ help: 'command to run; may be repeated', shorthand: 'c' }),
      ...RUN_DIR_FLAG,
    },
    run: async ({ values: { command, 'run-dir': runDir } }) =>
      await (await import('./vtysh/main.ts')).main({ command, runDir }),
  }),
  // `kubectl metallb failover-test` runs this command in a speaker Pod.
  'probe-address': defineCommand({
    description: 'Connect to an address repeatedly, as an external client would, and report the longest outage',
    argsUsage: 'ADDRESS:PORT',
    flags: {
      for: defineIntegerFlag({ help: 'duration of the probe in seconds', defaultValue: 10, min: 1, max: 3600 }),
      every: defineIntegerFlag({
        help: 'interval between connection attempts in milliseconds',
        defaultValue: 10,
        min: 1,
        max: 3600,
      }),
    },
    run: async ({ positionals: [endpoint = ''], values }) =>
      await (await import('./probe-address/main.ts')).main(endpoint, values),
  }),
}

/**
 * Runs the CLI command named by the first argument. `daemons` are additional commands, which `--help` also lists. A
 * closed stdout (EPIPE, as with `| head`) is not treated as an error.
 */
export async function runCli(args: readonly string[], daemons: CommandTable): Promise<void> {
  snapshotProcessEnv()
  process.stdout.on('error', (error: NodeJS.ErrnoException) => {
    if (error.code !== 'EPIPE') throw error
    process.exit()
  })
  const [first, ...rest] = args
  const isPlugin = process.env['METALLB_PROGRAM'] === 'kubectl-metallb'
  const program = (await import('./commands/program.ts')).createProgram(isPlugin ? 'kubectl metallb' : 'metallb')
  const found = program.commands.find((command) => command.name() === first)
  const isPorted = first === 'fleet' ? found?.commands.some((command) => command.name() === rest[0]) : found
  if (isPlugin || isPorted) return void (await program.parseAsync(args, { from: 'user' }))
  if (first === '--version' || first === '-V') writeTerminalSafeOutput(`${VERSION}\n`)
  else await dispatchCommand({ ...daemons, ...COMMANDS }, '', first === 'help' ? [...rest, '--help'] : args)
}

/**
 * Runs the named command from `commands`, or prints the usage or an unknown-command error. `parentCommand` is `fleet`
 * for its subcommands and empty at the top level.
 */
async function dispatchCommand(
  commands: CommandTable,
  parentCommand: string,
  [name = '', ...args]: readonly string[],
): Promise<void> {
  const command = Object.hasOwn(commands, name) ? commands[name] : undefined
  if (command) return await command.start(`${parentCommand} ${name}`.trim(), args)
  const usage = `metallb ${parentCommand}`.trim()
  if (isHelpFlag(name)) {
    const rows = Object.entries(commands).map(
      ([commandName, { argsUsage, description }]) => [`${commandName} ${argsUsage}`, description] as const,
    )
    writeTerminalSafeOutput(
      `Usage: ${usage} COMMAND\n\n${formatHelpColumns(rows)}\nUse "${usage} COMMAND --help" for more information about a command.\n`,
    )
    return
  }
  const suggestion = findClosestMatch(name, Object.keys(commands))
  const problem = name === '' ? 'you must specify a command' : `unknown command ${JSON.stringify(name)}`
  const hint = suggestion === undefined ? '' : `; did you mean ${suggestion}?`
  writeTerminalSafeOutput(`${usage}: ${problem}${hint}\nRun "${usage} --help" for usage.\n`, process.stderr)
  process.exitCode = EXIT_CODE.fatal
}
