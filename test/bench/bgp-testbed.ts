// SPDX-License-Identifier: Apache-2.0
/**
 * Testbed with one receiving router (BIRD) and three senders on separate hosts: the speaker under test, gobgpd and a
 * second BIRD.
 */
import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { buildNetwork } from '../framework/netns/bridge-network.ts'
import type { NetnsHost } from '../framework/netns/netns-host.ts'
import { pollUntil } from '../framework/netns/poll.ts'
import { ADDRESSES, type BgpSenderName, HOST_CONFIGS, startGobgp, startRouters, TIMEOUT_MS } from './bgp-routers.ts'
import type { BgpSenderCommand, BgpSenderResponse } from './bgp-sender.ts'
import type { BirdControlClient } from './bird-control-client.ts'

/** BIRD serves control requests between its other tasks, so occasional polling does not slow it down. */
const POLL_INTERVAL_MS = 2

/** State and counters of a BGP session, as reported by BIRD. */
export type BirdSessionState = Readonly<{
  isUp: boolean
  /** Time of the last state change in milliseconds since the Unix epoch. */
  sinceMs: number
  imported: number
  /** Numbers of prefixes announced and withdrawn in this session, including redundant ones. */
  updates: number
  withdraws: number
}>

export class BgpTestbed {
  readonly #hosts: ReadonlyMap<string, NetnsHost>
  readonly #control: BirdControlClient
  readonly #speaker: ChildProcess
  #nextRequestId = 0

  /** Use `build` instead of calling the constructor. */
  constructor(hosts: ReadonlyMap<string, NetnsHost>, control: BirdControlClient, speaker: ChildProcess) {
    this.#hosts = hosts
    this.#control = control
    this.#speaker = speaker
  }

  /** Creates the testbed in the sandbox in which this process runs. */
  static async build(directory: string): Promise<BgpTestbed> {
    const hosts = new Map((await buildNetwork(HOST_CONFIGS)).map((host) => [host.name, host]))
    const getHost = (name: string): NetnsHost => hosts.get(name) ?? throwMissingHost(name)
    const control = await startRouters(getHost, directory)
    await startGobgp(getHost('gobgp'), directory)
    return new BgpTestbed(hosts, control, await startSpeaker())
  }

  /**
   * Sends a command to the speaker under test. Resolves on completion with a response that has the command's start
   * time.
   */
  async sendCommand(command: BgpSenderCommand): Promise<BgpSenderResponse> {
    const id = this.#nextRequestId++
    const { promise, resolve } = Promise.withResolvers<BgpSenderResponse>()
    const onMessage = (response: BgpSenderResponse): void => {
      if (response.id !== id) return
      this.#speaker.off('message', onMessage)
      resolve(response)
    }
    this.#speaker.on('message', onMessage)
    this.#speaker.send({ id, command })
    return await promise
  }

  /** Enables a session on the router. `disable` closes it and waits until all its routes are removed. */
  async enable(session: string): Promise<void> {
    await this.#control.runCommand(`enable s_${session}`)
  }

  async disable(session: string): Promise<void> {
    await this.#control.runCommand(`disable s_${session}`)
    const isEmpty = async (): Promise<true | undefined> => {
      const output = await this.#control.runCommand(`show route table t_${session} count`)
      return / for 0 networks /.test(output) || undefined
    }
    await pollUntil(isEmpty, () => `routes of ${session} were not removed`, TIMEOUT_MS)
  }

  /** Returns the router's current state of a session. */
  async readSession(session: string): Promise<BirdSessionState> {
    return parseSessionState(await this.#control.runCommand(`show protocols all s_${session}`))
  }

  /** Polls the session until `condition` holds and returns its state. Throws on timeout. */
  async waitForSession(
    session: string,
    condition: (state: BirdSessionState) => boolean,
    description: string,
  ): Promise<BirdSessionState> {
    const deadlineMs = Date.now() + TIMEOUT_MS
    for (;;) {
      const state = await this.readSession(session)
      if (condition(state)) return state
      await sleep(POLL_INTERVAL_MS)
      if (Date.now() > deadlineMs)
        throw new Error(`${session}: waited for ${description}, and saw ${JSON.stringify(state)}`)
    }
  }

  /**
   * Returns the bytes that the router has received on its TCP connection with the sender. Throws if there is no such
   * connection.
   */
  async receivedBytes(sender: BgpSenderName): Promise<number> {
    const host = this.#hosts.get('router') ?? throwMissingHost('router')
    const text = await host.run(['ss', '-tinO', 'state', 'established', 'dst', ADDRESSES[sender]])
    const found = [...text.matchAll(/bytes_received:(\d+)/g)].map(([, bytes]) => Number(bytes))
    const maxBytes = Math.max(0, ...found)
    if (maxBytes === 0) throw new Error(`the router has received nothing from ${sender}: ${JSON.stringify(text)}`)
    return maxBytes
  }

  close(): void {
    this.#control.close()
    this.#speaker.disconnect()
  }
}

function throwMissingHost(name: string): never {
  throw new Error(`there is no host ${name}`)
}

async function startSpeaker(): Promise<ChildProcess> {
  const command = ['netns', 'exec', 'ours', process.execPath, join(import.meta.dirname, 'bgp-sender.ts')]
  const child = spawn('ip', command, { stdio: ['ignore', 'inherit', 'inherit', 'ipc'] })
  await once(child, 'message')
  return child
}

function parseSessionState(output: string): BirdSessionState {
  const [, since = ''] = / (\d{4}-\d\d-\d\d \d\d:\d\d:\d\d\.\d{3}) /.exec(output) ?? []
  const [, imported = '0'] = /Routes: +(\d+) imported/.exec(output) ?? []
  const [, updates = '0'] = /Import updates: +(\d+)/.exec(output) ?? []
  const [, withdraws = '0'] = /Import withdraws: +(\d+)/.exec(output) ?? []
  return {
    isUp: /BGP state: +Established/.test(output),
    sinceMs: Date.parse(`${since.replace(' ', 'T')}Z`),
    imported: Number(imported),
    updates: Number(updates),
    withdraws: Number(withdraws),
  }
}
