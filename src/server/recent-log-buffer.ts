// SPDX-License-Identifier: Apache-2.0
/**
 * Implements the flight recorder, which keeps the daemon's recent log entries above debug level regardless of
 * --log-level, so that operators can see later what happened. Its size is bounded in memory and on disk. With a
 * writable run directory the entries survive a restart, and the next process serves them too.
 */

import { closeSync, constants, fstatSync, openSync, readFileSync } from 'node:fs'
import { open, rename } from 'node:fs/promises'
import { join } from 'node:path'
import { runInBackground } from '../lib/background-task.ts'
import type { Clock, Timer } from '../lib/clock.ts'
import { getErrorCode, getErrorMessage } from '../lib/errors.ts'
import type { Log, LogFunction, LogSeverity } from '../lib/log.ts'
import { isRecord, tryParseJson } from '../lib/unstructured.ts'
import { checkFileSafety, NOFOLLOW_NONBLOCK_OPEN_FLAGS, type RunDirectory } from './run-directory.ts'

/** Number of log entries that are retained when the in-memory buffer is trimmed, about 300 kB. */
const MAX_ENTRIES = 1000
/**
 * Maximum length of a recorded line in characters. Longer lines, which a malicious message could cause, are dropped.
 */
const MAX_LINE_LENGTH = 4096
/** File size in bytes at which the file is rotated. One old file is kept, so the disk holds about twice this amount. */
const ROTATE_AT_BYTES = 524_288
/**
 * Maximum size in bytes of a file that is read back. A file can exceed ROTATE_AT_BYTES by the lines of one flush
 * interval; a file above this limit was not written by the recorder.
 */
const MAX_FILE_BYTES = 16 * ROTATE_AT_BYTES
/**
 * Interval in milliseconds between writes to disk. A crash loses the entries of this interval, and a shorter one would
 * mean more writes.
 */
const FLUSH_INTERVAL_MS = 200
const APPEND_FLAGS = constants.O_WRONLY | constants.O_APPEND | constants.O_CREAT | NOFOLLOW_NONBLOCK_OPEN_FLAGS

/** Keeps a bounded history of recent log entries in memory and, if possible, in the run directory. */
export class RecentLogBuffer {
  readonly #clock: Clock
  readonly #path: string | null
  #lines: string[] = []
  #unwritten: string[] = []
  #fileBytes = 0
  #timer: Timer | null = null
  #writing: Promise<void> = Promise.resolve()
  #memoryOnlyReason: string | null

