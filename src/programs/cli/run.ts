// SPDX-License-Identifier: Apache-2.0
/**
 * Defines the CLI commands and dispatches to them. Each command's module is imported lazily so that `--help` is fast.
 */
import { nearest } from '../../lib/nearest.ts'
import { writeText } from '../../lib/output.ts'
import { VERSION } from '../../lib/version.ts'
import { integer, text, texts, toggle, wordList } from '../flags/flag.ts'
import { columns, isHelp, type Program, program } from '../flags/program.ts'
import { outputFlag, RUN_DIR, SCREEN_FLAGS } from './asking-flags.ts'
import { OUTPUT_FORMATS } from './check/report.ts'
import { copyEnvironment, EXIT, print } from './exit.ts'
import { ROUTER_LANGUAGES } from './prefix-list/prefixes.ts'
import { SIMULATE_FLAGS, SIMULATE_NOTES } from './simulate/flags.ts'

const NAMESPACE = {
  namespace: text({
    help: 'where metallb.io objects count; without it: metallb-system, or the other one that all of them are in',
    initial: '',
    env: 'METALLB_NAMESPACE',
  }),
}

type Programs = Readonly<Record<string, Program>>

/** The multi-cluster subcommands of `metallb fleet`. */
const FLEET: Programs = {
  check: program({
    about:
      'Says which pools of different clusters contain the same addresses. Each path has the manifests of a cluster.',
    words: '[PATH]...',
    flags: {
      contexts: wordList({
        help: 'live clusters, by their contexts in your kubeconfig, separated by commas; uses kubectl',
        initial: [],
      }),
      output: outputFlag(OUTPUT_FORMATS),
      ...NAMESPACE,
    },
    run: async ({ words, values }) => print(await (await import('./fleet/check.ts')).checkFleet(words, values)),
  }),
  dns: program({
    about: 'Prints what other DNS servers need to find the names of this cluster. Asks the fleet controller here.',
    words: '',
    flags: RUN_DIR,
    run: async ({ values }) => await (await import('./fleet/dns.ts')).main(values),
  }),
  status: program({
    about: 'Shows which clusters serve each GlobalService, and why. Asks the fleet controller here.',
    words: '',
    flags: SCREEN_FLAGS,
    run: async ({ values }) => await (await import('./fleet/status.ts')).main(values),
  }),
}

