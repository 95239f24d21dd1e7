// SPDX-License-Identifier: Apache-2.0
/**
 * Runs controllers like the Pods of a Deployment: each is a full process in its own network namespace, where ports 9443
 * and 17472 are free. As with a Pod, the namespace outlives a killed process and then refuses connections.
 */
import { execFileSync } from 'node:child_process'
import { readlinkSync } from 'node:fs'
import { get } from 'node:http'
import { join } from 'node:path'
import { connect } from 'node:tls'
import type { ApiClient } from '../../../framework/apiserver/api-client.ts'
import { ManagedChildProcess } from '../../../framework/apiserver/child-process.ts'
import { MetallbProcess } from '../../../framework/apiserver/metallb-process.ts'
import { createScratchDirectory } from '../../../framework/apiserver/scratch-directory.ts'
import { runIp } from '../../../framework/netns/network-namespace.ts'
import { pollUntil } from '../../../framework/netns/poll.ts'

const BRIDGE = 'pods'
export const WEBHOOK_PORT = 9443
const HEALTH_PORT = 17_472
/** Address of the Pod network's bridge. The API server must listen on it for Pods to reach it. */
export const POD_BRIDGE_ADDRESS = '198.18.0.254'

/** Creates the bridge of the Pod network in the network namespace of this process. */
export function createPodNetwork(): void {
  runIp('link', 'set', 'lo', 'up')
  runIp('link', 'add', BRIDGE, 'type', 'bridge')
  runIp('address', 'add', `${POD_BRIDGE_ADDRESS}/24`, 'dev', BRIDGE)
  runIp('link', 'set', BRIDGE, 'up')
}

export class ControllerPod {
  readonly address: string
  readonly program: MetallbProcess
  readonly #network: ManagedChildProcess

  /**
   * Starts the replica with this 1-based number. `kubeconfig` belongs to the controller's service account; `args` are
   * extra flags.
   */
  static async start(number: number, kubeconfig: string, args: readonly string[] = []): Promise<ControllerPod> {
    const directory = createScratchDirectory('pod')
    const network = new ManagedChildProcess(
      'network',
      ['unshare', '--net', 'sleep', 'infinity'],
      join(directory, 'network.log'),
    )
    const hasOwnNamespace = () => readNetworkNamespace(network.pid) !== readNetworkNamespace('self') || undefined
    await pollUntil(hasOwnNamespace, () => `the network namespace was not created: ${network.formatLogTail()}`)
    return new ControllerPod({ number, kubeconfig, args, directory, network })
  }

  constructor({ number, kubeconfig, args, directory, network }: PodParts) {
    this.address = `198.18.0.${number}`
    this.#network = network
    const pid = String(network.pid)
    const within = ['nsenter', `--net=/proc/${pid}/ns/net`]
    const hostVeth = `pod${number}`
    runIp('link', 'add', hostVeth, 'type', 'veth', 'peer', 'name', 'eth0', 'netns', pid)
    runIp('link', 'set', hostVeth, 'master', BRIDGE, 'up')
    for (const command of ['link set lo up', `address add ${this.address}/24 dev eth0`, 'link set eth0 up']) {
      execFileSync('nsenter', [...within.slice(1), 'ip', ...command.split(' ')])
    }
    const flags = ['--kubeconfig', kubeconfig, '--namespace', 'metallb-system', '--run-dir', join(directory, 'run')]
    const podFlags = ['--pod-name', `controller-${number}`, '--log-level=all']
    this.program = new MetallbProcess(['controller', ...flags, ...podFlags, ...args], { wrapperCommand: within })
  }

  /** Returns the HTTP status of the readiness probe, or 0 if the connection fails. */
  getReadinessStatus(): Promise<number> {
    return new Promise((resolve) => {
      const connection = get({ host: this.address, port: HEALTH_PORT, path: '/readyz' }, (response) => {
        response.resume()
        resolve(response.statusCode ?? 0)
      })
      connection.on('error', () => resolve(0))
    })
  }

  /** Returns the SHA-256 fingerprint of the certificate served on port 9443, or '' if the connection fails. */
  getCertificateFingerprint(): Promise<string> {
    return new Promise((resolve) => {
      const connection = connect({ host: this.address, port: WEBHOOK_PORT, rejectUnauthorized: false }, () => {
        resolve(connection.getPeerCertificate().fingerprint256)
        connection.destroy()
      })
      connection.on('error', () => resolve(''))
    })
  }

  /** Stops the controller with SIGTERM and removes its network namespace. */
  async stop(): Promise<void> {
    await this.program.stop()
    await this.#network.terminate()
  }
}

type PodParts = Readonly<{
  number: number
  kubeconfig: string
  args: readonly string[]
  directory: string
  network: ManagedChildProcess
}>

/**
 * Sets the endpoints of the webhook Service to exactly these Pods, as the EndpointSlice controller does once they are
 * ready.
 */
export async function setWebhookEndpoints(
  client: ApiClient,
  ready: readonly Pick<ControllerPod, 'address'>[],
): Promise<void> {
  const labels = { 'kubernetes.io/service-name': 'metallb-webhook-service' }
  await client.apply({
    apiVersion: 'discovery.k8s.io/v1',
    kind: 'EndpointSlice',
    metadata: { name: 'metallb-webhook-service', namespace: 'metallb-system', labels },
    addressType: 'IPv4',
    ports: [{ name: 'webhook', protocol: 'TCP', port: WEBHOOK_PORT }],
    endpoints: ready.map(({ address }) => ({ addresses: [address], conditions: { ready: true } })),
  })
}

function readNetworkNamespace(process: number | 'self'): string {
  return readlinkSync(`/proc/${process}/ns/net`)
}
