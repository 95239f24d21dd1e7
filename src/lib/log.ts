// SPDX-License-Identifier: Apache-2.0
import type { LogFields } from './log-fields.ts'
import { writeText } from './output.ts'

/**
 * Structured logging as JSON lines on stdout. It uses MetalLB's keys (ts, level, msg, …) so that existing log pipelines
 * keep working.
 */
const LEVELS = ['debug', 'info', 'warn', 'error'] as const
export type Level = (typeof LEVELS)[number]
export type Say = (msg: string, fields?: LogFields) => void

/**
 * Logger with one function per severity.
 *
 * - `error`: a problem that needs operator action because it does not resolve itself
 * - `warn`: a problem that may resolve itself or has a workaround
 * - `info`: an event of interest to users, logged once by the component that caused it
 * - `debug`: everything else. It is undefined when disabled, so that `log.debug?.(…)` does not evaluate its arguments.
 */
export type Log = Readonly<Record<Exclude<Level, 'debug'>, Say> & { debug: Say | undefined }>

/** Values of --log-level, as in MetalLB. `all` is equivalent to `debug`, and `none` disables logging. */
export const LOG_LEVELS = ['all', 'debug', 'info', 'warn', 'error', 'none'] as const
export type LogLevel = (typeof LOG_LEVELS)[number]

/** Creates a logger that drops lines below `level`. `write` receives complete lines and defaults to stdout. */
export function createLog(level: LogLevel, write: (line: string) => void = toStdout): Log {
  const lowest = level === 'all' ? 0 : level === 'none' ? LEVELS.length : LEVELS.indexOf(level)
  const isRead = (severity: Level) => LEVELS.indexOf(severity) >= lowest
  const say =
    (severity: Level): Say =>
    (msg, fields = {}) =>
      write(`${JSON.stringify({ ts: new Date().toISOString(), level: severity, msg, ...fields })}\n`)
  const at = (severity: Level): Say => (isRead(severity) ? say(severity) : () => {})
  return { debug: isRead('debug') ? say('debug') : undefined, info: at('info'), warn: at('warn'), error: at('error') }
}

let waiting = ''

/**
 * Buffers lines that are logged synchronously and writes them with one system call, because a new advertisement can
 * produce thousands.
 */
function toStdout(line: string): void {
  if (waiting === '') {
    queueMicrotask(flush)
    process.once('exit', flush)
  }
  waiting += line
}

function flush(): void {
  process.off('exit', flush)
  if (waiting !== '') writeText(waiting)
  waiting = ''
}
