// SPDX-License-Identifier: Apache-2.0
/** Defines `history`. */
import { type Command, InvalidArgumentError, Option } from 'commander'
import { parseDuration } from '../../model/config/duration.ts'
import type { HistoryOptions } from '../history/main.ts'
import { DocumentedCommand, runCommand } from './define-command.ts'
import { createIgnoredAllNamespacesOption } from './diagnostics.ts'
import { createStructuredOutputOption } from './output-option.ts'

export function defineHistoryCommand(): DocumentedCommand {
  const sinceOption = new Option('--since <duration>', 'only show incidents of this time, such as 90m, 24h or 7d')
    .argParser(parseSince)
    .default(parseSince('30d'), '30d')

  return new DocumentedCommand('history', {
    summary: 'Show what was down, for how long and why',
    description:
      'List the incidents of the past 30 days, the newest first: failures, planned work, and Services without a ready ' +
      'Pod. With a Service, also add up the time for which no node announced it. -o wide lists every Service of each ' +
      'incident. The viewer role is enough.',
    exitStatus:
      '0 on success, whatever the incidents. 1 if the history is damaged or no controller is the leader. 2 if the history is missing or unreadable, or the object is unknown.',
    examples: [
      { comment: 'Show what happened in the past day', args: 'history --since 24h' },
      { comment: 'Show the outages of a Service, and their total', args: 'history svc/web -n shop' },
      { comment: 'List the Services that a node has affected', args: 'history node node-1 -o wide' },
    ],
    kindArguments: ['service', 'node'],
  })
    .argument('[kind]', "service or node; kubectl's short names and KIND/NAME are accepted")
    .argument('[name]', 'name of the object; a Service may also be named NAMESPACE/NAME')
    .addOption(sinceOption)
    .addOption(createStructuredOutputOption('wide'))
    .addOption(createIgnoredAllNamespacesOption())
    .action((_kind: string | undefined, _name: string | undefined, options: HistoryOptions, command: Command) =>
      runCommand(command, async (context) => {
        const { runHistory } = await import('../history/main.ts')
        return await runHistory(context, command.args, options)
      }),
    )
}

/**
 * Parses a duration that may begin with days into milliseconds. A bare number is rejected: other flags take it for
 * seconds, and `--since 24` would then hide the incidents of last night.
 */
function parseSince(text: string): number {
  const durationMs = parseDuration(text.replace(/^([\d.]+)d/, (_days, count: string) => `${Number(count) * 24}h`))
  if (durationMs !== undefined && durationMs > 0) return durationMs
  throw new InvalidArgumentError('Expected a positive duration with a unit, such as 90m, 24h or 7d.')
}
