// SPDX-License-Identifier: Apache-2.0
/**
 * Provides a cluster in which a test compares `doctor` with a client. node-1 announces all Services, has kube-proxy's
 * kind of NAT rules, and runs their Pods and the controller. node-2 sends the data path probes.
 */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { join } from 'node:path'
import type { DoctorCheckResult, DoctorResponse } from '../../../src/diagnostics/run-doctor-checks.ts'
import type { StatusResponse } from '../../../src/diagnostics/status-response.ts'
import { applyManifests } from '../../framework/apiserver/apply-manifests.ts'
import { NAMESPACE_FLAGS, startDefaultController } from '../../framework/apiserver/controller-fixture.ts'
import { LAUNCHER, type MetallbProcess } from '../../framework/apiserver/metallb-process.ts'
import {
  buildEndpointSlice,
  buildMetallbObject,
  buildPool,
  buildService,
} from '../../framework/apiserver/object-builders.ts'
import { MemberlistFixture, NODE_NAMES } from '../../framework/apiserver/speaker-memberlist-fixture.ts'
import { mention } from '../../framework/mention.ts'
import { LoggedProcess } from '../../framework/netns/logged-process.ts'
import { pollUntil } from '../../framework/netns/poll.ts'
import { run } from '../../framework/netns/run-command.ts'

/** Port 80 of `address` leads to port 8080 of the Pod, which has the label `app: NAME` and also listens on port 80. */
export type TestService = Readonly<{ name: string; address: string; podIp: string; policy: 'Cluster' | 'Local' }>

/** `text` is the JSON output. */
export type DoctorRun = DoctorResponse & Readonly<{ exitStatus: number; text: string }>

export const CONTROLLER_POD_IP = '10.244.2.2'
export const CLIENT_IP = '192.168.1.200'
/** Covers the interval of the probes, the confirmation of a failure and the minute between two reports. */
const TIMEOUT_MS = 180_000
const DOCTOR_POLLING = { timeoutMs: TIMEOUT_MS, intervalMs: 3000 }

/** Runs a shell script in a network namespace. */
export async function runIn(namespace: string, script: string): Promise<void> {
  await run(['ip', 'netns', 'exec', namespace, 'sh', '-ec', script])
}

/** Replaces the contents of an nftables table of a node. */
export async function replaceTable(name: string, chains: string, node = 'node-1'): Promise<void> {
  const rules = `add table ip ${name}\ndelete table ip ${name}\ntable ip ${name} {\n${chains}\n}\n`
  await run(['ip', 'netns', 'exec', node, 'nft', '-f', '-'], rules)
}

/** Makes a firewall on node-1 drop the traffic of all Services, or removes it. */
export async function setForwardingBroken(isBroken: boolean): Promise<void> {
  await replaceTable(
    'firewall',
    isBroken ? 'chain f { type filter hook forward priority -1; ct status dnat drop; }' : '',
  )
}

/** Describes a Service. `number` selects its addresses, and must be unique and below 15. */
export function defineService(name: string, number: number, policy: TestService['policy']): TestService {
  return { name, address: `192.168.1.${240 + number}`, podIp: `10.244.1.${10 + number}`, policy }
}

export class DoctorFixture {
  readonly cluster: MemberlistFixture
  #controller: MetallbProcess | null = null

  /** Use `create` to build a fixture. */
  constructor(cluster: MemberlistFixture) {
    this.cluster = cluster
  }

  /** Creates the network, the Pods and the objects. The daemons do not run until `start` is called. */
  static async create(services: readonly TestService[]): Promise<DoctorFixture> {
    const cluster = await MemberlistFixture.create()
    await cluster.fixNodeAddresses()
    await createPodNetwork(services)
    const backends = services.flatMap(({ name, podIp }) => [80, 8080].map((port) => ({ pod: name, ip: podIp, port })))
    const script = join(import.meta.dirname, '../../framework/netns/backend-pods.ts')
    const command = ['ip', 'netns', 'exec', 'pods', process.execPath, script, JSON.stringify(backends)]
    await new LoggedProcess({ name: 'pods', command }, cluster.getRunDirectory('node-1')).waitForLog(
      'ready',
      TIMEOUT_MS,
    )
    const nodeSelectors = [{ matchLabels: { 'kubernetes.io/hostname': 'node-1' } }]
    await applyManifests(cluster.server.client, [
      buildPool('lan', '192.168.1.240-192.168.1.254'),
      buildMetallbObject('L2Advertisement', 'lan', { nodeSelectors }),
    ])
    for (const service of services) await createService(cluster, service)
    return new DoctorFixture(cluster)
  }

  /** Starts the speakers, with their default features, and the controller. */
  async start(): Promise<void> {
    await Promise.all(NODE_NAMES.map((node) => this.cluster.startSpeaker(node, ['--data-path-probes=true'])))
    await this.restartController()
  }

