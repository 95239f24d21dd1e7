// SPDX-License-Identifier: Apache-2.0
/** Starts the HTTP servers of a daemon: health probes, metrics, and the admin API on the local socket. */

import type { CommonFlags } from '../flags/daemon-flags.ts'
import { splitCommaList } from '../flags/flag-types.ts'
import type { KubeApi } from '../kube/api.ts'
import type { Clock } from '../lib/clock.ts'
import { OperationalError } from '../lib/errors.ts'
import type { Log } from '../lib/log.ts'
import type { PemKeyPair } from '../lib/x509.ts'
import type { AdminCommands } from './admin-commands.ts'
import { openAdminSocket } from './admin-socket-server.ts'
import { DelegatedAuthorizer } from './delegated-auth.ts'
import { startHealthServer } from './health.ts'
import { createRequestListener, type RequestHandler } from './http-response.ts'
import { createHttpServer, createHttpsServer, type ListenErrorDetails, type ListeningServer } from './http-server.ts'
import { createLiveHandler, type LiveApi } from './live-handler.ts'
import { LIVE_PATH_PREFIX } from './live-protocol.ts'
import {
  createAuthorizedHandler,
  createLocalAdminHandler,
  createPublicMetricsHandler,
  type MetricsAndAdminSources,
} from './metrics-and-admin-handlers.ts'
import type { ReadinessChecks } from './readiness.ts'
import { type BindPortFn, bindPortOnce, RetryingPortBinder } from './retrying-port-binder.ts'
import { NO_RUN_DIRECTORY, type RunDirectory } from './run-directory.ts'
import { issueCertificateOnDemand, watchCertificateDirectory } from './serving-certificate.ts'
import { parseTlsFlags, type TlsFlagsParseResult, type TlsSettings } from './tls-settings.ts'

type ServerFlags = Pick<
  CommonFlags,
  | 'port'
  | 'metrics-secure'
  | 'secure-port'
  | 'metrics-cert-dir'
  | 'tls-min-version'
  | 'tls-cipher-suites'
  | 'tls-curve-preferences'
  | 'health-probe-port'
> &
  Readonly<{ handover?: boolean }>

export type DaemonServersOptions = MetricsAndAdminSources &
  Readonly<{
    component: string
    flags: ServerFlags
    readiness: ReadinessChecks
    directory: RunDirectory
    /** Returns the admin commands that the local socket accepts, or null while the daemon cannot execute any. */
    adminCommands?: () => AdminCommands | null
    /** Returns the daemon's part of the live API, which is served only over HTTPS, or null if it has none yet. */
    liveApi?: () => LiveApi | null
    /**
     * Returns the API client for token reviews, or null until it has been created. The field itself is null outside a
     * cluster, where HTTPS is unavailable.
     */
    api: (() => KubeApi | null) | null
    clock: Clock
    log: Log
  }>

export type DaemonServers = Readonly<{
  /** The bound ports; null for a server that is disabled. */
  healthPort: number | null
  metricsPort: number | null
  /** The path of the local socket, or an abstract name that starts with NUL. */
  socketPath: string | null
  /** Returns one message for each port of a speaker that another process is using. */
  portConflicts: () => readonly string[]
  close(): Promise<void>
}>

/** The port on which MetalLB 0.16 serves metrics over HTTPS. On other ports, existing scrapers expect plain HTTP. */
const HTTPS_METRICS_PORT = 9120
/**
 * The default ports in a cluster. With --manifests no port is opened by default, because several daemons may share a
 * machine.
 */
const DEFAULT_METRICS_PORT = 7472
const DEFAULT_HEALTH_PORT = 17_472

/**
 * Starts the health, metrics and local admin servers that the flags enable. On failure, closes the servers already
 * started and throws an OperationalError with code `badFlag`, or `addressInUse` if a port is in use. A speaker instead
 * starts without a port that is in use and binds it later.
 */
export async function startDaemonServers(options: DaemonServersOptions): Promise<DaemonServers> {
  const { component, flags, readiness, clock, log } = options
  const binder = new RetryingPortBinder(clock, log, {
    hasChartValues: component === 'speaker',
    hasHandover: flags.handover,
  })
  const usesHostNetwork = component === 'speaker' || component === 'control-plane-speaker'
  const bind: BindPortFn = usesHostNetwork ? (server, request) => binder.bind(server, request) : bindPortOnce

  logTlsWarnings(flags, log)

  // `track` records each server that has started, so that `close` can stop them, also after a later one has failed.
  const started: { close(): Promise<void> }[] = []
  const track = <L extends { close(): Promise<void> }>(listener: L | null): L | null => {
    if (listener) started.push(listener)
    return listener
  }
  const close = async () => {
    await Promise.all(started.map((listener) => listener.close()))
  }

  try {
    // A speaker uses the host network. The kubelet probes it over loopback, and no other host should reach that port.
    const host = usesHostNetwork ? '127.0.0.1' : undefined
    const isInCluster = options.api !== null

    // Port 0 disables a server. Outside a cluster, that is the default.
    const healthPort = flags['health-probe-port'] ?? (isInCluster ? DEFAULT_HEALTH_PORT : 0)
    const health = healthPort === 0 ? null : track(await startHealthServer(readiness, { port: healthPort, host }, bind))

    // If --port and --secure-port name the same port, only the secure server is started.
    const metricsPort = flags.port ?? (isInCluster ? DEFAULT_METRICS_PORT : 0)
    const securePort = flags['secure-port']
    const hasMetricsServer = metricsPort !== 0 && metricsPort !== securePort
    const metrics = hasMetricsServer ? track(await startMetricsServer(options, metricsPort, bind)) : null

    let secure: ListeningServer | null = null
    if (securePort) {
      const secureOptions = { port: securePort, flag: 'secure-port', settings: getTlsSettings(flags) } as const
      secure = track(await startSecureMetricsServer(options, secureOptions, bind))
    }

    const hasRunDirectory = options.directory !== NO_RUN_DIRECTORY
    const socket = hasRunDirectory ? track(await openAdminSocket(options, createLocalAdminHandler(options), log)) : null

    const ports = { health: health?.port, metrics: metrics?.port, secure: secure?.port }
    log.info('listening', { socket: socket?.path.replace('\0', '@'), details: ports })
    return {
      healthPort: health?.port ?? null,
      metricsPort: metrics?.port ?? null,
      socketPath: socket?.path ?? null,
      portConflicts: () => binder.listConflicts(),
      close,
    }
  } catch (error) {
    await close()
    throw error
  }
}

