// SPDX-License-Identifier: Apache-2.0
/** Creates the data path prober and subscribes it to the speaker's plans. */

import { isDeepStrictEqual } from 'node:util'
import { crc32 } from 'node:zlib'
import { SynSender } from '../../../daemon/tcp-probe/syn-sender.ts'
import { isDataPathFailure } from '../../../findings/data-path-result.ts'
import type { Clock, Timer } from '../../../lib/clock.ts'
import type { Log } from '../../../lib/log.ts'
import type { MetricRegistry } from '../../../lib/metric-registry.ts'
import { hasEbpfDataPlane } from '../../../net/data-plane.ts'
import { formatIp, type Ip, parseIp } from '../../../net/ip.ts'
import type { Link, LinkMonitor } from '../../../net/links.ts'
import { buildJsonResponse, buildTextResponse, type HttpResponse } from '../../../server/http-response.ts'
import type { ProbeQueue } from '../../../speaker/address-probe/probe-queue.ts'
import type { ProbeReplySenderIdentifier } from '../../../speaker/address-probe/reply-sender-identifier.ts'
import type { SpeakerContext } from '../../../speaker/feature.ts'
import type { ProbeSenderAddressPolicy } from '../../../speaker/layer2/probe-sender-policy.ts'
import type { Speaker } from '../../../speaker/reconciler.ts'
import type { CachedService } from '../../../speaker/service-cache.ts'
import type { MembershipCoordinator } from '../../../speaker/standing/coordinator.ts'
import {
  assignDataPathProbes,
  assignSuccessorProbes,
  classifyLocalPods,
  isAllowedSource,
  SUCCESSION_CAUSES,
  type SuccessionCause,
  selectDataPathPorts,
} from '../plan.ts'
import {
  buildDataPathStatus,
  type DataPathReport,
  type OnDemandDataPathRequest,
  type OnDemandDataPathResult,
  serializeOnDemandDataPathResult,
} from '../report.ts'
import { DataPathProber, ON_DEMAND_DATA_PATH_TIMEOUT_MS } from './prober.ts'
import { DataPathReporter } from './reporter.ts'
import { probeSuccessorPaths } from './successor-probe.ts'
import type { DataPathTargetSpec } from './target-table.ts'
import { DataPathTransport, type DataPathTransportOptions } from './transport.ts'

export type DataPathProberDeps = Readonly<{
  /** The value of --data-path-probes. */
  isEnabled: boolean
  speaker: Readonly<{
    view: Pick<Speaker['view'], 'node' | 'query' | 'isOnLink' | 'decisions'>
    services: Speaker['services']
    observe: Speaker['observe']
  }>
  extensions?: Pick<SpeakerContext['extensions'], 'isBalancingTarget'>
  membership?: Pick<MembershipCoordinator, 'link'> | null
  probeQueue: ProbeQueue
  probeSources: Pick<ProbeSenderAddressPolicy, 'select'>
  macResolver: Pick<ProbeReplySenderIdentifier, 'findNode'>
  links: Pick<LinkMonitor, 'list' | 'onChange'>
  clock: Clock
  log: Log
}>

/**
 * The delay before an update of all targets is this time multiplied by the number of Services. The delay bounds the CPU
 * usage if a member flaps.
 */
const FULL_SYNC_DELAY_MS_PER_SERVICE = 6

/** Adds the data path probes to the speaker, with their status, Events, metrics and live API endpoint. */
export function setUpDataPathProbes(context: SpeakerContext, isEnabled: boolean): void {
  const { node, speaker, status, extensions, metrics, signal, clock } = context
  const deps = { ...context, isEnabled }
  const prober = createDataPathProber(deps)

  const reporter = new DataPathReporter({
    node,
    buildReport: () => prober.report(),
    getUid: (service) => speaker.services.get(service)?.uid,
    publish: (report) => status?.state.setFindings([], 'dataPath', { dataPath: buildDataPathStatus(report) }),
    event: (event) => status?.event(event),
    clock,
  })
  prober.listen((previous, current) => reporter.onChange(previous, current))
  registerDataPathMetrics(metrics, () => reporter.report)

  extensions.liveEndpoints['data-path-probe'] = createDataPathProbeHandler(async (request, successionCause) => {
    // A request that names the cause of a succession asks for probes through the nodes that would take over.
    if (successionCause) return await probeSuccessors(deps, request, successionCause)

    // A SYN goes to a cached MAC address, so it does not show whether clients can resolve the Service's address.
    const [l2Probe, result] = await Promise.all([
      extensions.probeAddresses?.(request.service, ON_DEMAND_DATA_PATH_TIMEOUT_MS),
      prober.probeOnDemand(request),
    ])
    return { ...result, ...(l2Probe && { l2Probe }) }
  })

  extensions.onStart.push(() => prober.start())
  signal.addEventListener('abort', () => {
    prober.stop()
    reporter.close()
  })
}

