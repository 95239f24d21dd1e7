// SPDX-License-Identifier: Apache-2.0
/**
 * Implements the flight recorder, which keeps the daemon's recent log entries above debug level regardless of
 * --log-level, so that operators can see later what happened. Its size is bounded in memory and on disk. With a
 * writable run directory the entries survive a restart, and the next process serves them too.
 */

import { closeSync, constants, fstatSync, openSync, readFileSync } from 'node:fs'
import { open, rename } from 'node:fs/promises'
import { join } from 'node:path'
import type { Clock, Timer } from '../../lib/clock.ts'
import { errnoOf, reasonOf } from '../../lib/fault.ts'
import type { Level, Log, Say } from '../../lib/log.ts'
import { supervise } from '../../lib/supervise.ts'
import { isRecord, parsedJson } from '../../lib/unchecked.ts'
import { CAUTIOUS, distrustOf, type RunDirectory } from './run-directory.ts'

/** Number of log entries that are retained when the in-memory buffer is trimmed, about 300 kB. */
const MOST_ENTRIES = 1000
/**
 * Maximum length of a recorded line in characters. Longer lines, which a malicious message could cause, are dropped.
 */
const LONGEST_LINE = 4096
/** File size in bytes at which the file is rotated. One old file is kept, so the disk holds about twice this amount. */
const FILE_BYTES = 524_288
/**
 * Maximum size in bytes of a file that is read back. A file can exceed ROTATE_AT_BYTES by the lines of one flush
 * interval; a file above this limit was not written by the recorder.
 */
const MOST_FILE_BYTES = 16 * FILE_BYTES
/**
 * Interval in milliseconds between writes to disk. A crash loses the entries of this interval, and a shorter one would
 * mean more writes.
 */
const FLUSH_MS = 200
const APPENDING = constants.O_WRONLY | constants.O_APPEND | constants.O_CREAT | CAUTIOUS

/** Keeps a bounded history of recent log entries in memory and, if possible, in the run directory. */
export class History {
  readonly #clock: Clock
  readonly #path: string | null
  #lines: string[] = []
  #unwritten: string[] = []
  #fileBytes = 0
  #timer: Timer | null = null
  #writing: Promise<void> = Promise.resolve()
  #why: string | null

  constructor({ program, directory, clock }: { program: string; directory: RunDirectory; clock: Clock }) {
    this.#clock = clock
    this.#path = directory.usable ? join(directory.path, `${program}-history.jsonl`) : null
    this.#why = directory.usable ? null : directory.why
    if (this.#path !== null) this.#recall(this.#path)
  }

  /** Returns a logger that writes to `log` and also records every entry above debug level. */
  recording(log: Log): Log {
    const keeping =
      (level: Exclude<Level, 'debug'>): Say =>
      (msg, fields = {}) => {
        log[level](msg, fields)
        this.#keep(JSON.stringify({ ts: new Date(this.#clock.wallMs()).toISOString(), level, msg, ...fields }))
      }
    return { debug: log.debug, info: keeping('info'), warn: keeping('warn'), error: keeping('error') }
  }

  /** Builds the response of /api/v1/history: where the entries are stored, and the entries themselves, oldest first. */
  document(): Readonly<Record<string, unknown>> {
    const kept = this.#why === null ? { keptIn: this.#path } : { keptIn: 'memory', why: this.#why }
    return { ...kept, entries: this.#entries() }
  }

  /** Returns the recorded log entries that contain `text`, oldest first. */
  mentioning(text: string): readonly unknown[] {
    return this.#lines.filter((line) => line.includes(text)).map(parsedJson)
  }

  /** Flushes the buffered entries to disk. Resolves when they are written or the write has failed. */
  async close(): Promise<void> {
    this.#timer?.cancel()
    this.#timer = null
    this.#flush()
    await this.#writing
  }

  *#entries(): Generator {
    for (const line of this.#lines) yield parsedJson(line)
  }

  #keep(line: string): void {
    if (line.length > LONGEST_LINE) return
    this.#lines.push(line)
    if (this.#lines.length >= 2 * MOST_ENTRIES) this.#lines = this.#lines.slice(-MOST_ENTRIES)
    if (this.#why !== null) return
    this.#unwritten.push(line)
    this.#timer ??= this.#clock.after(FLUSH_MS, () => {
      this.#timer = null
      this.#flush()
    })
  }

  #flush(): void {
    if (this.#path === null || this.#unwritten.length === 0) return
    const text = `${this.#unwritten.join('\n')}\n`
    const path = this.#path
    this.#unwritten = []
    this.#writing = this.#writing.then(() => this.#append(path, text))
    supervise('the flight recorder', this.#writing)
  }

  async #append(path: string, text: string): Promise<void> {
    try {
      if (this.#fileBytes > FILE_BYTES) {
        await rename(path, `${path}.old`)
        this.#fileBytes = 0
      }
      await append(path, text)
      this.#fileBytes += Buffer.byteLength(text)
    } catch (error) {
      this.#why = `${path} cannot be written (${reasonOf(error)})`
    }
  }

  /** Loads the entries that the previous process wrote. */
  #recall(path: string): void {
    try {
      const [old, latest] = [read(`${path}.old`), read(path)]
      this.#lines = `${old}\n${latest}`.split('\n').filter(isEntry).slice(-MOST_ENTRIES)
      this.#fileBytes = Buffer.byteLength(latest)
      if (latest !== '' && !latest.endsWith('\n')) this.#unwritten.push('')
    } catch (error) {
      this.#why = `${path} cannot be read (${reasonOf(error)})`
    }
  }
}

/**
 * Reads a flight recorder file, or returns '' if it does not exist. Throws if the file is unsafe to use or too large.
 */
function read(path: string): string {
  const file = openIfThere(path)
  if (file === null) return ''
  try {
    const stats = fstatSync(file)
    const distrust = distrustOf(stats) ?? (stats.size > MOST_FILE_BYTES ? 'is none of ours' : null)
    if (distrust !== null) throw new Error(`it ${distrust}`)
    return readFileSync(file, 'utf8')
  } finally {
    closeSync(file)
  }
}

function openIfThere(path: string): number | null {
  try {
    return openSync(path, constants.O_RDONLY | CAUTIOUS)
  } catch (error) {
    if (errnoOf(error) === 'ENOENT') return null
    throw error
  }
}

async function append(path: string, text: string): Promise<void> {
  const file = await open(path, APPENDING, 0o600)
  try {
    const distrust = distrustOf(await file.stat())
    if (distrust !== null) throw new Error(`it ${distrust}`)
    await file.appendFile(text)
  } finally {
    await file.close()
  }
}

/** Returns whether a line is a complete JSON entry. A crash can leave a truncated line. */
function isEntry(line: string): boolean {
  return isRecord(parsedJson(line))
}