  /** Replaces the controller, which makes it check the Pods again without the usual delay of minutes. */
  async restartController(): Promise<void> {
    await this.#controller?.stop()
    const options = { wrapperCommand: ['ip', 'netns', 'exec', 'controller'] }
    this.#controller = startDefaultController(
      this.cluster.server.createKubeconfig('controller'),
      NAMESPACE_FLAGS,
      options,
    )
    await this.#controller.waitForLog('leading', TIMEOUT_MS)
  }

  async close(): Promise<void> {
    await this.#controller?.kill()
    await this.cluster.close()
  }

  /** Asserts that the client's requests to a Service succeed or fail. */
  async assertClient({ name, address }: TestService, expected: 'succeeds' | 'fails'): Promise<void> {
    const request = this.cluster.client.run([
      'curl',
      '-sf',
      '--noproxy',
      '*',
      '-m',
      expected === 'fails' ? '2' : '20',
      address,
    ])
    const actual = await request.then(
      () => 'succeeds',
      () => 'fails',
    )
    assert.equal(actual, expected, `the request to ${name} ${actual}`)
  }

  /** Runs `doctor` until `holds` accepts its result, and returns that. */
  async waitForDoctor(holds: (doctor: DoctorRun) => boolean): Promise<DoctorRun> {
    let text = ''
    const check = async () => {
      const result = await this.#runCli('doctor')
      text = result.text
      const doctor: DoctorRun = { ...JSON.parse(text), ...result }
      return holds(doctor) ? doctor : undefined
    }
    return await pollUntil(check, () => `doctor did not give the expected result: ${text}`, DOCTOR_POLLING)
  }

  async readStatus(): Promise<StatusResponse> {
    return JSON.parse((await this.#runCli('status')).text)
  }

  #runCli(command: string): Promise<Pick<DoctorRun, 'exitStatus' | 'text'>> {
    const args = [command, '-o', 'json', '--kubeconfig', this.cluster.server.kubeconfig]
    return new Promise((resolve) => {
      execFile(LAUNCHER, args, (error, text) => resolve({ exitStatus: Number(error?.code ?? 0), text }))
    })
  }
}

function findDataPathCheck({ checks }: DoctorResponse): DoctorCheckResult | undefined {
  return checks.find(({ group }) => group === 'data path')
}

/** Reports whether the data path check says that `count` of `total` probed paths have connected. */
export function hasConnectedPaths(doctor: DoctorResponse, count: number, total: number): boolean {
  return mention(`${count} of ${total}`, 'connected').test(findDataPathCheck(doctor)?.summary ?? '')
}

/** Reports whether the data path check lists something as not checked that matches `pattern`. */
export function hasUncheckedPath(doctor: DoctorResponse, pattern: RegExp): boolean {
  return findDataPathCheck(doctor)?.notChecked.some((line) => pattern.test(line)) ?? false
}

/** Returns the errors and warnings as sorted strings, such as `error dataPathFailed Service default/web`. */
export function listProblems({ findings }: DoctorResponse): readonly string[] {
  return findings
    .filter(({ severity }) => severity !== 'note')
    .map(({ severity, code, concerns = [] }) => `${severity} ${code} ${concerns.toSorted().join(', ')}`)
    .toSorted()
}

async function createPodNetwork(services: readonly TestService[]): Promise<void> {
  await run([
    'sh',
    '-ec',
    `attach() {
      ip netns add $1; ip -n node-1 link add $1 up type veth peer name eth0 netns $1
      ip -n node-1 address add $2.1/24 dev $1; ip -n $1 address add $2.2/24 dev eth0
      ip -n $1 link set lo up; ip -n $1 link set eth0 up; ip -n $1 route add default via $2.1
    }
    attach pods 10.244.1; attach controller 10.244.2
    for ip in ${services.map(({ podIp }) => podIp).join(' ')}; do ip -n pods address add $ip/24 dev eth0; done
    ip route add 10.244.0.0/16 via 192.168.1.11; ip -n node-2 route add 10.244.0.0/16 via 192.168.1.11`,
  ])
  await runIn('node-1', 'echo 1 >/proc/sys/net/ipv4/ip_forward')
  const translations = services.map(({ address, podIp }) => `ip daddr ${address} tcp dport 80 dnat to ${podIp}:8080`)
  const masquerading = services.flatMap(({ podIp, policy }) =>
    policy === 'Cluster' ? `ct status dnat ip daddr ${podIp} masquerade` : [],
  )
  await replaceTable(
    'kube_proxy',
    `chain services { type nat hook prerouting priority dstnat\n${translations.join('\n')}\n}
    chain masquerading { type nat hook postrouting priority srcnat\n${masquerading.join('\n')}\n}`,
  )
}

async function createService({ server: { client } }: MemberlistFixture, service: TestService): Promise<void> {
  const { name, address, podIp, policy } = service
  const pod = {
    apiVersion: 'v1',
    kind: 'Pod',
    metadata: { name, namespace: 'default', labels: { app: name } },
    spec: { nodeName: 'node-1', containers: [{ name, image: 'none' }] },
  }
  await client.create(pod)
  await client.patchStatus(pod, { phase: 'Running', podIP: podIp, conditions: [{ type: 'Ready', status: 'True' }] })
  const spec = { externalTrafficPolicy: policy, ports: [{ name: 'http', port: 80, targetPort: 8080 }] }
  const object = buildService(name, spec, { annotations: { 'metallb.io/loadBalancerIPs': address } })
  await applyManifests(client, [object, buildEndpointSlice(name, ['node-1'])])
  // The controller checks only the Pods of Services that have an address when it starts.
  await client.patchStatus(object, { loadBalancer: { ingress: [{ ip: address }] } })
}