/** Creates the prober. It opens no socket and sends nothing until `start` is called. */
export function createDataPathProber(deps: DataPathProberDeps): DataPathProber {
  const { speaker, probeQueue, links, clock, log } = deps
  const { services } = speaker
  const sender = new SynSender({ clock, log })
  const transport = createTransport(deps, { probeQueue, sender })

  const listTargets = createTargetLister(deps, transport, (service, endpoints, context) =>
    assignDataPathProbes(service, endpoints, {
      ...context,
      isTarget: (probed) => deps.extensions?.isBalancingTarget?.(service, endpoints, probed),
    }),
  )

  // A full sync updates the targets of all Services. This is its timer while one is pending.
  let fullSync: Timer | null = null
  const prober = new DataPathProber({
    listTargets,
    waitForSlot: () => probeQueue.waitForSlot(),
    transport,
    onStop() {
      fullSync?.cancel()
      sender.closeSockets()
    },
    clock,
    log,
  })

  // Any field of the cluster state may decide which node announces or probes, so every change needs a full sync.
  const scheduleFullSync = () => {
    if (fullSync) return

    const delayMs = [...services.keys()].length * FULL_SYNC_DELAY_MS_PER_SERVICE
    fullSync = clock.after(delayMs, () => {
      fullSync = null
      for (const key of services.keys()) prober.onServicePlanned(key)
    })
  }

  speaker.observe({
    onPlanned: ({ key }) => prober.onServicePlanned(key),
    onMembersChanged: () => transport.clearMacCache(),
    onClusterStateChanged: scheduleFullSync,
  })
  deps.membership?.link.onChange(scheduleFullSync)

  let knownLinks = probeQueue.links
  links.onChange(() => {
    // The source address decides whether loadBalancerSourceRanges admit a probe.
    if (!isDeepStrictEqual(knownLinks, probeQueue.links)) scheduleFullSync()
    knownLinks = probeQueue.links
  })

  return prober
}

/** Probes through the successors of the Layer 2 addresses that this node owns: those of one Service, or of all. */
export async function probeSuccessors(
  deps: DataPathProberDeps,
  { service }: OnDemandDataPathRequest,
  cause: SuccessionCause,
): Promise<OnDemandDataPathResult> {
  const { speaker, probeQueue, clock, log } = deps
  const sender = new SynSender({ clock, log })

  // In a large cluster, this node gets too few time slots to confirm a failure while a drain waits.
  const unlimited = {
    links: probeQueue.links,
    probe: (ip: string, link: Link) => probeQueue.probeImmediately(ip, link),
    waitForSlot: () => Promise.resolve(),
  }
  const transport = createTransport(deps, { probeQueue: unlimited, sender })
  const listTargets = createTargetLister(deps, transport, (cached, endpoints, context) =>
    assignSuccessorProbes(cached, endpoints, { ...context, cause }),
  )

  const owned = [...speaker.view.decisions('layer2')].flatMap(([key, { ips }]) => {
    const isRequested = service === null || service === key
    return isRequested && ips.length > 0 ? key : []
  })

  return await probeSuccessorPaths(owned, { listTargets, transport, clock }).finally(() => sender.closeSockets())
}

function createTransport(
  deps: DataPathProberDeps,
  io: Pick<DataPathTransportOptions, 'probeQueue' | 'sender'>,
): DataPathTransport {
  const { macResolver, links, clock } = deps
  return new DataPathTransport({
    ...io,
    selectSource: createSourceSelector(deps),
    findNode: (mac) => macResolver.findNode(mac),
    isEbpf: () => hasEbpfDataPlane(links.list()),
    clock,
  })
}

/**
 * Returns a function that lists the targets of a Service (`namespace/name`). `assign` selects the addresses and nodes.
 * Each such assignment gets one target for each probed port, or a single target with port 0 that says why it is skipped.
 */
