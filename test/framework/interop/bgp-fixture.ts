// SPDX-License-Identifier: Apache-2.0
/**
 * Shared fixture for the BGP interoperability tests: dual-stack hosts on one switch that run third-party routers or
 * speakers. Everything is created inside this process's sandbox and is destroyed with it.
 */
import assert from 'node:assert/strict'
import { chmodSync, existsSync, mkdirSync, renameSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { after } from 'node:test'
import { buildNetwork } from '../netns/bridge-network.ts'
import { LoggedProcess } from '../netns/logged-process.ts'
import type { HostConfig, NetnsHost } from '../netns/netns-host.ts'
import { readFileIfExists } from '../netns/read-file-if-exists.ts'
import { run, SEARCH_PATH } from '../netns/run-command.ts'
import { getSandboxDirectory, initSandbox } from '../netns/sandbox.ts'
import { BirdRouter } from '../routers/bird.ts'
import { ExabgpRouter } from '../routers/exabgp.ts'
import { type ExtraDaemon, FrrRouter } from '../routers/frr.ts'
import { GobgpRouter } from '../routers/gobgp.ts'
import { OpenbgpdRouter } from '../routers/openbgpd.ts'
import type { RouterKind, RouterLocation, TestRouter } from '../routers/router.ts'
import type { Manifest } from './bgp-manifest-builders.ts'

const LAUNCHER = join(import.meta.dirname, '../../../bin/metallb')
const READY_TIMEOUT_MS = 60_000
/** Routers keep their files in the sandbox's private /run, because some of them run as dedicated users. */
const ROUTER_DIRECTORY = '/run/routers'
/** A program that each router needs, and its Debian package. */
const ROUTER_PROGRAMS: Readonly<Record<RouterKind, Readonly<{ program: string; debianPackage: string }>>> = {
  frr: { program: 'vtysh', debianPackage: 'frr' },
  bird: { program: 'bird', debianPackage: 'bird2' },
  gobgp: { program: 'gobgpd', debianPackage: 'gobgpd' },
  exabgp: { program: 'exabgp', debianPackage: 'exabgp' },
  openbgpd: { program: 'bgpctl', debianPackage: 'openbgpd' },
}

export type SpeakerStartOptions = Readonly<{
  flags?: readonly string[]
  /** Manifest directory to use instead of the fixture's default one. */
  manifests?: string
  /** The program to start instead of the current sources, such as the released version. */
  launcher?: string
  /** A command that runs the speaker's command line. */
  wrapperCommand?: readonly string[]
}>

export class BgpFixture {
  readonly #directory: string
  readonly #hosts: ReadonlyMap<string, NetnsHost>
  readonly #running: (TestRouter | LoggedProcess)[] = []
  #speakerCount = 0

  constructor(directory: string, hosts: readonly NetnsHost[]) {
    this.#directory = directory
    this.#hosts = new Map(hosts.map((host) => [host.name, host]))
    mkdirSync(this.getManifestDirectory())
    mkdirSync(ROUTER_DIRECTORY)
  }

  /**
   * Creates hosts with the given names, numbered from `192.168.1.11` and `fd00::b`. Call it once per sandbox.
   * `registerCleanup` receives a function that kills all started processes.
   */
  static async build(
    names: readonly string[],
    registerCleanup: (end: () => Promise<void>) => void = after,
  ): Promise<BgpFixture> {
    const directory = getSandboxDirectory()
    assert(directory, 'this file must run in a sandbox')
    initSandbox()
    // FRR writes crash data to /var/tmp regardless of its other paths.
    await run(['mount', '-t', 'tmpfs', 'lab', '/var/tmp'])
    // The launcher may wait for this process, but the IPC channel must not keep this process alive.
    process.channel?.unref()
    const hosts = await buildNetwork(names.map((name, index) => buildHostPlan(name, 11 + index)))
    await Promise.all(hosts.map((host) => addIpv6Address(host)))
    const fixture = new BgpFixture(directory, hosts)
    registerCleanup(() => fixture.#stopAll())
    return fixture
  }

  host(name: string): NetnsHost {
    const host = this.#hosts.get(name)
    assert(host, `there is no host ${name}`)
    return host
  }

  ipv4(name: string): string {
    return this.host(name).config.address
  }

  ipv6(name: string): string {
    return deriveIpv6Address(this.host(name))
  }

  /**
   * Creates a router on the host without starting it. `extraDaemons` lists the FRR daemons to run in addition to bgpd.
   */
  createRouter(kind: RouterKind, hostName: string, extraDaemons: readonly ExtraDaemon[] = []): TestRouter {
    const { program, debianPackage } = ROUTER_PROGRAMS[kind]
    const isInstalled = SEARCH_PATH.split(':').some((folder) => existsSync(join(folder, program)))
    assert(isInstalled, `this test needs ${program}: apt-get install ${debianPackage}`)
    const directory = join(ROUTER_DIRECTORY, hostName)
    mkdirSync(directory, { recursive: true })
    chmodSync(directory, 0o755)
    const router = createRouterOfKind(
      kind,
      { host: this.host(hostName), directory, name: `${kind}-${hostName}` },
      extraDaemons,
    )
    this.#running.push(router)
    return router
  }

  /** Returns the path of the manifest directory with the given name. */
  getManifestDirectory(name = 'manifests'): string {
    return join(this.#directory, name)
  }

  /** Atomically replaces the manifest file `name` with a list of the given objects. */
  write(name: string, objects: readonly Manifest[], directory = this.getManifestDirectory()): void {
    mkdirSync(directory, { recursive: true })
    const incoming = `${directory}.incoming`
    writeFileSync(incoming, JSON.stringify({ apiVersion: 'v1', kind: 'List', items: objects }))
    renameSync(incoming, join(directory, `${name}.json`))
  }

  remove(name: string, directory = this.getManifestDirectory()): void {
    rmSync(join(directory, `${name}.json`))
  }

  /** Starts a speaker on the host and resolves when it is ready. Its run directory persists across restarts. */
  async startSpeaker(
    hostName: string,
    {
      flags = [],
      manifests = this.getManifestDirectory(),
      launcher = LAUNCHER,
      wrapperCommand = [],
    }: SpeakerStartOptions = {},
  ): Promise<LoggedProcess> {
    const nodeFlags = ['--node-name', hostName, '--run-dir', join(this.#directory, `run-${hostName}`)]
    const args = ['speaker', '--manifests', manifests, '--log-level', 'debug', ...nodeFlags, ...flags]
    const command = [...wrapperCommand, launcher, ...args]
    const name = `speaker-${hostName}-${this.#speakerCount++}`
    const child = new LoggedProcess({ name, command, host: this.host(hostName) }, this.#directory)
    this.#running.push(child)
    await child.waitForLog('"msg":"ready"', READY_TIMEOUT_MS)
    return child
  }

  /** Starts an arbitrary command on a host. Its output goes to a log file named after `name`. */
  start(hostName: string, name: string, command: readonly string[]): LoggedProcess {
    const child = new LoggedProcess({ name, command, host: this.host(hostName) }, this.#directory)
    this.#running.push(child)
    return child
  }

  /** Returns everything that a process has logged so far. */
  readLog(child: LoggedProcess): string {
    return readFileIfExists(join(this.#directory, `${child.name}.log`)) ?? ''
  }

  async #stopAll(): Promise<void> {
    for (const host of this.#hosts.values()) host.stopAgent()
    for (const entry of this.#running) entry.signal('SIGKILL')
    await Promise.all(this.#running.map((entry) => ('stop' in entry ? entry.stop('SIGKILL') : entry.waitForExit())))
  }
}

function createRouterOfKind(
  kind: RouterKind,
  options: RouterLocation,
  extraDaemons: readonly ExtraDaemon[],
): TestRouter {
  switch (kind) {
    case 'frr':
      return new FrrRouter(options, extraDaemons)
    case 'bird':
      return new BirdRouter(options)
    case 'gobgp':
      return new GobgpRouter(options)
    case 'exabgp':
      return new ExabgpRouter(options)
    case 'openbgpd':
      return new OpenbgpdRouter(options)
  }
}

function buildHostPlan(name: string, lastOctet: number): HostConfig {
  const mac = `02:00:00:00:00:${lastOctet.toString(16).padStart(2, '0')}`
  return { name, address: `192.168.1.${lastOctet}`, mac, loopbackAddresses: [], routes: [], sysctls: {} }
}

/** Gives the host its only global IPv6 address. SLAAC is disabled, because the test routers advertise the prefix. */
async function addIpv6Address(host: NetnsHost): Promise<void> {
  await host.run(['sh', '-ec', 'echo 0 > /proc/sys/net/ipv6/conf/eth0/autoconf'])
  await host.run(['ip', 'address', 'add', `${deriveIpv6Address(host)}/64`, 'dev', 'eth0', 'nodad'])
}

function deriveIpv6Address({ config }: NetnsHost): string {
  return `fd00::${Number(config.address.split('.')[3]).toString(16)}`
}
