// SPDX-License-Identifier: Apache-2.0
/**
 * Provides the cluster in which the guides' code blocks are tested: a real API server, the install manifests applied
 * with `kubectl apply -f`, a controller with its service account's permissions and webhooks enabled, and a user's
 * kubectl.
 */

import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { copyFileSync, writeFileSync } from 'node:fs'
import { delimiter, dirname, join } from 'node:path'
import type { ApiClient, Manifest } from '../../lab/cluster/api-client.ts'
import { type ApiServer, startApiServer } from '../../lab/cluster/api-server.ts'
import { apply, inParallel } from '../../lab/cluster/apply.ts'
import { fieldAt } from '../../lab/cluster/field.ts'
import { createNode } from '../../lab/cluster/objects.ts'
import { observed, observedAll } from '../../lab/cluster/observe.ts'
import { ClusterProgram } from '../../lab/cluster/program.ts'
import { scratchDirectory } from '../../lab/cluster/scratch.ts'
import type { StatusDocument } from '../../src/advice/status-document.ts'
import { sentenceOf } from '../../src/lib/problem.ts'
import { askLocal } from '../../src/programs/listeners/ask-local.ts'
import { eventually } from '../interop/bgp-scene.ts'
import { ip, makeWire } from '../lab/wire-namespace.ts'
import { conditionOf, ipOf } from './controller-stage.ts'

const INSTALLATION = join(import.meta.dirname, '../../deploy/manifests/metallb-native.yaml')
/** Address of this network namespace, on which controllers serve their webhooks. Nodes have other addresses. */
export const ADDRESS = '172.31.0.1'
const WEBHOOK_PORT = 9443
const OURS = '/apis/metallb.io/v1beta1/namespaces/metallb-system'
/** Resources in deletion order. Referencing objects come first, because a BFDProfile in use cannot be deleted. */
const KINDS = ['l2advertisements', 'bgpadvertisements', 'bgppeers', 'communities', 'ipaddresspools', 'bfdprofiles']
const PATIENCE_MS = 60_000
const SILENT = ['--port=0', '--health-probe-port=0']

export type Outcome = Readonly<{ status: number; stdout: string; stderr: string }>
type Labels = Readonly<Record<string, string>>
export type StartOptions = Readonly<{
  args?: readonly string[]
  env?: Readonly<Record<string, string>>
  /** Directory of the admin socket. Defaults to a new scratch directory. */
  runDirectory?: string
}>

export class GuideWorld {
  readonly server: ApiServer
  readonly client: ApiClient
  readonly programs: ClusterProgram[] = []
  readonly #env: NodeJS.ProcessEnv
  /** Run directory of the most recently started controller. */
  #lastController = ''

