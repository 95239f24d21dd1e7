// SPDX-License-Identifier: Apache-2.0
/** Defines the flags shared by the commands that query a daemon on this host. */
import { defineEnumFlag, defineIntegerFlag, defineStringFlag } from '../flags/flag-types.ts'
import type { FlagValues } from '../flags/parse.ts'

export const RUN_DIR_FLAG = {
  'run-dir': defineStringFlag({
    help: "directory that contains the daemon's admin socket",
    defaultValue: '/run/metallb',
    env: 'METALLB_RUN_DIR',
  }),
}
export const DAEMON_QUERY_FLAGS = { output: createOutputFlag(['table', 'json']), ...RUN_DIR_FLAG }
/** Flags of the commands that query a daemon and format the response for a terminal. */
export const TERMINAL_FLAGS = {
  ...DAEMON_QUERY_FLAGS,
  columns: defineIntegerFlag({
    help: 'width of the remote terminal, as with kubectl exec; also enables color',
    defaultValue: 0,
    min: 0,
    max: 10_000,
  }),
}
export type DaemonQueryFlags = FlagValues<typeof DAEMON_QUERY_FLAGS>
export type TerminalFlags = FlagValues<typeof TERMINAL_FLAGS>

/** Creates the `--output` (`-o`) flag for the given output formats. The first format is the default. */
export function createOutputFlag<T extends string>(words: readonly [T, ...T[]]) {
  return defineEnumFlag({
    help: `output format, one of: ${words.join(', ')}`,
    defaultValue: words[0],
    choices: words,
    shorthand: 'o',
  })
}
