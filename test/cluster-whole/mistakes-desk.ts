// SPDX-License-Identifier: Apache-2.0
/** The desk of an administrator who makes mistakes: a whole cluster with a web server, and a shell. */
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
/** Between two looks of somebody who waits. */
const PAUSE_MS = 500
const PATIENCE_MS = 40_000

/** `text` has stdout and stderr in one line. `typedMs` is on the monotonic clock. */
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

  /** Resolves when all Pods are ready. There is no pool yet. */
  static async open(): Promise<Desk> {
    const directory = sandboxDirectory()
    assert(directory, 'this is run by mistakes.long.test.ts, in a sandbox')
    await settleIn()
    process.channel?.unref() // the launcher may wait for us, not we for it
    const cluster = await buildWholeCluster(directory, (line) => process.stdout.write(`${line}\n`))
    const scene = { ...cluster, visitor: new Visitor(cluster.client) }
    await install(scene)
    await applyFile(scene, 'web.yaml')
    await ready(scene, 'deployments', 'controller', 3)
    await ready(scene, 'daemonsets', 'speaker', 3)
    await ready(scene, 'deployments', 'web', 3)
    return new Desk(scene)
  }

  /** Runs a line of a shell in the checkout, whatever its exit status. */
  type(line: string, input = ''): Promise<Typed> {
    const typedMs = performance.now()
    return new Promise((resolve) => {
      const child = execFile('sh', ['-c', line], { cwd: ROOT, env: this.#env }, (_, out, err) => {
        resolve({ text: `${err} ${out}`.replaceAll(/\s+/g, ' '), status: child.exitCode, typedMs })
      })
      child.stdin?.on('error', () => {}).end(input)
    })
  }

  /** The same for a line that has to succeed. Returns what it prints. */
  async must(line: string): Promise<string> {
    const { text, status } = await this.type(line)
    assert.equal(status, 0, `${line}: ${text}`)
    return text
  }

  /** What `kubectl apply` says about these objects. */
  async apply(...items: readonly object[]): Promise<string> {
    return (await this.type('kubectl apply -f -', JSON.stringify({ apiVersion: 'v1', kind: 'List', items }))).text
  }

  /** Repeats a line until it prints this. Those who wait for the same line share its runs. */
  async until(line: string, expected: RegExp): Promise<Typed> {
    const endMs = performance.now() + PATIENCE_MS
    for (;;) {
      const look = this.#looks.get(line) ?? this.#look(line)
      const typed = await look
      if (expected.test(typed.text)) return typed
      assert.ok(performance.now() < endMs, `${line} does not print ${expected}, but: ${typed.text}`)
    }
  }

  #look(line: string): Promise<Typed> {
    const look = sleep(PAUSE_MS)
      .then(() => this.type(line))
      .finally(() => this.#looks.delete(line))
    this.#looks.set(line, look)
    return look
  }

  /** The addresses of these Services, once all have one. */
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

  /** Starts BIRD at 192.168.1.`number`, in AS 64501. It expects all nodes in the AS `remoteAs`. */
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
