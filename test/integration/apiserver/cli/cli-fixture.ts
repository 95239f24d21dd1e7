// SPDX-License-Identifier: Apache-2.0
/**
 * Installs the manifests in a real API server, binds the chart's roles as docs/guides/install-cli.md does, and runs the
 * CLI as each user. A real controller runs. There is no speaker, and a stub kubelet serves the controller's log.
 */
import { once } from 'node:events'
import { readFileSync, writeFileSync } from 'node:fs'
import { createServer, type Server } from 'node:https'
import type { Cluster, ConnectionOptions } from '../../../../src/cli/cluster/cluster.ts'
import { connect } from '../../../../src/cli/cluster/connect.ts'
import { describeError } from '../../../../src/cli/cluster/describe-error.ts'
import { systemClock } from '../../../../src/lib/clock.ts'
import { OperationalError } from '../../../../src/lib/errors.ts'
import { getNestedField } from '../../../../src/lib/unstructured.ts'
import type { Manifest } from '../../../framework/apiserver/api-client.ts'
import { type ApiServer, startApiServer } from '../../../framework/apiserver/api-server.ts'
import { applyManifests, readInstallManifests } from '../../../framework/apiserver/apply-manifests.ts'
import { startLeader, waitForAddress } from '../../../framework/apiserver/controller-fixture.ts'
import { createServiceAccountUser, NAMESPACE } from '../../../framework/apiserver/credentials.ts'
import type { MetallbProcess } from '../../../framework/apiserver/metallb-process.ts'
import {
  buildEndpointSlice,
  buildMetallbObject,
  buildNamespace,
  buildPool,
  buildService,
  createNode,
} from '../../../framework/apiserver/object-builders.ts'
import { waitForObject } from '../../../framework/apiserver/wait-for-objects.ts'
import { runCommandLine } from '../../../framework/fake/cli-command-line.ts'
import { FakeCommandContext } from '../../../framework/fake/cli-context.ts'

/**
 * The users in the order of their privileges. The tenant has the role `view` in namespace `default`. `on-call` is an
 * operator who may also patch Nodes and GlobalServices.
 */
export const USERS = ['tenant', 'viewer', 'operator', 'on-call', 'admin'] as const
export type User = (typeof USERS)[number]
export type CliResult = Readonly<{ status: number; output: string }>

export const BGP_PASSWORD = 'hunter2-of-the-router'
/** A namespace about which the tenant must learn nothing. */
export const OTHER_NAMESPACE = 'other-team'
/** How the CLI reports a denied request. One test expects this text, so that the checks of its absence can fail. */
export const FORBIDDEN = 'forbidden: missing permission to'
const CONTROLLER_LABELS = { app: 'metallb', component: 'controller', 'app.kubernetes.io/component': 'controller' }
const RBAC_GROUP = 'rbac.authorization.k8s.io'

export class CliFixture {
  readonly server: ApiServer
  controller: MetallbProcess | undefined
  #kubelet: Server | undefined

  constructor(server: ApiServer) {
    this.server = server
  }

  static async start(): Promise<CliFixture> {
    const accounts = USERS.slice(0, -1).map((name) => createServiceAccountUser(name, 'default'))
    return new CliFixture(await startApiServer({ users: [createServiceAccountUser('controller'), ...accounts] }))
  }

