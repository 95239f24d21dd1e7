// SPDX-License-Identifier: Apache-2.0
/** Test fixture for operator mistakes: an e2e cluster with a web server, and an administrator's shell. */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { mkdirSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { addHosts } from '../../lab/network.ts'
import { Bird } from '../../lab/routers/bird.ts'
import { sandboxDirectory, settleIn } from '../../lab/sandbox.ts'
import type { ClusterNode } from '../../lab/whole-cluster/cluster-node.ts'
import { applyFile, install, ready, type Scene } from '../../lab/whole-cluster/scene.ts'
import { Visitor } from '../../lab/whole-cluster/visitor.ts'
import { buildWholeCluster } from '../../lab/whole-cluster/whole-cluster.ts'
import { helmProgram } from '../../tools/chart.ts'
import { routerHost } from './router-hosts.ts'

const ROOT = join(import.meta.dirname, '../..')
/** Interval between two runs of a polled command. */
const PAUSE_MS = 500
const PATIENCE_MS = 40_000

/**
 * Result of a shell command. `text` is stderr and stdout joined into one line. `startedMs` is on the monotonic clock.
 */
export type Typed = Readonly<{ text: string; status: number | null; typedMs: number }>

export class Desk {
  readonly scene: Scene
  readonly #env: NodeJS.ProcessEnv
  readonly #looks = new Map<string, Promise<Typed>>()

  constructor(scene: Scene) {
    const { kubectl, kubeconfig } = scene.server
    const path = [dirname(kubectl), dirname(helmProgram()), join(ROOT, 'bin'), process.env['PATH']]
    this.scene = scene
    this.#env = { ...process.env, PATH: path.join(':'), KUBECONFIG: kubeconfig }
  }

  /** Creates the cluster and resolves when all Pods are ready. No pool exists yet. */
  static async open(): Promise<Desk> {
    const directory = sandboxDirectory()
    assert(directory, 'this file must be run by mistakes.long.test.ts, in a sandbox')
    await settleIn()
    process.channel?.unref() // The IPC channel to the launcher must not keep this process alive.
    const cluster = await buildWholeCluster(directory, (line) => process.stdout.write(`${line}\n`))
    const scene = { ...cluster, visitor: new Visitor(cluster.client) }
    await install(scene)
    await applyFile(scene, 'web.yaml')
    await ready(scene, 'deployments', 'controller', 3)
    await ready(scene, 'daemonsets', 'speaker', 3)
    await ready(scene, 'deployments', 'web', 3)
    return new Desk(scene)
  }

  /** Runs a shell command in the checkout and resolves regardless of its exit status. */
  type(line: string, input = ''): Promise<Typed> {
    const typedMs = performance.now()
    return new Promise((resolve) => {
      const child = execFile('sh', ['-c', line], { cwd: ROOT, env: this.#env }, (_, out, err) => {
        resolve({ text: `${err} ${out}`.replaceAll(/\s+/g, ' '), status: child.exitCode, typedMs })
      })
      child.stdin?.on('error', () => {}).end(input)
    })
  }

  /** Runs a shell command, asserts that it succeeds, and returns its output. */
  async must(line: string): Promise<string> {
    const { text, status } = await this.type(line)
    assert.equal(status, 0, `${line}: ${text}`)
    return text
  }

  /** Runs `kubectl apply` on the objects and returns its output. */
  async apply(...items: readonly object[]): Promise<string> {
    return (await this.type('kubectl apply -f -', JSON.stringify({ apiVersion: 'v1', kind: 'List', items }))).text
  }

  /**
   * Polls a shell command until its output matches. Concurrent callers that wait for the same command share its runs.
   */
  async until(line: string, expected: RegExp): Promise<Typed> {
    const endMs = performance.now() + PATIENCE_MS
    for (;;) {
      const look = this.#looks.get(line) ?? this.#look(line)
      const typed = await look
      if (expected.test(typed.text)) return typed
      assert.ok(performance.now() < endMs, `the output of ${line} does not match ${expected}: ${typed.text}`)
    }
  }

  #look(line: string): Promise<Typed> {
    const look = sleep(PAUSE_MS)
      .then(() => this.type(line))
      .finally(() => this.#looks.delete(line))
    this.#looks.set(line, look)
    return look
  }

  /** Waits until all named Services have an address, and returns the addresses. */
  async addresses(...names: readonly string[]): Promise<readonly string[]> {
    const line = `kubectl get services -A -o jsonpath='{range .items[*]}{.metadata.name}={.status.loadBalancer.ingress[0].ip} {end}'`
    const { text } = await this.until(line, new RegExp(`^${names.map((name) => `(?=.* ${name}=\\d)`).join('')}`))
    return names.map((name) => new RegExp(` ${name}=(\\S+)`).exec(text)?.[1] ?? '')
  }

  node(name: string): ClusterNode {
    const node = this.scene.nodes.find((one) => one.name === name)
    assert.ok(node)
    return node
  }

  /** Starts BIRD at 192.168.1.`number` in AS 64501. It expects all nodes to be in the AS `remoteAs`. */
  async startRouter(number: number, remoteAs: number): Promise<Bird> {
    const address = `192.168.1.${number}`
    const [host] = await addHosts([routerHost(address, number - 1)])
    assert.ok(host)
    const directory = join(this.scene.directory, host.name)
    mkdirSync(directory)
    const router = new Bird({ host, directory, name: host.name })
    const neighbors = this.scene.nodes.map(({ host: { plan } }) => {
      return { address: plan.address, localAddress: address, remoteAs, families: ['ipv4'], isPassive: true } as const
    })
    await router.start({ asn: 64_501, routerId: address, neighbors })
    return router
  }
}
