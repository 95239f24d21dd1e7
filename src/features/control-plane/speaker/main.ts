// SPDX-License-Identifier: Apache-2.0
/**
 * Entry point of `metallb control-plane-speaker`, which provides a virtual IP (VIP) for the Kubernetes API server. The
 * daemon never uses the API, except to probe its health.
 *
 * The daemon exits only for an invalid flag or a new node address. It waits for any other problem to be fixed, because
 * the kubelet would restart it with a delay of up to five minutes.
 */
import { hostname } from 'node:os'
import { type DaemonContext, initializeDaemon, runUntilStopped } from '../../../daemon/lifecycle.ts'
import { COMMON_FLAGS } from '../../../flags/daemon-flags.ts'
import { parseFlags } from '../../../flags/parse.ts'
import { sleep } from '../../../lib/clock.ts'
import { OperationalError } from '../../../lib/errors.ts'
import { VERSION } from '../../../lib/version.ts'
import {
  type ControlPlaneSettings,
  formatControlPlanePort,
  parseControlPlaneSettings,
} from '../../../model/node/control-plane.ts'
import { formatIp, type Ip } from '../../../net/ip.ts'
import type { ControlPlaneFlags } from '../flags.ts'
import type { ControlPlaneProblem, ControlPlaneStatus } from '../status.ts'
import { ControlPlaneSpeaker } from './control-plane-speaker.ts'
import { findInterfaceWithVip, shouldRebind } from './local-network.ts'
import { registerControlPlaneMetrics } from './metrics.ts'
import { acquireResources, type ControlPlaneHost, openHost } from './setup.ts'

const RETRY_INTERVAL_MS = 2000
const LOG_INTERVAL_MS = 1000

/** The daemon's progress. `problem` is why there is no `speaker` yet. */
type Progress = { speaker: ControlPlaneSpeaker | null; problem: ControlPlaneProblem | null }

/**
 * Runs the control-plane speaker until SIGTERM or SIGINT, or until the node's address changes. Throws an
 * OperationalError if a flag is invalid.
 */
export async function main(flags: ControlPlaneFlags, warnings: readonly string[]): Promise<void> {
  const settings = parseSettings(flags)

  // This daemon has only some of the common flags. Parsing no arguments and no environment yields the others' defaults.
  const commonDefaults = parseFlags(COMMON_FLAGS, [], {}).values
  const serverFlags = { ...commonDefaults, ...flags, 'metrics-secure': false }
  const daemon = await initializeDaemon('control-plane-speaker', serverFlags, warnings)

  const node = flags['node-name'] || hostname().toLowerCase()
  const host = openHost({ flags, settings, node, clock: daemon.clock, log: daemon.log })
  const progress: Progress = { speaker: null, problem: null }
  registerObservability(daemon, host, progress)

  const speaker = await createSpeakerWhenPossible(daemon, host, progress)
  if (speaker) {
    const stopped = Promise.race([daemon.stopped, waitForNewAddress(host, speaker.localIp)])
    await runUntilStopped({ ...daemon, stopped }, speaker)
  }
  await daemon.close()
}

/**
 * Resolves when the node has another address than `bound`. The memberlist cannot change its address without a restart.
 */
function waitForNewAddress({ settings, links, findNetwork, log }: ControlPlaneHost, bound: Ip): Promise<void> {
  const { promise, resolve } = Promise.withResolvers<void>()
  const check = () => {
    const network = findNetwork()
    if (!network.ok || !shouldRebind({ bound, current: network.localIp }, settings.peers, links.list())) return

    const change = `from ${formatIp(bound)} to ${formatIp(network.localIp)}`
    log.warn(`the address of this node has changed ${change}; exiting, so that the kubelet restarts this container`)
    resolve()
  }

  links.onChange(check)
  check()
  return promise
}

function parseSettings(flags: ControlPlaneFlags): ControlPlaneSettings {
  const result = parseControlPlaneSettings(flags)
  if (!result.ok) throw new OperationalError({ code: 'badFlag' }, result.message)

  const conflict = findPortConflict(flags, result.settings)
  if (conflict !== null) throw new OperationalError({ code: 'badFlag' }, conflict)
  return result.settings
}

/**
 * Returns a message if two flags name the same port, or null. The target ports of --ports count too: a listener of this
 * daemon on one of them would keep the API server from starting, and the proxy would connect to itself.
 */
