// SPDX-License-Identifier: Apache-2.0
/**
 * Provides the cluster in which guides and examples are tested: a real API server, the install manifests applied
 * with `kubectl apply -f`, a controller with its service account's permissions and webhooks enabled, and a user's
 * kubectl.
 */

import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { copyFileSync } from 'node:fs'
import { delimiter, dirname, join } from 'node:path'
import { formatProblem, type Problem } from '../../../../src/lib/config-problem.ts'
import { queryLocalDaemon } from '../../../../src/server/admin-socket-client.ts'
import type { ApiClient, Manifest } from '../../../framework/apiserver/api-client.ts'
import { type ApiServer, startApiServer } from '../../../framework/apiserver/api-server.ts'
import { applyManifests, forEachConcurrently } from '../../../framework/apiserver/apply-manifests.ts'
import { formatCondition, getIngressIp } from '../../../framework/apiserver/controller-fixture.ts'
import { MetallbProcess } from '../../../framework/apiserver/metallb-process.ts'
import { getNestedField } from '../../../framework/apiserver/nested-field.ts'
import { createNode } from '../../../framework/apiserver/object-builders.ts'
import { createScratchDirectory } from '../../../framework/apiserver/scratch-directory.ts'
import { waitForObject, waitForObjects } from '../../../framework/apiserver/wait-for-objects.ts'
import { createVethPairWithoutIpv6, runIp } from '../../../framework/netns/network-namespace.ts'
import { eventually, pollUntil, SLOW_POLLING } from '../../../framework/netns/poll.ts'

const INSTALLATION = join(import.meta.dirname, '../../../../deploy/manifests/metallb-native.yaml')
/** Address of this network namespace, on which controllers serve their webhooks. Nodes have other addresses. */
export const CONTROL_PLANE_ADDRESS = '172.31.0.1'
const WEBHOOK_PORT = 9443
const METALLB_API_PATH = '/apis/metallb.io/v1beta1/namespaces/metallb-system'
/** Resources in deletion order. Referencing objects come first, because a BFDProfile in use cannot be deleted. */
const KINDS = ['l2advertisements', 'bgpadvertisements', 'bgppeers', 'communities', 'ipaddresspools', 'bfdprofiles']
const TIMEOUT_MS = 60_000
const NO_LISTENER_FLAGS = ['--port=0', '--health-probe-port=0']

export type CommandResult = Readonly<{ status: number; stdout: string; stderr: string }>
type Labels = Readonly<Record<string, string>>
export type ComponentStartOptions = Readonly<{
  args?: readonly string[]
  env?: Readonly<Record<string, string>>
  /** Directory of the admin socket. Defaults to a new scratch directory. */
  runDirectory?: string
}>

export class GuideClusterFixture {
  readonly server: ApiServer
  readonly client: ApiClient
  readonly programs: MetallbProcess[] = []
  readonly #env: NodeJS.ProcessEnv
  /** Run directory of the most recently started controller. */
  #lastControllerRunDirectory = ''

