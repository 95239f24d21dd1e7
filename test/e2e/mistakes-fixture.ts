// SPDX-License-Identifier: Apache-2.0
/** Test fixture for operator mistakes: an e2e cluster with a web server, and an administrator's shell. */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { mkdirSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { ensureHelmBinary } from '../../tools/render-chart.ts'
import type { ClusterNode } from '../framework/cluster/cluster-node.ts'
import { buildE2eCluster } from '../framework/cluster/e2e-cluster.ts'
import {
  applyDemoManifest,
  type E2eFixture,
  installMetallb,
  waitForReadyPods,
} from '../framework/cluster/e2e-fixture.ts'
import { PollingHttpClient } from '../framework/cluster/polling-client.ts'
import { addHosts } from '../framework/netns/bridge-network.ts'
import { getSandboxDirectory, initSandbox } from '../framework/netns/sandbox.ts'
import { BirdRouter } from '../framework/routers/bird.ts'
import { buildRouterHostPlan } from './router-hosts.ts'

const ROOT = join(import.meta.dirname, '../..')
/** Interval between two runs of a polled command. */
const POLL_INTERVAL_MS = 500
const TIMEOUT_MS = 40_000

/**
 * Result of a shell command. `text` is stderr and stdout joined into one line. `startedMs` is on the monotonic clock.
 */
export type ShellResult = Readonly<{ text: string; status: number | null; startedMs: number }>

export class AdminShellFixture {
  readonly cluster: E2eFixture
  readonly #env: NodeJS.ProcessEnv
  readonly #pendingPolls = new Map<string, Promise<ShellResult>>()

  constructor(clusterFixture: E2eFixture) {
    const { kubectl, kubeconfig } = clusterFixture.server
    const path = [dirname(kubectl), dirname(ensureHelmBinary()), join(ROOT, 'bin'), process.env['PATH']]
    this.cluster = clusterFixture
    this.#env = { ...process.env, PATH: path.join(':'), KUBECONFIG: kubeconfig }
  }

  /** Creates the cluster and resolves when all Pods are ready. No pool exists yet. */
  static async create(): Promise<AdminShellFixture> {
    const directory = getSandboxDirectory()
    assert(directory, 'this file must be run by mistakes.long.test.ts, in a sandbox')
    await initSandbox()
    process.channel?.unref() // The IPC channel to the launcher must not keep this process alive.
    const cluster = await buildE2eCluster(directory, (line) => process.stdout.write(`${line}\n`))
    const clusterFixture = { ...cluster, traffic: new PollingHttpClient(cluster.client) }
    await installMetallb(clusterFixture)
    await applyDemoManifest(clusterFixture, 'web.yaml')
    await waitForReadyPods(clusterFixture, 'deployments', 'controller', 3)
    await waitForReadyPods(clusterFixture, 'daemonsets', 'speaker', 3)
    await waitForReadyPods(clusterFixture, 'deployments', 'web', 3)
    return new AdminShellFixture(clusterFixture)
  }

  /** Runs a shell command in the checkout and resolves regardless of its exit status. */
  run(line: string, input = ''): Promise<ShellResult> {
    const startedMs = performance.now()
    return new Promise((resolve) => {
      const child = execFile('sh', ['-c', line], { cwd: ROOT, env: this.#env }, (_, out, err) => {
        resolve({ text: `${err} ${out}`.replaceAll(/\s+/g, ' '), status: child.exitCode, startedMs })
      })
      child.stdin?.on('error', () => {}).end(input)
    })
  }

  /** Runs a shell command, asserts that it succeeds, and returns its output. */
  async mustRun(line: string): Promise<string> {
    const { text, status } = await this.run(line)
    assert.equal(status, 0, `${line}: ${text}`)
    return text
  }

  /** Runs `kubectl apply` on the objects and returns its output. */
  async apply(...items: readonly object[]): Promise<string> {
    return (await this.run('kubectl apply -f -', JSON.stringify({ apiVersion: 'v1', kind: 'List', items }))).text
  }

  /**
   * Polls a shell command until its output matches. Concurrent callers that wait for the same command share its runs.
   */
  async waitForOutput(line: string, expected: RegExp): Promise<ShellResult> {
    const endMs = performance.now() + TIMEOUT_MS
    for (;;) {
      const poll = this.#pendingPolls.get(line) ?? this.#poll(line)
      const result = await poll
      if (expected.test(result.text)) return result
      assert.ok(performance.now() < endMs, `the output of ${line} does not match ${expected}: ${result.text}`)
    }
  }

  #poll(line: string): Promise<ShellResult> {
    const poll = sleep(POLL_INTERVAL_MS)
      .then(() => this.run(line))
      .finally(() => this.#pendingPolls.delete(line))
    this.#pendingPolls.set(line, poll)
    return poll
  }

  /** Waits until all named Services have an address, and returns the addresses. */
  async waitForAddresses(...names: readonly string[]): Promise<readonly string[]> {
    const line = `kubectl get services -A -o jsonpath='{range .items[*]}{.metadata.name}={.status.loadBalancer.ingress[0].ip} {end}'`
    const { text } = await this.waitForOutput(
      line,
      new RegExp(`^${names.map((name) => `(?=.* ${name}=\\d)`).join('')}`),
    )
    return names.map((name) => new RegExp(` ${name}=(\\S+)`).exec(text)?.[1] ?? '')
  }

  getNode(name: string): ClusterNode {
    const getNode = this.cluster.nodes.find((item) => item.name === name)
    assert.ok(getNode)
    return getNode
  }

  /** Starts BIRD at 192.168.1.`number` in AS 64501. It expects all nodes to be in the AS `remoteAs`. */
  async startRouter(number: number, remoteAs: number): Promise<BirdRouter> {
    const address = `192.168.1.${number}`
    const [host] = await addHosts([buildRouterHostPlan(address, number - 1)])
    assert.ok(host)
    const directory = join(this.cluster.directory, host.name)
    mkdirSync(directory)
    const router = new BirdRouter({ host, directory, name: host.name })
    const neighbors = this.cluster.nodes.map(({ host: { config } }) => {
      return { address: config.address, localAddress: address, remoteAs, families: ['ipv4'], isPassive: true } as const
    })
    await router.start({ asn: 64_501, routerId: address, neighbors })
    return router
  }
}
