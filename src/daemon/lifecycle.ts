// SPDX-License-Identifier: Apache-2.0
/**
 * Implements the startup and shutdown steps that all daemons share. Each daemon wires its specific components in its
 * main.ts.
 */
import { once } from 'node:events'
import { setFlagsFromString } from 'node:v8'
import type { CommonFlags } from '../flags/daemon-flags.ts'
import type { KubeApi } from '../kube/api.ts'
import { awaitWithTimeout, type Clock, systemClock as clock } from '../lib/clock.ts'
import { createLog, type Log } from '../lib/log.ts'
import { MetricRegistry } from '../lib/metric-registry.ts'
import { VERSION } from '../lib/version.ts'
import type { AdminCommands } from '../server/admin-commands.ts'
import type { AdminApiHandlers } from '../server/admin-endpoints.ts'
import { startDaemonServers } from '../server/daemon-servers.ts'
import type { LiveApi } from '../server/live-handler.ts'
import { registerProcessMetrics } from '../server/process-metrics.ts'
import { ReadinessChecks } from '../server/readiness.ts'
import { RecentLogBuffer } from '../server/recent-log-buffer.ts'
import { NO_RUN_DIRECTORY, prepareRunDirectory, type RunDirectory } from '../server/run-directory.ts'

/** The name of a daemon, as used in socket names, metrics and Kubernetes objects. `fleet` is the fleet controller. */
export type DaemonName = 'controller' | 'speaker' | 'fleet'
/** The control-plane speaker has no Kubernetes client, no run directory and no admin socket. */
type ProgramName = DaemonName | 'control-plane-speaker'

/** The namespace whose metallb.io objects take effect in a directory of manifests, unless a flag specifies another. */
export const DEFAULT_NAMESPACE = 'metallb-system'
/**
 * Timeout in milliseconds for the whole shutdown of a daemon, even if the API server is unavailable. The Pod's
 * termination grace period is 10 s.
 */
export const SHUTDOWN_TIMEOUT_MS = 8000

/**
 * Time in milliseconds from the end of a daemon's start until low-memory mode disables V8's optimizing compilers. This
 * leaves time to reconcile thousands of Services with optimized code. The fleet controller waits longer, so that its
 * probe code gets optimized and uses a third less CPU time. With 0, low-memory mode is enabled from the start.
 */
const WARM_UP_MS: Readonly<Record<ProgramName, number>> = {
  controller: 5000,
  speaker: 5000,
  fleet: 30_000,
  'control-plane-speaker': 0,
}

/** The shared infrastructure of a daemon: logging, metrics, readiness and HTTP servers. */
export type DaemonContext = Readonly<{
  clock: Clock
  /** The logger. Its entries are also written to the flight recorder. */
  log: Log
  flightRecorder: RecentLogBuffer
  metrics: MetricRegistry
  readiness: ReadinessChecks
  directory: RunDirectory
  warmUpMs: number
  /** False if the daemon reads a directory of manifests instead of an API server. */
  isInCluster: boolean
  /** The objects that the HTTP servers use. Each is null until the daemon has created it. */
  exposed: {
    adminHandlers: AdminApiHandlers | null
    adminCommands: AdminCommands | null
    liveApi: LiveApi | null
    api: KubeApi | null
    /** Returns the body of /status on the metrics port, which needs no authentication. */
    readPublicStatus?: () => object
  }
  /** Returns one message for each TCP port of a speaker that another process is using. */
  portConflicts: () => readonly string[]
  /** Resolves on the first SIGTERM or SIGINT. */
  stopped: Promise<void>
  /** Closes the HTTP servers and the flight recorder. */
  close(): Promise<void>
}>

/** A component with asynchronous start and stop methods. */
export type Startable = Readonly<{ start(): Promise<void>; stop(): Promise<void> }>

/**
 * Sets up logging, metrics and the HTTP servers of a daemon. The servers start first, because the kubelet probes the
 * daemon even while a required file is unusable. Throws an OperationalError for an invalid flag, for a port in use
 * (except in a speaker), or with code `noAddon`.
 */
