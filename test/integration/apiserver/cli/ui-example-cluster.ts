// SPDX-License-Identifier: Apache-2.0
/**
 * Provides a plausible cluster in an in-memory API server, with the status that its daemons would write. The real
 * diagnostics read it, for the layout tests of the web UI and for the README's screenshot.
 */
import { buildDataPathReport, buildDataPathStatus } from '../../../../src/features/data-path-probe/report.ts'
import type { Incident } from '../../../../src/findings/incident-history.ts'
import { createPoolExhaustedError } from '../../../../src/ipam/allocation-error.ts'
import { ADDRESS_ASSIGNED_CONDITION, ANNOUNCED_CONDITION } from '../../../../src/ipam/service-status.ts'
import * as resources from '../../../../src/kube/api-resources.ts'
import { formatApiTime } from '../../../../src/lib/time-format.ts'
import {
  buildBgpAdvertisement,
  buildL2Advertisement,
  buildNodeObject,
  buildPeerObject,
  buildPoolObject,
  NAMESPACE,
} from '../../../framework/builders/model/kube-objects.ts'
import { FakeCommandContext } from '../../../framework/fake/cli-context.ts'
import { buildLoadBalancer, publishReport } from '../../../framework/fake/diagnosed-cluster.ts'
import { buildHistory, buildHistoryConfigMap, buildIncident } from '../../../framework/fake/incidents.ts'

export const NOW_MS = Date.parse('2027-01-12T09:41:27Z')
export const HOUR_MS = 3_600_000
const NODES = ['node-1', 'node-2', 'node-3']
const ROUTERS = { 'tor-a': '10.0.0.253', 'tor-b': '10.0.0.254' }
const PEERS = Object.entries(ROUTERS).map(([name, peerAddress]) => buildPeerObject(name, { peerAddress }))

/** `node` announces it on Layer 2. The pool `public` uses BGP. `failure` is the reason and message of its condition. */
type ExampleService = Readonly<{
  key: string
  pool: string
  ips: readonly string[]
  node?: string
  isBalanced?: true
  failure?: Readonly<{ reason: string; message: string }>
}>

const FULL_POOL = { pool: 'public', family: 'ipv4', isOnlyFamily: true, assigned: 2n, capacity: 2n } as const
const SERVICES: readonly ExampleService[] = [
  { key: 'ingress-nginx/controller', pool: 'public', ips: ['203.0.113.10'] },
  { key: 'mail/postfix', pool: 'public', ips: ['203.0.113.11'] },
  { key: 'dns/pihole', pool: 'lan', ips: ['10.0.0.130', 'fd00:10::130'], node: 'node-1' },
  { key: 'storage/minio', pool: 'lan', ips: ['10.0.0.131'], node: 'node-2', isBalanced: true },
  {
    key: 'vpn/wireguard',
    pool: 'public',
    ips: [],
    failure: { reason: 'PoolExhausted', message: createPoolExhaustedError('public', [FULL_POOL]).message },
  },
  { key: 'monitoring/grafana', pool: 'lan', ips: ['10.0.0.128'], node: 'node-3' },
  { key: 'argocd/argocd-server', pool: 'lan', ips: ['10.0.0.129'], node: 'node-1' },
]

export const LONG_NAME = 'observability-production/kube-prometheus-stack-alertmanager-external'

/** Builds the dual-stack Services that enlarge the cluster. The first two are not announced. */
function buildExtraService(index: number): ExampleService {
  const key = index === 2 ? LONG_NAME : `team-${index % 40}/app-${index}`
  const ips = [`10.64.${1 + (index >> 7)}.${1 + (index & 127)}`, `2001:db8:1234:5678::${(index + 1).toString(16)}`]
  const message = `${key} has no ready endpoint. Check that the Service's Pods are ready, and that its spec.selector matches them.`
  if (index === 0) return { key, pool: 'tenants', ips, failure: { reason: 'NoEndpoints', message } }
  if (index > 1) return { key, pool: 'tenants', ips, node: `node-${1 + (index % NODES.length)}` }
  const failure = {
    reason: 'NoMatchingAdvertisement',
    message: `No L2Advertisement or BGPAdvertisement applies to ${key}. An advertisement must select pool lab, the Service and at least one Node.`,
  }
  return { key, pool: 'lab', ips: ['10.65.0.1'], failure }
}

/**
 * Returns a cluster with `serviceCount` Services, at least four. With up to seven, its only problem is a full pool. With
 * more, a BGP session is down, an advertisement is invalid, and Services lack endpoints and an advertisement.
 */