  constructor(server: ApiServer) {
    this.server = server
    this.client = server.client
    const directory = scratchDirectory('kubectl')
    const kubeconfig = join(directory, 'kubeconfig')
    copyFileSync(server.kubeconfig, kubeconfig)
    this.#env = {
      ...process.env,
      PATH: [dirname(server.kubectl), process.env['PATH'] ?? ''].join(delimiter),
      KUBECONFIG: kubeconfig,
      KUBECACHEDIR: join(directory, 'cache'),
    }
  }

  /**
   * Starts the API server and applies the install manifests, without starting any MetalLB component. The process must
   * have its own network namespace. `isWired` means that the namespace already has its address, and the API server
   * should listen on it too.
   */
  static async open({ isWired = false }: { isWired?: boolean } = {}): Promise<GuideWorld> {
    if (!isWired) {
      ip('link', 'set', 'lo', 'up')
      makeWire('eth0', 'far')
      ip('address', 'add', `${ADDRESS}/24`, 'dev', 'eth0')
    }
    // There is no kube-proxy, so the API server must call the webhooks directly at the Service's endpoint.
    const flags = { 'enable-aggregator-routing': 'true' }
    const server = await startApiServer({ audit: false, flags, ...(isWired && { address: ADDRESS }) })
    const world = new GuideWorld(server)
    const { status, stderr } = await world.install()
    assert.equal(status, 0, stderr)
    await apply(server.client, [WEBHOOK_ENDPOINT])
    return world
  }

  async close(): Promise<void> {
    await Promise.all(this.programs.map(async (program) => await program.kill()))
    await this.server.stop()
  }

  /** Creates ready Nodes with these addresses. */
  async addNodes(nodes: Readonly<Record<string, Readonly<{ address: string; labels?: Labels }>>>): Promise<void> {
    await inParallel(Object.entries(nodes), 4, async ([name, node]) => await createNode(this.client, name, node))
  }

  /** Starts a controller. Resolves when it is the leader and the API server calls its webhooks. */
  async startController(options: StartOptions = {}): Promise<ClusterProgram> {
    const program = this.start('controller', options)
    await program.said('webhooks are ready', PATIENCE_MS)
    await program.said('leading', PATIENCE_MS)
    await this.webhooksAnswer()
    return program
  }

  /** Starts a controller or speaker with the permissions of its service account. */
  start(name: 'controller' | 'speaker', { args = SILENT, env = {}, ...rest }: StartOptions = {}): ClusterProgram {
    const runDirectory = rest.runDirectory ?? scratchDirectory(name)
    if (name === 'controller') this.#lastController = runDirectory
    const own = ['--kubeconfig', this.server.kubeconfigFor(name), '--run-dir', runDirectory]
    const program = new ClusterProgram([name, ...own, ...args], { env })
    this.programs.push(program)
    return program
  }

  /** Applies the install manifests as the installation guide describes. */
  async install(): Promise<Outcome> {
    return await this.kubectl('apply', '-f', INSTALLATION)
  }

  async kubectl(...args: readonly string[]): Promise<Outcome> {
    return await this.run([this.server.kubectl, ...args])
  }

  /** Runs `kubectl apply -f -` with this text as input. */
  async apply(text: string): Promise<Outcome> {
    return await this.run([this.server.kubectl, 'apply', '-f', '-'], text)
  }

  /** Runs `kubectl apply -f -` with this text as input, and asserts that it succeeds. */
  async applied(text: string): Promise<Outcome> {
    const outcome = await this.apply(text)
    assert.equal(outcome.status, 0, outcome.stderr)
    return outcome
  }

  /** Applies a guide's partial DaemonSet as a strategic merge patch to the installed speaker DaemonSet. */
  async patchSpeaker(text: string): Promise<Outcome> {
    const file = join(scratchDirectory('patch'), 'patch.yaml')
    writeFileSync(file, text)
    const place = ['daemonset', 'speaker', '-n', 'metallb-system']
    return await this.kubectl('patch', ...place, '--type', 'strategic', '--patch-file', file)
  }

  /** Runs a command to completion as a user would, with kubectl in PATH. */
  async run([program = '', ...args]: readonly string[], input = ''): Promise<Outcome> {
    const { promise, resolve } = Promise.withResolvers<Outcome>()
    const child = execFile(program, args, { env: this.#env, timeout: PATIENCE_MS }, (error, stdout, stderr) => {
      resolve({ status: typeof error?.code === 'number' ? error.code : error ? -1 : 0, stdout, stderr })
    })
    child.stdin?.on('error', () => {}) // A command that exits early reports the reason on stderr.
    child.stdin?.end(input)
    return await promise
  }

  /** Waits until the Service has an ingress IP, and returns it. */
  async addressOf(name: string, namespace = 'default'): Promise<string> {
    const place = { path: `/api/v1/namespaces/${namespace}/services`, name }
    return ipOf(await observed(this.client, place, (service) => ipOf(service) !== '', `${name} has an address`))
  }

  /** Waits until a Service in the default namespace has this address. */
  async holds(name: string, address: string): Promise<void> {
    const place = { path: '/api/v1/namespaces/default/services', name }
    await observed(this.client, place, (service) => ipOf(service) === address, `${name} has ${address}`)
  }

  /** Waits until the Service's AddressAssigned condition equals `status reason`, and returns the Service. */
  async assigned(name: string, condition: string, namespace = 'default'): Promise<Manifest | undefined> {
    const place = { path: `/api/v1/namespaces/${namespace}/services`, name }
    return await observed(this.client, place, (service) => conditionOf(service) === condition, `${name}: ${condition}`)
  }

  /**
   * Waits until MetalLB's events for a Service are exactly these, as `type reason count` in any order. Other sources
   * are ignored.
   */
  async events(name: string, expected: readonly string[], namespace = 'default'): Promise<void> {
    const { metadata } = await this.client.get(`/api/v1/namespaces/${namespace}/services/${name}`)
    const selector = encodeURIComponent(`involvedObject.uid=${metadata.uid}`)
    const wanted = sorted(expected)
    await observedAll(this.client, `/api/v1/namespaces/${namespace}/events?fieldSelector=${selector}`, {
      holds: (events) => sorted([...events.values()].filter(isOurs).map(eventText)) === wanted,
      what: `the events of ${name} are ${expected.join(', ')}`,
    })
  }

  /**
   * Waits until the most recently started controller reports no configuration error, or errors that contain all the
   * substrings. Its ConfigurationState is not enough, because BGP errors are reported only in those of the speakers.
   */
  async configured(result: 'Valid' | 'Invalid', ...words: readonly string[]): Promise<void> {
    let said = ''
    const probe = async () => {
      const text = await askLocal({ program: 'controller', runDirectory: this.#lastController }, 'status').catch(
        () => null,
      )
      if (text === null) return undefined
      const { configured, heldBack, warnings }: StatusDocument = JSON.parse(text)
      const errors = [
        ...heldBack.flatMap((part) => part.errors),
        ...warnings.filter(({ severity }) => severity === 'error'),
      ]
      said = [...heldBack.map(({ message }) => message), ...errors.map(sentenceOf)].join('\n')
      const isSo =
        result === 'Valid' ? configured && said === '' : said !== '' && words.every((word) => said.includes(word))
      return isSo || undefined
    }
    await eventually(probe, () => `the configuration is not ${result} (${words.join(', ')}): ${said}`)
  }

  /** Waits until exactly these pools exist and report these numbers of available IPv4 addresses. */
  async available(expected: Readonly<Record<string, number>>): Promise<void> {
    const wanted = sorted(Object.entries(expected).map(([name, count]) => `${name} ${count}`))
    const holds = (pools: ReadonlyMap<string, Manifest>) => sorted([...pools.values()].map(poolText)) === wanted
    await observedAll(this.client, `${OURS}/ipaddresspools`, { holds, what: `pools have ${wanted} addresses left` })
  }

  /** Resets the cluster for the next test by deleting all MetalLB configuration, LoadBalancer Services and events. */
  async clear(): Promise<void> {
    const services = await this.client.list('/api/v1/services?fieldSelector=spec.type=LoadBalancer')
    await inParallel(services.items, 8, async ({ metadata: { namespace, name } }) => {
      await this.client.request('DELETE', `/api/v1/namespaces/${namespace}/services/${name}`)
    })
    for (const kind of KINDS) await this.client.request('DELETE', `${OURS}/${kind}`)
    await this.client.request('DELETE', '/api/v1/namespaces/default/events')
  }

  /** Waits until the API server calls the webhooks, which requires that it has seen their endpoint and CA bundle. */
  async webhooksAnswer(): Promise<void> {
    const body = { apiVersion: 'metallb.io/v1beta1', kind: 'IPAddressPool', spec: { addresses: ['x'] } }
    const deadlineMs = performance.now() + PATIENCE_MS
    for (let said = ''; !said.includes('denied the request'); ) {
      assert.ok(performance.now() < deadlineMs, `the webhooks are not called: ${said}`)
      const object = { ...body, metadata: { name: 'nonsense', namespace: 'metallb-system' } }
      const answer = await this.client.send('POST', `${OURS}/ipaddresspools?dryRun=All`, { body: object })
      said = String(fieldAt(answer.body, 'message'))
    }
  }
}

function sorted(lines: readonly string[]): string {
  return lines.toSorted().join(', ')
}

function poolText(pool: Manifest): string {
  return `${pool.metadata.name} ${String(fieldAt(pool, 'status', 'availableIPv4'))}`
}

function isOurs(event: Manifest): boolean {
  return String(fieldAt(event, 'source', 'component')).startsWith('metallb-')
}

function eventText(event: Manifest): string {
  return `${String(event['type'])} ${String(event['reason'])} ${String(event['count'])}`
}

const WEBHOOK_ENDPOINT: Manifest = {
  apiVersion: 'discovery.k8s.io/v1',
  kind: 'EndpointSlice',
  metadata: {
    name: 'metallb-webhook-service',
    namespace: 'metallb-system',
    labels: { 'kubernetes.io/service-name': 'metallb-webhook-service' },
  },
  addressType: 'IPv4',
  ports: [{ name: 'webhook', protocol: 'TCP', port: WEBHOOK_PORT }],
  endpoints: [{ addresses: [ADDRESS], conditions: { ready: true } }],
}
