// SPDX-License-Identifier: Apache-2.0
/**
 * Runs control-plane speakers with their nftables agents and stand-in API servers. Each test gets its own subnet and
 * hosts on the shared switch, so that tests can run concurrently. Nodes have the host numbers 11 and up, and the VIP
 * 10.
 */
import assert from 'node:assert/strict'
import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { TestContext } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import {
  CONTROL_PLANE_STATUS_PATH,
  type ControlPlaneProblemCode,
  type ControlPlaneStatus,
} from '../../../src/features/control-plane/status.ts'
import { CONTROL_PLANE_PORTS, type ControlPlanePhase } from '../../../src/model/node/control-plane.ts'
import { generateCertificates } from '../apiserver/credentials.ts'
import { AGENT_BINARY } from '../nftables/conn-forwarding-fixture.ts'
import { addHosts, buildNetwork } from './bridge-network.ts'
import { disableChecksumOffload } from './checksum-offload.ts'
import { buildControlPlaneCommands } from './control-plane-commands.ts'
import type { ServerMode } from './control-plane-server.ts'
import { LoggedProcess } from './logged-process.ts'
import type { NetnsHost } from './netns-host.ts'
import { pollUntil } from './poll.ts'
import { run } from './run-command.ts'
import { getSandboxDirectory } from './sandbox.ts'

export type Family = 'IPv4' | 'IPv6'
export type SpeakerOptions = Readonly<{
  key?: string | null
  address?: string
  flags?: readonly string[]
  /** Environment variables, each as NAME=VALUE. */
  env?: readonly string[]
  agentBinary?: string
}>

export const FAMILIES: readonly Family[] = ['IPv4', 'IPv6']
export const KEY = 'the key of the control-plane nodes'
export const TABLE = 'metallb_control_plane'
const DIRECTORY = getSandboxDirectory() ?? ''
const TIMEOUT_MS = 40_000
const VIP_NUMBER = 10
const CLIENT_NUMBER = 100

await Promise.all([buildNetwork([]), generateCertificates(DIRECTORY, ['127.0.0.1'])])
let subnets = 0

/** A node or a client. */
export class Host {
  readonly name: string
  readonly address: string
  readonly mac: string
  readonly #subnet: Subnet
  readonly #host: NetnsHost
  readonly #processes = new Map<string, LoggedProcess>()

  constructor(subnet: Subnet, host: NetnsHost, address: string) {
    this.#subnet = subnet
    this.#host = host
    this.name = host.name
    this.mac = host.config.mac
    this.address = address
  }

  /** The IPv4 address, which every host has. The test process reaches the host there. */
  get managementAddress(): string {
    return this.#host.config.address
  }

  /** Runs a shell script on this host, and returns its output. */
  async run(script: string, input?: string): Promise<string> {
    return await this.#host.run(['sh', '-ec', script], input)
  }

  resolveFile(name: string): string {
    return join(DIRECTORY, `${this.name}-${name}`)
  }