export function createExampleCluster(serviceCount = SERVICES.length): FakeCommandContext {
  const context = new FakeCommandContext()
  const { api } = context.cluster
  const extra = Array.from({ length: serviceCount - SERVICES.length }, (_, index) => buildExtraService(index))
  const services = [...SERVICES.slice(0, serviceCount), ...extra]
  const isLarge = extra.length > 0
  context.clock.stepWallClock(NOW_MS - context.clock.wallMs())
  context.cluster.setLeader()
  publishReport(context, { redactedObjects: PEERS })
  for (const peer of PEERS) api.put(resources.BGP_PEERS, peer)
  const pools = [
    buildPoolObject('lan', ['10.0.0.128/26', 'fd00:10::100/120'], { loadBalancing: 'DirectServerReturn' }),
    buildPoolObject('public', ['203.0.113.10-203.0.113.11'], { autoAssign: false }),
    ...(isLarge ? [buildPoolObject('tenants', ['10.64.0.0/20', '2001:db8:1234:5678::/64'])] : []),
    ...(isLarge ? [buildPoolObject('lab', ['10.65.0.0/28'])] : []),
  ]
  for (const pool of pools) api.put(resources.IP_ADDRESS_POOLS, pool)
  const ipAddressPools = isLarge ? ['lan', 'tenants'] : ['lan']
  api.put(resources.L2_ADVERTISEMENTS, buildL2Advertisement('lan', { ipAddressPools }))
  const communities = isLarge ? ['no-exprot'] : []
  api.put(resources.BGP_ADVERTISEMENTS, buildBgpAdvertisement('public', { ipAddressPools: ['public'], communities }))
  for (const node of NODES) putNode(context, node, { services, hasSessionDown: isLarge && node === 'node-2' })
  for (const service of services) putService(context, service)

  const moved = [{ name: 'monitoring/grafana', effect: 'moved', to: 'node-1', gapMilliseconds: 480 }] as const
  const drain = { kind: 'planned', cause: 'drained', node: 'node-2', message: 'node-2 was drained' } as const
  putIncidents(context, [
    buildIncident({ node: 'node-3', startMs: NOW_MS - 6.5 * HOUR_MS, durationMs: 252_000, services: moved }),
    buildIncident({ ...drain, startMs: NOW_MS - 19 * HOUR_MS, durationMs: 4 * HOUR_MS }),
  ])
  return context
}

/** Returns the small cluster 20 s after node-3 has lost power. node-1 has taken over its Layer 2 address. */
export function createPowerCutCluster(): FakeCommandContext {
  const context = createExampleCluster(4)
  const { api } = context.cluster
  const key = 'monitoring/grafana'
  putService(context, { key, pool: 'lan', ips: ['10.0.0.128'], node: 'node-1' })
  const services = [{ name: key, effect: 'moved', to: 'node-1', gapMilliseconds: 480 }] as const
  putIncidents(context, [buildIncident({ node: 'node-3', startMs: NOW_MS - 20_000, durationMs: null, services })])

  const [code, message] = ['speakerUnreachable', 'The speaker on node-3 does not answer.']
  const status = {
    conditions: [{ type: `metallb.io/${code}`, status: 'True', message }],
    findings: [{ code, message, cause: 'NoResponse', peerNodes: ['node-3'] }],
  }
  for (const node of ['node-1', 'node-2']) {
    api.patch(resources.CONFIGURATION_STATES, { namespace: NAMESPACE, name: `speaker-${node}` }, { status })
  }
  return context
}

/**
 * Returns a cluster of 53 Services with two further problems. The 30 Services crowd/app-N wait for the full pool, and
 * the probes of monitoring/grafana, which node-3 announces, time out.
 */
export function createTroubledCluster(): FakeCommandContext {
  const context = createExampleCluster(23)
  const pending = SERVICES.filter(({ ips }) => ips.length === 0)
  for (let index = 0; index < 30; index++) {
    for (const service of pending) putService(context, { ...service, key: `crowd/app-${index}` })
  }

  const nowMs = context.clock.wallMs()
  const target = { service: 'monitoring/grafana', address: '10.0.0.128', port: 80, protocol: 'layer2' } as const
  const result = { ...target, node: 'node-3', outcome: 'timeout', probedAtMs: nowMs } as const
  const status = { dataPath: buildDataPathStatus(buildDataPathReport([result], nowMs)) }
  context.cluster.api.patch(
    resources.CONFIGURATION_STATES,
    { namespace: NAMESPACE, name: 'speaker-node-2' },
    { status },
  )
  return context
}

