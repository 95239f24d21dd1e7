// SPDX-License-Identifier: Apache-2.0
/** Defines `logs` and `version`, which read the Pods and the version of the installation. */
import { InvalidArgumentError } from 'commander'
import type { LogsOptions } from '../logs.ts'
import type { VersionOptions } from '../version.ts'
import { createDurationOption, createOutputOption, DocumentedCommand, runCommand } from './define-command.ts'

export function defineLogsCommand(): DocumentedCommand {
  return new DocumentedCommand('logs', {
    summary: 'Print what the controllers and speakers logged about a Service or address',
    description:
      'Print the log lines of all metallb-ts Pods that concern one Service or IP address, in chronological order. The Service need not exist any more. The logs of deleted Pods are not available.',
    exitStatus: '0 if a line matches, 1 if none does, 2 if none does and a log could not be read.',
    examples: [
      { comment: 'Show the history of a Service', args: 'logs svc/web -n shop' },
      { comment: 'Show what happened to an address in the last hour', args: 'logs 192.0.2.10 --since 1h' },
    ],
    completes: ['service'],
  })
    .argument('<service-or-ip...>', 'NAME, svc/NAME, NAMESPACE/NAME or an IP address')
    .addOption(createDurationOption('--since <duration>', 'only read lines that are newer than this, such as 5m'))
    .option('--tail <lines>', 'only read this many of the latest lines of each container (default: all)', parseTail)
    .option('-p, --previous', 'read the logs of the previous instance of each container that has restarted')
    .action((args: string[], options: LogsOptions, command: DocumentedCommand) =>
      runCommand(command, async (context) => {
        const { runLogs } = await import('../logs.ts')
        return await runLogs(context, args, options)
      }),
    )
}

export function defineVersionCommand(): DocumentedCommand {
  return new DocumentedCommand('version', {
    summary: 'Print the versions of this program and of the controller',
    description:
      'Print the version and the Git commit of this program and of the leading controller. Warn if the versions differ.',
    exitStatus: "0 if all versions were printed, 2 if the controller's version could not be read.",
    examples: [
      { comment: 'Print both versions', args: 'version' },
      { comment: 'Print the version of this program, without a cluster', args: 'version --client' },
    ],
  })
    .option('--client', 'only print the version of this program')
    .addOption(createOutputOption(['text', 'json', 'yaml']))
    .action((options: VersionOptions, command: DocumentedCommand) =>
      runCommand(command, async (context) => {
        const { runVersion } = await import('../version.ts')
        return await runVersion(context, options)
      }),
    )
}

function parseTail(text: string): number {
  if (/^(?:-1|\d{1,9})$/.test(text)) return Number(text)
  throw new InvalidArgumentError('Expected a number of lines, or -1 for all.')
}
