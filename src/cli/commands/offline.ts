// SPDX-License-Identifier: Apache-2.0
/** Defines `simulate` and `prefix-list`, which read manifests. Only `simulate --cluster` needs a cluster. */
import { Argument, type Command, Option, type ParseOptionsResult } from 'commander'
import { splitCommaList } from '../../flags/flag-types.ts'
import { EXIT_CODE } from '../exit-codes-and-output.ts'
import { ROUTER_SYNTAXES, type RouterSyntax } from '../prefix-list/generate-prefix-lists.ts'
import type { SimulateCommandLine, SimulateFlags } from '../simulate/arguments.ts'
import {
  appendValue,
  type CommandHelp,
  createCompatibilityOption,
  createOutputOption,
  DocumentedCommand,
  getOfflineNamespace,
  runCommand,
} from './define-command.ts'

const NAMESPACE_NOTE =
  '--metallb-namespace is the namespace in which the metallb.io objects take effect. This command names no object, so ' +
  '--namespace means the same.'

const SIMULATE_HELP: CommandHelp = {
  summary: 'Show the addresses, announcing nodes and routes that manifests would produce',
  description:
    'Run the allocation and announcement logic of the controller and the speakers on manifests. It needs no cluster, ' +
    'unless you pass --cluster, which changes nothing and reads no Secrets. With --fail-on, it is a gate for CI. ' +
    'Objects of unrelated kinds are only counted. The simulation assumes that all health checks pass and that no node ' +
    `has a pending failback.\n\n${NAMESPACE_NOTE} The default is the namespace into which the files install the chart, or else metallb-system.`,
  exitStatus:
    '0 on success, 1 if an object has an error or a Service gets no address, 2 for invalid arguments, or if the files or the cluster could not be read. ' +
    'With --fail-on, only what the change causes gives 1, and a change that cannot be judged gives 2.',
  examples: [
    { comment: 'Simulate pools and a directory of Services', args: 'simulate pools.yaml services/' },
    {
      comment: 'Show what changes if a pool is added and a Service is deleted',
      args: 'simulate cluster.yaml --then new-pool.yaml --delete Service/default/old -o table',
    },
    {
      comment: 'Fail if a sync of these manifests would disrupt a Service or a BGP session',
      args: 'simulate --cluster --then manifests/ --prune --fail-on disruption -o table',
    },
  ],
  completes: ['file'],
}

/**
 * The `simulate` command, whose arguments are ordered: each `--then` starts a step with its own paths and deletions.
 */
export class SimulateCommand extends DocumentedCommand {
  #steps: SimulateCommandLine['steps'] = []

  constructor() {
    super('simulate', SIMULATE_HELP)

    const outputOption = new Option('-o, --output <format>', 'output format; table on a terminal, otherwise json')
    this.addArgument(createPathsArgument('[path...]'))
      .option('--cluster', 'start from the objects in the cluster, and apply all paths on top of them')
      .option(
        '--then',
        'apply the following paths on top of the previous ones, like kubectl apply, and show the changes',
      )
      .option(
        '--delete <object>',
        'delete KIND/NAMESPACE/NAME, or Node/NAME, in the preceding --then step',
        appendValue,
      )
      .option('--prune', 'delete the metallb.io objects that the paths of the preceding --then step do not contain')
      .option('-l, --selector <labels>', 'prune only the objects that match this label selector')
      .addOption(new Option('--fail-on <what>', 'exit with status 1 if the change causes this').choices(['disruption']))
      .option(
        '--allow <objects>',
        'accept the disruptions of Service/NAMESPACE/NAME, IPAddressPool/NAME, BGPPeer/NAME or Secret/NAME; may be repeated',
        appendValue,
      )
      .addOption(outputOption.choices(['json', 'table', 'markdown']))
      .option('--speakers <names>', 'comma-separated nodes that run a speaker (default: all Nodes)', splitCommaList)
      .option('--interfaces <list>', 'interfaces that have a carrier, as NODE=eth0,eth1 (default: all)', appendValue)
      .option('--networks <list>', 'networks of a node, as NODE=192.0.2.0/24 (default: all)', appendValue)
      .option(
        '--lb-class <classes>',
        'comma-separated loadBalancerClasses to handle, as for the daemons',
        splitCommaList,
      )
      .addOption(createCompatibilityOption())
      .addOption(
        createBooleanOption('--ignore-exclude-lb', 'also use nodes labeled exclude-from-external-load-balancers'),
      )
      .addOption(
        createBooleanOption('--prefer-ready-endpoints', 'prefer ready endpoints to terminating ones').default('true'),
      )
  }