export async function initializeDaemon(
  component: ProgramName,
  flags: CommonFlags & Readonly<{ manifests?: string }>,
  warnings: readonly string[],
): Promise<DaemonContext> {
  const plainLog = createLog(flags['log-level'])
  plainLog.info('starting', { program: component, version: VERSION })
  for (const warning of warnings) plainLog.warn(warning)
  logProcessWarnings(plainLog)

  const stopped = waitForStopSignal(plainLog)

  const directory = component === 'control-plane-speaker' ? NO_RUN_DIRECTORY : prepareRunDirectory(flags['run-dir'])
  if (!directory.usable && directory !== NO_RUN_DIRECTORY) {
    plainLog.info(`the flight recorder is kept in memory only: ${directory.reason}`)
  }
  const flightRecorder = new RecentLogBuffer({ component, directory, clock })

  const metrics = new MetricRegistry()
  registerProcessMetrics(metrics, component)
  const warmUpMs = WARM_UP_MS[component]
  if (warmUpMs === 0) enableLowMemoryMode()

  const readiness = new ReadinessChecks()
  readiness.markNotReady('files', 'are being read')

  const isInCluster = (flags.manifests ?? '') === ''
  const base = { clock, log: flightRecorder.wrapLog(plainLog), metrics, readiness, directory }
  const exposed: DaemonContext['exposed'] = { adminHandlers: null, adminCommands: null, liveApi: null, api: null }
  const servers = await startDaemonServers({
    ...base,
    component,
    flags,
    adminHandlers: () => exposed.adminHandlers,
    adminCommands: () => exposed.adminCommands,
    liveApi: () => exposed.liveApi,
    readPublicStatus: () => exposed.readPublicStatus?.() ?? null,
    api: isInCluster ? () => exposed.api : null,
  })

  const close = async () => {
    await awaitWithTimeout(clock, SHUTDOWN_TIMEOUT_MS, servers.close())
    await flightRecorder.close()
  }
  return {
    ...base,
    warmUpMs,
    flightRecorder,
    isInCluster,
    exposed,
    portConflicts: servers.portConflicts,
    stopped,
    close,
  }
}

/**
 * Redirects Node.js process warnings to the log. Node.js prints them as plain text, which log pipelines that expect
 * JSON lines cannot parse.
 */
function logProcessWarnings(log: Log): void {
  process.removeAllListeners('warning')
  process.on('warning', ({ name, message }) => log.warn(`Node.js ${name}: ${message}`))
}

/**
 * Starts a daemon's main component and stops it on SIGTERM or SIGINT. A signal also interrupts a start that is still
 * waiting for the API server.
 */
export async function runUntilStopped(
  daemon: Pick<DaemonContext, 'clock' | 'warmUpMs' | 'stopped' | 'readiness'>,
  service: Startable,
): Promise<void> {
  const { stopped, readiness } = daemon
  await Promise.race([service.start(), stopped])

  daemon.clock.after(daemon.warmUpMs, enableLowMemoryMode)
  await stopped
  readiness.markNotReady('running', 'is stopping')
  await service.stop()
}

/**
 * Resolves on the first SIGTERM or SIGINT and removes the handlers, so that a second signal terminates the process
 * immediately.
 */
async function waitForStopSignal(log: Log): Promise<void> {
  const abort = new AbortController()
  const signalWaits = (['SIGTERM', 'SIGINT'] as const).map(async (name) => {
    // oxlint-disable-next-line typescript/no-unsafe-class-instance-assignment -- process is an EventEmitter, but its type is an interface
    await once(process, name, { signal: abort.signal })
    return name
  })
  const signal = await Promise.race(signalWaits)

  abort.abort()
  await Promise.allSettled(signalWaits)
  log.info(`stopping, after ${signal}`)
}

/**
 * Disables V8's optimizing compilers and makes it collect garbage sooner. Code that is already compiled stays
 * optimized. A daemon that keeps compiling uses more memory every hour.
 */
export function enableLowMemoryMode(): void {
  for (const compiler of ['turbofan', 'maglev']) setFlagsFromString(`--no-${compiler}`)
  setFlagsFromString('--optimize-for-size')
}