const inNamespace = (name: string, labels = {}) => ({ metadata: { namespace: NAMESPACE, name, labels } })

function putNode(
  { cluster: { api } }: FakeCommandContext,
  node: string,
  { services, hasSessionDown }: Readonly<{ services: readonly ExampleService[]; hasSessionDown: boolean }>,
): void {
  const address = `10.0.0.${NODES.indexOf(node) + 1}`
  api.put(resources.NODES, { ...buildNodeObject(node), status: { addresses: [{ type: 'InternalIP', address }] } })
  const speaker = inNamespace(`speaker-${node}`, { component: 'speaker', 'app.kubernetes.io/component': 'speaker' })
  api.put(resources.PODS, { ...speaker, spec: { nodeName: node }, status: { phase: 'Running' } })
  const next = NODES[(NODES.indexOf(node) + 1) % NODES.length]
  const addresses = services.flatMap((service) => (service.node === next ? service.ips : []))
  const loadBalancing = services.flatMap(({ key, isBalanced }) =>
    isBalanced ? { service: key, ipv4: node === 'node-1' ? 86 : 85 } : [],
  )
  const l2Probe = { ok: addresses.length, results: [{ result: 'OK', node: next, addresses }] }
  api.put(resources.CONFIGURATION_STATES, { ...speaker, status: { l2Probe, loadBalancing, forwardedConnections: 0 } })
  for (const [bgpPeer, peer] of Object.entries(ROUTERS)) {
    const state =
      hasSessionDown && bgpPeer === 'tor-b'
        ? { bgpStatus: 'Active', message: 'The cause may be a firewall, or another password' }
        : { bgpStatus: 'Established' }
    const status = { node, bgpPeer, peer, bfdStatus: 'N/A', ...state }
    api.put(resources.BGP_SESSION_STATES, { ...inNamespace(`${node}-${bgpPeer}`), status })
  }
}

function putService({ cluster: { api }, clock }: FakeCommandContext, service: ExampleService): void {
  const { key, pool, ips, node, isBalanced, failure } = service
  const [namespace = '', name = ''] = key.split('/')
  const { spec } = buildLoadBalancer(key, '', {
    externalTrafficPolicy: isBalanced ? 'Local' : 'Cluster',
    ...(ips.length > 1 && { ipFamilyPolicy: 'RequireDualStack', clusterIPs: ['10.96.0.9', 'fd00::9'] }),
  })
  const annotations = {
    'metallb.io/address-pool': pool,
    ...(ips.length > 0 && { 'metallb.io/ip-allocated-from-pool': pool }),
  }
  const type = ips.length > 0 ? ANNOUNCED_CONDITION : ADDRESS_ASSIGNED_CONDITION
  const lastTransitionTime = formatApiTime(clock.wallMs() - 131_000)
  const conditions = failure ? [{ type, status: 'False', lastTransitionTime, ...failure }] : []
  const status = { loadBalancer: { ingress: ips.map((ip) => ({ ip })) }, conditions }
  api.put(resources.SERVICES, { metadata: { namespace, name, annotations }, spec, status })
  if (failure?.reason === 'NoEndpoints') return
  api.put(resources.ENDPOINT_SLICES, {
    metadata: { namespace, name, labels: { 'kubernetes.io/service-name': name } },
    endpoints: NODES.map((nodeName, at) => ({ addresses: [`10.244.${at}.5`], nodeName, conditions: { ready: true } })),
  })
  if (failure) return
  for (const announcer of node ? [node] : NODES) {
    const labels = { 'metallb.io/service-namespace': namespace, 'metallb.io/service-name': name }
    api.put(node ? resources.SERVICE_L2_STATUSES : resources.SERVICE_BGP_STATUSES, {
      ...inNamespace(`${name}-${announcer}`, { ...labels, 'metallb.io/node': announcer }),
      status: { node: announcer, ...(!node && { peers: Object.keys(ROUTERS) }) },
    })
  }
}

/** Stores a history whose recording began two months ago. */
export function putIncidents({ cluster: { api } }: FakeCommandContext, incidents: readonly Incident[]): void {
  api.put(resources.CONFIG_MAPS, buildHistoryConfigMap(buildHistory(incidents, { since: '2026-11-12T08:00:00Z' })))
}
