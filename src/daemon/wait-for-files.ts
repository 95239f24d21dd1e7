// SPDX-License-Identifier: Apache-2.0
/**
 * Waits for files that a daemon needs in order to start: credentials, and mounted ConfigMaps and Secrets, which are
 * updated in place. Exiting instead would only put the Pod into CrashLoopBackOff and hide the reason.
 */
import { type Clock, sleep } from '../lib/clock.ts'
import { OperationalError } from '../lib/errors.ts'
import type { Log } from '../lib/log.ts'

/**
 * Interval in milliseconds between attempts to read the files. The kubelet itself needs up to a minute to update a
 * mounted file.
 */
const RETRY_INTERVAL_MS = 2000
const READINESS_CONDITION = 'files'
/** Codes of the errors that changing a file can fix. Any other error terminates the daemon. */
const FILE_ERROR_CODES: ReadonlySet<string> = new Set(['badKubeConfig', 'badExcludeFile', 'badMemberlistFile'])

export type WaitForFilesOptions = Readonly<{
  clock: Clock
  log: Log
  /** The readiness state of the daemon. */
  readiness: Readonly<{ markNotReady(condition: string, reason: string): void; markReady(condition: string): void }>
  /** Resolves when the daemon is stopped, which ends the wait. */
  stopped: Promise<void>
  /** Called with each new error message, so that it can be reported outside the log. */
  onNotReady?: ((reason: string) => void) | undefined
}>

/**
 * Calls `read` until it can read the files that the daemon needs, and returns its result. While a file is unusable,
 * marks the daemon as not ready and logs each new reason. Returns null if the daemon is stopped first. Rethrows errors
 * that are not caused by file contents.
 */
export async function waitForUsableFiles<T>(read: () => Promise<T>, options: WaitForFilesOptions): Promise<T | null> {
  const { clock, log, readiness, stopped, onNotReady } = options
  const stopping = new AbortController()
  void stopped.then(() => stopping.abort())

  let lastLogged = ''
  while (!stopping.signal.aborted) {
    try {
      const result = await read()
      if (lastLogged !== '') log.info('the files can be used now')
      readiness.markReady(READINESS_CONDITION)
      return result
    } catch (error) {
      if (!(error instanceof OperationalError) || !FILE_ERROR_CODES.has(String(error.kind.code))) throw error

      const { message } = error
      if (message !== lastLogged) {
        lastLogged = message
        log.error(`${message}; startup is blocked until this is fixed`, { event: 'unusableFile' })
        readiness.markNotReady(READINESS_CONDITION, message)
        onNotReady?.(message)
      }
    }
    await sleep(clock, RETRY_INTERVAL_MS, stopping.signal)
  }
  return null
}
