// SPDX-License-Identifier: Apache-2.0
/** Starts the HTTP servers of a daemon: health probes, metrics, and the admin API on the local socket. */
import type { KubeApi } from '../../kube/api.ts'
import type { Clock } from '../../lib/clock.ts'
import { Fault } from '../../lib/fault.ts'
import type { Log } from '../../lib/log.ts'
import type { CommonFlags } from '../flags/daemon-flags.ts'
import { byCommas } from '../flags/flag.ts'
import { requestListener } from './answer.ts'
import { type Certificate, followCertificate, makeSelfSigned } from './certificate.ts'
import { Gatekeeper } from './gatekeeper.ts'
import { openHealth } from './health.ts'
import { type Listener, type ListenFault, plainServer, secureServer } from './listen.ts'
import { openLocalSocket } from './local-socket.ts'
import type { Orders } from './orders.ts'
import type { Readiness } from './readiness.ts'
import { guarded, locally, openly, type Readable } from './reading.ts'
import { type Bind, bindOnce, RetryingBinder } from './retrying-binder.ts'
import type { RunDirectory } from './run-directory.ts'
import { readTlsFlags, type TlsSettings } from './tls-settings.ts'

type ListenerFlags = Pick<
  CommonFlags,
  | 'port'
  | 'metrics-secure'
  | 'secure-port'
  | 'metrics-cert-dir'
  | 'tls-min-version'
  | 'tls-cipher-suites'
  | 'tls-curve-preferences'
  | 'health-probe-port'
>

export type ListenerOptions = Readable &
  Readonly<{
    program: string
    flags: ListenerFlags
    readiness: Readiness
    directory: RunDirectory
    /** Returns the admin commands that the local socket accepts, or null while the daemon cannot execute any. */
    orders?: () => Orders | null
    /**
     * Returns the API client for token reviews, or null until it has been created. The field itself is null outside a
     * cluster, where HTTPS is unavailable.
     */
    api: (() => KubeApi | null) | null
    clock: Clock
    log: Log
  }>

export type Listeners = Readonly<{
  /** The bound ports; null for a server that is disabled. */
  healthPort: number | null
  metricsPort: number | null
  /** The path of the local socket, or an abstract name that starts with NUL. */
  socketPath: string | null
  /** Returns one message for each port of a speaker that another process is using. */
  portConflicts: () => readonly string[]
  close(): Promise<void>
}>

/** The port on which MetalLB 0.16 serves metrics over HTTPS. On other ports, existing guides expect plain HTTP. */
const SECURE_PORT = 9120
/**
 * The default ports in a cluster. With --manifests no port is opened by default, because several daemons may share a
 * machine.
 */
const METRICS_PORT = 7472
const HEALTH_PORT = 17_472

/**
 * Starts the health, metrics and local admin servers that the flags enable. On failure, closes the servers already
 * started and throws an OperationalError with code `badFlag`, or `taken` if a port is in use. A speaker instead starts
 * without a port that is in use and binds it later.
 */
export async function openListeners(options: ListenerOptions): Promise<Listeners> {
  const { program, flags, readiness, clock, log } = options
  const binder = new RetryingBinder(clock, log)
  const bind: Bind = program === 'speaker' ? (server, request) => binder.bind(server, request) : bindOnce
  const opened: { close(): Promise<void> }[] = []
  const keep = <L extends { close(): Promise<void> }>(listener: L | null): L | null => {
    if (listener) opened.push(listener)
    return listener
  }
  const close = async () => {
    await Promise.all(opened.map((listener) => listener.close()))
  }
  try {
    // A speaker uses the host network. The kubelet probes it over loopback, and no other host should reach that port.
    const host = program === 'speaker' ? '127.0.0.1' : undefined
    const healthPort = flags['health-probe-port'] ?? (options.api ? HEALTH_PORT : 0)
    const health = keep(healthPort === 0 ? null : await openHealth(readiness, { port: healthPort, host }, bind))
    const metricsPort = flags.port ?? (options.api ? METRICS_PORT : 0)
    const port = flags['secure-port']
    const metrics = keep(
      metricsPort === 0 || metricsPort === port ? null : await openMetrics(options, metricsPort, bind),
    )
    const secure = keep(
      port ? await openSecure(options, { port, flag: 'secure-port', settings: tlsSettingsOf(flags) }, bind) : null,
    )
    const socket = keep(await openLocalSocket(options, locally(options), log))
    const ports = { health: health?.port, metrics: metrics?.port, secure: secure?.port }
    log.info('listening', { socket: socket?.path.replace('\0', '@'), details: ports })
    return {
      healthPort: health?.port ?? null,
      metricsPort: metrics?.port ?? null,
      socketPath: socket?.path ?? null,
      portConflicts: () => binder.conflicts(),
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
export function tlsSettingsOf(flags: ListenerFlags): TlsSettings {
  const reading = readTlsFlags({
    minVersion: flags['tls-min-version'],
    cipherSuites: byCommas(flags['tls-cipher-suites']),
    curves: byCommas(flags['tls-curve-preferences']),
  })
  if (!reading.ok) throw new Fault<ListenFault>({ code: 'badFlag' }, reading.message)
  return reading.settings
}

async function openMetrics(options: ListenerOptions, port: number, bind: Bind): Promise<Listener> {
  const { flags } = options
  const settings = tlsSettingsOf(flags) // Invalid TLS flags are reported even if HTTPS is not used.
  if (flags['metrics-secure'] ?? port === SECURE_PORT)
    return await openSecure(options, { port, flag: 'port', settings }, bind)
  const server = plainServer(requestListener('the metrics listener', openly(options)))
  return await bind(server, { port, flag: 'port' })
}

type Secure = Readonly<{ port: number; flag: 'port' | 'secure-port'; settings: TlsSettings }>

async function openSecure(options: ListenerOptions, { port, flag, settings }: Secure, bind: Bind): Promise<Listener> {
  const { flags, api, clock, log, readiness } = options
  let gatekeeper: Gatekeeper | null = null
  const { 'metrics-cert-dir': directory } = flags
  if (!api) {
    const remedy = port === flags['secure-port'] ? 'remove --secure-port' : 'add --metrics-secure=false'
    const message = `metrics by HTTPS on port ${port} need an API server to ask about tokens: ${remedy}`
    throw new Fault<ListenFault>({ code: 'badFlag' }, message)
  }
  const gatekeeperOf = () => {
    const known = gatekeeper === null ? api() : null
    if (known) gatekeeper = new Gatekeeper(known, clock)
    return gatekeeper
  }
  const respond = guarded(options, gatekeeperOf, log)
  const server = secureServer(
    { ...settings, ALPNProtocols: ['http/1.1'] },
    requestListener('the secure metrics listener', respond),
  )
  const onChange = (certificate: Certificate) => server.setSecureContext({ ...settings, ...certificate })
  if (directory === '') onChange(await makeSelfSigned(clock))
  const listener = await bind(server, { port, flag })
  const onState = (missing: string | null) => readiness.ask('certificate', () => missing)
  const following = directory === '' ? null : followCertificate({ directory, clock, log, onChange, onState })
  return {
    port: listener.port,
    close: async () => {
      following?.close()
      await listener.close()
    },
  }
}
