// SPDX-License-Identifier: Apache-2.0
/**
 * Controls a member of this project's memberlist implementation that runs in a child process on a test host, and
 * records its membership changes.
 */
import assert from 'node:assert/strict'
import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { openSync } from 'node:fs'
import { join } from 'node:path'
import { LAN_GOSSIP_CONFIG } from '../../../src/gossip/config.ts'
import type { MemberlistCounters, MemberView } from '../../../src/gossip/memberlist.ts'
import type { NetnsHost } from '../../framework/netns/netns-host.ts'
import { suspendProcess } from '../../framework/netns/network-namespace.ts'
import { pollUntil } from '../../framework/netns/poll.ts'
import type {
  GossipCommand,
  GossipCommandResult,
  GossipMemberOptions,
  GossipProcessMessage,
  GossipRequest,
} from './gossip-member-process.ts'
import { GOSSIP_PORT } from './serf-agent.ts'

export type MemberChange = Readonly<{ member: MemberView; atMs: number }>

const MEMBER_SCRIPT = join(import.meta.dirname, 'gossip-member-process.ts')
const POLL_MS = 20

export class GossipMemberProcess {
  readonly name: string
  readonly host: NetnsHost
  /** Membership changes that the member has reported, oldest first. */
  readonly changes: MemberChange[] = []
  readonly #child: ChildProcess
  readonly #pending = new Map<number, (answers: GossipCommandResult) => void>()
  #nextId = 0

  constructor(host: NetnsHost, directory: string) {
    this.name = host.name
    this.host = host
    const log = openSync(join(directory, `${host.name}.log`), 'a')
    const command = ['netns', 'exec', host.name, process.execPath, MEMBER_SCRIPT]
    // `ip netns exec` replaces itself with the command, so the child's PID is the member's.
    this.#child = spawn('ip', command, { stdio: ['ignore', log, log, 'ipc'], serialization: 'advanced' })
    this.#child.on('message', (message: GossipProcessMessage) => {
      if (message.type === 'change') this.changes.push({ member: message.member, atMs: performance.now() })
      else this.#pending.get(message.id)?.(message.answers)
    })
  }

  /** Starts a member that is named after the host and bound to its address. It has not joined any cluster yet. */
  static async start(
    host: NetnsHost,
    directory: string,
    plan: Partial<GossipMemberOptions> = {},
  ): Promise<GossipMemberProcess> {
    const member = new GossipMemberProcess(host, directory)
    const bind = { address: host.config.address, port: GOSSIP_PORT }
    const defaults = { name: host.name, bind, config: LAN_GOSSIP_CONFIG, key: null, label: '', meta: new Uint8Array(0) }
    await member.#sendCommand({ type: 'open', plan: { ...defaults, ...plan } })
    return member
  }

  /** Joins the members on the given hosts and returns how many responded. */
  async join(...hosts: readonly NetnsHost[]): Promise<number> {
    return await this.joinAddresses(...hosts.map(({ config }) => config.address))
  }

  /** Joins the members at the given IP addresses and returns how many responded. */
  async joinAddresses(...addresses: readonly string[]): Promise<number> {
    const peers = addresses.map((address) => ({ address, port: GOSSIP_PORT }))
    const { joined } = await this.#sendCommand({ type: 'join', peers })
    assert(joined !== undefined)
    return joined
  }

  async members(): Promise<readonly MemberView[]> {
    const { members } = await this.#sendCommand({ type: 'members' })
    assert(members)
    return members
  }

  async counters(): Promise<MemberlistCounters> {
    const { counters } = await this.#sendCommand({ type: 'counters' })
    assert(counters)
    return counters
  }

  async getMember(name: string): Promise<MemberView | undefined> {
    return (await this.members()).find((member) => member.name === name)
  }

  async setMeta(meta: Uint8Array): Promise<void> {
    await this.#sendCommand({ type: 'setMeta', meta })
  }

  /** Declares another member dead and broadcasts that. */
  async declareDead(name: string): Promise<void> {
    await this.#sendCommand({ type: 'declareDead', name })
  }

  async leave(): Promise<void> {
    await this.#sendCommand({ type: 'leave' })
  }

  /** Closes the member's sockets and leaves its process running. */
  async close(): Promise<void> {
    await this.#sendCommand({ type: 'close' })
  }

  /** Waits until the member sees another member in the given state, and returns that entry. */
  async waitForState(name: string, state: MemberView['state'], timeoutMs: number): Promise<MemberView> {
    let latest: MemberView | undefined
    const check = async (): Promise<MemberView | undefined> => {
      latest = await this.getMember(name)
      if (latest?.state === state) return latest
      await new Promise((resolve) => {
        setTimeout(resolve, POLL_MS)
      })
      return undefined
    }
    return await pollUntil(check, () => `${this.name} should see ${name} as ${state}, not ${latest?.state}`, timeoutMs)
  }

  /**
   * Waits until the metadata of a serf agent contains the tag. serf encodes its tags as the byte 0xff followed by a
   * map.
   */
  async waitForSerfTag(name: string, tag: string): Promise<void> {
    let latest = ''
    const check = async (): Promise<true | undefined> => {
      latest = Buffer.from((await this.getMember(name))?.meta ?? []).toString('latin1')
      return latest.startsWith('\xff') && latest.includes(tag) ? true : undefined
    }
    await pollUntil(check, () => `${this.name} should receive the tag ${tag}, not ${JSON.stringify(latest)}`)
  }

  signal(signal: NodeJS.Signals): void {
    this.#child.kill(signal)
  }

  /** Suspends the process and all of its threads. */
  async freeze(): Promise<void> {
    await suspendProcess(this.#child.pid ?? 0)
  }

  async kill(): Promise<void> {
    this.#child.kill('SIGKILL')
    if (this.#child.exitCode === null && this.#child.signalCode === null) await once(this.#child, 'exit')
  }

  #sendCommand(command: GossipCommand): Promise<GossipCommandResult> {
    const id = this.#nextId++
    const { promise, resolve, reject } = Promise.withResolvers<GossipCommandResult>()
    const onExit = (): void => reject(new Error(`${this.name} exited during the ${command.type} command`))
    this.#child.once('exit', onExit)
    this.#pending.set(id, (answers) => {
      this.#pending.delete(id)
      this.#child.off('exit', onExit)
      resolve(answers)
    })
    const request: GossipRequest = { ...command, id }
    this.#child.send(request)
    return promise
  }
}
