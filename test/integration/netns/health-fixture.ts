// SPDX-License-Identifier: Apache-2.0
/**
 * Fixture for the health check tests: the demo's cluster with the Service of examples/basics-health and copies of it
 * that check other ports.
 */
import assert from 'node:assert/strict'
import { readFileSync, renameSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { rankL2Candidates } from '../../../src/plan/l2-election.ts'
import { mention } from '../../framework/mention.ts'
import { ArpProber } from '../../framework/netns/arp-prober.ts'
import { BASICS_EXAMPLE_DIR, buildDemoFixture, type DemoFixture } from '../../framework/netns/demo-fixture.ts'
import { LoggedProcess } from '../../framework/netns/logged-process.ts'
import { applyManifestFile } from '../../framework/netns/manifest-directory.ts'
import type { NetnsHost } from '../../framework/netns/netns-host.ts'
import { readFileIfExists } from '../../framework/netns/read-file-if-exists.ts'

const ROOT = join(import.meta.dirname, '../../..')
const EXAMPLE_SERVICE = join(ROOT, 'examples/basics-health/service.yaml')
const RESPONDER = join(import.meta.dirname, 'health-responder.ts')
const READY_TIMEOUT_MS = 20_000

type ExpectedCheckState = Readonly<{ port: number; state: 'passing' | 'failing'; timeoutMs: number }>

export class HealthCheckFixture {
  readonly cluster: DemoFixture
  readonly #responders = new Map<string, LoggedProcess>()

  /** Use `build` to create an instance. */
  constructor(cluster: DemoFixture) {
    this.cluster = cluster
  }

  /** Starts the controller and the speakers with a pool and no Service. */
  static async build(directory: string): Promise<HealthCheckFixture> {
    const cluster = await buildDemoFixture(directory, undefined)
    applyManifestFile(join(BASICS_EXAMPLE_DIR, 'pool.yaml'), cluster.manifests)
    return new HealthCheckFixture(cluster)
  }

  /** Applies the example's Service unchanged. */
  applyExampleService(): void {
    applyManifestFile(EXAMPLE_SERVICE, this.cluster.manifests)
  }

  /** Applies a copy of the example's Service with another name and health check port, and the same endpoints. */
  applyServiceCopy(name: string, port: number): void {
    const service = replaceOrFail(readFileSync(EXAMPLE_SERVICE, 'utf8'), 'whoami', name)
    const copy = replaceOrFail(service, '"8080"', `"${port}"`)
    const machines = readFileSync(join(BASICS_EXAMPLE_DIR, 'machines.yaml'), 'utf8')
    const slice = machines.split(/^---\n/m).find((document) => document.includes('kind: EndpointSlice'))
    assert(slice)
    const incoming = `${this.cluster.manifests}.another`
    writeFileSync(incoming, `${copy}---\n${replaceOrFail(slice, 'whoami', name)}`)
    renameSync(incoming, join(this.cluster.manifests, `${name}.yaml`))
  }

  /** Returns the nodes in their election order for the address. */
  rankNodes(ip: string): NetnsHost[] {
    const { nodes } = this.cluster
    const ranking = rankL2Candidates({ candidates: nodes.map(({ name }) => name), ads: [], ip })
    return ranking.flatMap((name) => nodes.find((node) => node.name === name) ?? [])
  }

  /** Applies one Service per port in the namespace, each with a health check on that port. */
  applyTenantServices(namespace: string, ports: readonly number[]): void {
    const services = ports.map((port) => {
      const annotations = { 'metallb.io/healthCheckNodePort': String(port) }
      const metadata = { namespace, name: `web-${port}`, annotations }
      const spec = { type: 'LoadBalancer', ports: [{ port: 80 }] }
      return JSON.stringify({ apiVersion: 'v1', kind: 'Service', metadata, spec })
    })
    const incoming = `${this.cluster.manifests}.tenant`
    writeFileSync(incoming, services.join('\n---\n'))
    renameSync(incoming, join(this.cluster.manifests, `${namespace}.yaml`))
  }

  /**
   * Starts a health check responder on the node's address, on `count` consecutive ports from `port`, and waits until it
   * listens. Optionally it accepts connections without ever responding.
   */
  async startResponder(node: NetnsHost, port: number, { count = 1, hang = false } = {}): Promise<void> {
    const name = `responder-${port}-${node.name}`
    const args = [String(port), String(count), ...(hang ? ['hang'] : [])]
    const command = [process.execPath, RESPONDER, node.config.address, ...args]
    const responder = new LoggedProcess({ name, host: node, command }, this.cluster.directory)
    this.#responders.set(name, responder)
    await responder.waitForLog('ready', READY_TIMEOUT_MS)
  }

  /** Kills the responder on the node and port, and waits until it has exited. */
  async stopResponder(node: NetnsHost, port: number): Promise<void> {
    const responder = this.#responders.get(`responder-${port}-${node.name}`)
    assert(responder)
    responder.signal('SIGKILL')
    await responder.waitForExit()
  }

  /** Waits until a node's speaker has logged that the health check on a port is in this state. */
  async waitForCheckState(node: NetnsHost, { port, state, timeoutMs }: ExpectedCheckState): Promise<void> {
    await this.getSpeaker(node).waitForLog(mention(`port ${port}`, state, 'healthCheck'), timeoutMs)
  }

  getSpeaker(node: NetnsHost): LoggedProcess {
    const speaker = this.cluster.speakers[this.cluster.nodes.indexOf(node)]
    assert(speaker)
    return speaker
  }

  /** Stops the node's speaker with SIGTERM, starts a new one, and waits until it is ready. */
  async restartSpeaker(node: NetnsHost): Promise<void> {
    this.getSpeaker(node).signal('SIGTERM')
    await this.getSpeaker(node).waitForExit()
    const { directory, manifests } = this.cluster
    const nodeFlags = ['--node-name', node.name, '--run-dir', join(directory, `run-${node.name}`)]
    const memberlistFlags = ['--ml-bindaddr', node.config.address]
    const command = [join(ROOT, 'bin/metallb'), 'speaker', '--manifests', manifests, ...nodeFlags, ...memberlistFlags]
    await new LoggedProcess({ name: `again-${node.name}`, host: node, command }, directory).waitForLog(
      '"msg":"ready"',
      READY_TIMEOUT_MS,
    )
  }

  /** Returns the log entries with the given event from the node's first speaker process. */
  findLogEvents(node: NetnsHost, event: string): Readonly<Record<string, unknown>>[] {
    const lines = (readFileIfExists(join(this.cluster.directory, `speaker-${node.name}.log`)) ?? '').split('\n')
    return lines.flatMap((line) => (line.includes(`"event":"${event}"`) ? [JSON.parse(line)] : []))
  }

  /** Starts a client that continuously sends ARP requests for the address. */
  async startArpProber(ip: string): Promise<ArpProber> {
    const prober = new ArpProber(this.cluster.client, [ip], 10_000)
    await prober.waitUntilReady()
    return prober
  }
}

function replaceOrFail(text: string, from: string, to: string): string {
  const result = text.replaceAll(from, to)
  assert.notEqual(result, text, `the text does not contain ${from}`)
  return result
}
