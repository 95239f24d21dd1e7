// SPDX-License-Identifier: Apache-2.0
/**
 * Defines the CLI commands and dispatches to them. Each command's module is imported lazily so that `--help` is fast.
 */

import { type CliCommand, defineCommand, formatHelpColumns, isHelpFlag } from '../flags/command.ts'
import {
  defineBooleanFlag,
  defineIntegerFlag,
  defineRepeatedStringFlag,
  defineStringFlag,
  defineStringListFlag,
} from '../flags/flag-types.ts'
import { findClosestMatch } from '../lib/did-you-mean.ts'
import { writeEscaped } from '../lib/terminal-escape.ts'
import { VERSION } from '../lib/version.ts'
import { OUTPUT_FORMATS } from './check/report.ts'
import { createOutputFlag, RUN_DIR_FLAG, TERMINAL_FLAGS } from './client-flags.ts'
import { EXIT_CODE, printOutput, snapshotProcessEnv } from './exit.ts'
import { ROUTER_SYNTAXES } from './prefix-list/prefixes.ts'
import { SIMULATE_FLAGS, SIMULATE_NOTES } from './simulate/flags.ts'

const NAMESPACE_FLAG = {
  namespace: defineStringFlag({
    help: 'where metallb.io objects count; without it: metallb-system, or the other one that all of them are in',
    defaultValue: '',
    env: 'METALLB_NAMESPACE',
  }),
}

type CommandTable = Readonly<Record<string, CliCommand>>

/** The multi-cluster subcommands of `metallb fleet`. */
const FLEET_COMMANDS: CommandTable = {
  check: defineCommand({
    description:
      'Says which pools of different clusters contain the same addresses. Each path has the manifests of a cluster.',
    argsUsage: '[PATH]...',
    flags: {
      contexts: defineStringListFlag({
        help: 'live clusters, by their contexts in your kubeconfig, separated by commas; uses kubectl',
        defaultValue: [],
      }),
      output: createOutputFlag(OUTPUT_FORMATS),
      ...NAMESPACE_FLAG,
    },
    run: async ({ positionals, values }) =>
      printOutput(await (await import('./fleet/check.ts')).checkFleet(positionals, values)),
  }),
  dns: defineCommand({
    description:
      'Prints what other DNS servers need to find the names of this cluster. Asks the fleet controller here.',
    argsUsage: '',
    flags: RUN_DIR_FLAG,
    run: async ({ values }) => await (await import('./fleet/dns.ts')).main(values),
  }),
  status: defineCommand({
    description: 'Shows which clusters serve each GlobalService, and why. Asks the fleet controller here.',
    argsUsage: '',
    flags: TERMINAL_FLAGS,
    run: async ({ values }) => await (await import('./fleet/status.ts')).main(values),
  }),
}

