// SPDX-License-Identifier: Apache-2.0
/** Shared entry point of the demos: parses arguments, creates the sandbox and sets the exit code. */
import { Fault, reasonOf } from '../src/lib/fault.ts'
import { runInSandbox, sandboxDirectory, settleIn } from './sandbox.ts'

export type Demo<Options> = Readonly<{
  /** Path of the calling script, which is executed again inside the sandbox. */
  script: string
  usage: string
  /** Parses the command-line arguments. Returns undefined or throws if they are invalid. */
  readOptions: () => Options | undefined
  /** Runs before the sandbox is created. Returns the reason why the demo cannot run, or undefined. */
  prepare?: () => string | undefined
  /** Runs the demo inside the sandbox, with `directory` as the working directory. Resolves to the exit code. */
  perform: (directory: string, options: Options) => Promise<number>
}>

/** Runs a demo to completion and sets the process exit code, which is 2 for invalid arguments. */
export async function runDemo<Options>(demo: Demo<Options>): Promise<void> {
  process.exitCode = await exitCodeOf(demo)
  if (sandboxDirectory() !== undefined) process.exit()
}

async function exitCodeOf<Options>({ script, usage, prepare, perform, ...demo }: Demo<Options>): Promise<number> {
  const options = readOptions(demo)
  if (options === undefined) {
    process.stderr.write(`${usage}\n`)
    return 2
  }
  try {
    const directory = sandboxDirectory()
    if (directory !== undefined) {
      await settleIn()
      return await perform(directory, options)
    }
    const obstacle = prepare?.()
    if (obstacle === undefined) return await runInSandbox(script, process.argv.slice(2))
    process.stdout.write(`${obstacle}\n`)
    return 1
  } catch (error) {
    if (!(error instanceof Fault)) throw error
    process.stdout.write(`\n${reasonOf(error)}\n`)
    return 1
  }
}

function readOptions<Options>(demo: Pick<Demo<Options>, 'readOptions'>): Options | undefined {
  try {
    return demo.readOptions()
  } catch {
    return undefined // parseArgs throws on an unknown flag.
  }
}
