// SPDX-License-Identifier: Apache-2.0
/** Defines `revert-to-metallb`. */

import type { ConnectionOptions } from '../../cli/cluster/cluster.ts'
import {
  type CommandHelp,
  createDryRunOption,
  createDurationOption,
  DocumentedCommand,
  type DryRunMode,
  runCommand,
} from '../../cli/commands/define-command.ts'
import { type CliFeature, HELP_GROUP } from '../../cli/feature.ts'

type RevertFlags = Readonly<{
  values?: readonly string[]
  chartVersion?: string
  checkManifests?: string
  metallbVersion?: string
  timeout: number
  skipNode?: readonly string[]
  dryRun: DryRunMode
  yes?: boolean
}>

const HELP: CommandHelp = {
  summary: 'Replace metallb-ts with MetalLB, one node at a time',
  description: [
    "Upgrade a Helm release to MetalLB's chart, and replace the speakers one node at a time.",
    'Before it changes anything, the command refuses a configuration that this MetalLB version would reject in the BGP ' +
      'mode that the values select, and a node that is down unless you skip it. It lists the features in use that will ' +
      'stop working, the announcements that it cannot verify and the Services that will be unreachable, and asks for ' +
      'confirmation if there are any.',
    "Before each further node, it verifies that MetalLB's speaker on the last one announces again, and asks you if it " +
      'cannot tell. In native BGP mode, it always asks about the first node. If it stops, run it again to resume. At the end, it names what metallb-ts has left behind.',
    "Without a release, it only replaces the speakers, after you have applied MetalLB's manifests with the update " +
      'strategy OnDelete. It needs the permissions of a cluster administrator, and Helm 3.13 or later in PATH.',
  ].join('\n\n'),
  exitStatus:
    '0 if the revert is finished and every node is verified, or a dry run found no reason to refuse. 1 if MetalLB rejects the ' +
    'configuration, or you did not confirm. 2 if the revert stopped, or finished with unverified nodes.',
  examples: [
    {
      comment: 'Show what speaks against the revert, and the plan',
      args: 'revert-to-metallb metallb metallb/metallb --chart-version 0.16.2 -f old-values.yaml --dry-run',
    },
    {
      comment: 'Revert without a confirmation prompt, and pass a flag on to Helm',
      args: 'revert-to-metallb metallb metallb/metallb --chart-version 0.16.2 -f old-values.yaml --yes -- --timeout 10m',
    },
    { comment: 'Check a cluster without Helm', args: 'revert-to-metallb --check-manifests metallb-native.yaml' },
  ],
}

const collect = (value: string, values: readonly string[] = []): string[] => [...values, value]

export const REVERT_CLI: CliFeature = {
  commands: { helpGroup: HELP_GROUP.change, define: () => [defineRevertCommand()] },
}

function defineRevertCommand(): DocumentedCommand {
  const command = new DocumentedCommand('revert-to-metallb', HELP)
    .argument('[release]', 'name of the Helm release')
    .argument('[chart]', "MetalLB's chart, as for helm upgrade")
    .argument('[helm-flags...]', 'further flags of helm upgrade, after --')
    .option('-f, --values <file>', "values for MetalLB's chart, not from stdin; may be repeated", collect)
    .option('--chart-version <version>', "version of MetalLB's chart")
    .option('--check-manifests <file>', "only check the cluster against MetalLB's manifests in this file")
    .option('--metallb-version <version>', "MetalLB's version (default: from the image tag or the chart)")
    .addOption(createDurationOption('--timeout <duration>', 'how long to wait for each node', '5m'))
    .option(
      '--skip-node <node>',
      'replace the speaker of this node, which is down, without verifying it; may be repeated',
      collect,
    )
    .addOption(createDryRunOption('only print the checks and the plan'))
    .option('-y, --yes', 'start without confirmation; does not continue past a node that cannot be verified')
    .action(() => runRevertCommand(command))
  return command
}

function runRevertCommand(command: DocumentedCommand): Promise<void> {
  const { values = [], chartVersion, checkManifests, metallbVersion, ...flags } = command.opts<RevertFlags>()
  const [release = '', chart = '', ...furtherFlags] = command.args

  const helmFlags = [
    ...values.map((file) => `--values=${file}`),
    ...(chartVersion === undefined ? [] : [`--version=${chartVersion}`]),
    ...furtherFlags,
  ]
  const usesHelm = command.args.length > 0 || helmFlags.length > 0

  return runCommand(command, async (context) => {
    const { runRevert } = await import('./cli/main.ts')
    return runRevert(context, {
      connection: command.optsWithGlobals<ConnectionOptions>(),
      upgrade: usesHelm ? { release, chart, flags: helmFlags } : null,
      checkManifests,
      metallbVersion,
      timeoutMs: flags.timeout,
      skippedNodes: flags.skipNode ?? [],
      isDryRun: flags.dryRun !== 'none',
      isConfirmed: flags.yes ?? false,
    })
  })
}