  /**
   * Splits the arguments at each `--then`, and has commander parse each segment on its own, because commander does not
   * keep the order of flags and operands. For example, `a.yaml --then b.yaml --delete Node/n1` has two steps. Keeps the
   * steps for `getCommandLine`, and gives commander only the paths of the first step as operands.
   */
  override parseOptions(args: string[]): ParseOptionsResult {
    const segments: string[][] = [[]]
    for (const arg of args) {
      if (arg === '--then') segments.push([])
      else segments.at(-1)?.push(arg)
    }

    const steps = segments.map((segment) => {
      // commander collects the values of --delete and --prune across calls. They are cleared, so that each step gets only its own.
      this.setOptionValue('delete', []).setOptionValue('prune', false)
      const { operands, unknown } = super.parseOptions(segment)
      const { delete: deletions, prune } = this.opts<{ delete: string[]; prune: boolean }>()
      return { paths: operands, unknown, deletions, prune }
    })

    this.#steps = steps
    return { operands: steps[0]?.paths ?? [], unknown: steps.flatMap(({ unknown }) => unknown) }
  }

  /** Returns the parsed command line. */
  getCommandLine(): SimulateCommandLine {
    // commander passes the paths before the first flag directly to the command, and not through parseOptions.
    const steps = this.#steps.map((step, index) => (index === 0 ? { ...step, paths: this.args } : step))
    return { steps, flags: this.opts<SimulateFlags>(), namespace: getOfflineNamespace(this) }
  }
}

/** Defines the commands that work on manifests only. */
export function defineOfflineCommands(): DocumentedCommand[] {
  const simulate = new SimulateCommand()
  simulate.action(() =>
    runCommand(simulate, async (context) => {
      const { main } = await import('../simulate/main.ts')
      return main(simulate.getCommandLine(), context)
    }),
  )
  return [simulate, definePrefixListCommand()]
}

function definePrefixListCommand(): DocumentedCommand {
  return new DocumentedCommand('prefix-list', {
    summary: 'Print a router prefix list for the pools in manifests',
    description:
      'Print a router prefix list that permits only the routes to the pools in the manifests. No cluster is needed.\n\n' +
      `${NAMESPACE_NOTE} The default is the namespace into which the files install the chart, or else metallb-system.`,
    exitStatus: '0 on success, 2 if the files are unreadable or invalid, or advertise nothing over BGP.',
    examples: [{ comment: 'Print a prefix set for BIRD', args: 'prefix-list pools.yaml -o bird' }],
    completes: ['file'],
    globalFlags: ['--metallb-namespace'],
  })
    .addArgument(createPathsArgument())
    .addOption(createOutputOption(ROUTER_SYNTAXES))
    .action((paths: string[], { output }: { output: RouterSyntax }, command: Command) =>
      runCommand(command, async ({ io }) => {
        const { generatePrefixList } = await import('../prefix-list/main.ts')
        io.write(await generatePrefixList(paths, { output, namespace: getOfflineNamespace(command) ?? '' }))
        return EXIT_CODE.ok
      }),
    )
}

function createPathsArgument(name = '<path...>'): Argument {
  return new Argument(name, 'YAML or JSON file, directory (read recursively), or - for stdin')
}

function createBooleanOption(flag: string, description: string): Option {
  return new Option(`${flag} [bool]`, description).choices(['true', 'false']).preset('true')
}
