// SPDX-License-Identifier: Apache-2.0
/** Defines the flags shared by the commands that query a daemon on this host. */
import { choice, integer, text } from '../flags/flag.ts'
import type { Values } from '../flags/read-flags.ts'

export const RUN_DIR = {
  'run-dir': text({ help: 'where the daemon has its local socket', initial: '/run/metallb', env: 'METALLB_RUN_DIR' }),
}
export const ASKING_FLAGS = { output: outputFlag(['table', 'json']), ...RUN_DIR }
/** Flags of the commands that query a daemon and format the response for a terminal. */
export const SCREEN_FLAGS = {
  ...ASKING_FLAGS,
  columns: integer({ help: 'width of a terminal elsewhere, which has colours', initial: 0, least: 0, most: 10_000 }),
}
export type AskingFlags = Values<typeof ASKING_FLAGS>
export type ScreenFlags = Values<typeof SCREEN_FLAGS>

/** Creates the `--output` (`-o`) flag for the given output formats. The first format is the default. */
export function outputFlag<T extends string>(words: readonly [T, ...T[]]) {
  return choice({ help: `how to print it: ${words.join(', ')}`, initial: words[0], words, letter: 'o' })
}