  constructor({ component, directory, clock }: { component: string; directory: RunDirectory; clock: Clock }) {
    this.#clock = clock
    this.#path = directory.usable ? join(directory.path, `${component}-history.jsonl`) : null
    this.#memoryOnlyReason = directory.usable ? null : directory.reason
    if (this.#path !== null) this.#loadPrevious(this.#path)
  }

  /** Returns a logger that writes to `log` and also records every entry above debug level. */
  wrapLog(log: Log): Log {
    const createRecordingMethod =
      (level: Exclude<LogSeverity, 'debug'>): LogFunction =>
      (msg, fields = {}) => {
        log[level](msg, fields)
        this.#record(JSON.stringify({ ts: new Date(this.#clock.wallMs()).toISOString(), level, msg, ...fields }))
      }

    return {
      debug: log.debug,
      info: createRecordingMethod('info'),
      warn: createRecordingMethod('warn'),
      error: createRecordingMethod('error'),
    }
  }

  /** Builds the response of /api/v1/history: where the entries are stored, and the entries themselves, oldest first. */
  buildResponse(): Readonly<Record<string, unknown>> {
    const storage =
      this.#memoryOnlyReason === null
        ? { storedIn: this.#path }
        : { storedIn: 'memory', reason: this.#memoryOnlyReason }
    return { ...storage, entries: this.#entries() }
  }

  /** Returns the recorded log entries that contain `text`, oldest first. */
  findEntries(text: string): readonly unknown[] {
    return this.#lines.filter((line) => line.includes(text)).map(tryParseJson)
  }

  /** Flushes the buffered entries to disk. Resolves when they are written or the write has failed. */
  async close(): Promise<void> {
    this.#timer?.cancel()
    this.#timer = null
    this.#flush()
    await this.#writing
  }

  *#entries(): Generator {
    for (const line of this.#lines) yield tryParseJson(line)
  }

  #record(line: string): void {
    if (line.length > MAX_LINE_LENGTH) return

    // Trimming only at twice the limit avoids copying the array for every line.
    this.#lines.push(line)
    if (this.#lines.length >= 2 * MAX_ENTRIES) this.#lines = this.#lines.slice(-MAX_ENTRIES)

    const isMemoryOnly = this.#memoryOnlyReason !== null
    if (isMemoryOnly) return

    this.#unwritten.push(line)
    this.#timer ??= this.#clock.after(FLUSH_INTERVAL_MS, () => {
      this.#timer = null
      this.#flush()
    })
  }

  #flush(): void {
    if (this.#path === null || this.#unwritten.length === 0) return

    const text = `${this.#unwritten.join('\n')}\n`
    const path = this.#path
    this.#unwritten = []

    // Each write waits for the previous one, so that the lines stay in order.
    this.#writing = this.#writing.then(() => this.#append(path, text))
    runInBackground('the flight recorder', this.#writing)
  }

  async #append(path: string, text: string): Promise<void> {
    try {
      if (this.#fileBytes > ROTATE_AT_BYTES) {
        await rename(path, `${path}.old`)
        this.#fileBytes = 0
      }

      await appendToFile(path, text)
      this.#fileBytes += Buffer.byteLength(text)
    } catch (error) {
      this.#memoryOnlyReason = `${path} cannot be written (${getErrorMessage(error)})`
    }
  }

  /** Loads the entries that the previous process wrote. */
  #loadPrevious(path: string): void {
    try {
      const old = readRecorderFile(`${path}.old`)
      const latest = readRecorderFile(path)
      this.#lines = `${old}\n${latest}`.split('\n').filter(isCompleteEntry).slice(-MAX_ENTRIES)
      this.#fileBytes = Buffer.byteLength(latest)
      // An empty line ends a truncated last entry, so that the next entry starts on a line of its own.
      if (latest !== '' && !latest.endsWith('\n')) this.#unwritten.push('')
    } catch (error) {
      this.#memoryOnlyReason = `${path} cannot be read (${getErrorMessage(error)})`
    }
  }
}

/**
 * Reads a flight recorder file, or returns '' if it does not exist. Throws if the file is unsafe to use or too large.
 */
function readRecorderFile(path: string): string {
  const file = openIfExists(path)
  if (file === null) return ''

  try {
    const stats = fstatSync(file)
    const unsafeReason = checkFileSafety(stats)
    if (unsafeReason !== null) throw new Error(`it ${unsafeReason}`)
    if (stats.size > MAX_FILE_BYTES) throw new Error('it is too large to be a flight recorder file')
    return readFileSync(file, 'utf8')
  } finally {
    closeSync(file)
  }
}

function openIfExists(path: string): number | null {
  try {
    return openSync(path, constants.O_RDONLY | NOFOLLOW_NONBLOCK_OPEN_FLAGS)
  } catch (error) {
    if (getErrorCode(error) === 'ENOENT') return null
    throw error
  }
}

async function appendToFile(path: string, text: string): Promise<void> {
  const file = await open(path, APPEND_FLAGS, 0o600)
  try {
    const unsafeReason = checkFileSafety(await file.stat())
    if (unsafeReason !== null) throw new Error(`it ${unsafeReason}`)
    await file.appendFile(text)
  } finally {
    await file.close()
  }
}

/** Returns whether a line is a complete JSON entry. A crash can leave a truncated line. */
function isCompleteEntry(line: string): boolean {
  return isRecord(tryParseJson(line))
}
