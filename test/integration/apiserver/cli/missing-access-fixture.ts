// SPDX-License-Identifier: Apache-2.0
/**
 * Runs a real controller and speaker with the chart's roles and one announced Service, and reads their state with the
 * CLI as a viewer. The network namespace of this process is the node.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { ACCESS_EVENT_REASON } from '../../../../src/findings/access-problems.ts'
import { getNestedList, getNestedString, tryParseJson } from '../../../../src/lib/unstructured.ts'
import type { Manifest } from '../../../framework/apiserver/api-client.ts'
import { type ApiServer, startApiServer } from '../../../framework/apiserver/api-server.ts'
import {
  applyManifests,
  readFleetManifests,
  readInstallManifests,
} from '../../../framework/apiserver/apply-manifests.ts'
import { createServiceAccountUser, NAMESPACE } from '../../../framework/apiserver/credentials.ts'
import { createPod } from '../../../framework/apiserver/emulated-pod.ts'
import { MetallbProcess, SHORT_LEASE_FLAGS } from '../../../framework/apiserver/metallb-process.ts'
import {
  buildEndpointSlice,
  buildMetallbObject,
  buildPool,
  buildService,
  createNode,
} from '../../../framework/apiserver/object-builders.ts'
import { createScratchDirectory } from '../../../framework/apiserver/scratch-directory.ts'
import { createVethPairWithoutIpv6, runIp } from '../../../framework/netns/network-namespace.ts'
import { bind, CliFixture } from './cli-fixture.ts'

/** Only the fleet part of the matrix installs a fleet controller. */
export const HAS_FLEET = process.env['METALLB_ACCESS_MATRIX'] === 'fleet'
export type Daemon = 'controller' | 'speaker' | 'fleet'
export const DAEMONS: readonly Daemon[] = ['controller', 'speaker', ...(HAS_FLEET ? (['fleet'] as const) : [])]

/** What `status -o json` returned. `errors` has the messages of the findings with the severity error. */
export type StatusResult = Readonly<{ status: number; errors: readonly string[]; isAnnounced: boolean; output: string }>

const NODE = 'node-1'
const ADDRESS = '10.0.0.1'
const STATES = `/apis/metallb.io/v1beta1/namespaces/${NAMESPACE}/configurationstates`
const EVENTS = `/api/v1/namespaces/${NAMESPACE}/events`
const LEASES = `/apis/coordination.k8s.io/v1/namespaces/${NAMESPACE}/leases`
const STATE_NAMES = { controller: 'controller', speaker: `speaker-${NODE}`, fleet: 'fleet' }
const POLL_INTERVAL_MS = 200
const TIMEOUT_MS = 40_000

/** The webhooks are omitted, because every restart of the controller would make them unreachable for a while. */
export const INSTALLED = [...readInstallManifests(), ...(HAS_FLEET ? readFleetManifests() : [])].filter(
  ({ kind }) => kind !== 'ValidatingWebhookConfiguration',
)
export const CONFIGURATION = [
  buildPool('lan', '10.0.0.100-10.0.0.109'),
  buildMetallbObject('L2Advertisement', 'lan', {}),
]

export class AccessFixture {
  readonly server: ApiServer
  readonly #cli: CliFixture
  readonly #processes = new Map<Daemon, MetallbProcess>()

  constructor(server: ApiServer) {
    this.server = server
    this.#cli = new CliFixture(server)
  }

  static async start(): Promise<AccessFixture> {
    runIp('link', 'set', 'lo', 'up')
    createVethPairWithoutIpv6('eth0', 'far')
    runIp('address', 'add', `${ADDRESS}/24`, 'dev', 'eth0')
    const users = [
      ...DAEMONS.map((name) => createServiceAccountUser(name)),
      createServiceAccountUser('viewer', 'default'),
    ]
    return new AccessFixture(await startApiServer({ users, audit: false }))
  }

