// SPDX-License-Identifier: Apache-2.0
/**
 * Runs speakers for the guide tests, each with the environment that the DaemonSet in the API server would give its Pod.
 */
import assert from 'node:assert/strict'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { Manifest } from '../../../framework/apiserver/api-client.ts'
import { LAUNCHER, type MetallbProcess } from '../../../framework/apiserver/metallb-process.ts'
import { getNestedField } from '../../../framework/apiserver/nested-field.ts'
import { createScratchDirectory } from '../../../framework/apiserver/scratch-directory.ts'
import { runIp } from '../../../framework/netns/network-namespace.ts'
import { pollUntil } from '../../../framework/netns/poll.ts'
import type { GuideClusterFixture } from './guide-fixture.ts'

const DAEMON_SET = '/apis/apps/v1/namespaces/metallb-system/daemonsets/speaker'
/** Mount path of the memberlist key in the Pods. */
const KEY_PATH = '/etc/ml_secret_key'
const BFD_MESH_TIMEOUT_MS = 30_000

export type GuideSpeakerDeps = Readonly<{
  /** Returns the address of a node, which is also that of its speaker Pod. */
  getNodeAddress(node: string): string
  /** Returns `secretkey` of the memberlist Secret, base64-encoded as in the API server. */
  readSecretKey(): Promise<string>
}>

type RunningSpeaker = Readonly<{ program: MetallbProcess; runDirectory: string }>

export class GuideSpeakerRunner {
  readonly #cluster: GuideClusterFixture
  readonly #deps: GuideSpeakerDeps
  /** Speakers by node name. */
  readonly #running = new Map<string, RunningSpeaker>()
  #starts = 0

  constructor(cluster: GuideClusterFixture, deps: GuideSpeakerDeps) {
    this.#cluster = cluster
    this.#deps = deps
  }

  /**
   * Creates a node's speaker Pod with the status that a kubelet would report, and adds its address to this network
   * namespace.
   */
  async addPod(node: string): Promise<void> {
    const { client } = this.#cluster
    const podIP = this.#deps.getNodeAddress(node)
    runIp('address', 'add', `${podIP}/32`, 'dev', 'lo')
    const labels = { app: 'metallb', component: 'speaker' }
    const metadata = { name: `speaker-${node}`, namespace: 'metallb-system', labels }
    const spec = { nodeName: node, containers: [{ name: 'speaker', image: 'none' }] }
    const pod: Manifest = { apiVersion: 'v1', kind: 'Pod', metadata, spec }
    await client.create(pod)
    await client.patchStatus(pod, { phase: 'Running', podIP, podIPs: [{ ip: podIP }] })
  }

  /** Starts a node's speaker and resolves when it is ready. */
  async start(node: string): Promise<MetallbProcess> {
    // Use distinct ports, because all speakers and the controller share one network namespace.
    const offset = ++this.#starts
    const args = ['--log-level=info', `--port=${7472 + offset}`, `--health-probe-port=${17_472 + offset}`]
    const runDirectory = createScratchDirectory(`run-${node}`)
    const program = this.#cluster.start('speaker', { args, env: await this.#buildEnv(node), runDirectory })
    this.#running.set(node, { program, runDirectory })
    await program.waitForLog('ready')
    return program
  }

  /** Returns a node's speaker process, whether or not it is still running. */
  getSpeaker(node: string): MetallbProcess {
    return this.#getRunning(node).program
  }

  /** Returns the lines that `/speaker --memberlist-debug` prints for a node, without column padding. */
  async readMemberlistDebug(node: string): Promise<string[]> {
    const command = [LAUNCHER, 'speaker', '--memberlist-debug', '--run-dir', this.#getRunning(node).runDirectory]
    const { status, stdout, stderr } = await this.#cluster.run(command)
    assert.deepEqual([status, stderr], [0, ''])
    return stdout.split('\n').map((line) => line.trim().replaceAll(/ {2,}/g, ' '))
  }

  /** Waits until the BFD mesh session between two nodes' speakers is up on both sides. */
  async waitForBfdMesh(one: string, other: string): Promise<void> {
    const isUp = async (node: string, name: string) =>
      (await this.readMemberlistDebug(node)).some((line) => line.startsWith(`${name} `) && line.includes(' up '))
        ? true
        : undefined
    await pollUntil(
      () => isUp(one, other),
      () => `${one} has no BFD mesh session with ${other}`,
      BFD_MESH_TIMEOUT_MS,
    )
    await pollUntil(
      () => isUp(other, one),
      () => `${other} has no BFD mesh session with ${one}`,
      BFD_MESH_TIMEOUT_MS,
    )
  }

  #getRunning(node: string): RunningSpeaker {
    const running = this.#running.get(node)
    assert.ok(running, `no speaker was started on ${node}`)
    return running
  }

  async #buildEnv(node: string): Promise<Record<string, string>> {
    const daemonSet = await this.#cluster.client.get(DAEMON_SET)
    const env = getNestedField(daemonSet, 'spec', 'template', 'spec', 'containers', 0, 'env')
    assert.ok(Array.isArray(env))
    const variables = Object.fromEntries(env.map((variable) => this.#resolveEnvVar(variable, node)))
    assert.equal(variables['METALLB_ML_SECRET_KEY_PATH'], KEY_PATH)
    const mounted = createScratchDirectory('secret')
    writeFileSync(join(mounted, 'secretkey'), Buffer.from(await this.#deps.readSecretKey(), 'base64'))
    return { ...variables, METALLB_ML_SECRET_KEY_PATH: mounted }
  }

  #resolveEnvVar(variable: unknown, node: string): [name: string, value: string] {
    const address = this.#deps.getNodeAddress(node)
    const fields = new Map<unknown, string>([
      ['spec.nodeName', node],
      ['status.hostIP', address],
      ['status.podIP', address],
    ])
    const field = getNestedField(variable, 'valueFrom', 'fieldRef', 'fieldPath')
    const value = field === undefined ? getNestedField(variable, 'value') : fields.get(field)
    assert.ok(typeof value === 'string', JSON.stringify(variable))
    return [String(getNestedField(variable, 'name')), value]
  }
}
