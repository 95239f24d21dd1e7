// SPDX-License-Identifier: Apache-2.0
/**
 * Fixture for the health check tests: the demo's cluster with the Service of examples/basics-health and copies of it
 * that check other ports.
 */
import assert from 'node:assert/strict'
import { readFileSync, renameSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { Host } from '../../lab/host.ts'
import { apply } from '../../lab/manifests.ts'
import { Program } from '../../lab/program.ts'
import { readText } from '../../lab/read-text.ts'
import { BASICS, buildStage, type Stage } from '../../lab/stage.ts'
import { rankingOf } from '../../src/plan/election.ts'
import { Prober } from './failover-prober.ts'

const ROOT = join(import.meta.dirname, '../..')
const HEALTH = join(ROOT, 'examples/basics-health/service.yaml')
const RESPONDER = join(import.meta.dirname, 'health-responder.ts')
const READY_MS = 20_000

export class HealthScene {
  readonly stage: Stage
  readonly #programs = new Map<string, Program>()

  /** Use `build` to create an instance. */
  constructor(stage: Stage) {
    this.stage = stage
  }

  /** Starts the controller and the speakers with a pool and no Service. */
  static async build(directory: string): Promise<HealthScene> {
    const stage = await buildStage(directory, undefined)
    apply(join(BASICS, 'pool.yaml'), stage.manifests)
    return new HealthScene(stage)
  }

  /** Applies the example's Service unchanged. */
  serveExample(): void {
    apply(HEALTH, this.stage.manifests)
  }

  /** Applies a copy of the example's Service with another name and health check port, and the same endpoints. */
  serveAnother(name: string, port: number): void {
    const service = changed(readFileSync(HEALTH, 'utf8'), 'nginx-service', name)
    const own = changed(changed(service, '"8080"', `"${port}"`), /^ +nodePort: .*\n/gm, '')
    const machines = readFileSync(join(BASICS, 'machines.yaml'), 'utf8')
    const slice = machines.split(/^---\n/m).find((document) => document.includes('kind: EndpointSlice'))
    assert(slice)
    const incoming = `${this.stage.manifests}.another`
    writeFileSync(incoming, `${own}---\n${changed(slice, 'nginx-service', name)}`)
    renameSync(incoming, join(this.stage.manifests, `${name}.yaml`))
  }

  /** Returns the nodes in their election order for the address. */
  orderFor(ip: string): Host[] {
    const { nodes } = this.stage
    const ranking = rankingOf({ candidates: nodes.map(({ name }) => name), ads: [], ip })
    return ranking.flatMap((name) => nodes.find((node) => node.name === name) ?? [])
  }

  /** Applies one Service per port in the namespace, each with a health check on that port. */
  serveTenant(namespace: string, ports: readonly number[]): void {
    const services = ports.map((port) => {
      const annotations = { 'metallb.io/healthCheckNodePort': String(port) }
      const metadata = { namespace, name: `web-${port}`, annotations }
      const spec = { type: 'LoadBalancer', ports: [{ port: 80 }] }
      return JSON.stringify({ apiVersion: 'v1', kind: 'Service', metadata, spec })
    })
    const incoming = `${this.stage.manifests}.tenant`
    writeFileSync(incoming, services.join('\n---\n'))
    renameSync(incoming, join(this.stage.manifests, `${namespace}.yaml`))
  }

  /**
   * Starts a health check responder on the node's address, on `count` consecutive ports from `port`, and waits until it
   * listens. Optionally it accepts connections without ever responding.
   */
  async answer(node: Host, port: number, { count = 1, mute = false } = {}): Promise<void> {
    const name = `responder-${port}-${node.name}`
    const how = [String(port), String(count), ...(mute ? ['mute'] : [])]
    const command = [process.execPath, RESPONDER, node.plan.address, ...how]
    const responder = new Program({ name, host: node, command }, this.stage.directory)
    this.#programs.set(name, responder)
    await responder.said('ready', READY_MS)
  }

  /** Kills the responder on the node and port, and waits until it has exited. */
  async hush(node: Host, port: number): Promise<void> {
    const responder = this.#programs.get(`responder-${port}-${node.name}`)
    assert(responder)
    responder.signal('SIGKILL')
    await responder.ended()
  }

  speaker(node: Host): Program {
    const speaker = this.stage.speakers[this.stage.nodes.indexOf(node)]
    assert(speaker)
    return speaker
  }

  /** Stops the node's speaker with SIGTERM, starts a new one, and waits until it is ready. */
  async restart(node: Host): Promise<void> {
    this.speaker(node).signal('SIGTERM')
    await this.speaker(node).ended()
    const { directory, manifests } = this.stage
    const place = ['--node-name', node.name, '--run-dir', join(directory, `run-${node.name}`)]
    const ring = ['--ml-bindaddr', node.plan.address]
    const command = [join(ROOT, 'bin/metallb'), 'speaker', '--manifests', manifests, ...place, ...ring]
    await new Program({ name: `again-${node.name}`, host: node, command }, directory).said('"msg":"ready"', READY_MS)
  }

  /** Returns the log entries with the given event from the node's first speaker process. */
  logged(node: Host, event: string): Readonly<Record<string, unknown>>[] {
    const lines = (readText(join(this.stage.directory, `speaker-${node.name}.log`)) ?? '').split('\n')
    return lines.flatMap((line) => (line.includes(`"event":"${event}"`) ? [JSON.parse(line)] : []))
  }

  /** Starts a client that continuously sends ARP requests for the address. */
  async watch(ip: string): Promise<Prober> {
    const prober = new Prober(this.stage.client, [ip], 10_000)
    await prober.ready()
    return prober
  }
}

function changed(text: string, from: string | RegExp, to: string): string {
  const result = text.replaceAll(from, to)
  assert.notEqual(result, text, `the text does not contain ${String(from)}`)
  return result
}
