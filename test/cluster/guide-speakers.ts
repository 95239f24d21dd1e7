// SPDX-License-Identifier: Apache-2.0
/**
 * Runs speakers for the guide tests, each with the environment that the DaemonSet in the API server would give its Pod.
 */
import assert from 'node:assert/strict'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { Manifest } from '../../lab/cluster/api-client.ts'
import { fieldAt } from '../../lab/cluster/field.ts'
import { type ClusterProgram, LAUNCHER } from '../../lab/cluster/program.ts'
import { scratchDirectory } from '../../lab/cluster/scratch.ts'
import { until } from '../../lab/wait.ts'
import { ip } from '../lab/wire-namespace.ts'
import type { GuideWorld } from './guide-world.ts'

const DAEMON_SET = '/apis/apps/v1/namespaces/metallb-system/daemonsets/speaker'
/** Mount path of the memberlist key in the Pods. */
const KEY_PATH = '/etc/ml_secret_key'
const WATCHING_MS = 30_000

export type Surroundings = Readonly<{
  /** Returns the address of a node, which is also that of its speaker Pod. */
  addressOf(node: string): string
  /** Returns `secretkey` of the memberlist Secret, base64-encoded as in the API server. */
  secret(): Promise<string>
}>

type Running = Readonly<{ program: ClusterProgram; runDirectory: string }>

export class GuideSpeakers {
  readonly #world: GuideWorld
  readonly #surroundings: Surroundings
  /** Speakers by node name. */
  readonly #running = new Map<string, Running>()
  #starts = 0

  constructor(world: GuideWorld, surroundings: Surroundings) {
    this.#world = world
    this.#surroundings = surroundings
  }

  /**
   * Creates a node's speaker Pod with the status that a kubelet would report, and adds its address to this network
   * namespace.
   */
  async addPod(node: string): Promise<void> {
    const { client } = this.#world
    const podIP = this.#surroundings.addressOf(node)
    ip('address', 'add', `${podIP}/32`, 'dev', 'lo')
    const labels = { app: 'metallb', component: 'speaker' }
    const metadata = { name: `speaker-${node}`, namespace: 'metallb-system', labels }
    const spec = { nodeName: node, containers: [{ name: 'speaker', image: 'none' }] }
    const pod: Manifest = { apiVersion: 'v1', kind: 'Pod', metadata, spec }
    await client.create(pod)
    await client.patchStatus(pod, { phase: 'Running', podIP, podIPs: [{ ip: podIP }] })
  }

  /** Starts a node's speaker and resolves when it is ready. */
  async start(node: string): Promise<ClusterProgram> {
    // Use distinct ports, because all speakers and the controller share one network namespace.
    const offset = ++this.#starts
    const args = ['--log-level=info', `--port=${7472 + offset}`, `--health-probe-port=${17_472 + offset}`]
    const runDirectory = scratchDirectory(`run-${node}`)
    const program = this.#world.start('speaker', { args, env: await this.#variables(node), runDirectory })
    this.#running.set(node, { program, runDirectory })
    await program.said('ready')
    return program
  }

  /** Returns a node's speaker process, whether or not it is still running. */
  on(node: string): ClusterProgram {
    return this.#started(node).program
  }

  /** Returns the lines that `/speaker --memberlist-debug` prints for a node, without column padding. */
  async tables(node: string): Promise<string[]> {
    const asking = [LAUNCHER, 'speaker', '--memberlist-debug', '--run-dir', this.#started(node).runDirectory]
    const { status, stdout, stderr } = await this.#world.run(asking)
    assert.deepEqual([status, stderr], [0, ''])
    return stdout.split('\n').map((line) => line.trim().replaceAll(/ {2,}/g, ' '))
  }

  /** Waits until the BFD mesh session between two nodes' speakers is up on both sides. */
  async watching(one: string, other: string): Promise<void> {
    const isUp = async (node: string, name: string) =>
      (await this.tables(node)).some((line) => line.startsWith(`${name} `) && line.includes(' up ')) ? true : undefined
    await until(
      () => isUp(one, other),
      () => `${one} has no BFD mesh session with ${other}`,
      WATCHING_MS,
    )
    await until(
      () => isUp(other, one),
      () => `${other} has no BFD mesh session with ${one}`,
      WATCHING_MS,
    )
  }

  #started(node: string): Running {
    const running = this.#running.get(node)
    assert.ok(running, `no speaker was started on ${node}`)
    return running
  }

  async #variables(node: string): Promise<Record<string, string>> {
    const daemonSet = await this.#world.client.get(DAEMON_SET)
    const env = fieldAt(daemonSet, 'spec', 'template', 'spec', 'containers', 0, 'env')
    assert.ok(Array.isArray(env))
    const variables = Object.fromEntries(env.map((variable) => this.#variable(variable, node)))
    assert.equal(variables['METALLB_ML_SECRET_KEY_PATH'], KEY_PATH)
    const mounted = scratchDirectory('secret')
    writeFileSync(join(mounted, 'secretkey'), Buffer.from(await this.#surroundings.secret(), 'base64'))
    return { ...variables, METALLB_ML_SECRET_KEY_PATH: mounted }
  }

  #variable(variable: unknown, node: string): [name: string, value: string] {
    const address = this.#surroundings.addressOf(node)
    const fields = new Map<unknown, string>([
      ['spec.nodeName', node],
      ['status.hostIP', address],
      ['status.podIP', address],
    ])
    const field = fieldAt(variable, 'valueFrom', 'fieldRef', 'fieldPath')
    const value = field === undefined ? fieldAt(variable, 'value') : fields.get(field)
    assert.ok(typeof value === 'string', JSON.stringify(variable))
    return [String(fieldAt(variable, 'name')), value]
  }
}