function findPortConflict(flags: ControlPlaneFlags, { ports }: ControlPlaneSettings): string | null {
  const flagByPort = new Map(ports.map(({ targetPort }) => [targetPort, 'ports']))
  const portFlags = ['ml-bindport', 'l2-bfd-port', 'port', 'health-probe-port'] as const
  const listeners = [
    ...portFlags.map((flag) => ({ flag, port: flags[flag] })),
    // There is one proxy for each port of the VIP, and the proxies listen on consecutive ports.
    ...ports.map((_, index) => ({ flag: 'proxy-port', port: flags['proxy-port'] + index })),
  ]

  for (const { flag, port } of listeners) {
    const isDisabled = port === 0
    if (!isDisabled && flagByPort.has(port)) {
      return `--${flag} and --${flagByPort.get(port)} both use port ${port}; change one of them`
    }
    flagByPort.set(port, flag)
  }
  return null
}

/**
 * Waits until the node has a key, a network for the VIP and free ports. Returns null if the daemon is stopped first.
 */
async function createSpeakerWhenPossible(
  { clock, stopped }: DaemonContext,
  host: ControlPlaneHost,
  progress: Progress,
): Promise<ControlPlaneSpeaker | null> {
  const stopping = new AbortController()
  void stopped.then(() => stopping.abort())

  while (!stopping.signal.aborted) {
    // The proxies are opened before the speaker exists, and have no backends until it does.
    const listProxyBackends = () => progress.speaker?.forwarder.listCandidates() ?? []
    const result = await acquireResources(host, listProxyBackends)
    if (result.ok) {
      progress.problem = null
      progress.speaker = new ControlPlaneSpeaker(host, result)
      return progress.speaker
    }

    progress.problem = result.problem
    await sleep(clock, RETRY_INTERVAL_MS, stopping.signal)
  }
  return null
}

function buildStatus({ node, settings, links }: ControlPlaneHost, { speaker, problem }: Progress): ControlPlaneStatus {
  return {
    version: VERSION,
    node,
    address: formatIp(settings.address),
    ports: settings.ports.map(formatControlPlanePort),
    interfaceWithVip: findInterfaceWithVip(settings.address, links.list()) ?? '',
    ...(speaker?.readStatus() ?? {
      phase: problem ? 'Blocked' : 'Starting',
      owner: null,
      members: [],
      backends: [],
      problems: problem ? [problem] : [],
    }),
  }
}

/** Serves the status as JSON, metrics and readiness, and logs its changes. */
function registerObservability(daemon: DaemonContext, host: ControlPlaneHost, progress: Progress): void {
  const { metrics, readiness, exposed } = daemon

  const readStatus = (): ControlPlaneStatus => {
    const status = buildStatus(host, progress)
    const busyPorts = daemon.portConflicts().map((message) => ({ code: 'portInUse', message }) as const)
    return { ...status, problems: [...status.problems, ...busyPorts] }
  }
  exposed.readPublicStatus = readStatus

  const readCounters = () => {
    const forwarder = progress.speaker?.forwarder
    const { changes, resets } = forwarder?.backends.counters ?? { changes: 0, resets: 0 }
    return { changes, resets, proxyConnections: forwarder?.proxyConnectionCount ?? 0 }
  }
  registerControlPlaneMetrics(metrics, { readStatus, readCounters })

  // Every daemon starts with the unmet condition `files`. Here, the check `vip` covers a missing key file instead.
  readiness.markReady('files')
  readiness.setCheck('vip', () => {
    const { phase, problems } = readStatus()
    const isReady = phase === 'Active' || phase === 'Standby'
    if (isReady) return null
    return phase === 'Blocked' ? `is Blocked: ${problems[0]?.message}` : `is ${phase}`
  })

  logChanges(daemon, readStatus)
}

/**
 * Logs after LOG_INTERVAL_MS how the phase and the problems differ from the status `before`, and then calls itself with
 * the new status. The first call has no `before`, so it logs everything.
 */
function logChanges(daemon: DaemonContext, readStatus: () => ControlPlaneStatus, before?: ControlPlaneStatus): void {
  const { clock, log } = daemon
  clock.after(LOG_INTERVAL_MS, () => {
    const status = readStatus()
    const { phase, problems, address } = status

    for (const { code, message } of problems) {
      const isKnown = before?.problems.some((problem) => problem.message === message)
      if (isKnown) continue
      if (phase === 'Blocked') log.error(message, { code })
      else log.warn(message, { code })
    }

    for (const { code } of before?.problems ?? []) {
      const isResolved = !problems.some((problem) => problem.code === code)
      if (isResolved) log.info(`the problem ${code} is resolved`, { code })
    }

    if (phase !== before?.phase) log.info(`this node is ${phase} for the VIP ${address}`, { event: 'phaseChanged' })
    logChanges(daemon, readStatus, status)
  })
}