  /** Creates the Services `web` (192.0.2.1), `next` and `pending` in `default`, and another `web` elsewhere. */
  async install(): Promise<void> {
    const { client } = this.server
    // No webhook is reachable, and each write would wait for one.
    const manifests = readInstallManifests().filter(({ kind }) => kind !== 'ValidatingWebhookConfiguration')
    await applyManifests(client, [...manifests, buildNamespace(OTHER_NAMESPACE), ...buildBindings()])
    await this.#createNodeAndPod()
    await applyManifests(client, buildConfiguration())
    await this.#writeStatuses()
    const node = {
      apiVersion: 'v1',
      kind: 'Node',
      metadata: { name: 'node-2', annotations: { 'metallb.io/drain': 'x' } },
    }
    await client.create(node)
    this.controller = await startLeader(this.server.createKubeconfig('controller'))
    const request = { annotations: { 'metallb.io/loadBalancerIPs': '192.0.2.9' } }
    const foreign = buildService('web', {}, { namespace: OTHER_NAMESPACE, ...request })
    await applyManifests(client, [foreign, buildService('web'), buildEndpointSlice('web', ['node-1'])])
    await waitForAddress(this.server, 'web')
    await applyManifests(client, [buildService('next'), buildEndpointSlice('next', ['node-1'])])
    await waitForAddress(this.server, 'next')
    await client.apply(buildService('pending', {}, request))
    const pending = { path: '/api/v1/namespaces/default/services', name: 'pending' }
    await waitForObject(client, pending, (one) => JSON.stringify(one).includes('AddressAssigned'), 'it has a condition')
    const report = { path: `/api/v1/namespaces/${NAMESPACE}/configmaps`, name: 'metallb-controller-report' }
    await waitForObject(client, report, (one) => one !== undefined, 'the controller has published its report')
    const history = { ...report, name: 'metallb-history' }
    await waitForObject(client, history, (one) => one !== undefined, 'the controller has begun the history')
  }

  /** Returns the path of a user's kubeconfig, whose context `lab` has the namespace `default`. */
  getKubeconfig(user: User): string {
    if (user === 'admin') return this.server.kubeconfig
    const file = this.server.createKubeconfig(user, 'default')
    writeFileSync(file, readFileSync(file, 'utf8').replace(`"${NAMESPACE}"`, '"default"'))
    return file
  }

  /** Runs a command line in this process. `output` is stdout followed by stderr. */
  async run(user: User, line: string): Promise<CliResult> {
    const recorder = new FakeCommandContext()
    const clusters: Cluster[] = []
    const status = await runCommandLine(recorder, line.split(' '), async (command, run) => {
      const options = command.optsWithGlobals<ConnectionOptions>()
      const connectTo = (context = options.context ?? ''): Promise<Cluster> => {
        const cluster = connect({ ...options, context }, { KUBECONFIG: this.getKubeconfig(user) })
        clusters.push(cluster)
        return Promise.resolve(cluster)
      }
      const { io, trapInterrupts, formatCommand } = recorder
      try {
        return await run({ io, trapInterrupts, formatCommand, clock: systemClock, connect: connectTo })
      } catch (error) {
        if (!(error instanceof OperationalError)) throw error
        io.warn(`error: ${describeError(error)}`)
        return 2
      } finally {
        for (const { api } of clusters) api.close()
      }
    })
    return { status, output: recorder.stdout + recorder.stderr }
  }

  /** Sends a raw request as a user and returns the HTTP status. */
  async send(user: User, method: 'GET' | 'POST' | 'PATCH', request: Readonly<{ path: string; body?: unknown }>) {
    const { api } = connect({ kubeconfig: this.getKubeconfig(user) }, {})
    const contentType = method === 'PATCH' ? 'application/merge-patch+json' : 'application/json'
    return await api
      .request({ ...request, method, contentType })
      .then(
        () => 200,
        (error: unknown) => getNestedField(error, 'kind', 'status'),
      )
      .finally(() => api.close())
  }

  async stop(): Promise<void> {
    await this.controller?.kill()
    this.#kubelet?.close().closeAllConnections()
    await this.server.stop()
  }

