// SPDX-License-Identifier: Apache-2.0
/** Implements CommandIo for the standard streams of a process. */
import { createInterface } from 'node:readline'
import type { Writable } from 'node:stream'
import yoctoSpinner, { type Spinner } from 'yocto-spinner'
import { escapeForTerminal, writeTerminalSafeOutput } from '../lib/terminal-escape.ts'
import type { CommandIo } from './command-context.ts'
import { CLEAR_SCREEN, createTerminalLayout, escapeStyledText } from './terminal.ts'

type Streams = Readonly<{
  stdin: NodeJS.ReadableStream & Readonly<{ isTTY?: boolean }>
  stdout: NodeJS.WritableStream & Readonly<{ isTTY?: boolean; columns?: number }>
  stderr: Writable & Readonly<{ isTTY?: boolean }>
  env: NodeJS.ProcessEnv
}>

export type TerminalIo = CommandIo &
  Readonly<{
    /** Removes the spinner and shows the cursor again. */
    stopProgress(): void
    /** Tells the terminal that the command handles signals itself, so that the spinner must not exit on them. */
    releaseSignals(): void
  }>

/** Creates the terminal of a command. Progress is animated only on an interactive terminal without NO_COLOR. */
export function createTerminalIo(streams: Streams): TerminalIo {
  // Node opens stdin on first access, and most commands never read it.
  const { stdout, stderr, env } = streams
  const allowsStyles = !env['NO_COLOR'] && env['TERM'] !== 'dumb'
  const isAnimated = stderr.isTTY && allowsStyles && env['CI'] === undefined
  const hasColor = stdout.isTTY === true && allowsStyles

  let spinner: Spinner | undefined
  let lastProgress = ''
  let handleSignals = true

  const stopProgress = (): void => {
    spinner?.stop()
    spinner = undefined
  }
  const write = (text: string, stream: NodeJS.WritableStream): void => {
    stopProgress()
    writeTerminalSafeOutput(text, stream)
  }

  return {
    print: (line) => write(`${toOneLine(line)}\n`, stdout),
    write: (text) => write(text, stdout),
    getLayout: () => createTerminalLayout({ columns: stdout.columns, hasColor }),
    writeStyled(text) {
      stopProgress()
      stdout.write(hasColor ? escapeStyledText(text) : escapeForTerminal(text))
    },
    clearScreen() {
      if (stdout.isTTY) stdout.write(CLEAR_SCREEN)
    },
    warn: (line) => write(`${toOneLine(line)}\n`, stderr),
    showProgress(text) {
      const line = toOneLine(text)
      if (spinner) spinner.text = line
      else if (isAnimated) spinner = yoctoSpinner({ text: line, stream: stderr, handleSignals }).start()
      else if (line !== lastProgress) write(`${line}\n`, stderr)
      lastProgress = line
    },
    async confirm(text) {
      stopProgress()
      if (!streams.stdin.isTTY) return null

      const answer = await ask(`${toOneLine(text)} [y/N] `, streams)
      return /^y(es)?$/i.test(answer)
    },
    stopProgress,
    releaseSignals() {
      stopProgress()
      handleSignals = false
    },
  }
}

function toOneLine(text: string): string {
  return escapeForTerminal(text.replaceAll('\n', ' '))
}

/** Reads one line. Ctrl-C and Ctrl-D result in an empty answer. */
function ask(text: string, { stdin, stderr }: Pick<Streams, 'stdin' | 'stderr'>): Promise<string> {
  const prompt = createInterface({ input: stdin, output: stderr })
  return new Promise((resolve) => {
    prompt.once('SIGINT', () => prompt.close())
    prompt.once('close', () => resolve(''))
    prompt.question(text, (answer) => {
      resolve(answer.trim())
      prompt.close()
    })
  })
}
