// SPDX-License-Identifier: Apache-2.0
/** Defines `uninstall`. */
import {
  type CommandHelp,
  createDryRunOption,
  createDurationOption,
  DocumentedCommand,
  type DryRunMode,
  getOfflineNamespace,
  runCommand,
} from './define-command.ts'

type UninstallFlags = Readonly<{ keepNamespace?: boolean; timeout: number; dryRun: DryRunMode; yes?: boolean }>

const HELP: CommandHelp = {
  summary: 'Remove everything that is left after helm uninstall',
  description: [
    'Remove what "helm uninstall" keeps on purpose: the addresses and conditions of Services, the CRDs with your pools and ' +
      'peers, the annotations of Nodes, the objects that the daemons have created, and the namespace if nothing else is in it.',
    'The command prints its plan and asks for confirmation. It refuses to run while metallb-ts or MetalLB is installed in any ' +
      'namespace, and leaves the addresses of other load balancers alone. If it is interrupted, run it again. It needs the ' +
      'permissions of a cluster administrator.',
  ].join('\n\n'),
  exitStatus:
    '0 if everything was removed, nothing was left, or a dry run printed the plan. 1 if you did not confirm. 2 if a daemon ' +
    'still runs, or the removal did not finish.',
  examples: [
    { comment: 'Show what would be removed', args: 'uninstall --dry-run' },
    { comment: 'Remove everything without a confirmation prompt', args: 'uninstall --yes' },
  ],
}

export function defineUninstallCommand(): DocumentedCommand {
  return new DocumentedCommand('uninstall', HELP)
    .option('--keep-namespace', 'do not delete the namespace')
    .addOption(
      createDurationOption('--timeout <duration>', 'how long to wait for Pods to stop, and for deletions', '2m'),
    )
    .addOption(createDryRunOption('only print the plan'))
    .option('-y, --yes', 'do not ask for confirmation')
    .action((flags: UninstallFlags, command: DocumentedCommand) =>
      runCommand(command, async (context) => {
        const { runUninstall } = await import('../uninstall/main.ts')
        return runUninstall(context, {
          namespace: getOfflineNamespace(command),
          keepsNamespace: flags.keepNamespace ?? false,
          timeoutMs: flags.timeout,
          isDryRun: flags.dryRun !== 'none',
          isConfirmed: flags.yes ?? false,
        })
      }),
    )
}
