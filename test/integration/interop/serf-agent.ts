// SPDX-License-Identifier: Apache-2.0
/**
 * Controls a serf agent on a test host. serf embeds hashicorp/memberlist and serves as the reference implementation.
 */
import assert from 'node:assert/strict'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { LoggedProcess } from '../../framework/netns/logged-process.ts'
import type { NetnsHost } from '../../framework/netns/netns-host.ts'
import { pollUntil } from '../../framework/netns/poll.ts'
import { readFileIfExists } from '../../framework/netns/read-file-if-exists.ts'

export type SerfAgentOptions = Readonly<{
  profile: 'local' | 'lan'
  key?: Uint8Array | undefined
  tags?: Readonly<Record<string, string>>
  isCompressing?: boolean
  /** Address to bind. Defaults to the host's IPv4 address. */
  address?: string
  /** Interval in seconds at which serf reconnects to failed members. Defaults to 30. */
  reconnectEveryS?: number
}>
/** Member status as serf reports it. `failed` corresponds to memberlist's dead state. */
export type SerfStatus = 'alive' | 'leaving' | 'left' | 'failed'
export type SerfMember = Readonly<{
  name: string
  addr: string
  status: SerfStatus
  tags: Readonly<Record<string, string>>
}>

export const GOSSIP_PORT = 7946
const POLL_MS = 50

export class SerfAgent {
  readonly name: string
  readonly host: NetnsHost
  readonly program: LoggedProcess
  readonly #log: string

  constructor(host: NetnsHost, directory: string, command: readonly string[]) {
    this.name = host.name
    this.host = host
    const name = `${host.name}-${process.hrtime.bigint()}`
    this.#log = join(directory, `${name}.log`)
    this.program = new LoggedProcess({ name, command, host }, directory)
  }

  /** Starts an agent that is named after the host and bound to its address. It has not joined any cluster yet. */
  static async start(host: NetnsHost, directory: string, plan: SerfAgentOptions): Promise<SerfAgent> {
    const { profile, key, tags = {}, isCompressing = true, reconnectEveryS = 30, address = host.config.address } = plan
    const file = join(directory, `${host.name}.json`)
    const secret = key && { encrypt_key: Buffer.from(key).toString('base64') }
    const settings = { tags, reconnect_interval: `${reconnectEveryS}s` }
    writeFileSync(file, JSON.stringify({ ...settings, ...secret }))
    const identityFlags = [
      `-node=${host.name}`,
      `-bind=${address.includes(':') ? `[${address}]` : address}:${GOSSIP_PORT}`,
    ]
    const flags = [`-profile=${profile}`, '-log-level=debug', `-disable-compression=${!isCompressing}`]
    const command = ['serf', 'agent', ...identityFlags, ...flags, `-config-file=${file}`]
    const agent = new SerfAgent(host, directory, command)
    await agent.program.waitForLog('agent: Serf agent starting')
    // The agent's RPC interface becomes available a moment later.
    await pollUntil(
      () => agent.members().catch(() => undefined),
      () => agent.program.describe(),
    )
    return agent
  }

  /** Runs `serf join` and returns whether it succeeded. */
  async join(other: NetnsHost): Promise<boolean> {
    return await this.#runSerf('join', `${other.config.address}:${GOSSIP_PORT}`).then(
      () => true,
      () => false,
    )
  }

  async members(): Promise<readonly SerfMember[]> {
    const { members }: { members: readonly SerfMember[] } = JSON.parse(await this.#runSerf('members', '-format=json'))
    return members
  }

  async getMember(name: string): Promise<SerfMember | undefined> {
    return (await this.members()).find((member) => member.name === name)
  }

  /** Sets a tag, which changes the agent's metadata and broadcasts it. */
  async setTag(name: string, value: string): Promise<void> {
    await this.#runSerf('tags', '-set', `${name}=${value}`)
  }

  /** Leaves the cluster gracefully, after which the agent exits. */
  async leave(): Promise<void> {
    await this.#runSerf('leave')
  }

  /** Waits until the agent reports the member with the given status, and returns that member. */
  async waitForState(name: string, status: SerfStatus, timeoutMs: number): Promise<SerfMember> {
    let latest: SerfMember | undefined
    const check = async (): Promise<SerfMember | undefined> => {
      latest = await this.getMember(name)
      if (latest?.status === status) return latest
      await new Promise((resolve) => {
        setTimeout(resolve, POLL_MS)
      })
      return undefined
    }
    const describeFailure = (): string =>
      `serf should see ${name} as ${status}, not ${latest?.status}. ${this.program.describe()}`
    return await pollUntil(check, describeFailure, timeoutMs)
  }

  /**
   * Waits until the agent has received a member's metadata. serf shows metadata that is not in its tag format as the
   * member's role.
   */
  async waitForRole(name: string, role: string): Promise<void> {
    let latest: string | undefined
    const check = async (): Promise<true | undefined> => {
      latest = (await this.getMember(name))?.tags['role']
      return latest === role ? true : undefined
    }
    await pollUntil(check, () => `serf should show that ${name} is ${role}, and it shows ${latest}`)
  }

  /** Waits until the agent's log contains the text. */
  async waitForLog(text: string, timeoutMs: number): Promise<void> {
    const check = (): true | undefined => (this.findLogLines(text).length > 0 ? true : undefined)
    await pollUntil(check, () => `serf should log ${text}. ${this.program.describe()}`, timeoutMs)
  }

  /** Returns the lines of the agent's log that contain the text. */
  findLogLines(text: string): readonly string[] {
    return (readFileIfExists(this.#log) ?? '').split('\n').filter((line) => line.includes(text))
  }

  async kill(): Promise<void> {
    this.program.signal('SIGKILL')
    await this.program.waitForExit()
  }

  #runSerf(...args: readonly string[]): Promise<string> {
    const [command = '', ...rest] = args
    assert(command !== '')
    return this.host.run(['serf', command, ...rest])
  }
}
