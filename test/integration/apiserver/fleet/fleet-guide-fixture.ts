// SPDX-License-Identifier: Apache-2.0
/**
 * Provides two clusters, each with an API server and a fleet controller, installed as in the multi-cluster guide. The
 * fleet controllers have only the RBAC permissions of the manifests. A web server replaces the Pods of each cluster.
 */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync, writeFileSync } from 'node:fs'
import { createServer, type Server } from 'node:http'
import { request } from 'node:https'
import { delimiter, join } from 'node:path'
import { text } from 'node:stream/consumers'
import type { Manifest } from '../../../framework/apiserver/api-client.ts'
import { type ApiServer, startApiServer } from '../../../framework/apiserver/api-server.ts'
import { applyCrds, applyManifests, readManifests } from '../../../framework/apiserver/apply-manifests.ts'
import { createServiceAccountUser } from '../../../framework/apiserver/credentials.ts'
import { MetallbProcess } from '../../../framework/apiserver/metallb-process.ts'
import {
  buildEndpointSlice,
  buildNamespace,
  buildPool,
  buildService,
  createNode,
} from '../../../framework/apiserver/object-builders.ts'
import { createScratchDirectory } from '../../../framework/apiserver/scratch-directory.ts'
import { extractCommands } from '../../../framework/doc-commands.ts'
import { writeKubectlWrapper } from '../../../framework/fleet/kubectl-wrapper.ts'

const ROOT = join(import.meta.dirname, '../../../..')
export const FLEET_READER_ACCOUNT = 'metallb-fleet-reader'
const NAMESPACE = 'metallb-system'
/** The objects that `kubectl apply -k deploy/manifests/fleet` applies. */
export const FLEET_MANIFESTS: readonly Manifest[] = readManifests(join(ROOT, 'deploy/manifests/fleet/fleet.yaml'))
const GUIDE = readFileSync(join(ROOT, 'docs/guides/multi-cluster/anycast.md'), 'utf8')
const ADDRESS = '203.0.113.10'
const NAMES = ['a', 'b'] as const
export type ClusterName = (typeof NAMES)[number]

export class FleetGuideCluster {
  readonly name: ClusterName
  readonly server: ApiServer
  readonly metricsPort: number
  readonly #runDirectory: string
  readonly #nodePort: number
  readonly #web: Server
  program: MetallbProcess | undefined

  constructor(name: ClusterName, server: ApiServer) {
    const index = NAMES.indexOf(name)
    this.name = name
    this.server = server
    this.metricsPort = 29_120 + index
    this.#nodePort = 30_081 + index
    this.#runDirectory = createScratchDirectory(`run-${name}`)
    this.#web = createServer((_, response) => response.end('ok'))
  }

  get runDirectory(): string {
    return this.#runDirectory
  }

