// SPDX-License-Identifier: Apache-2.0
/**
 * Provides two clusters, each with an API server and a fleet controller, installed as in the multi-cluster guide. The
 * fleet controllers have only the RBAC permissions of the manifests. A web server replaces the Pods of each cluster.
 */
import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync, writeFileSync } from 'node:fs'
import { createServer, type Server } from 'node:http'
import { request } from 'node:https'
import { delimiter, join } from 'node:path'
import { text } from 'node:stream/consumers'
import type { Manifest } from '../../lab/cluster/api-client.ts'
import { type ApiServer, startApiServer } from '../../lab/cluster/api-server.ts'
import { apply, applyCrds, readManifests } from '../../lab/cluster/apply.ts'
import { serviceAccount } from '../../lab/cluster/credentials.ts'
import { createNode, endpointSlice, namespace, pool, service } from '../../lab/cluster/objects.ts'
import { ClusterProgram } from '../../lab/cluster/program.ts'
import { scratchDirectory } from '../../lab/cluster/scratch.ts'
import { furnishWorkstation } from '../../lab/fleet/workstation.ts'
import { commandsOf } from '../rules/commands.ts'

const ROOT = join(import.meta.dirname, '../..')
export const READER = 'metallb-fleet-reader'
const HOME = 'metallb-system'
/** The objects that `kubectl apply -k deploy/manifests/fleet` applies. */
export const INSTALLED: readonly Manifest[] = readManifests(join(ROOT, 'deploy/manifests/fleet/fleet.yaml'))
const GUIDE = readFileSync(join(ROOT, 'docs/guides/several-clusters.md'), 'utf8')
const ADDRESS = '203.0.113.10'
const NAMES = ['a', 'b'] as const
export type Name = (typeof NAMES)[number]

export class Cluster {
  readonly name: Name
  readonly server: ApiServer
  readonly metricsPort: number
  readonly #runDirectory: string
  readonly #nodePort: number
  readonly #web: Server
  program: ClusterProgram | undefined

  constructor(name: Name, server: ApiServer) {
    const index = NAMES.indexOf(name)
    this.name = name
    this.server = server
    this.metricsPort = 29_120 + index
    this.#nodePort = 30_081 + index
    this.#runDirectory = scratchDirectory(`run-${name}`)
    this.#web = createServer((_, response) => response.end('ok'))
  }

  get runDirectory(): string {
    return this.#runDirectory
  }