/**
 * Returns the TLS settings that the --tls-* flags specify for all servers of a daemon. Throws an OperationalError with
 * code `badFlag` if they are invalid.
 */
export function getTlsSettings(flags: ServerFlags): TlsSettings {
  const result = readTlsFlags(flags)
  if (!result.ok) throw new OperationalError<ListenErrorDetails>({ code: 'badFlag' }, result.message)
  return result.settings
}

function logTlsWarnings(flags: ServerFlags, log: Log): void {
  const result = readTlsFlags(flags)
  if (!result.ok) return

  for (const warning of result.warnings) log.warn(warning)
}

function readTlsFlags(flags: ServerFlags): TlsFlagsParseResult {
  return parseTlsFlags({
    minVersion: flags['tls-min-version'],
    cipherSuites: splitCommaList(flags['tls-cipher-suites']),
    curves: splitCommaList(flags['tls-curve-preferences']),
  })
}

async function startMetricsServer(
  options: DaemonServersOptions,
  port: number,
  bind: BindPortFn,
): Promise<ListeningServer> {
  const { flags } = options
  const settings = getTlsSettings(flags) // Invalid TLS flags are reported even if HTTPS is not used.
  const isSecure = flags['metrics-secure'] ?? port === HTTPS_METRICS_PORT
  if (isSecure) {
    return await startSecureMetricsServer(options, { port, flag: 'port', settings }, bind)
  }

  const server = createHttpServer(createRequestListener('the metrics server', createPublicMetricsHandler(options)))
  return await bind(server, { port, flag: 'port' })
}

type SecureServerOptions = Readonly<{ port: number; flag: 'port' | 'secure-port'; settings: TlsSettings }>

/**
 * Starts the HTTPS server for /metrics, the admin API and the live API. Its certificate comes from --metrics-cert-dir,
 * or else is self-signed and issued when the first client connects.
 */
async function startSecureMetricsServer(
  options: DaemonServersOptions,
  { port, flag, settings }: SecureServerOptions,
  bind: BindPortFn,
): Promise<ListeningServer> {
  const { flags, api, clock, log, readiness } = options
  const directory = flags['metrics-cert-dir']
  if (!api) {
    const hint = port === flags['secure-port'] ? 'remove --secure-port' : 'add --metrics-secure=false'
    const message = `serving metrics over HTTPS on port ${port} requires an API server for token reviews: ${hint}`
    throw new OperationalError<ListenErrorDetails>({ code: 'badFlag' }, message)
  }

  // The server starts before the daemon has an API client, so the authorizer is created on first use.
  let authorizer: DelegatedAuthorizer | null = null
  const getAuthorizer = () => {
    if (authorizer) return authorizer
    const client = api()
    if (client) authorizer = new DelegatedAuthorizer(client, clock)
    return authorizer
  }
  const handleAdmin = createAuthorizedHandler(options, getAuthorizer, log)
  const handleLive = createLiveHandler({ getLiveApi: () => options.liveApi?.() ?? null, getAuthorizer, clock, log })
  const handler: RequestHandler = (request, path) =>
    path.startsWith(LIVE_PATH_PREFIX) ? handleLive(request, path) : handleAdmin(request, path)

  // Handshakes wait for the first attempt to issue a self-signed certificate.
  const isSelfSigned = directory === ''
  const firstAttempt = Promise.withResolvers<void>()
  const server = createHttpsServer(
    { ...settings, ALPNProtocols: ['http/1.1'] },
    createRequestListener('the secure metrics server', handler),
    isSelfSigned ? firstAttempt.promise : undefined,
  )

  const onChange = (certificate: PemKeyPair) => server.setSecureContext({ ...settings, ...certificate })
  const listener = await bind(server, { port, flag })
  const onState = (notReadyReason: string | null) => readiness.setCheck('certificate', () => notReadyReason)
  const certificateSource = isSelfSigned
    ? issueCertificateOnDemand({ server, clock, log, onChange, onAttempt: firstAttempt.resolve })
    : watchCertificateDirectory({ directory, clock, log, onChange, onState })

  return {
    port: listener.port,
    close: async () => {
      certificateSource.close()
      await listener.close()
    },
  }
}
