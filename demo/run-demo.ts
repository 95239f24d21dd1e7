// SPDX-License-Identifier: Apache-2.0
/** Shared entry point of the demos: parses arguments, creates the sandbox and sets the exit code. */
import { getErrorMessage, OperationalError } from '../src/lib/errors.ts'
import { getSandboxDirectory, initSandbox, runInSandbox } from '../test/framework/netns/sandbox.ts'

export type DemoDefinition<Options> = Readonly<{
  /** Path of the calling script, which is executed again inside the sandbox. */
  script: string
  usage: string
  /** Parses the command-line arguments. Returns undefined or throws if they are invalid. */
  parseOptions: () => Options | undefined
  /** Runs before the sandbox is created. Returns the reason why the demo cannot run, or undefined. */
  prepare?: () => string | undefined
  /** Runs the demo inside the sandbox, with `directory` as the working directory. Resolves to the exit code. */
  run: (directory: string, options: Options) => Promise<number>
}>

/** Runs a demo to completion and sets the process exit code, which is 2 for invalid arguments. */
export async function runDemo<Options>(demo: DemoDefinition<Options>): Promise<void> {
  process.exitCode = await runAndGetExitCode(demo)
  if (getSandboxDirectory() !== undefined) process.exit()
}

async function runAndGetExitCode<Options>({
  script,
  usage,
  prepare,
  run,
  ...demo
}: DemoDefinition<Options>): Promise<number> {
  const options = tryParseOptions(demo)
  if (options === undefined) {
    process.stderr.write(`${usage}\n`)
    return 2
  }

  try {
    const directory = getSandboxDirectory()
    if (directory !== undefined) {
      initSandbox()
      return await run(directory, options)
    }

    const blockingError = prepare?.()
    if (blockingError === undefined) return await runInSandbox([script, ...process.argv.slice(2)])
    process.stdout.write(`${blockingError}\n`)
    return 1
  } catch (error) {
    if (!(error instanceof OperationalError)) throw error
    process.stdout.write(`\n${getErrorMessage(error)}\n`)
    return 1
  }
}

/** Returns the options, or undefined if the arguments are invalid. */
export function tryParseOptions<Options>(demo: Pick<DemoDefinition<Options>, 'parseOptions'>): Options | undefined {
  try {
    return demo.parseOptions()
  } catch {
    return undefined // parseArgs throws on an unknown flag.
  }
}