  /** Writes what a speaker and a fleet controller would, so that the changing commands have something to change. */
  async #writeStatuses(): Promise<void> {
    const lastTransitionTime = '2026-01-01T00:00:00Z'
    const pending = {
      type: 'metallb.io/failbackPending',
      status: 'True',
      reason: 'Pending',
      message: '',
      lastTransitionTime,
    }
    for (const object of buildConfiguration()) {
      if (object.kind === 'ConfigurationState') await this.server.client.patchStatus(object, { conditions: [pending] })
      if (object.kind === 'GlobalService') await this.server.client.patchStatus(object, { cluster: 'a' })
    }
  }

  async #createNodeAndPod(): Promise<void> {
    const { client } = this.server
    this.#kubelet = createServer(this.server.readServingKeyPair(), (_request, response) =>
      response.end(this.controller?.lines.map((line) => JSON.stringify(line)).join('\n')),
    )
    await once(this.#kubelet.listen(0, '127.0.0.1'), 'listening')
    await createNode(client, 'node-1', { address: '127.0.0.1' })
    const daemonEndpoints = { kubeletEndpoint: { Port: getNestedField(this.#kubelet.address(), 'port') } }
    await client.patchStatus({ apiVersion: 'v1', kind: 'Node', metadata: { name: 'node-1' } }, { daemonEndpoints })
    const metadata = { namespace: NAMESPACE, name: 'controller-1', labels: CONTROLLER_LABELS }
    const spec = { nodeName: 'node-1', containers: [{ name: 'controller', image: 'none' }] }
    await client.create({ apiVersion: 'v1', kind: 'Pod', metadata, spec })
  }
}

function buildConfiguration(): readonly Manifest[] {
  const peer = { myASN: 64_512, peerASN: 64_513, peerAddress: '198.51.100.1', password: BGP_PASSWORD }
  const tor = buildMetallbObject('BGPPeer', 'tor', peer, 'v1beta2')
  // kubectl apply copies the password into this annotation.
  const lastApplied = { 'kubectl.kubernetes.io/last-applied-configuration': JSON.stringify(tor) }
  const drained = { 'fleet.metallb.io/drain': 'true' }
  const shared = { address: '203.0.113.10', healthCheck: { tcp: { port: 80 } } }
  return [
    buildPool('lan', '192.0.2.1-192.0.2.9'),
    buildMetallbObject('L2Advertisement', 'lan', {}),
    { ...tor, metadata: { ...tor.metadata, annotations: lastApplied } },
    {
      apiVersion: 'metallb.io/v1beta1',
      kind: 'ConfigurationState',
      metadata: { namespace: NAMESPACE, name: 'speaker-node-1' },
    },
    {
      apiVersion: 'fleet.metallb.io/v1alpha1',
      kind: 'GlobalService',
      metadata: { namespace: 'default', name: 'shop' },
      spec: shared,
    },
    {
      apiVersion: 'fleet.metallb.io/v1alpha1',
      kind: 'GlobalService',
      metadata: { namespace: 'default', name: 'drained', annotations: drained },
      spec: { ...shared, address: '203.0.113.12' },
    },
  ]
}

/** Builds a RoleBinding in `namespace`, or without it a ClusterRoleBinding. */
export const bind = (user: User, role: Readonly<{ kind: string; name: string }>, namespace?: string): Manifest => ({
  apiVersion: `${RBAC_GROUP}/v1`,
  kind: namespace === undefined ? 'ClusterRoleBinding' : 'RoleBinding',
  metadata: { name: `${user}-${role.name}`, ...(namespace && { namespace }) },
  roleRef: { apiGroup: RBAC_GROUP, ...role },
  subjects: [{ kind: 'ServiceAccount', name: user, namespace: 'default' }],
})

/** Builds the role that docs/guides/install-cli.md adds for draining, and its binding to a ServiceAccount in `default`. */
export function grantDrainPermissions(user: User): readonly Manifest[] {
  const name = 'metallb-drain'
  const rules = [{ apiGroups: ['', 'fleet.metallb.io'], resources: ['nodes', 'globalservices'], verbs: ['patch'] }]
  const role = { apiVersion: `${RBAC_GROUP}/v1`, kind: 'ClusterRole', metadata: { name }, rules }
  return [role, bind(user, { kind: 'ClusterRole', name })]
}

function buildBindings(): readonly Manifest[] {
  return [
    ...(['viewer', 'operator', 'on-call'] as const).flatMap((user) => {
      const name = user === 'viewer' ? 'metallb-viewer' : 'metallb-operator'
      return [bind(user, { kind: 'ClusterRole', name }), bind(user, { kind: 'Role', name }, NAMESPACE)]
    }),
    ...grantDrainPermissions('on-call'),
    // No controller manager aggregates `view`, so the tenant gets its parts.
    ...['system:aggregate-to-view', 'metallb-aggregate-to-view'].map((name) =>
      bind('tenant', { kind: 'ClusterRole', name }, 'default'),
    ),
  ]
}
