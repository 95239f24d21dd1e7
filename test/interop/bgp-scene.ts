// SPDX-License-Identifier: Apache-2.0
/**
 * Shared fixture for the BGP interoperability tests: dual-stack hosts on one switch that run third-party routers or
 * speakers. Everything is created inside this process's sandbox and is destroyed with it.
 */
import assert from 'node:assert/strict'
import { chmodSync, existsSync, mkdirSync, renameSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { after } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { run, SEARCH_PATH } from '../../lab/command.ts'
import type { Host, HostPlan } from '../../lab/host.ts'
import { buildNetwork } from '../../lab/network.ts'
import { Program } from '../../lab/program.ts'
import { readText } from '../../lab/read-text.ts'
import { Bird } from '../../lab/routers/bird.ts'
import { Exabgp } from '../../lab/routers/exabgp.ts'
import { Frr } from '../../lab/routers/frr.ts'
import { Gobgp } from '../../lab/routers/gobgp.ts'
import { Openbgpd } from '../../lab/routers/openbgpd.ts'
import type { Kind, Place, Router } from '../../lab/routers/router.ts'
import { sandboxDirectory, settleIn } from '../../lab/sandbox.ts'
import { notObserved } from '../../lab/wait.ts'
import type { Manifest } from './bgp-objects.ts'

const LAUNCHER = join(import.meta.dirname, '../../bin/metallb')
const READY_MS = 60_000
const POLL_MS = 100
/** Routers keep their files in the sandbox's private /run, because some of them run as dedicated users. */
const ROUTERS = '/run/routers'
/** Debian package that provides each required binary. */
const TOOLS = { vtysh: 'frr', bird: 'bird2', gobgpd: 'gobgpd', gobgp: 'gobgpd', exabgp: 'exabgp', bgpctl: 'openbgpd' }

export type SpeakerPlan = Readonly<{
  flags?: readonly string[]
  /** Manifest directory to use instead of the fixture's default one. */
  manifests?: string
}>

/**
 * Polls `probe` until it returns a defined value, and returns that value. Polls are spaced because some of them spawn a
 * process. Throws `NotObserved` at the deadline.
 */
export async function eventually<T>(
  probe: () => Promise<T | undefined>,
  otherwise: () => string | Promise<string>,
  patienceMs = 30_000,
): Promise<T> {
  const deadlineMs = performance.now() + patienceMs
  for (;;) {
    const answer = await probe()
    if (answer !== undefined) return answer
    if (performance.now() >= deadlineMs) throw notObserved(await otherwise())
    await sleep(POLL_MS)
  }
}

export class BgpScene {
  readonly #directory: string
  readonly #hosts: ReadonlyMap<string, Host>
  readonly #running: (Router | Program)[] = []
  #speakers = 0

  constructor(directory: string, hosts: readonly Host[]) {
    this.#directory = directory
    this.#hosts = new Map(hosts.map((host) => [host.name, host]))
    mkdirSync(this.manifests())
    mkdirSync(ROUTERS)
  }

  /**
   * Creates hosts with the given names, numbered from `192.168.1.11` and `fd00::b`. Call it once per sandbox.
   * `registerCleanup` receives a function that kills all started processes.
   */
  static async build(names: readonly string[], atEnd: (end: () => Promise<void>) => void = after): Promise<BgpScene> {
    const directory = sandboxDirectory()
    assert(directory, 'this file must be run in a sandbox by its .test.ts file')
    for (const [tool, name] of Object.entries(TOOLS)) {
      const isInstalled = SEARCH_PATH.split(':').some((folder) => existsSync(join(folder, tool)))
      assert(isInstalled, `these tests need ${tool}: apt-get install ${name}`)
    }
    await settleIn()
    // FRR writes crash data to /var/tmp regardless of its other paths.
    await run(['mount', '-t', 'tmpfs', 'lab', '/var/tmp'])
    // The launcher may wait for this process, but the IPC channel must not keep this process alive.
    process.channel?.unref()
    const hosts = await buildNetwork(names.map((name, index) => hostPlan(name, 11 + index)))
    await Promise.all(hosts.map((host) => giveIpv6(host)))
    const scene = new BgpScene(directory, hosts)
    atEnd(() => scene.#end())
    return scene
  }

  host(name: string): Host {
    const host = this.#hosts.get(name)
    assert(host, `there is no host ${name}`)
    return host
  }

  ipv4(name: string): string {
    return this.host(name).plan.address
  }

  ipv6(name: string): string {
    return ipv6Of(this.host(name))
  }

  /**
   * Creates a router on the host without starting it. `extraDaemons` lists the FRR daemons to run in addition to bgpd.
   */
  router(kind: Kind, hostName: string, beside: readonly ('zebra' | 'bfdd')[] = []): Router {
    const directory = join(ROUTERS, hostName)
    mkdirSync(directory, { recursive: true })
    chmodSync(directory, 0o755)
    const router = routerOf(kind, { host: this.host(hostName), directory, name: `${kind}-${hostName}` }, beside)
    this.#running.push(router)
    return router
  }

  /** Returns the path of the manifest directory with the given name. */
  manifests(name = 'manifests'): string {
    return join(this.#directory, name)
  }

  /** Atomically replaces the manifest file `name` with a list of the given objects. */
  write(name: string, objects: readonly Manifest[], directory = this.manifests()): void {
    mkdirSync(directory, { recursive: true })
    const incoming = `${directory}.incoming`
    writeFileSync(incoming, JSON.stringify({ apiVersion: 'v1', kind: 'List', items: objects }))
    renameSync(incoming, join(directory, `${name}.json`))
  }

  remove(name: string, directory = this.manifests()): void {
    rmSync(join(directory, `${name}.json`))
  }

  /** Starts a speaker on the host and resolves when it is ready. Its run directory persists across restarts. */
  async speaker(hostName: string, { flags = [], manifests = this.manifests() }: SpeakerPlan = {}): Promise<Program> {
    const place = ['--node-name', hostName, '--run-dir', join(this.#directory, `run-${hostName}`)]
    const command = [LAUNCHER, 'speaker', '--manifests', manifests, '--log-level', 'debug', ...place, ...flags]
    const name = `speaker-${hostName}-${this.#speakers++}`
    const program = new Program({ name, command, host: this.host(hostName) }, this.#directory)
    this.#running.push(program)
    await program.said('"msg":"ready"', READY_MS)
    return program
  }

  /** Starts an arbitrary command on a host. Its output goes to a log file named after `name`. */
  start(hostName: string, name: string, command: readonly string[]): Program {
    const program = new Program({ name, command, host: this.host(hostName) }, this.#directory)
    this.#running.push(program)
    return program
  }

  /** Returns everything that a process has logged so far. */
  logOf(program: Program): string {
    return readText(join(this.#directory, `${program.name}.log`)) ?? ''
  }

  async #end(): Promise<void> {
    for (const host of this.#hosts.values()) host.dismiss()
    for (const one of this.#running) one.signal('SIGKILL')
    await Promise.all(this.#running.map((one) => ('stop' in one ? one.stop('SIGKILL') : one.ended())))
  }
}

function routerOf(kind: Kind, place: Place, beside: readonly ('zebra' | 'bfdd')[]): Router {
  switch (kind) {
    case 'frr':
      return new Frr(place, beside)
    case 'bird':
      return new Bird(place)
    case 'gobgp':
      return new Gobgp(place)
    case 'exabgp':
      return new Exabgp(place)
    case 'openbgpd':
      return new Openbgpd(place)
  }
}

function hostPlan(name: string, last: number): HostPlan {
  const mac = `02:00:00:00:00:${last.toString(16).padStart(2, '0')}`
  return { name, address: `192.168.1.${last}`, mac, ownAddresses: [], routes: [], settings: {} }
}

/** Gives the host its only global IPv6 address. SLAAC is disabled, because the test routers advertise the prefix. */
async function giveIpv6(host: Host): Promise<void> {
  await host.run(['sh', '-ec', 'echo 0 > /proc/sys/net/ipv6/conf/eth0/autoconf'])
  await host.run(['ip', 'address', 'add', `${ipv6Of(host)}/64`, 'dev', 'eth0', 'nodad'])
}

function ipv6Of({ plan }: Host): string {
  return `fd00::${Number(plan.address.split('.')[3]).toString(16)}`
}
