// SPDX-License-Identifier: Apache-2.0
/** What all daemons do alike from start to end. Each has its own parts in its main.ts. */
import { once } from 'node:events'
import { setFlagsFromString } from 'node:v8'
import type { KubeApi } from '../../kube/api.ts'
import { type Clock, systemClock as clock, within } from '../../lib/clock.ts'
import { createLog, type Log } from '../../lib/log.ts'
import { Metrics } from '../../lib/metrics.ts'
import { VERSION } from '../../lib/version.ts'
import type { CommonFlags } from '../flags/daemon-flags.ts'
import type { Documents } from '../listeners/documents.ts'
import { History } from '../listeners/history.ts'
import { openListeners } from '../listeners/open-listeners.ts'
import type { Orders } from '../listeners/orders.ts'
import { registerProcessMetrics } from '../listeners/process-metrics.ts'
import { Readiness } from '../listeners/readiness.ts'
import { openRunDirectory, type RunDirectory } from '../listeners/run-directory.ts'

/** `fleet` is the fleet controller. Sockets, metrics and objects in the cluster have these names. */
export type DaemonName = 'controller' | 'speaker' | 'fleet'

/** Namespace whose metallb.io objects count in a directory of manifests, unless a flag names another. */
export const DEFAULT_NAMESPACE = 'metallb-system'
/** Time limit for the whole shutdown, even if the API server is unavailable; the Pod has ten seconds. */
export const FAREWELL_MS = 8000

/**
 * How long each program starts. By then it has read and decided thousands of Services, and the fleet controller has also
 * probed for some time: the compiled code of probes takes a third less processor time.
 */
const STARTED_MS: Readonly<Record<DaemonName, number>> = { controller: 5000, speaker: 5000, fleet: 30_000 }

/** What every daemon has before its own parts. */
export type DaemonBase = Readonly<{
  clock: Clock
  /** The history records it. */
  log: Log
  history: History
  metrics: Metrics
  readiness: Readiness
  directory: RunDirectory
  /** False on a directory of manifests. */
  isInCluster: boolean
  /** What the listeners read; null until it exists. */
  shown: { documents: Documents | null; orders: Orders | null; api: KubeApi | null }
  /** Returns one message for each TCP port of a speaker that another program uses. */
  portConflicts: () => readonly string[]
  /** Resolves on the first SIGTERM or SIGINT. */
  stopped: Promise<void>
  /** Closes the listeners and the history. */
  close(): Promise<void>
}>

/** A part that is started and stopped. */
export type Startable = Readonly<{ start(): Promise<void>; stop(): Promise<void> }>

/**
 * Opens the log and the listeners. They open first, because the kubelet asks while a file is unusable. Throws Fault for a
 * wrong flag, for a port in use (except in a speaker), and `noAddon`.
 */
export async function openDaemon(
  program: DaemonName,
  flags: CommonFlags & Readonly<{ manifests?: string }>,
  warnings: readonly string[],
): Promise<DaemonBase> {
  const plainLog = createLog(flags['log-level'])
  plainLog.info('starting', { program, version: VERSION })
  for (const warning of warnings) plainLog.warn(warning)
  logProcessWarnings(plainLog)
  const stopped = stopSignal(plainLog)
  const directory = openRunDirectory(flags['run-dir'])
  if (!directory.usable) plainLog.info(`what happens is kept in memory alone: ${directory.why}`)
  const history = new History({ program, directory, clock })
  const metrics = new Metrics()
  registerProcessMetrics(metrics, program, clock)
  clock.after(STARTED_MS[program], saveMemory)
  const readiness = new Readiness()
  readiness.waitFor('files', 'are being read')
  const isInCluster = (flags.manifests ?? '') === ''
  const base = { clock, log: history.recording(plainLog), metrics, readiness, directory }
  const shown: DaemonBase['shown'] = { documents: null, orders: null, api: null }
  const listeners = await openListeners({
    ...base,
    program,
    flags,
    documents: () => shown.documents,
    orders: () => shown.orders,
    api: isInCluster ? () => shown.api : null,
  })
  const close = async () => {
    await within(clock, FAREWELL_MS, listeners.close())
    await history.close()
  }
  return { ...base, history, isInCluster, shown, portConflicts: listeners.portConflicts, stopped, close }
}

/** Node prints its own warnings as plain text, which log pipelines that expect JSON lines cannot parse. */
function logProcessWarnings(log: Log): void {
  process.removeAllListeners('warning')
  process.on('warning', ({ name, message }) => log.warn(`Node.js ${name}: ${message}`))
}

/** Runs the daemon's own part until a signal comes, which also ends a start that waits for the API server. */
export async function runUntilStopped({ stopped, readiness }: DaemonBase, part: Startable): Promise<void> {
  await Promise.race([part.start(), stopped])
  await stopped
  readiness.waitFor('running', 'is stopping')
  await part.stop()
}

/** A second signal ends the process at once, as people expect. */
async function stopSignal(log: Log): Promise<void> {
  const abort = new AbortController()
  const asked = (['SIGTERM', 'SIGINT'] as const).map(async (name) => {
    await once(process, name, { signal: abort.signal })
    return name
  })
  const signal = await Promise.race(asked)
  abort.abort()
  await Promise.allSettled(asked)
  log.info(`stopping, after ${signal}`)
}

/**
 * Turns off V8's optimising compilers and makes it collect garbage sooner. Code that is compiled by then stays as it
 * is; a daemon that goes on compiling takes more memory every hour.
 */
export function saveMemory(): void {
  for (const compiler of ['turbofan', 'maglev']) setFlagsFromString(`--no-${compiler}`)
  setFlagsFromString('--optimize-for-size')
}
