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
import type { Host } from '../../lab/host.ts'
import { until } from '../../lab/wait.ts'
import { LAN } from '../../src/gossip/config.ts'
import type { GossipCounters, MemberView } from '../../src/gossip/session.ts'
import { freeze } from '../lab/wire-namespace.ts'
import type { Answers, MemberPlan, Order, Question, Told } from './gossip-child.ts'
import { RING_PORT } from './serf-agent.ts'

export type Change = Readonly<{ member: MemberView; atMs: number }>

const CHILD = join(import.meta.dirname, 'gossip-child.ts')
const POLL_MS = 20

export class OurMember {
  readonly name: string
  readonly host: Host
  /** Membership changes that the member has reported, oldest first. */
  readonly changes: Change[] = []
  readonly #child: ChildProcess
  readonly #waiting = new Map<number, (answers: Answers) => void>()
  #nextId = 0

  constructor(host: Host, directory: string) {
    this.name = host.name
    this.host = host
    const log = openSync(join(directory, `${host.name}.log`), 'a')
    const command = ['netns', 'exec', host.name, process.execPath, CHILD]
    // `ip netns exec` replaces itself with the command, so the child's PID is the member's.
    this.#child = spawn('ip', command, { stdio: ['ignore', log, log, 'ipc'], serialization: 'advanced' })
    this.#child.on('message', (told: Told) => {
      if (told.type === 'change') this.changes.push({ member: told.member, atMs: performance.now() })
      else this.#waiting.get(told.id)?.(told.answers)
    })
  }

  /** Starts a member that is named after the host and bound to its address. It has not joined any cluster yet. */
  static async start(host: Host, directory: string, plan: Partial<MemberPlan> = {}): Promise<OurMember> {
    const member = new OurMember(host, directory)
    const bind = { address: host.plan.address, port: RING_PORT }
    const defaults = { name: host.name, bind, config: LAN, key: null, label: '', meta: new Uint8Array(0) }
    await member.#ask({ type: 'open', plan: { ...defaults, ...plan } })
    return member
  }

  /** Joins the members on the given hosts and returns how many responded. */
  async join(...hosts: readonly Host[]): Promise<number> {
    return await this.joinAt(...hosts.map(({ plan }) => plan.address))
  }

  /** Joins the members at the given IP addresses and returns how many responded. */
  async joinAt(...addresses: readonly string[]): Promise<number> {
    const peers = addresses.map((address) => ({ address, port: RING_PORT }))
    const { joined } = await this.#ask({ type: 'join', peers })
    assert(joined !== undefined)
    return joined
  }

  async members(): Promise<readonly MemberView[]> {
    const { members } = await this.#ask({ type: 'members' })
    assert(members)
    return members
  }

  async counters(): Promise<GossipCounters> {
    const { counters } = await this.#ask({ type: 'counters' })
    assert(counters)
    return counters
  }

  async member(name: string): Promise<MemberView | undefined> {
    return (await this.members()).find((member) => member.name === name)
  }

  async setMeta(meta: Uint8Array): Promise<void> {
    await this.#ask({ type: 'setMeta', meta })
  }

  /** Declares another member dead and broadcasts that. */
  async declareDead(name: string): Promise<void> {
    await this.#ask({ type: 'declareDead', name })
  }

  async leave(): Promise<void> {
    await this.#ask({ type: 'leave' })
  }

  /** Closes the member's sockets and leaves its process running. */
  async close(): Promise<void> {
    await this.#ask({ type: 'close' })
  }

  /** Waits until the member sees another member in the given state, and returns that entry. */
  async sees(name: string, state: MemberView['state'], patienceMs: number): Promise<MemberView> {
    let latest: MemberView | undefined
    const isSo = async (): Promise<MemberView | undefined> => {
      latest = await this.member(name)
      if (latest?.state === state) return latest
      await new Promise((resolve) => {
        setTimeout(resolve, POLL_MS)
      })
      return undefined
    }
    return await until(isSo, () => `${this.name} should see ${name} as ${state}, not ${latest?.state}`, patienceMs)
  }

  /**
   * Waits until the metadata of a serf agent contains the tag. serf encodes its tags as the byte 0xff followed by a
   * map.
   */
  async hearsTag(name: string, tag: string): Promise<void> {
    let latest = ''
    const isSo = async (): Promise<true | undefined> => {
      latest = Buffer.from((await this.member(name))?.meta ?? []).toString('latin1')
      return latest.startsWith('\xff') && latest.includes(tag) ? true : undefined
    }
    await until(isSo, () => `${this.name} should receive the tag ${tag}, not ${JSON.stringify(latest)}`)
  }

  signal(signal: NodeJS.Signals): void {
    this.#child.kill(signal)
  }

  /** Suspends the process and all of its threads. */
  async freeze(): Promise<void> {
    await freeze(this.#child.pid ?? 0)
  }

  async kill(): Promise<void> {
    this.#child.kill('SIGKILL')
    if (this.#child.exitCode === null && this.#child.signalCode === null) await once(this.#child, 'exit')
  }

  #ask(order: Order): Promise<Answers> {
    const id = this.#nextId++
    const { promise, resolve, reject } = Promise.withResolvers<Answers>()
    const ended = (): void => reject(new Error(`${this.name} exited during the ${order.type} command`))
    this.#child.once('exit', ended)
    this.#waiting.set(id, (answers) => {
      this.#waiting.delete(id)
      this.#child.off('exit', ended)
      resolve(answers)
    })
    const question: Question = { ...order, id }
    this.#child.send(question)
    return promise
  }
}