  async install(): Promise<void> {
    const { client } = this.server
    await applyManifests(client, [
      ...INSTALLED,
      bind('viewer', { kind: 'ClusterRole', name: 'metallb-viewer' }),
      bind('viewer', { kind: 'Role', name: 'metallb-viewer' }, NAMESPACE),
    ])
    const deployment = `/apis/apps/v1/namespaces/${NAMESPACE}/deployments/controller`
    await client.request('PATCH', deployment, { body: { spec: { replicas: 1 } }, type: 'application/merge-patch+json' })
    await createNode(client, NODE, { address: ADDRESS })
    await applyManifests(client, [...CONFIGURATION, buildService('web'), buildEndpointSlice('web', [NODE])])
    for (const daemon of DAEMONS) {
      await createPod(this.server, { component: daemon, name: daemon, node: NODE, address: ADDRESS })
      // The Pods have long been ready, so no grace period can excuse a daemon that does not report.
      const pod: Manifest = { apiVersion: 'v1', kind: 'Pod', metadata: { name: daemon, namespace: NAMESPACE } }
      const ready = { type: 'Ready', status: 'True', lastTransitionTime: '2020-01-01T00:00:00Z' }
      await client.patchStatus(pod, { conditions: [ready] })
    }
    await this.restart(DAEMONS)
  }

  /** Replaces processes, and first deletes what the old ones have reported, so that any report is from the new ones. */
  async restart(daemons: readonly Daemon[]): Promise<void> {
    const { client } = this.server
    for (const daemon of daemons) {
      await this.#processes.get(daemon)?.kill()
      await client.send('DELETE', `${STATES}/${STATE_NAMES[daemon]}`)
      await client.send('DELETE', `${EVENTS}/${daemon}.api-access`)
      // A controller that may not read its Pod has another identity, and would wait for the Lease to expire.
      if (daemon !== 'speaker') await client.send('DELETE', `${LEASES}/metallb-${daemon}`)
      this.#processes.set(daemon, this.#spawn(daemon))
    }
  }

  /** Runs `status` as a viewer until `holds` accepts its result. Throws with the last output and the daemons' logs. */
  async waitForStatus(what: string, holds: (result: StatusResult) => boolean | Promise<boolean>): Promise<void> {
    const deadlineMs = performance.now() + TIMEOUT_MS
    for (;;) {
      const result = await this.readStatus()
      if (await holds(result)) return
      if (performance.now() > deadlineMs) {
        const { output } = await this.runCli('status')
        const logs = [...this.#processes.values()].map((daemon) => daemon.formatLogTail())
        throw new Error([`expected ${what}, but status exits ${result.status}:`, output, ...logs].join('\n'))
      }
      await sleep(POLL_INTERVAL_MS)
    }
  }

  async readStatus(): Promise<StatusResult> {
    const { status, output } = await this.runCli('status -o json')
    // Warnings follow the JSON document, whose last line is its closing brace.
    const response = tryParseJson(output.slice(0, output.lastIndexOf('\n}') + 2))
    const errors = getNestedList(response, 'findings').flatMap((finding) =>
      getNestedString(finding, 'severity') === 'error' ? getNestedString(finding, 'message') : [],
    )
    const isAnnounced = getNestedString(getNestedList(response, 'services')[0], 'state') === 'Announced'
    return { status, errors, isAnnounced, output }
  }

  runCli(line: string): ReturnType<CliFixture['run']> {
    return this.#cli.run('viewer', line)
  }

  /** Returns a daemon's `status.result`, followed by its error summary. It is '' if there is no such object. */
  async readState(daemon: Daemon): Promise<string> {
    const { body } = await this.server.client.send('GET', `${STATES}/${STATE_NAMES[daemon]}`)
    return `${getNestedString(body, 'status', 'result')} ${getNestedString(body, 'status', 'errorSummary')}`.trim()
  }

  /** Returns whether a daemon currently reports problems in an Event. */
  async hasAccessEvent(daemon: Daemon): Promise<boolean> {
    const { body } = await this.server.client.send('GET', `${EVENTS}/${daemon}.api-access`)
    return getNestedString(body, 'reason') === ACCESS_EVENT_REASON
  }

  async stop(): Promise<void> {
    await Promise.all([...this.#processes.values()].map((daemon) => daemon.kill()))
    await this.server.stop()
  }

  #spawn(daemon: Daemon): MetallbProcess {
    // A new run directory has no checkpoint, as in a new Pod.
    const files = ['--kubeconfig', this.server.createKubeconfig(daemon), '--run-dir', createScratchDirectory(daemon)]
    const common = ['--pod-name', daemon, '--port=0', '--health-probe-port=0', '--access-check-interval=300ms']
    const command = {
      controller: ['controller', '--webhook-mode=disabled', ...SHORT_LEASE_FLAGS],
      speaker: ['speaker', '--node-name', NODE, '--l2-probes=false'],
      fleet: ['fleet-controller', '--cluster=a'],
    }[daemon]
    return new MetallbProcess([...command, ...files, ...common], { env: { METALLB_NAMESPACE: NAMESPACE } })
  }
}
