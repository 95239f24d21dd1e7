// SPDX-License-Identifier: Apache-2.0
/** Test fixture for operator mistakes: an e2e cluster with a web server, and an administrator's shell. */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { appendFileSync, mkdirSync, rmSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { ensureHelmBinary } from '../../../tools/generate/render-chart.ts'
import type { ClusterNode } from '../../framework/cluster/cluster-node.ts'
import { buildE2eCluster, type E2eCluster } from '../../framework/cluster/e2e-cluster.ts'
import { applyDemoManifest, installMetallb, waitForReadyPods } from '../../framework/cluster/e2e-fixture.ts'
import { addHosts } from '../../framework/netns/bridge-network.ts'
import type { NetnsHost } from '../../framework/netns/netns-host.ts'
import { eventually } from '../../framework/netns/poll.ts'
import { getSandboxDirectory } from '../../framework/netns/sandbox.ts'
import { BirdRouter } from '../../framework/routers/bird.ts'
import { renderBirdConfig } from '../../framework/routers/bird-config.ts'
import { BIRD_ECMP_CONFIG, buildRouterHostPlan } from '../../framework/routers/router-hosts.ts'

const ROOT = join(import.meta.dirname, '../../..')
/** Holds one file per test case, with its commands and their complete output. */
const TRANSCRIPT_DIRECTORY = join(ROOT, 'build/test/mistakes')
/** Interval between two runs of a polled command. */
const POLL_INTERVAL_MS = 500
const TIMEOUT_MS = 40_000
const COMMAND_TIMEOUT_MS = 90_000

/**
 * Result of a shell command. `text` is stderr and stdout joined into one line, which makes patterns independent of line
 * wrapping. `startedMs` is on the monotonic clock.
 */
export type ShellResult = Readonly<{
  line: string
  text: string
  stdout: string
  stderr: string
  status: number | null
  startedMs: number
}>

/** State that the shells of all test cases share. */
type SharedState = Readonly<{
  env: NodeJS.ProcessEnv
  pendingPolls: Map<string, Promise<ShellResult>>
  routerHosts: Map<number, NetnsHost>
}>

/** Formats a command and its output as a terminal would show them. */
export function formatShellResult({ line, stdout, stderr, status }: ShellResult): string {
  return `$ ${line}\n${stderr}${stdout}[exit status ${status}]\n`
}

const formatList = (items: readonly object[]) => JSON.stringify({ apiVersion: 'v1', kind: 'List', items })

export class AdminShellFixture {
  readonly cluster: E2eCluster
  readonly #shared: SharedState
  readonly #transcriptFile: string
  readonly #appliedObjects: object[] = []
  readonly #routers: BirdRouter[] = []

  constructor(cluster: E2eCluster, shared: SharedState, title: string) {
    this.cluster = cluster
    this.#shared = shared
    this.#transcriptFile = join(TRANSCRIPT_DIRECTORY, `${title.replaceAll(/\W+/g, '-').toLowerCase()}.txt`)
  }

  /** Creates the cluster and resolves when all Pods are ready. No pool exists yet. */
  static async create(): Promise<AdminShellFixture> {
    const directory = getSandboxDirectory()
    assert(directory, 'this file must run in a sandbox')
    const cluster = await buildE2eCluster(directory, (line) => process.stdout.write(`${line}\n`))
    await installMetallb(cluster)
    await applyDemoManifest(cluster, 'web.yaml')
    await waitForReadyPods(cluster, 'deployments', 'controller', 1)
    await waitForReadyPods(cluster, 'daemonsets', 'speaker', 3)
    await waitForReadyPods(cluster, 'deployments', 'web', 3)
    mkdirSync(TRANSCRIPT_DIRECTORY, { recursive: true })
    const { kubectl, kubeconfig } = cluster.server
    const path = [dirname(kubectl), dirname(ensureHelmBinary()), join(ROOT, 'bin'), process.env['PATH']]
    const env = { ...process.env, PATH: path.join(':'), KUBECONFIG: kubeconfig }
    return new AdminShellFixture(cluster, { env, pendingPolls: new Map(), routerHosts: new Map() }, 'setup')
  }

  /** Returns a shell for one test case, which writes its own transcript and tracks its own objects and routers. */
  openShell(title: string): AdminShellFixture {
    const shell = new AdminShellFixture(this.cluster, this.#shared, title)
    rmSync(shell.#transcriptFile, { force: true })
    return shell
  }

  /** Appends text to the transcript. */
  record(text: string): void {
    appendFileSync(this.#transcriptFile, `# ${new Date().toISOString()}\n${text}\n`)
  }

  /** Runs a shell command in the checkout and resolves regardless of its exit status. */
  async run(line: string, input = ''): Promise<ShellResult> {
    const result = await this.#execute(line, input)
    this.record(`${formatShellResult(result)}${input && `[input] ${input}\n`}`)
    return result
  }

  #execute(line: string, input = ''): Promise<ShellResult> {
    const startedMs = performance.now()
    const options = { cwd: ROOT, env: this.#shared.env, timeout: COMMAND_TIMEOUT_MS }
    return new Promise((resolve) => {
      const child = execFile('sh', ['-c', line], options, (_, stdout, stderr) => {
        const text = `${stderr} ${stdout}`.replaceAll(/\s+/g, ' ')
        resolve({ line, text, stdout, stderr, status: child.exitCode, startedMs })
      })
      child.stdin?.on('error', () => {}).end(input)
    })
  }

  /** Runs a shell command, asserts that it succeeds, and returns its output. */
  async mustRun(line: string, input = ''): Promise<string> {
    const result = await this.run(line, input)
    assert.equal(result.status, 0, formatShellResult(result))
    return result.text
  }

  /** Runs `kubectl apply` on the objects and returns its output, also if an object is rejected. */
  async apply(...items: readonly object[]): Promise<string> {
    this.#appliedObjects.push(...items)
    return (await this.run('kubectl apply -f -', formatList(items))).text
  }

  /** Deletes the objects that this shell has applied, in reverse order, and stops its routers. */
  async cleanUp(): Promise<void> {
    const items = this.#appliedObjects.splice(0).toReversed()
    if (items.length > 0) await this.run('kubectl delete --ignore-not-found --wait=false -f -', formatList(items))
    for (const router of this.#routers.splice(0)) await router.stop()
  }

  /**
   * Runs a shell command at least once, and repeats it until `isExpected` accepts the result or the monotonic clock
   * passes `deadlineMs`. Returns the last result. Concurrent callers that poll the same command share its runs.
   */
  async poll(line: string, isExpected: (result: ShellResult) => boolean, deadlineMs: number): Promise<ShellResult> {
    const { pendingPolls } = this.#shared
    for (;;) {
      const pending = pendingPolls.get(line) ?? this.#execute(line).finally(() => pendingPolls.delete(line))
      pendingPolls.set(line, pending)
      const result = await pending
      if (isExpected(result) || performance.now() >= deadlineMs) {
        this.record(formatShellResult(result))
        return result
      }
      await sleep(POLL_INTERVAL_MS)
    }
  }

  /** Polls a shell command until its output matches. */
  async waitForOutput(line: string, expected: RegExp): Promise<ShellResult> {
    const result = await this.poll(line, ({ text }) => expected.test(text), performance.now() + TIMEOUT_MS)
    assert.ok(expected.test(result.text), `the output does not match ${expected}:\n${formatShellResult(result)}`)
    return result
  }

  /** Waits until a request from the client to the address succeeds or fails, as `expected` says. */
  async waitForClient(ip: string, expected: 'succeeds' | 'fails', port = 80): Promise<void> {
    const url = `http://${ip.includes(':') ? `[${ip}]` : ip}:${port}/`
    const timeoutMs = expected === 'succeeds' ? TIMEOUT_MS : 5000
    await eventually(async () => {
      const response = await this.cluster.client.fetch(url, 2000)
      const summary = `GET ${url} from the client: ${response.ok ? response.body : response.reason}`
      assert.equal(response.ok, expected === 'succeeds', `expected a request that ${expected}, but got: ${summary}`)
      this.record(summary)
    }, timeoutMs)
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

  /**
   * Starts BIRD at 192.168.1.`number` in AS 64501, where `number` is at most 9. It expects all nodes to be in the AS
   * `remoteAs`, and forwards traffic along the routes that it accepts.
   */
  async startRouter(
    number: number,
    remoteAs: number,
    { password, discardsRoutes = false }: Readonly<{ password?: string; discardsRoutes?: boolean }> = {},
  ): Promise<BirdRouter> {
    const address = `192.168.1.${number}`
    const host = this.#shared.routerHosts.get(number) ?? (await addHosts([buildRouterHostPlan(address, number - 1)]))[0]
    assert.ok(host)
    this.#shared.routerHosts.set(number, host)
    const directory = join(this.cluster.directory, host.name)
    mkdirSync(directory, { recursive: true })
    const router = new BirdRouter({ host, directory, name: host.name })
    this.#routers.push(router)
    const session = { localAddress: address, remoteAs, families: ['ipv4'], isPassive: true } as const
    const neighbors = this.cluster.nodes.map(({ host: { config } }) => {
      return { ...session, address: config.address, ...(password !== undefined && { password }) }
    })
    const config = renderBirdConfig({ asn: 64_501, routerId: address, neighbors, extra: BIRD_ECMP_CONFIG })
    await router.startWithConfigText(discardsRoutes ? config.replaceAll('import all', 'import none') : config)
    return router
  }
}
