// SPDX-License-Identifier: Apache-2.0
import type { LogFields } from './log-fields.ts'
import { writeTerminalSafeOutput } from './terminal-escape.ts'

/**
 * Structured logging as JSON lines on stdout. It uses MetalLB's keys (ts, level, msg, …) so that existing log pipelines
 * keep working.
 */
const LEVELS = ['debug', 'info', 'warn', 'error'] as const
export type LogSeverity = (typeof LEVELS)[number]
export type LogFunction = (msg: string, fields?: LogFields) => void

/**
 * Logger with one function per severity.
 *
 * - `error`: a problem that needs operator action because it does not resolve itself
 * - `warn`: a problem that may resolve itself or has a workaround
 * - `info`: an event of interest to users, logged once by the component that caused it
 * - `debug`: everything else. It is undefined when disabled, so that `log.debug?.(…)` does not evaluate its arguments.
 */
export type Log = Readonly<Record<Exclude<LogSeverity, 'debug'>, LogFunction> & { debug: LogFunction | undefined }>

/** Values of --log-level, as in MetalLB. `all` is equivalent to `debug`, and `none` disables logging. */
export const LOG_LEVELS = ['all', 'debug', 'info', 'warn', 'error', 'none'] as const
export type LogLevel = (typeof LOG_LEVELS)[number]

/** Creates a logger that drops lines below `level`. `write` receives complete lines and defaults to stdout. */
export function createLog(level: LogLevel, write: (line: string) => void = writeToStdout): Log {
  const lowest = level === 'all' ? 0 : level === 'none' ? LEVELS.length : LEVELS.indexOf(level)
  const isEnabled = (severity: LogSeverity) => LEVELS.indexOf(severity) >= lowest
  const createLogFunction =
    (severity: LogSeverity): LogFunction =>
    (msg, fields = {}) =>
      write(`${JSON.stringify({ ts: new Date().toISOString(), level: severity, msg, ...fields })}\n`)
  const createIfEnabled = (severity: LogSeverity): LogFunction =>
    isEnabled(severity) ? createLogFunction(severity) : () => {}
  return {
    debug: isEnabled('debug') ? createLogFunction('debug') : undefined,
    info: createIfEnabled('info'),
    warn: createIfEnabled('warn'),
    error: createIfEnabled('error'),
  }
}

let buffered = ''

/**
 * Buffers lines that are logged synchronously and writes them with one system call, because a new advertisement can
 * produce thousands.
 */
function writeToStdout(line: string): void {
  if (buffered === '') {
    queueMicrotask(flush)
    process.once('exit', flush)
  }
  buffered += line
}

function flush(): void {
  process.off('exit', flush)
  if (buffered !== '') writeTerminalSafeOutput(buffered)
  buffered = ''
}
