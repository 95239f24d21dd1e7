// SPDX-License-Identifier: Apache-2.0
/**
 * Waits for files that a daemon needs in order to start: credentials, and mounted ConfigMaps and Secrets, which are
 * updated in place. Exiting instead would only put the Pod into CrashLoopBackOff and hide the reason.
 */
import { type Clock, sleep } from '../../lib/clock.ts'
import { Fault } from '../../lib/fault.ts'
import type { Log } from '../../lib/log.ts'

/**
 * Interval in milliseconds between attempts to read the files. The kubelet itself needs up to a minute to update a
 * mounted file.
 */
const AGAIN_MS = 2000
const CONDITION = 'files'
/** Codes of the errors that changing a file can fix. Any other error terminates the daemon. */
const IN_FILES: ReadonlySet<string> = new Set(['badKubeConfig', 'badExcludeFile', 'badRingFile'])

export type WhileUnusable = Readonly<{
  clock: Clock
  log: Log
  /** The readiness state of the daemon. */
  readiness: Readonly<{ waitFor(condition: string, reason: string): void; met(condition: string): void }>
  /** Resolves when the daemon is stopped, which ends the wait. */
  stopped: Promise<void>
  /** Called with each new error message, so that it can be reported outside the log. */
  onLack?: ((why: string) => void) | undefined
}>

/**
 * Calls `read` until it succeeds and returns its result. While a file is unusable, marks the daemon as not ready and
 * logs each new reason. Returns null if the daemon is stopped first. Rethrows errors that are not caused by file
 * contents.
 */
export async function whenUsable<T>(read: () => Promise<T>, around: WhileUnusable): Promise<T | null> {
  const { clock, log, readiness, stopped, onLack } = around
  const stopping = new AbortController()
  void stopped.then(() => stopping.abort())
  for (let said = ''; !stopping.signal.aborted; await sleep(clock, AGAIN_MS, stopping.signal)) {
    try {
      const usable = await read()
      if (said !== '') log.info('the files can be used now')
      readiness.met(CONDITION)
      return usable
    } catch (thrown) {
      if (!(thrown instanceof Fault) || !IN_FILES.has(String(thrown.kind.code))) throw thrown
      const { message } = thrown
      if (message === said) continue
      said = message
      log.error(`${message}; nothing is done until this is repaired`, { event: 'unusableFile' })
      readiness.waitFor(CONDITION, message)
      onLack?.(message)
    }
  }
  return null
}
