// SPDX-License-Identifier: Apache-2.0
/**
 * Provides a cluster with every state that a dashboard should show, scraped by Prometheus every second. It has three
 * nodes and three routers, of which one is down and one was briefly down; a Service without an address; a Service that
 * no node announces; a Service with traffic; and a node whose speaker has died.
 */
import { applyManifests } from '../../../framework/apiserver/apply-manifests.ts'
import {
  buildEndpointSlice,
  buildMetallbObject,
  buildPool,
  buildService,
} from '../../../framework/apiserver/object-builders.ts'
import { createScratchDirectory } from '../../../framework/apiserver/scratch-directory.ts'
import { pollUntil, SLOW_POLLING } from '../../../framework/netns/poll.ts'
import { type Prometheus, startPrometheus } from '../../../framework/netns/prometheus.ts'
import { NODE_NAMES, type NodeName, ROUTER_NAMES, RoutersFixture } from '../routers/routers-fixture.ts'
import { buildChartScrapeConfigs, startSpeakerPod } from '../routers/routers-speaker-pods.ts'
import { TrafficMetricsNode } from './traffic-metrics-fixture.ts'

/** Metrics port of the controller and of each speaker. */
const METRICS_PORT = 7472
const ADDRESSES = {
  'node-1': '192.0.2.10/24',
  'node-2': '192.0.2.11/24',
  'node-3': '192.0.2.12/24',
  'router-1': '192.0.2.1/24',
  'router-2': '192.0.2.2/24',
  'router-3': '192.0.2.3/24',
  client: '192.0.2.100/24',
} as const
const ROUTER_OPTIONS = { asn: 64_501, remoteAs: 64_500, bfd: { intervalMs: 1000, multiplier: 3 } }
const L2_SERVICE_NAMES = ['web', 'shop', 'mail', 'dns', 'chat', 'wiki']

const peers = ROUTER_NAMES.map((name) => {
  const peerAddress = ADDRESSES[name].replace('/24', '')
  return buildMetallbObject(
    'BGPPeer',
    name,
    { myASN: 64_500, peerASN: 64_501, peerAddress, bfdProfile: 'fast' },
    'v1beta2',
  )
})
const requestPool = (name: string) => ({ annotations: { 'metallb.io/address-pool': name } })

const PROFILE = buildMetallbObject('BFDProfile', 'fast', { receiveInterval: 1000, transmitInterval: 1000 })
const CONFIGURATION = [
  ...peers,
  buildPool('lan', '192.0.2.200-192.0.2.219'),
  buildMetallbObject('L2Advertisement', 'lan', { ipAddressPools: ['lan'] }),
  buildMetallbObject('IPAddressPool', 'edge', { addresses: ['203.0.113.0/28'], autoAssign: false }),
  buildMetallbObject('IPAddressPool', 'legacy', { addresses: ['198.51.100.1/32'], autoAssign: false }),
  buildMetallbObject('BGPAdvertisement', 'edge', { ipAddressPools: ['edge', 'legacy'] }),
]
/** The Services that have endpoints. */
const SERVICES = [
  ...L2_SERVICE_NAMES.map((name) => buildService(name)),
  buildService('api', {}, requestPool('edge')),
  buildService('old', {}, requestPool('legacy')),
]

export type DashboardFixture = Readonly<{
  fixture: RoutersFixture
  prometheus: Prometheus
  /** Times of the first and the last scrape of the scenario, in Unix seconds. */
  startS: number
  endS: number
  /** The node whose speaker died. It was announcing the Service `web`. */
  failedNode: NodeName
}>

/**
 * Starts the cluster, injects the failures that dashboards should show, and resolves when Prometheus has scraped them
 * all.
 */
export async function startDashboardFixture(): Promise<DashboardFixture> {
  const env = { METALLB_ML_SECRET_NAME: 'memberlist' }
  const fixture = await RoutersFixture.start({ args: [`--port=${METRICS_PORT}`, '--health-probe-port=0'], env })
  await fixture.assignAddresses(ADDRESSES)
  await applyManifests(fixture.cluster.client, [PROFILE])
  await applyManifests(fixture.cluster.client, CONFIGURATION)
  const traffic = new TrafficMetricsNode('node-1')
  await Promise.all([
    ...NODE_NAMES.map((node) => startSpeakerPod(fixture, node, node === 'node-1' ? traffic.speakerFlags : [])),
    ...(['router-1', 'router-2'] as const).map(async (name) => await fixture.startRouter(name, ROUTER_OPTIONS)),
  ])
  const directory = createScratchDirectory('prometheus')
  const config = { global: { scrape_interval: '1s' }, scrape_configs: buildChartScrapeConfigs(fixture) }
  const prometheus = await startPrometheus({ directory, port: 9090, config })
  /** Waits until the PromQL expression has a value, and returns the time of that sample. */
  const waitForExpr = async (expr: string): Promise<number> => {
    const probe = async () => (await prometheus.query(expr))[0]?.values[0]?.[0]
    const describeFailure = async () => {
      const values = expr.split(' and ').map(async (part) => await prometheus.query(part.replace(/ == .*/, '')))
      return `the expression never had a value: ${expr}; ${JSON.stringify(await Promise.all(values))}`
    }
    return await pollUntil(probe, describeFailure, SLOW_POLLING)
  }
  const startS = await waitForExpr('sum(metallb_bgp_session_up) == 6')
  const endpoints = SERVICES.map(({ metadata }) => buildEndpointSlice(metadata.name, NODE_NAMES))
  await applyManifests(fixture.cluster.client, [...SERVICES, ...endpoints, buildService('quiet')])
  await fixture.cluster.waitForAddress('old') // This Service gets the only address of its pool.
  await applyManifests(fixture.cluster.client, [buildService('late', {}, requestPool('legacy'))])
  const serviceIp = await fixture.cluster.waitForAddress('shop')
  await traffic.startTraffic({ nodeIp: fixture.getAddress('node-1'), serviceIp })
  await fixture.stopRouter('router-2')
  await waitForExpr('sum(metallb_bgp_session_up) == 3')
  await fixture.startRouter('router-2', ROUTER_OPTIONS)
  const allAnnouncedExpr = `count(metallb_speaker_announced{protocol="layer2"}) == ${L2_SERVICE_NAMES.length}`
  await waitForExpr(`sum(metallb_bgp_session_up) == 6 and ${allAnnouncedExpr}`)
  await waitForExpr('rate(metallb_service_connections_total[4s]) > 0')
  traffic.stop()
  const [owner] = await prometheus.query('metallb_speaker_announced{service="default/web"}')
  const lost = NODE_NAMES.find((node) => node === owner?.metric['node']) ?? 'node-1'
  await fixture.speaker(lost).kill()
  const unannouncedExpr = 'sum(metallb_services_unannounced) == 1'
  await waitForExpr('sum(metallb_speaker_moves_total{protocol="layer2",cause="speakerDied"}) > 0')
  const endS = await waitForExpr(`sum(metallb_bgp_session_up) == 4 and ${unannouncedExpr} and ${allAnnouncedExpr}`)
  return { fixture, prometheus, startS, endS, failedNode: lost }
}