function createTargetLister(
  { isEnabled, speaker: { view, services }, membership, probeQueue }: DataPathProberDeps,
  transport: DataPathTransport,
  assign: typeof assignDataPathProbes,
): (key: string) => readonly DataPathTargetSpec[] {
  return (key) => {
    const cached = services.get(key)
    // Without the memberlist's link, this node does not know which nodes announce.
    if (!cached || (membership && membership.link.state !== 'up')) return []

    const { service, endpoints } = cached
    return (view.query(key, assign) ?? []).flatMap((assignment): readonly DataPathTargetSpec[] => {
      const skip = (outcome: DataPathTargetSpec['outcome']) => [{ ...assignment, port: 0, revision: 0, outcome }]
      // Without ARP and NDP probes, the MAC address of the announcing node is unknown.
      if (!isEnabled || !probeQueue.isEnabled) return skip('turnedOff')

      const ports = selectDataPathPorts(service, endpoints, assignment)
      if (typeof ports === 'string') return skip(ports)

      if (service.sourceRanges) {
        const path = transport.findPath(assignment)
        if (!path) return skip('noPeerOnLink')
        if (!isAllowedSource(service, path.source)) return skip('sourceRanges')
      }

      const revision = computeRevision(cached)
      const hasUnprobedPort = ports.length < service.ports.length
      const localPods = classifyLocalPods(service, endpoints, view.node)
      return ports.map((port) => ({ ...assignment, port, revision, hasUnprobedPort, localPods, outcome: 'pending' }))
    })
  }
}

/** Selects a permanent address in a network of the announcing node, so that the reply returns on the same link. */
function createSourceSelector({ speaker: { view, services }, probeSources }: DataPathProberDeps) {
  const isPermanent = ({ address, mayFloat }: Link['addresses'][number]) => !mayFloat && !services.hasAddress(address)

  return (link: Link, target: Ip, node: string): Ip | null => {
    // The source port is reserved in the default VRF, which lacks this link's addresses.
    if (link.isVrfMember) return null

    // For IPv4, the sender address of ARP probes is used. The sender of NDP probes is link-local, and a node does not
    // forward packets from such an address. IPv6 therefore needs an address that cannot move to another node.
    const candidates =
      target.family === 'ipv4'
        ? [probeSources.select(link, formatIp(target))]
        : link.addresses.filter(isPermanent).map(({ address }) => address)

    const sources = candidates.flatMap((address) => parseIp(address ?? '') ?? [])
    return sources.find((source) => source.family === target.family && view.isOnLink(node, source)) ?? null
  }
}

/** Hashes what decides where kube-proxy sends a connection. The order of the endpoints does not matter. */
function computeRevision({ uid, service, endpoints }: CachedService): number {
  let revision = crc32(uid + service.externalTrafficPolicy) | 0
  for (const { nodeName, canServe, isTerminating } of endpoints) {
    if (canServe) revision = (revision + crc32(`${nodeName}/${isTerminating}`)) | 0
  }
  return revision
}

/**
 * Creates the live API's endpoint `data-path-probe`, which runs one request at a time. The prober selects the targets,
 * so a client cannot choose an address or a port.
 *
 * The parameter `successors` asks for probes through the nodes that would take over. Its value is the assumed cause of
 * that succession, such as `drain`.
 */
export function createDataPathProbeHandler(
  probe: (request: OnDemandDataPathRequest, cause?: SuccessionCause) => Promise<OnDemandDataPathResult>,
): (params: URLSearchParams) => Promise<HttpResponse> {
  let isProbing = false
  return async (params) => {
    if (isProbing) return buildTextResponse(429, 'another on-demand data path probe is running on this node')

    isProbing = true
    try {
      const cause = SUCCESSION_CAUSES.find((known) => known === params.get('successors'))
      const result = await probe({ service: params.get('service') || null }, cause)
      return buildJsonResponse(serializeOnDemandDataPathResult(result))
    } finally {
      isProbing = false
    }
  }
}

/** Registers gauges for the results of this speaker's data path probes. The report limits the number of series. */
export function registerDataPathMetrics(metrics: MetricRegistry, getReport: () => DataPathReport): void {
  metrics
    .gauge('metallb_data_path_probes', 'Data paths that this speaker probes with TCP, by result.', ['result'])
    .setCollector(function* () {
      for (const result of ['ok', 'failed', 'pending', 'skipped'] as const) {
        const total = getReport().nodes.reduce((sum, counts) => sum + counts[result], 0)
        yield [{ result }, total]
      }
    })

  metrics
    .gauge('metallb_data_path_probe_failed', 'The first 100 data paths whose TCP probe failed. Always 1.', [
      'service',
      'ip',
      'port',
      'protocol',
      'announcing_node',
      'outcome',
    ])
    .setCollector(function* () {
      for (const { service, address, port, protocol, node, outcome } of getReport().results) {
        if (isDataPathFailure(outcome)) {
          yield [{ service, ip: address, port: String(port), protocol, announcing_node: node, outcome }, 1]
        }
      }
    })
}