  start(program: string, command: readonly string[]): LoggedProcess {
    const started = new LoggedProcess({ name: `${this.name}-${program}`, command, host: this.#host }, DIRECTORY)
    this.#processes.set(program, started)
    return started
  }

  getProcess(program: string): LoggedProcess {
    return this.#processes.get(program) ?? assert.fail(`${program} was not started on ${this.name}`)
  }

  /** Stops the programs, by default all, and returns their exit codes. */
  async stop(signal: NodeJS.Signals, programs = [...this.#processes.keys()]): Promise<(number | null)[]> {
    for (const program of programs) this.getProcess(program).signal(signal)
    return await Promise.all(programs.map((program) => this.getProcess(program).waitForExit()))
  }

  async startServer(mode: ServerMode = 'healthy', ports = ['6443']): Promise<void> {
    const script = join(import.meta.dirname, 'control-plane-server.ts')
    const server = this.start('server', [process.execPath, script, DIRECTORY, this.name, mode, ...ports])
    await server.waitForLog(`listening on ${ports.at(-1)}`, TIMEOUT_MS)
  }

  writeKey(key: string): void {
    mkdirSync(this.resolveFile('key'), { recursive: true })
    writeFileSync(join(this.resolveFile('key'), 'secretkey'), key, { mode: 0o600 })
  }

  /** Starts those containers of the Pod that are not running. With the key null, no key file is written. */
  startPod(options: SpeakerOptions = {}): void {
    const { key = KEY, address = this.#subnet.vip, flags = [], env = [], agentBinary = AGENT_BINARY } = options
    if (key !== null) this.writeKey(key)
    const resolveFile = (name: string) => this.resolveFile(name)
    const { peers } = this.#subnet
    const commands = buildControlPlaneCommands({ node: this.name, address, peers, resolveFile, flags, agentBinary })
    for (const [program, command] of Object.entries(commands)) {
      if (this.#processes.get(program)?.hasExited !== false) this.start(program, ['env', ...env, ...command])
    }
  }

  async stopPod(signal: NodeJS.Signals = 'SIGTERM'): Promise<(number | null)[]> {
    return await this.stop(signal, ['speaker', 'nftables-agent'])
  }

  /** Returns null if the speaker does not answer. */
  async readStatus(): Promise<ControlPlaneStatus | null> {
    const url = `http://${this.managementAddress}:${CONTROL_PLANE_PORTS.metrics}${CONTROL_PLANE_STATUS_PATH}`
    try {
      return JSON.parse(await (await fetch(url, { signal: AbortSignal.timeout(2000) })).text())
    } catch {
      return null
    }
  }

  async waitForStatus(expectation: string, condition: (status: ControlPlaneStatus) => boolean): Promise<void> {
    await this.#subnet.waitFor(`${this.name} ${expectation}`, async () => {
      const status = await this.readStatus()
      return status !== null && condition(status)
    })
  }

  /** Waits until the node is in the phase and has exactly these problems. Returns their messages. */
  async waitForPhase(phase: ControlPlanePhase, ...codes: ControlPlaneProblemCode[]): Promise<string> {
    let messages = ''
    await this.waitForStatus(`is ${phase} with the problems [${codes.join()}]`, (status) => {
      messages = status.problems.map(({ message }) => message).join('\n')
      return status.phase === phase && status.problems.map(({ code }) => code).join() === codes.join()
    })
    return messages
  }

  /** Requests a port of the VIP. Returns the server's `NAME PORT CLIENT`, or curl's error. */
  async request(port = 6443, address = this.#subnet.vip): Promise<string> {
    return (await this.run(`curl -sSk --max-time 1 '${formatUrl(address, port)}' 2>&1 || true`)).trim()
  }

  async waitForAnswer(from: Host, port = 6443): Promise<void> {
    await this.#subnet.waitFor(`${this.name} reaches ${from.name} through port ${port} of the VIP`, async () =>
      (await this.request(port)).startsWith(`${from.name} `),
    )
  }

  /** Opens a long-lived request, whose process ends when the connection is reset. */
  async openStream(path: '/watch' | '/idle', address = this.#subnet.vip): Promise<LoggedProcess> {
    const stream = this.start(`curl-${this.#processes.size}`, ['curl', '-sSkN', `${formatUrl(address, 6443)}${path}`])
    await stream.waitForLog(' 6443 ', TIMEOUT_MS)
    return stream
  }

  async listTables(): Promise<string> {
    return await this.run('nft list tables')
  }

  /** Returns the MAC addresses that answer ARP or NDP for the VIP. */
  async listVipHolders(): Promise<string[]> {
    const { vip, family } = this.#subnet
    const probe = family === 'IPv4' ? `arping -c 1 -w 1 -I eth0 ${vip}` : `ndisc6 -m -r 1 -w 500 ${vip} eth0`
    const macs = (await this.run(`${probe} || true`)).toLowerCase().match(/\b02(?::[\da-f]{2}){5}/g)
    return [...new Set(macs)]
  }

  /** Checks that the speaker is still running, and that it has logged only JSON lines without a stack trace. */
  assertCleanLog(): void {
    const speaker = this.getProcess('speaker')
    assert.equal(speaker.hasExited, false, speaker.describe())
    assert.doesNotMatch(speaker.log, /^[^{\n]|\.ts:\d+/m)
  }

  async describe(): Promise<string> {
    if (!this.#processes.has('speaker')) return ''
    const logs = ['speaker', 'nftables-agent'].map((program) => this.getProcess(program).log.slice(-2500))
    return `${this.name}: ${JSON.stringify(await this.readStatus())}\n${logs.join('')}`
  }
}

export class Subnet {
  readonly family: Family
  readonly vip: string
  readonly peers: readonly string[]
  readonly #test: TestContext
  readonly #number = ++subnets
  readonly #hosts: Host[] = []

  /** `peerCount` is the number of nodes in --peers, whether or not they exist. */
  constructor(test: TestContext, family: Family = 'IPv4', peerCount = 2) {
    this.#test = test
    this.family = family
    this.vip = this.formatAddress(VIP_NUMBER)
    this.peers = Array.from({ length: peerCount }, (_, index) => this.formatAddress(VIP_NUMBER + 1 + index))
  }

  formatAddress(host: number, family = this.family): string {
    return family === 'IPv4' ? `192.168.${this.#number}.${host}` : `fd00:${this.#number}::${host}`
  }

  /** Returns the arguments of `ip address add` or `delete` for an address in this subnet. */
  formatAssignment(address: string): string {
    return this.family === 'IPv4' ? `${address}/24 dev eth0` : `${address}/64 dev eth0 nodad`
  }

  /** Adds the node with the given position in --peers, counted from 1, and starts its API server unless `mode` is null. */
  async addNode(position: number, mode: ServerMode | null = 'healthy'): Promise<Host> {
    const node = await this.#addHost(VIP_NUMBER + position)
    // On a real node, kube-proxy has enabled forwarding, conntrack and NAT.
    await node.run(`sysctl -qw net.ipv4.ip_forward=1 net.ipv6.conf.all.forwarding=1
      nft 'add table inet other; add chain inet other output { type nat hook output priority -100; }
        add chain inet other prerouting { type nat hook prerouting priority -100; }
        add rule inet other output tcp dport 1 redirect to :2'`)
    if (mode) await node.startServer(mode)
    return node
  }

  async addClient(index = 0): Promise<Host> {
    return await this.#addHost(CLIENT_NUMBER + index)
  }

  /** Waits until the nodes are Active members of one memberlist and agree on the owner, which it returns. */
  async waitForOwner(nodes: readonly Host[]): Promise<Host> {
    let owner: Host | undefined
    await this.waitFor('the nodes agree on the owner', async () => {
      const statuses = await Promise.all(nodes.map((node) => node.readStatus()))
      owner = nodes.find(({ name }) => statuses.every((status) => status?.owner === name))
      return !!owner && statuses.every((one) => one?.phase === 'Active' && one.members.length === nodes.length)
    })
    return owner ?? assert.fail()
  }

  async waitFor(expectation: string, condition: () => boolean | Promise<boolean>): Promise<void> {
    const describe = async () => (await Promise.all(this.#hosts.map((host) => host.describe()))).join('\n')
    await pollUntil(
      // The pause leaves the CPU to the speakers.
      async () => (await condition()) || (await sleep(150, undefined)),
      async () => `expected that ${expectation}:\n${await describe()}`,
      TIMEOUT_MS,
    )
  }

  async #addHost(number: number): Promise<Host> {
    const mac = `02:00:00:00:${Buffer.of(this.#number).toString('hex')}:${Buffer.of(number).toString('hex')}`
    const config = { name: `net${this.#number}-${number}`, address: this.formatAddress(number, 'IPv4'), mac }
    const sysctls = { '../ipv6/conf/eth0/accept_dad': 0 }
    const [created] = await addHosts([{ ...config, loopbackAddresses: [], routes: [], sysctls }])
    await disableChecksumOffload([config.name])
    const host = new Host(this, created ?? assert.fail(), this.formatAddress(number))
    this.#hosts.push(host)
    this.#test.after(() => host.stop('SIGKILL'))
    await run(['ip', 'address', 'replace', `${this.formatAddress(1, 'IPv4')}/24`, 'dev', 'switch'])
    if (this.family === 'IPv6') await host.run(`ip address add ${this.formatAssignment(host.address)}`)
    return host
  }
}

/** Starts two nodes and a client. `owner` has the VIP. */
export async function startPair(subnet: Subnet, options: SpeakerOptions = {}) {
  const [first, second, client] = await Promise.all([subnet.addNode(1), subnet.addNode(2), subnet.addClient()])
  // Two nodes have no majority, so they need a gateway as the witness of a failure.
  for (const node of [first, second]) await node.run(`ip route add default via ${subnet.formatAddress(1, 'IPv4')}`)
  for (const node of [first, second]) node.startPod(options)
  const owner = await subnet.waitForOwner([first, second])
  await client.waitForAnswer(owner)
  return { owner, other: owner === first ? second : first, client }
}

function formatUrl(address: string, port: number): string {
  return `https://${address.includes(':') ? `[${address}]` : address}:${port}`
}
