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
import type { MonitoredPod } from '../../../framework/netns/service-monitors.ts'
import { readGuideBlock } from '../guides/guide-text.ts'
import { NODE_NAMES, type NodeName, RoutersFixture } from '../routers/routers-fixture.ts'
import {
  buildChartScrapeConfigs,
  listMonitoredPods,
  restartSpeakerPod,
  startSpeakerPod,
} from '../routers/routers-speaker-pods.ts'
import { SCRAPE_INTERVAL_MS } from './alerts-scrape-recorder.ts'

const PROMETHEUS_PORT = 9090
const CONTROLLER_OPTIONS = {
  args: ['--port=7472', '--health-probe-port=0'],
  env: { METALLB_ML_SECRET_NAME: 'memberlist' },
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
const ROUTER_PASSWORDS = { 'router-1': 'bgp-secret-1', 'router-2': 'bgp-secret-2' } as const

export class AlertsFixture {
  readonly routers: RoutersFixture
  readonly prometheus: Prometheus
  readonly pods: readonly MonitoredPod[]
  controller: MetallbProcess

  constructor(routers: RoutersFixture, prometheus: Prometheus) {
    this.routers = routers
    this.pods = listMonitoredPods(routers)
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
      ...(['router-1', 'router-2'] as const).map(async (name) => await fixture.startRouter(name)),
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
    await cluster.kubectl('label', 'node', ...NODE_NAMES, 'metallb.universe.tf/speaker=true')
    await cluster.applyOrFail(readGuideBlock('1.7-bgp.yaml'))
    await cluster.client.apply(buildPool('lan', '192.168.1.240/29'))
    await cluster.client.apply(buildPool('small', '192.168.1.248/30'))
    await cluster.client.apply(buildPool('unadvertised', '192.0.2.0/24'))
    await cluster.client.apply(buildMetallbObject('L2Advertisement', 'lan', { ipAddressPools: ['lan', 'small'] }))
    await this.createService('routed', 'bgp-pool')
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

  async startRouter(name: keyof typeof ROUTER_PASSWORDS): Promise<void> {
    await this.routers.startRouter(name, { asn: 64_501, remoteAs: 64_512, bfd: BFD, password: ROUTER_PASSWORDS[name] })
  }
}
