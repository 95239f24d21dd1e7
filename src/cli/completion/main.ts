// SPDX-License-Identifier: Apache-2.0
/**
 * Implements shell completion in the protocol that kubectl expects of `kubectl_complete-<plugin>`: one candidate per
 * line, optionally followed by a tab and a description, and then a line with a colon and a directive.
 */
import { type Command, CommanderError } from 'commander'
import { OperationalError } from '../../lib/errors.ts'
import type { ConnectionOptions } from '../cluster/cluster.ts'
import type { CommandContext } from '../command-context.ts'
import { runCommand } from '../commands/define-command.ts'
import { EXIT_CODE } from '../exit-codes-and-output.ts'
import { type Candidate, type CompletionPlan, planCompletion } from './plan-completion.ts'

const COMPLETE_FILES_DIRECTIVE = ':0'
const NO_FILES_DIRECTIVE = ':4'
/** Names come from a cluster or a kubeconfig and end up on the user's command line, so shell syntax is dropped. */
const SAFE_NAME = /^\w[\w.:@/-]*$/

/** Prints the candidates for the last of `words`. */
export async function printCompletions(program: Command, words: readonly string[]): Promise<void> {
  const plan = planCompletion(program, words)

  try {
    // This applies the connection flags that have been typed, such as --context. The line is still incomplete, so usage
    // errors are ignored.
    program.configureOutput({ writeErr: () => {} }).parseOptions(words.slice(0, -1))
  } catch (error) {
    if (!(error instanceof CommanderError)) throw error
  }

  await runCommand(plan.command, async (context) => {
    const sources = { connect: () => context.connect(), listContexts: () => listContexts(program.opts()) }
    context.io.write(await formatCompletions(plan, sources))
    return EXIT_CODE.ok
  })
}

async function listContexts(options: ConnectionOptions): Promise<string[]> {
  const { listContextNames } = await import('../cluster/kubeconfig.ts')
  return listContextNames(options, process.env)
}

type NameSources = Pick<CommandContext, 'connect'> & Readonly<{ listContexts(): Promise<readonly string[]> }>

/** Returns the response to a completion request. A cluster that cannot be read contributes no candidates. */
export async function formatCompletions(plan: CompletionPlan, sources: NameSources): Promise<string> {
  const names = await listNames(plan, sources).catch((error: unknown) => {
    if (error instanceof OperationalError) return []
    throw error
  })

  const candidates: Candidate[] = [
    ...plan.candidates,
    ...names.filter((name) => SAFE_NAME.test(name)).map((value) => ({ value })),
  ]
  const lines = candidates
    .filter(({ value }) => value.startsWith(plan.prefix))
    .map(({ value, description }) => (description ? `${value}\t${description}` : value))
  const directive = plan.names === 'file' ? COMPLETE_FILES_DIRECTIVE : NO_FILES_DIRECTIVE
  return `${[...lines, directive].join('\n')}\n`
}

async function listNames({ names, prefix }: CompletionPlan, sources: NameSources): Promise<readonly string[]> {
  if (names === undefined || names === 'file') return []
  if (names === 'context') return await sources.listContexts()

  const { listObjectNames } = await import('./object-names.ts')
  return await listObjectNames(await sources.connect(), names, prefix)
}