  /** Creates the objects that the guide assumes, and those that its first step installs. */
  async furnish(): Promise<void> {
    const { client } = this.server
    await applyCrds(client)
    const ports = [{ name: 'http', protocol: 'TCP', port: 80, nodePort: this.#nodePort }]
    const shop = service('shop', { allocateLoadBalancerNodePorts: true, ports })
    const token = Buffer.from(this.server.tokenFor(READER)).toString('base64')
    const installed = INSTALLED.map((object) => {
      // In a real cluster, the token controller fills in the token.
      return object.kind === 'Secret' ? { ...object, data: { token } } : object
    })
    await apply(client, [namespace(), pool('lan', `10.${this.metricsPort % 256}.0.0/24`), shop, ...installed])
    await createNode(client, 'node', { address: '127.0.0.1' })
    await this.setEndpoints(true)
    // Write the status in place of the controller, which does not run here.
    await client.patchStatus(shop, { loadBalancer: { ingress: [{ ip: ADDRESS }] } })
    await this.answer(true)
  }

  /** Adds or removes the ready endpoint of the Service. */
  async setEndpoints(isThere: boolean): Promise<void> {
    await this.server.client.apply(endpointSlice('shop', isThere ? ['node'] : []))
  }

  /** Starts or stops the web server that replaces the Pods. */
  async answer(does: boolean): Promise<void> {
    if (does) await once(this.#web.listen(this.#nodePort, '127.0.0.1'), 'listening')
    else {
      this.#web.close()
      this.#web.closeAllConnections()
    }
  }

  /** Creates a Pod object with this name and starts a fleet controller for it. */
  async start(pod: string, port: number = this.metricsPort): Promise<ClusterProgram> {
    const spec = { containers: [{ name: 'fleet', image: 'none' }], serviceAccountName: 'fleet' }
    const metadata = { name: pod, namespace: HOME, labels: { component: 'fleet' } }
    await this.server.client.apply({ apiVersion: 'v1', kind: 'Pod', metadata, spec })
    const flags = [`--port=${port}`, '--metrics-secure', '--health-probe-port=0']
    const runDirectory = port === this.metricsPort ? this.#runDirectory : scratchDirectory('run-other')
    // The nodes of both clusters are the local machine.
    const nodes = NAMES.map((name) => `${name}=127.0.0.1/32`).join(',')
    const own = { METALLB_CLUSTER: this.name, METALLB_NAMESPACE: HOME, METALLB_POD_NAME: pod }
    const env = { ...own, METALLB_CLUSTER_NODE_NETWORKS: nodes }
    const where = [`--kubeconfig=${this.server.kubeconfigFor('fleet')}`, `--run-dir=${runDirectory}`]
    return new ClusterProgram(['fleet-controller', ...flags, ...where], { env })
  }

  /** Scrapes the fleet controller's metrics. Returns the value of each series. */
  async scrape(): Promise<ReadonlyMap<string, string>> {
    const headers = { Authorization: `Bearer ${this.server.adminToken}` }
    const place = { host: '127.0.0.1', port: this.metricsPort, path: '/metrics' }
    const sent = request({ ...place, headers, rejectUnauthorized: false, agent: false }).end()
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

type Said = Readonly<{ status: number | null; out: string; err: string }>

export class FleetScene {
  readonly a: Cluster
  readonly b: Cluster
  readonly #directory = scratchDirectory('administrator')

  /** Use `start` to create a fixture. */
  constructor(a: Cluster, b: Cluster) {
    this.a = a
    this.b = b
  }

  /** Starts both clusters and follows the guide until both serve `default/shop`. */
  static async open(): Promise<FleetScene> {
    const users = [serviceAccount('fleet'), serviceAccount(READER)]
    const scene = new FleetScene(
      new Cluster('a', await startApiServer({ users })),
      new Cluster('b', await startApiServer({ users })),
    )
    const clusters = [scene.a, scene.b]
    await Promise.all(clusters.map((cluster) => cluster.furnish()))
    for (const cluster of clusters) cluster.program = await cluster.start(`fleet-${cluster.name}`)
    scene.#prepare()
    return scene
  }

  /** Returns the guide's commands that contain this substring, verbatim. */
  typed(words: string): readonly string[] {
    return commandsOf(GUIDE).filter((command) => command.includes(words))
  }

  /** Returns the output that the guide shows for a command, without the interactive confirmation prompt. */
  printedBy(command: string): string {
    const [printed = ''] = GUIDE.split(`$ ${command}\n`)[1]?.split(/^(?:\$ |```)/m) ?? []
    return printed.replace(/^.*\[y\/N\].*\n/m, '')
  }

  /**
   * Runs a shell command as the administrator of both clusters, in a directory with the guide's `global.yaml`. The web
   * servers keep responding while it runs. The command gets its own process group, as in a terminal.
   */
  async run(command: string, meanwhile?: (group: ChildProcess) => Promise<void>): Promise<Said> {
    const env = { ...process.env, PATH: [this.#directory, process.env['PATH']].join(delimiter) }
    const child = spawn('sh', ['-c', command], {
      cwd: this.#directory,
      env,
      detached: true,
      stdio: ['ignore', 'pipe', 'pipe'],
    })
    const [out, err] = await Promise.all([
      text(child.stdout),
      text(child.stderr),
      once(child, 'close'),
      meanwhile?.(child),
    ])
    return { status: child.exitCode, out, err }
  }

  async close(): Promise<void> {
    await Promise.all([this.a.stop(), this.b.stop()])
  }

  #prepare(): void {
    furnishWorkstation(this.#directory, [this.b, this.a])
    const [, manifests = ''] = /```yaml\n(# global\.yaml\n[^]*?)```/.exec(GUIDE) ?? []
    writeFileSync(join(this.#directory, 'global.yaml'), manifests)
  }
}