  constructor(server: ApiServer) {
    this.server = server
    this.client = server.client
    const directory = createScratchDirectory('kubectl')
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
  static async create({ isWired = false }: { isWired?: boolean } = {}): Promise<GuideClusterFixture> {
    if (!isWired) {
      runIp('link', 'set', 'lo', 'up')
      createVethPairWithoutIpv6('eth0', 'far')
      runIp('address', 'add', `${CONTROL_PLANE_ADDRESS}/24`, 'dev', 'eth0')
    }
    const server = await startApiServer({ audit: false, ...(isWired && { address: CONTROL_PLANE_ADDRESS }) })
    const cluster = new GuideClusterFixture(server)
    await cluster.kubectlOrFail('apply', '-f', INSTALLATION)
    await applyManifests(server.client, [WEBHOOK_ENDPOINT])
    return cluster
  }

  async close(): Promise<void> {
    await Promise.all(this.programs.map(async (program) => await program.kill()))
    await this.server.stop()
  }

  /** Creates ready Nodes with these addresses. */
  async addNodes(nodes: Readonly<Record<string, Readonly<{ address: string; labels?: Labels }>>>): Promise<void> {
    await forEachConcurrently(
      Object.entries(nodes),
      4,
      async ([name, node]) => await createNode(this.client, name, node),
    )
  }

  /** Starts a controller. Resolves when it is the leader and the API server calls its webhooks. */
  async startController(options: ComponentStartOptions = {}): Promise<MetallbProcess> {
    const program = this.start('controller', options)
    await program.waitForLog('webhooks are ready', TIMEOUT_MS)
    await program.waitForLog('leading', TIMEOUT_MS)
    await this.waitForWebhooks()
    return program
  }

  /** Starts a controller or speaker with the permissions of its service account. */
  start(
    name: 'controller' | 'speaker',
    { args = NO_LISTENER_FLAGS, env = {}, ...rest }: ComponentStartOptions = {},
  ): MetallbProcess {
    const runDirectory = rest.runDirectory ?? createScratchDirectory(name)
    if (name === 'controller') this.#lastControllerRunDirectory = runDirectory
    const commonFlags = ['--kubeconfig', this.server.createKubeconfig(name), '--run-dir', runDirectory]
    const program = new MetallbProcess([name, ...commonFlags, ...args], { env })
    this.programs.push(program)
    return program
  }

  async kubectl(...args: readonly string[]): Promise<CommandResult> {
    return await this.run([this.server.kubectl, ...args])
  }

  /** Runs kubectl, asserts that it succeeds, and returns its stdout. */
  async kubectlOrFail(...args: readonly string[]): Promise<string> {
    const { status, stdout, stderr } = await this.kubectl(...args)
    assert.equal(status, 0, stderr)
    return stdout
  }

  /** Runs `kubectl apply -f -` with this text as input. */
  async apply(text: string): Promise<CommandResult> {
    return await this.run([this.server.kubectl, 'apply', '-f', '-'], text)
  }

  /** Runs `kubectl apply -f -` with this text as input, and asserts that it succeeds. */
  async applyOrFail(text: string): Promise<CommandResult> {
    const result = await this.apply(text)
    assert.equal(result.status, 0, result.stderr)
    return result
  }

  /** Runs a command to completion as a user would, with kubectl in PATH. */
  async run([program = '', ...args]: readonly string[], input = ''): Promise<CommandResult> {
    const { promise, resolve } = Promise.withResolvers<CommandResult>()
    const child = execFile(program, args, { env: this.#env, timeout: TIMEOUT_MS }, (error, stdout, stderr) => {
      resolve({ status: typeof error?.code === 'number' ? error.code : error ? -1 : 0, stdout, stderr })
    })
    child.stdin?.on('error', () => {}) // A command that exits early reports the reason on stderr.
    child.stdin?.end(input)
    return await promise
  }

  /** Waits until the Service has an ingress IP, and returns it. */
  async waitForAddress(name: string, namespace = 'default'): Promise<string> {
    const target = { path: `/api/v1/namespaces/${namespace}/services`, name }
    return getIngressIp(
      await waitForObject(this.client, target, (service) => getIngressIp(service) !== '', `${name} has an address`),
    )
  }

  /** Waits until a Service in the default namespace has this address. */
  async waitForSpecificAddress(name: string, address: string): Promise<void> {
    const target = { path: '/api/v1/namespaces/default/services', name }
    await waitForObject(this.client, target, (service) => getIngressIp(service) === address, `${name} has ${address}`)
  }

  /** Waits until the Service's AddressAssigned condition equals `status reason`, and returns the Service. */
  async waitForAssignedCondition(
    name: string,
    condition: string,
    namespace = 'default',
  ): Promise<Manifest | undefined> {
    const target = { path: `/api/v1/namespaces/${namespace}/services`, name }
    return await waitForObject(
      this.client,
      target,
      (service) => formatCondition(service) === condition,
      `${name}: ${condition}`,
    )
  }

  /**
   * Waits until MetalLB's events for a Service are exactly these, as `type reason count` in any order. Other sources
   * are ignored.
   */
  async waitForEvents(name: string, expected: readonly string[], namespace = 'default'): Promise<void> {
    const { metadata } = await this.client.get(`/api/v1/namespaces/${namespace}/services/${name}`)
    const selector = encodeURIComponent(`involvedObject.uid=${metadata.uid}`)
    const wanted = joinSorted(expected)
    await waitForObjects(this.client, `/api/v1/namespaces/${namespace}/events?fieldSelector=${selector}`, {
      holds: (events) => joinSorted([...events.values()].filter(isMetallbEvent).map(formatEvent)) === wanted,
      what: `the events of ${name} are ${expected.join(', ')}`,
    })
  }

  /**
   * Waits until the most recently started controller reports no configuration error, or errors that contain all the
   * substrings. Its ConfigurationState is not enough, because BGP errors are reported only in those of the speakers.
   */
  async waitForConfigState(result: 'Valid' | 'Invalid', ...substrings: readonly string[]): Promise<void> {
    let errorText = ''
    const probe = async () => {
      const text = await queryLocalDaemon(
        { component: 'controller', runDirectory: this.#lastControllerRunDirectory },
        'state',
      ).catch(() => null)
      if (text === null) return undefined
      const { configured, problems }: { configured: boolean; problems: readonly Problem[] } = JSON.parse(text)
      errorText = problems
        .filter(({ severity }) => severity === 'error')
        .map(formatProblem)
        .join('\n')
      const matches =
        result === 'Valid'
          ? configured && errorText === ''
          : errorText !== '' && substrings.every((substring) => errorText.includes(substring))
      return matches || undefined
    }
    await pollUntil(
      probe,
      () => `the configuration is not ${result} (${substrings.join(', ')}): ${errorText}`,
      SLOW_POLLING,
    )
  }

  /** Waits until exactly these pools exist and report these numbers of available IPv4 addresses. */
  async waitForAvailableAddresses(expected: Readonly<Record<string, number>>): Promise<void> {
    const wanted = joinSorted(Object.entries(expected).map(([name, count]) => `${name} ${count}`))
    const holds = (pools: ReadonlyMap<string, Manifest>) => joinSorted([...pools.values()].map(formatPool)) === wanted
    await waitForObjects(this.client, `${METALLB_API_PATH}/ipaddresspools`, {
      holds,
      what: `pools have ${wanted} addresses left`,
    })
  }

  /** Resets the cluster for the next test by deleting all MetalLB configuration, LoadBalancer Services and events. */
  async clear(): Promise<void> {
    const services = await this.client.list('/api/v1/services?fieldSelector=spec.type=LoadBalancer')
    await forEachConcurrently(services.items, 8, async ({ metadata: { namespace, name } }) => {
      await this.client.request('DELETE', `/api/v1/namespaces/${namespace}/services/${name}`)
    })
    for (const kind of KINDS) await this.client.request('DELETE', `${METALLB_API_PATH}/${kind}`)
    await this.client.request('DELETE', '/api/v1/namespaces/default/events')
  }

  /** Waits until the API server calls the webhooks, which requires that it has seen their endpoint and CA bundle. */
  async waitForWebhooks(): Promise<void> {
    const body = { apiVersion: 'metallb.io/v1beta1', kind: 'IPAddressPool', spec: { addresses: ['x'] } }
    await eventually(async () => {
      const object = { ...body, metadata: { name: 'nonsense', namespace: 'metallb-system' } }
      const response = await this.client.send('POST', `${METALLB_API_PATH}/ipaddresspools?dryRun=All`, { body: object })
      assert.match(String(getNestedField(response.body, 'message')), /denied the request/)
    }, TIMEOUT_MS)
  }
}

function joinSorted(lines: readonly string[]): string {
  return lines.toSorted().join(', ')
}

function formatPool(pool: Manifest): string {
  return `${pool.metadata.name} ${String(getNestedField(pool, 'status', 'availableIPv4'))}`
}

function isMetallbEvent(event: Manifest): boolean {
  return String(getNestedField(event, 'source', 'component')).startsWith('metallb-')
}

function formatEvent(event: Manifest): string {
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
  endpoints: [{ addresses: [CONTROL_PLANE_ADDRESS], conditions: { ready: true } }],
}