const COMMANDS: Programs = {
  check: program({
    about: 'Says everything that is wrong with manifests: files, directories, or - for stdin. Needs no cluster.',
    words: 'PATH...',
    flags: {
      ...NAMESPACE,
      'lb-class': SIMULATE_FLAGS['lb-class'],
      strict: toggle({ help: 'exit with status 1 for warnings, too', initial: false }),
      output: outputFlag(OUTPUT_FORMATS),
      'pod-network': wordList({ help: 'networks of the Pods, by commas, which no pool may overlap', initial: [] }),
      'service-network': wordList({ help: 'networks of the cluster IPs, the same', initial: [] }),
      cluster: toggle({ help: "in a controller's Pod: check the files together with what runs there", initial: false }),
      kubeconfig: text({ help: 'the same anywhere else, with this file', initial: '' }),
      'stdin-name': text({ help: 'the name of the file that - reads, for messages', initial: '-' }),
    },
    run: async ({ words, values }) => {
      const { 'lb-class': lbClass, 'pod-network': podNetwork, 'service-network': serviceNetwork, ...others } = values
      const { check } = await import('./check/main.ts')
      print(await check(words, { ...others, stdinName: values['stdin-name'], lbClass, podNetwork, serviceNetwork }))
    },
  }),
  simulate: program({
    about: 'Says what manifests would do, without a cluster: addresses, who answers, routes, and why not.',
    words: 'PATH...',
    flags: SIMULATE_FLAGS,
    notes: SIMULATE_NOTES,
    run: async ({ values }, args) => await (await import('./simulate/main.ts')).main(values, args),
  }),
  'prefix-list': program({
    about: 'Prints the prefix list with which routers accept the routes to these pools, and no others.',
    words: 'PATH...',
    flags: { output: outputFlag(ROUTER_LANGUAGES), ...NAMESPACE },
    run: async ({ words, values }) => {
      writeText(await (await import('./prefix-list/main.ts')).answer(words, values))
    },
  }),
  fleet: {
    about: 'For several clusters together: check, dns and status.',
    words: 'COMMAND',
    start: async (name, args) => await choose(FLEET, name, args),
  },
  status: program({
    about:
      'Shows the whole cluster: Services without an address, pools, nodes, BGP sessions. Asks the controller here.',
    words: '',
    flags: { ...SCREEN_FLAGS, watch: toggle({ help: 'show it again every two seconds', initial: false, letter: 'w' }) },
    run: async ({ values }) => await (await import('./status/main.ts')).main(values),
  }),
  explain: program({
    about: 'Says why something is as it is, and the smallest change that would help. Asks the controller here.',
    words: 'KIND [NAME]',
    flags: {
      ...SCREEN_FLAGS,
      namespace: text({ help: 'that of the Service', initial: '', letter: 'n' }),
      heard: text({ help: 'for an address: what who-has has printed on a node', initial: '' }),
    },
    notes: '\nKIND is service, address, pool, peer, node or code. As with kubectl, svc/web -n shop works, too.\n',
    run: async ({ words, values }) => await (await import('./explain/main.ts')).main(words, values),
  }),
  'who-has': program({
    about: 'Asks the network of this node who answers for an address, as JSON for explain. Asks the speaker here.',
    words: 'ADDRESS',
    flags: RUN_DIR,
    run: async ({ words: [address = ''], values }) =>
      await (await import('./explain/who-has.ts')).main(address, values['run-dir']),
  }),
  doctor: program({
    about: 'Looks for everything that is known to go wrong, and says what mends it. Asks the controller here.',
    words: '',
    flags: SCREEN_FLAGS,
    run: async ({ values }) => await (await import('./doctor/main.ts')).main(values),
  }),
  page: program({
    about: 'Writes what the controller here knows of the cluster as a page for browsers, such as for a ticket.',
    words: '',
    flags: { output: text({ help: 'the HTML file to write; - is stdout', initial: '', letter: 'o' }), ...RUN_DIR },
    run: async ({ values }) => await (await import('./page/main.ts')).main(values),
  }),
  peers: program({
    about: 'Shows the BGP peers of this node, or all about one of them and its routes. Asks the speaker here.',
    words: '[NAME]',
    flags: { ...SCREEN_FLAGS, cluster: toggle({ help: 'ask the controller here for all nodes', initial: false }) },
    run: async ({ words: [name], values }) => await (await import('./peers/main.ts')).main(name, values),
  }),
  vtysh: program({
    about: 'Answers a few questions as the shell of a router would, such as -c "show bgp summary".',
    words: '',
    flags: { command: texts({ help: 'what to do; any number of times', letter: 'c' }), ...RUN_DIR },
    run: async ({ values: { command, 'run-dir': runDir } }) =>
      await (await import('./vtysh/main.ts')).main({ command, runDir }),
  }),
  // `kubectl metallb failover-test` runs this command in a speaker Pod.
  'probe-address': program({
    about: 'Connects to an address again and again, as a client on the network would. Says the longest gap.',
    words: 'ADDRESS:PORT',
    flags: {
      for: integer({ help: 'how many seconds', initial: 10, least: 1, most: 3600 }),
      every: integer({ help: 'milliseconds between two connections', initial: 10, least: 1, most: 3600 }),
    },
    run: async ({ words: [place = ''], values }) => await (await import('./probe-address/main.ts')).main(place, values),
  }),
}

/**
 * Runs the CLI command named by the first argument. `daemons` are additional commands, which `--help` also lists. A
 * closed stdout (EPIPE, as with `| head`) is not treated as an error.
 */
export async function run(args: readonly string[], daemons: Programs): Promise<void> {
  copyEnvironment()
  process.stdout.on('error', (error: NodeJS.ErrnoException) => {
    if (error.code !== 'EPIPE') throw error
    process.exit()
  })
  const [first, ...rest] = args
  if (first === '--version' || first === '-V') writeText(`${VERSION}\n`)
  else await choose({ ...daemons, ...COMMANDS }, '', first === 'help' ? [...rest, '--help'] : args)
}

/**
 * Runs the named command from `commands`, or prints the usage or an unknown-command error. `parentCommand` is `fleet`
 * for its subcommands and empty at the top level.
 */
async function choose(programs: Programs, before: string, [name = '', ...args]: readonly string[]): Promise<void> {
  const chosen = Object.hasOwn(programs, name) ? programs[name] : undefined
  if (chosen) return await chosen.start(`${before} ${name}`.trim(), args)
  const usage = `metallb ${before}`.trim()
  if (isHelp(name)) {
    const rows = Object.entries(programs).map(([each, { words, about }]) => [`${each} ${words}`, about] as const)
    writeText(`Usage: ${usage} COMMAND\n\n${columns(rows)}\n${usage} COMMAND --help lists its flags.\n`)
    return
  }
  const meant = nearest(name, Object.keys(programs))
  const why = name === '' ? 'name a command' : `there is no command ${JSON.stringify(name)}`
  const advice = meant === undefined ? '' : `; did you mean ${meant}?`
  writeText(`${usage}: ${why}${advice}\n(${usage} --help lists what there is)\n`, process.stderr)
  process.exitCode = EXIT.unusable
}
