// SPDX-License-Identifier: Apache-2.0
/**
 * Provides a cluster with every state that a dashboard should show, scraped by Prometheus every second. It has three
 * nodes and three routers, of which one is down and one was briefly down; a Service without an address; a Service that
 * no node announces; and a node whose speaker has died.
 */
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { apply } from '../../lab/cluster/apply.ts'
import { endpointSlice, metallb, pool, service } from '../../lab/cluster/objects.ts'
import { scratchDirectory } from '../../lab/cluster/scratch.ts'
import { type Prometheus, startPrometheus } from '../../lab/prometheus.ts'
import { eventually } from '../interop/bgp-scene.ts'
import { ADDRESS } from './guide-world.ts'
import { monitoredByChart, startMember } from './routers-members.ts'
import { NODES, type NodeName, ROUTERS, RoutersScene } from './routers-scene.ts'

/** Metrics port of the controller and of each speaker. */
const METRICS_PORT = 7472
const ADDRESSES = {
  'node-1': '192.168.1.10/24',
  'node-2': '192.168.1.11/24',
  'node-3': '192.168.1.12/24',
  'router-1': '192.168.1.1/24',
  'router-2': '192.168.1.2/24',
  'router-3': '192.168.1.3/24',
} as const
const TOLD = { asn: 64_501, remoteAs: 64_500, bfd: { intervalMs: 1000, multiplier: 3 } }
const WEB = ['web', 'shop', 'mail', 'dns', 'chat', 'wiki']

const peers = ROUTERS.map((name) => {
  const peerAddress = ADDRESSES[name].replace('/24', '')
  return metallb('BGPPeer', name, { myASN: 64_500, peerASN: 64_501, peerAddress, bfdProfile: 'fast' }, 'v1beta2')
})
const ofPool = (name: string) => ({ annotations: { 'metallb.io/address-pool': name } })

const PROFILE = metallb('BFDProfile', 'fast', { receiveInterval: 1000, transmitInterval: 1000 })
const CONFIGURATION = [
  ...peers,
  pool('lan', '192.168.1.200-192.168.1.219'),
  metallb('L2Advertisement', 'lan', { ipAddressPools: ['lan'] }),
  metallb('IPAddressPool', 'edge', { addresses: ['10.0.100.0/28'], autoAssign: false }),
  metallb('IPAddressPool', 'legacy', { addresses: ['10.0.200.1/32'], autoAssign: false }),
  metallb('BGPAdvertisement', 'edge', { ipAddressPools: ['edge', 'legacy'] }),
]
/** The Services that have endpoints. */
const SERVICES = [
  ...WEB.map((name) => service(name)),
  service('api', {}, ofPool('edge')),
  service('old', {}, ofPool('legacy')),
]

/**
 * Builds a Prometheus configuration from the chart's monitors. The job `metallb` belongs to another guide and keeps
 * only `up`.
 */
function configOf(directory: string, scene: RoutersScene): object {
  const rules = join(directory, 'kube-state-metrics.json')
  writeFileSync(rules, JSON.stringify({ groups: [{ name: 'kube-state-metrics', rules: OTHERS }] }))
  return {
    global: { scrape_interval: '1s', evaluation_interval: '1s' },
    rule_files: [rules],
    scrape_configs: [
      ...monitoredByChart(scene),
      {
        job_name: 'metallb',
        static_configs: [{ targets: [`${ADDRESS}:${METRICS_PORT}`], labels: { namespace: 'metallb-system' } }],
        metric_relabel_configs: [{ regex: '.*', action: 'drop' }],
      },
    ],
  }
}

/** Recording rules that stand in for kube-state-metrics, which does not run here. */
const OTHERS = [
  ['kube_deployment_status_replicas_available', 'deployment', 'controller', 1],
  ['kube_daemonset_status_number_ready', 'daemonset', 'speaker', 2],
  ['kube_daemonset_status_desired_number_scheduled', 'daemonset', 'speaker', 3],
].map(([record, kind, name, value]) => {
  return { record, expr: `vector(${value})`, labels: { [String(kind)]: name, namespace: 'metallb-system' } }
})

export type Played = Readonly<{
  scene: RoutersScene
  prometheus: Prometheus
  /** Times of the first and the last scrape of the scenario, in Unix seconds. */
  startS: number
  endS: number
  /** The node whose speaker died. It was announcing the Service `web`. */
  lost: NodeName
}>

/**
 * Starts the cluster, injects the failures that dashboards should show, and resolves when Prometheus has scraped them
 * all.
 */
export async function playTroubles(): Promise<Played> {
  const env = { METALLB_ML_SECRET_NAME: 'memberlist', METALLB_DEPLOYMENT: 'controller' }
  const scene = await RoutersScene.open({ args: [`--port=${METRICS_PORT}`, '--health-probe-port=0'], env })
  await scene.move(ADDRESSES)
  await apply(scene.world.client, [PROFILE])
  await apply(scene.world.client, CONFIGURATION)
  await Promise.all([
    ...NODES.map(async (node) => await startMember(scene, node)),
    ...(['router-1', 'router-2'] as const).map(async (name) => await scene.startRouter(name, TOLD)),
  ])
  const directory = scratchDirectory('prometheus')
  const prometheus = await startPrometheus({ directory, port: 9090, config: configOf(directory, scene) })
  /** Waits until the PromQL expression has a value, and returns the time of that sample. */
  const shows = async (expr: string): Promise<number> => {
    const probe = async () => (await prometheus.query(expr))[0]?.values[0]?.[0]
    const parts = async () => {
      const values = expr.split(' and ').map(async (part) => await prometheus.query(part.replace(/ == .*/, '')))
      return `the expression never had a value: ${expr}; ${JSON.stringify(await Promise.all(values))}`
    }
    return await eventually(probe, parts)
  }
  const startS = await shows('sum(metallb_bgp_session_up) == 6')
  const endpoints = SERVICES.map(({ metadata }) => endpointSlice(metadata.name, NODES))
  await apply(scene.world.client, [...SERVICES, ...endpoints, service('quiet')])
  await scene.world.addressOf('old') // This Service gets the only address of its pool.
  await apply(scene.world.client, [service('late', {}, ofPool('legacy'))])
  await scene.stopRouter('router-2')
  await shows('sum(metallb_bgp_session_up) == 3')
  await scene.startRouter('router-2', TOLD)
  const areAnswered = `count(metallb_speaker_announced{protocol="layer2"}) == ${WEB.length}`
  await shows(`sum(metallb_bgp_session_up) == 6 and ${areAnswered}`)
  const [owner] = await prometheus.query('metallb_speaker_announced{service="default/web"}')
  const lost = NODES.find((node) => node === owner?.metric['node']) ?? 'node-1'
  await scene.speaker(lost).kill()
  const isSilent = 'sum(metallb_services_unannounced) == 1'
  const endS = await shows(`sum(metallb_bgp_session_up) == 4 and ${isSilent} and ${areAnswered}`)
  return { scene, prometheus, startS, endS, lost }
}