const COMMANDS: CommandTable = {
  check: defineCommand({
    description: 'Says everything that is wrong with manifests: files, directories, or - for stdin. Needs no cluster.',
    argsUsage: 'PATH...',
    flags: {
      ...NAMESPACE_FLAG,
      'lb-class': SIMULATE_FLAGS['lb-class'],
      strict: defineBooleanFlag({ help: 'exit with status 1 for warnings, too', defaultValue: false }),
      output: createOutputFlag(OUTPUT_FORMATS),
      'pod-network': defineStringListFlag({
        help: 'networks of the Pods, by commas, which no pool may overlap',
        defaultValue: [],
      }),
      'service-network': defineStringListFlag({ help: 'networks of the cluster IPs, the same', defaultValue: [] }),
      cluster: defineBooleanFlag({
        help: "in a controller's Pod: check the files together with what runs there",
        defaultValue: false,
      }),
      kubeconfig: defineStringFlag({ help: 'the same anywhere else, with this file', defaultValue: '' }),
      'stdin-name': defineStringFlag({ help: 'the name of the file that - reads, for messages', defaultValue: '-' }),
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
    description: 'Says what manifests would do, without a cluster: addresses, who answers, routes, and why not.',
    argsUsage: 'PATH...',
    flags: SIMULATE_FLAGS,
    helpFooter: SIMULATE_NOTES,
    run: async ({ values }, args) => await (await import('./simulate/main.ts')).main(values, args),
  }),
  'prefix-list': defineCommand({
    description: 'Prints the prefix list with which routers accept the routes to these pools, and no others.',
    argsUsage: 'PATH...',
    flags: { output: createOutputFlag(ROUTER_SYNTAXES), ...NAMESPACE_FLAG },
    run: async ({ positionals, values }) => {
      writeEscaped(await (await import('./prefix-list/main.ts')).generatePrefixList(positionals, values))
    },
  }),
  fleet: {
    description: 'For several clusters together: check, dns and status.',
    argsUsage: 'COMMAND',
    start: async (name, args) => await dispatchCommand(FLEET_COMMANDS, name, args),
  },
  status: defineCommand({
    description:
      'Shows the whole cluster: Services without an address, pools, nodes, BGP sessions. Asks the controller here.',
    argsUsage: '',
    flags: {
      ...TERMINAL_FLAGS,
      watch: defineBooleanFlag({ help: 'show it again every two seconds', defaultValue: false, shorthand: 'w' }),
    },
    run: async ({ values }) => await (await import('./status/main.ts')).main(values),
  }),
  explain: defineCommand({
    description: 'Says why something is as it is, and the smallest change that would help. Asks the controller here.',
    argsUsage: 'KIND [NAME]',
    flags: {
      ...TERMINAL_FLAGS,
      namespace: defineStringFlag({ help: 'that of the Service', defaultValue: '', shorthand: 'n' }),
      heard: defineStringFlag({ help: 'for an address: what who-has has printed on a node', defaultValue: '' }),
    },
    helpFooter: '\nKIND is service, address, pool, peer, node or code. As with kubectl, svc/web -n shop works, too.\n',
    run: async ({ positionals, values }) => await (await import('./explain/main.ts')).main(positionals, values),
  }),
  'who-has': defineCommand({
    description:
      'Asks the network of this node who answers for an address, as JSON for explain. Asks the speaker here.',
    argsUsage: 'ADDRESS',
    flags: RUN_DIR_FLAG,
    run: async ({ positionals: [address = ''], values }) =>
      await (await import('./explain/who-has.ts')).main(address, values['run-dir']),
  }),
  doctor: defineCommand({
    description: 'Looks for everything that is known to go wrong, and says what mends it. Asks the controller here.',
    argsUsage: '',
    flags: TERMINAL_FLAGS,
    run: async ({ values }) => await (await import('./doctor.ts')).main(values),
  }),
  page: defineCommand({
    description: 'Writes what the controller here knows of the cluster as a page for browsers, such as for a ticket.',
    argsUsage: '',
    flags: {
      output: defineStringFlag({ help: 'the HTML file to write; - is stdout', defaultValue: '', shorthand: 'o' }),
      ...RUN_DIR_FLAG,
    },
    run: async ({ values }) => await (await import('./ui.ts')).main(values),
  }),
  peers: defineCommand({
    description: 'Shows the BGP peers of this node, or all about one of them and its routes. Asks the speaker here.',
    argsUsage: '[NAME]',
    flags: {
      ...TERMINAL_FLAGS,
      cluster: defineBooleanFlag({ help: 'ask the controller here for all nodes', defaultValue: false }),
    },
    run: async ({ positionals: [name], values }) => await (await import('./peers/main.ts')).main(name, values),
  }),
  vtysh: defineCommand({
    description: 'Answers a few questions as the shell of a router would, such as -c "show bgp summary".',
    argsUsage: '',
    flags: {
      command: defineRepeatedStringFlag({ help: 'what to do; any number of times', shorthand: 'c' }),
      ...RUN_DIR_FLAG,
    },
    run: async ({ values: { command, 'run-dir': runDir } }) =>
      await (await import('./vtysh/main.ts')).main({ command, runDir }),
  }),
  // `kubectl metallb failover-test` runs this command in a speaker Pod.
  'probe-address': defineCommand({
    description: 'Connects to an address again and again, as a client on the network would. Says the longest gap.',
    argsUsage: 'ADDRESS:PORT',
    flags: {
      for: defineIntegerFlag({ help: 'how many seconds', defaultValue: 10, min: 1, max: 3600 }),
      every: defineIntegerFlag({ help: 'milliseconds between two connections', defaultValue: 10, min: 1, max: 3600 }),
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
  if (first === '--version' || first === '-V') writeEscaped(`${VERSION}\n`)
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
    writeEscaped(`Usage: ${usage} COMMAND\n\n${formatHelpColumns(rows)}\n${usage} COMMAND --help lists its flags.\n`)
    return
  }
  const suggestion = findClosestMatch(name, Object.keys(commands))
  const problem = name === '' ? 'name a command' : `there is no command ${JSON.stringify(name)}`
  const hint = suggestion === undefined ? '' : `; did you mean ${suggestion}?`
  writeEscaped(`${usage}: ${problem}${hint}\n(${usage} --help lists what there is)\n`, process.stderr)
  process.exitCode = EXIT_CODE.fatal
}
