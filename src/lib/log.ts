// SPDX-License-Identifier: Apache-2.0
/**
 * Structured logging with pino, as JSON lines on stdout. It uses MetalLB's keys (ts, level, msg, …) so that existing
 * log pipelines keep working.
 */
import { type LoggerOptions, pino } from 'pino'
import type { LogFields } from './log-fields.ts'
import type { LogLevel } from './log-levels.ts'
import { writeTerminalSafeOutput } from './terminal-escape.ts'

export type LogSeverity = 'debug' | 'info' | 'warn' | 'error'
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

const PINO_LEVELS = {
  all: 'debug',
  debug: 'debug',
  info: 'info',
  warn: 'warn',
  error: 'error',
  none: 'silent',
} as const

/**
 * Makes pino write `ts`, `level` and `msg` in this order and nothing else before the fields, because operators match
 * lines with patterns such as `"level":"error","msg":`. Left to itself, pino puts the level first and the message last,
 * so both are passed as ordinary fields.
 */
const LINE_FORMAT = {
  base: null,
  formatters: { level: () => ({}) },
  timestamp: () => `"ts":"${new Date().toISOString()}"`,
} as const satisfies LoggerOptions

/** Creates a logger that drops lines below `level`. `write` receives complete lines and defaults to stdout. */
export function createLog(level: LogLevel, write: (line: string) => void = writeToStdout): Log {
  const logger = pino({ ...LINE_FORMAT, level: PINO_LEVELS[level] }, { write })
  const createLogFunction =
    (severity: LogSeverity): LogFunction =>
    (msg, fields) =>
      logger[severity]({ level: severity, msg, ...fields })

  return {
    debug: logger.isLevelEnabled('debug') ? createLogFunction('debug') : undefined,
    info: createLogFunction('info'),
    warn: createLogFunction('warn'),
    error: createLogFunction('error'),
  }
}

let buffered = ''

/**
 * Buffers lines that are logged synchronously and writes them with one system call, because a new advertisement can
 * produce thousands. pino's own destination is not used: it does not escape terminal control characters, blocks the
 * event loop while a pipe is full, and keeps every line in memory while the disk is full.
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