  /** Creates the objects that the guide assumes, and those that its first step installs. */
  async install(): Promise<void> {
    const { client } = this.server
    await applyCrds(client)
    const ports = [{ name: 'http', protocol: 'TCP', port: 80, nodePort: this.#nodePort }]
    const shop = buildService('shop', { allocateLoadBalancerNodePorts: true, ports })
    const token = Buffer.from(this.server.getToken(FLEET_READER_ACCOUNT)).toString('base64')
    const installed = FLEET_MANIFESTS.map((object) => {
      // In a real cluster, the token controller fills in the token.
      return object.kind === 'Secret' ? { ...object, data: { token } } : object
    })
    await applyManifests(client, [
      buildNamespace(),
      buildPool('lan', `10.${this.metricsPort % 256}.0.0/24`),
      shop,
      ...installed,
    ])
    // `doctor` ignores a Deployment that no controller manager has seen.
    for (const object of installed) {
      if (object.kind === 'Deployment') await client.patchStatus(object, { observedGeneration: 1 })
    }
    await createNode(client, 'node', { address: '127.0.0.1' })
    await this.setEndpoints(true)
    // Write the status in place of the controller, which does not run here.
    await client.patchStatus(shop, { loadBalancer: { ingress: [{ ip: ADDRESS }] } })
    await this.setBackendUp(true)
  }

  /** Adds or removes the ready endpoint of the Service. */
  async setEndpoints(hasEndpoint: boolean): Promise<void> {
    await this.server.client.apply(buildEndpointSlice('shop', hasEndpoint ? ['node'] : []))
  }

  /** Starts or stops the web server that replaces the Pods. */
  async setBackendUp(isUp: boolean): Promise<void> {
    if (isUp) await once(this.#web.listen(this.#nodePort, '127.0.0.1'), 'listening')
    else {
      this.#web.close()
      this.#web.closeAllConnections()
    }
  }

  /** Creates a Pod object with this name and starts a fleet controller for it. */
  async startFleetController(pod: string, port: number = this.metricsPort): Promise<MetallbProcess> {
    const spec = { containers: [{ name: 'fleet', image: 'none' }], serviceAccountName: 'fleet' }
    const metadata = { name: pod, namespace: NAMESPACE, labels: { component: 'fleet' } }
    await this.server.client.apply({ apiVersion: 'v1', kind: 'Pod', metadata, spec })
    const flags = [`--port=${port}`, '--metrics-secure', '--health-probe-port=0']
    const runDirectory = port === this.metricsPort ? this.#runDirectory : createScratchDirectory('run-other')
    // The nodes of both clusters are the local machine.
    const nodes = NAMES.map((name) => `${name}=127.0.0.1/32`).join(',')
    const identity = { METALLB_CLUSTER: this.name, METALLB_NAMESPACE: NAMESPACE, METALLB_POD_NAME: pod }
    const env = { ...identity, METALLB_CLUSTER_NODE_NETWORKS: nodes }
    const pathFlags = [`--kubeconfig=${this.server.createKubeconfig('fleet')}`, `--run-dir=${runDirectory}`]
    return new MetallbProcess(['fleet-controller', ...flags, ...pathFlags], { env })
  }

  /** Scrapes the fleet controller's metrics. Returns the value of each series. */
  async scrape(): Promise<ReadonlyMap<string, string>> {
    const headers = { Authorization: `Bearer ${this.server.adminToken}` }
    const target = { host: '127.0.0.1', port: this.metricsPort, path: '/metrics' }
    const sent = request({ ...target, headers, rejectUnauthorized: false, agent: false }).end()
    const [response] = await once(sent, 'response')
    const lines = (await text(response)).matchAll(/^(metallb_\S*) (\S+)$/gm)
    return new Map([...lines].map(([, series = '', value = '']) => [series, value]))
  }

  async stop(): Promise<void> {
    await this.program?.stop()
    this.#web.close()
    await this.server.stop()
  }
}

type CommandResult = Readonly<{ status: number | null; out: string; err: string }>

export class FleetGuideFixture {
  readonly a: FleetGuideCluster
  readonly b: FleetGuideCluster
  readonly #directory = createScratchDirectory('administrator')

  /** Use `start` to create a fixture. */
  constructor(a: FleetGuideCluster, b: FleetGuideCluster) {
    this.a = a
    this.b = b
  }

  /** Starts both clusters and follows the guide until both serve `default/shop`. */
  static async start(): Promise<FleetGuideFixture> {
    const users = [createServiceAccountUser('fleet'), createServiceAccountUser(FLEET_READER_ACCOUNT)]
    const fixture = new FleetGuideFixture(
      new FleetGuideCluster('a', await startApiServer({ users })),
      new FleetGuideCluster('b', await startApiServer({ users })),
    )
    const clusters = [fixture.a, fixture.b]
    await Promise.all(clusters.map((cluster) => cluster.install()))
    for (const cluster of clusters) cluster.program = await cluster.startFleetController(`fleet-${cluster.name}`)
    fixture.#prepare()
    return fixture
  }

  /** Returns the guide's commands that contain this substring, verbatim. */
  findGuideCommands(substring: string): readonly string[] {
    return extractCommands(GUIDE).filter((command) => command.includes(substring))
  }

  /** Returns the output that the guide shows for a command. */
  getDocumentedOutput(command: string): string {
    const [printed = ''] = GUIDE.split(`$ ${command}\n`)[1]?.split(/^(?:\$ |```)/m) ?? []
    return printed
  }

  /**
   * Runs a shell command as the administrator of both clusters, in a directory with the guide's `global.yaml`. The web
   * servers keep responding while it runs.
   */
  async run(command: string): Promise<CommandResult> {
    const env = { ...process.env, PATH: [this.#directory, process.env['PATH']].join(delimiter) }
    const child = spawn('sh', ['-c', command], {
      cwd: this.#directory,
      env,
      stdio: ['ignore', 'pipe', 'pipe'],
    })
    const [out, err] = await Promise.all([text(child.stdout), text(child.stderr), once(child, 'close')])
    return { status: child.exitCode, out, err }
  }

  async close(): Promise<void> {
    await Promise.all([this.a.stop(), this.b.stop()])
  }

  #prepare(): void {
    writeKubectlWrapper(this.#directory, [this.b, this.a])
    const [, manifests = ''] = /```yaml\n(# global\.yaml\n[^]*?)```/.exec(GUIDE) ?? []
    writeFileSync(join(this.#directory, 'global.yaml'), manifests)
  }
}
