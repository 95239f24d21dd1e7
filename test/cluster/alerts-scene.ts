// SPDX-License-Identifier: Apache-2.0
/**
 * Provides the fixture for alert tests: two routers, three speakers in one memberlist, and a controller, all scraped by
 * a real Prometheus according to the chart's ServiceMonitors. The cluster is healthy until a test injects a failure.
 */
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { endpointSlice, metallb, pool, service } from '../../lab/cluster/objects.ts'
import type { ClusterProgram } from '../../lab/cluster/program.ts'
import { scratchDirectory } from '../../lab/cluster/scratch.ts'
import { type Prometheus, startPrometheus } from '../../lab/prometheus.ts'
import type { Monitored } from '../../lab/service-monitors.ts'
import { SCRAPE_MS } from './alerts-recorder.ts'
import { guide } from './guide-text.ts'
import { monitoredByChart, monitoredPods, restartMember, startMember } from './routers-members.ts'
import { NODES, type NodeName, RoutersScene } from './routers-scene.ts'

const PROMETHEUS_PORT = 9090
const CONTROLLER = {
  args: ['--port=7472', '--health-probe-port=0'],
  env: { METALLB_ML_SECRET_NAME: 'memberlist', METALLB_DEPLOYMENT: 'controller' },
} as const
/** Host addresses, as in the high-availability guide. */
const ADDRESSES = {
  'node-1': '192.168.1.10/24',
  'node-2': '192.168.1.11/24',
  'node-3': '192.168.1.12/24',
  'router-1': '192.168.1.1/24',
  'router-2': '192.168.1.2/24',
  client: '192.168.1.99/24',
} as const
const BFD = { intervalMs: 300, multiplier: 3 }
const ROUTERS = { 'router-1': 'bgp-secret-1', 'router-2': 'bgp-secret-2' } as const

export class AlertsScene {
  readonly routers: RoutersScene
  readonly prometheus: Prometheus
  readonly pods: readonly Monitored[]
  controller: ClusterProgram

  constructor(routers: RoutersScene, prometheus: Prometheus) {
    this.routers = routers
    this.pods = monitoredPods(routers)
    this.controller = routers.controller
    this.prometheus = prometheus
  }

  /**
   * Starts all components, without any MetalLB configuration. Prometheus evaluates `rules`, the contents of a rule
   * file.
   */
  static async open(rules: object): Promise<AlertsScene> {
    const routers = await RoutersScene.open(CONTROLLER)
    await routers.move(ADDRESSES)
    const directory = scratchDirectory('prometheus')
    const ruleFile = join(directory, 'rules.yml')
    writeFileSync(ruleFile, JSON.stringify(rules)) // JSON is valid YAML.
    const config = {
      global: {
        scrape_interval: `${SCRAPE_MS}ms`,
        scrape_timeout: `${SCRAPE_MS}ms`,
        evaluation_interval: `${SCRAPE_MS}ms`,
      },
      rule_files: [ruleFile],
      scrape_configs: monitoredByChart(routers),
    }
    const prometheus = await startPrometheus({ directory, port: PROMETHEUS_PORT, config })
    const scene = new AlertsScene(routers, prometheus)
    await Promise.all([
      ...NODES.map(async (node) => await startMember(routers, node)),
      ...(['router-1', 'router-2'] as const).map(async (name) => await scene.startRouter(name)),
    ])
    return scene
  }

  async close(): Promise<void> {
    await this.prometheus.end()
    await this.routers.close()
  }

  /** Configures a BGP session from each node to both routers, and creates one BGP and one layer 2 Service. */
  async configure(): Promise<void> {
    const { world } = this.routers
    await world.kubectl('label', 'node', ...NODES, 'metallb.universe.tf/speaker=true')
    await world.applied(guide('1.7-bgp.yaml'))
    await world.client.apply(pool('lan', '192.168.1.240/29'))
    await world.client.apply(pool('small', '192.168.1.248/30'))
    await world.client.apply(pool('unadvertised', '192.0.2.0/24'))
    await world.client.apply(metallb('L2Advertisement', 'lan', { ipAddressPools: ['lan', 'small'] }))
    await this.createService('routed', 'bgp-pool')
    await this.createService('local', 'lan')
  }

  /** Creates a Service that has endpoints on all nodes and requests an address from the given pool. */
  async createService(name: string, from: string): Promise<void> {
    const { client } = this.routers.world
    await client.apply(endpointSlice(name, NODES))
    await client.apply(service(name, {}, { annotations: { 'metallb.io/address-pool': from } }))
  }

  async startController(): Promise<void> {
    this.controller = await this.routers.world.startController(CONTROLLER)
  }

  async startSpeaker(node: NodeName): Promise<void> {
    await restartMember(this.routers, node)
  }

  async startRouter(name: keyof typeof ROUTERS): Promise<void> {
    await this.routers.startRouter(name, { asn: 64_501, remoteAs: 64_512, bfd: BFD, password: ROUTERS[name] })
  }
}
