// SPDX-License-Identifier: Apache-2.0
/**
 * Provides the fixture for alert tests: two routers, three speakers in one memberlist, and a controller, all scraped by
 * a real Prometheus according to the chart's ServiceMonitors. The cluster is healthy until a test injects a failure.
 */
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { MetallbProcess } from '../../../framework/apiserver/metallb-process.ts'
import {
  buildEndpointSlice,
  buildMetallbObject,
  buildPool,
  buildService,
} from '../../../framework/apiserver/object-builders.ts'
import { createScratchDirectory } from '../../../framework/apiserver/scratch-directory.ts'
import { type Prometheus, startPrometheus } from '../../../framework/netns/prometheus.ts'
import { NODE_NAMES, type NodeName, RoutersFixture } from '../routers/routers-fixture.ts'
import { buildChartScrapeConfigs, restartSpeakerPod, startSpeakerPod } from '../routers/routers-speaker-pods.ts'
import { SCRAPE_INTERVAL_MS } from './alerts-scrape-recorder.ts'

const PROMETHEUS_PORT = 9090
const CONTROLLER_OPTIONS = {
  args: ['--port=7472', '--health-probe-port=0'],
  env: { METALLB_ML_SECRET_NAME: 'memberlist' },
} as const
const ADDRESSES = {
  'node-1': '192.0.2.21/24',
  'node-2': '192.0.2.22/24',
  'node-3': '192.0.2.23/24',
  'router-1': '192.0.2.253/24',
  'router-2': '192.0.2.254/24',
  client: '192.0.2.50/24',
} as const
const ROUTERS = ['router-1', 'router-2'] as const
const [CLUSTER_ASN, ROUTER_ASN] = [64_496, 64_510]
const BFD = { intervalMs: 300, multiplier: 3 }

export class AlertsFixture {
  readonly routers: RoutersFixture
  readonly prometheus: Prometheus
  controller: MetallbProcess

  constructor(routers: RoutersFixture, prometheus: Prometheus) {
    this.routers = routers
    this.controller = routers.controller
    this.prometheus = prometheus
  }

  /**
   * Starts all components, without any MetalLB configuration. Prometheus evaluates `rules`, the contents of a rule
   * file.
   */
  static async start(rules: object): Promise<AlertsFixture> {
    const routers = await RoutersFixture.start(CONTROLLER_OPTIONS)
    await routers.assignAddresses(ADDRESSES)
    const directory = createScratchDirectory('prometheus')
    const ruleFile = join(directory, 'rules.yml')
    writeFileSync(ruleFile, JSON.stringify(rules)) // JSON is valid YAML.
    const config = {
      global: {
        scrape_interval: `${SCRAPE_INTERVAL_MS}ms`,
        scrape_timeout: `${SCRAPE_INTERVAL_MS}ms`,
        evaluation_interval: `${SCRAPE_INTERVAL_MS}ms`,
      },
      rule_files: [ruleFile],
      scrape_configs: buildChartScrapeConfigs(routers),
    }
    const prometheus = await startPrometheus({ directory, port: PROMETHEUS_PORT, config })
    const fixture = new AlertsFixture(routers, prometheus)
    await Promise.all([
      ...NODE_NAMES.map(async (node) => await startSpeakerPod(routers, node)),
      ...ROUTERS.map(async (name) => await fixture.startRouter(name)),
    ])
    return fixture
  }

  async close(): Promise<void> {
    await this.prometheus.stop()
    await this.routers.close()
  }

  /** Configures a BGP session from each node to both routers, and creates one BGP and one layer 2 Service. */
  async configure(): Promise<void> {
    const { cluster } = this.routers
    await cluster.client.apply(buildMetallbObject('BFDProfile', 'defaults', {}))
    for (const name of ROUTERS) {
      const peerAddress = this.routers.getAddress(name)
      const spec = { myASN: CLUSTER_ASN, peerASN: ROUTER_ASN, peerAddress, bfdProfile: 'defaults' }
      await cluster.client.apply(buildMetallbObject('BGPPeer', name, spec, 'v1beta2'))
    }
    await cluster.client.apply(buildPool('edge', '203.0.113.16/28'))
    await cluster.client.apply(buildPool('lan', '192.0.2.128/29'))
    await cluster.client.apply(buildPool('small', '192.0.2.136/30'))
    await cluster.client.apply(buildPool('unadvertised', '198.51.100.0/24'))
    await cluster.client.apply(buildMetallbObject('BGPAdvertisement', 'edge', { ipAddressPools: ['edge'] }))
    await cluster.client.apply(buildMetallbObject('L2Advertisement', 'lan', { ipAddressPools: ['lan', 'small'] }))
    await this.createService('routed', 'edge')
    await this.createService('local', 'lan')
  }

  /** Creates a Service that has endpoints on all nodes and requests an address from the given pool. */
  async createService(name: string, poolName: string): Promise<void> {
    const { client } = this.routers.cluster
    await client.apply(buildEndpointSlice(name, NODE_NAMES))
    await client.apply(buildService(name, {}, { annotations: { 'metallb.io/address-pool': poolName } }))
  }

  async startController(): Promise<void> {
    this.controller = await this.routers.cluster.startController(CONTROLLER_OPTIONS)
  }

  async startSpeaker(node: NodeName): Promise<void> {
    await restartSpeakerPod(this.routers, node)
  }

  async startRouter(name: (typeof ROUTERS)[number]): Promise<void> {
    await this.routers.startRouter(name, { asn: ROUTER_ASN, remoteAs: CLUSTER_ASN, bfd: BFD })
  }
}
