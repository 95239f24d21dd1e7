// SPDX-License-Identifier: Apache-2.0
/** A host on the test network, implemented as a named network namespace (`ip netns`). */
import { type ChildProcess, spawn } from 'node:child_process'
import { constants, setPriority } from 'node:os'
import { join } from 'node:path'
import type { AgentRequest, AgentResponse } from './host-agent.ts'
import { run } from './run-command.ts'

export type HostConfig = Readonly<{
  name: string
  /** IPv4 address of eth0, in the network's /24. */
  address: string
  mac: string
  /** Additional addresses on the loopback interface, such as the Pod addresses of a node. */
  loopbackAddresses: readonly string[]
  routes: readonly Readonly<{ to: string; via: string }>[]
  /** Values of sysctls, keyed by their path under /proc/sys/net/ipv4. */
  sysctls: Readonly<Record<string, number>>
}>

type Reply = AgentResponse & { id: number }
type WithoutId<T> = T extends unknown ? Omit<T, 'id'> : never

export class NetnsHost {
  readonly config: HostConfig
  #agent: ChildProcess | undefined
  #pending = new Map<number, (response: AgentResponse) => void>()
  #nextId = 0

  constructor(config: HostConfig) {
    this.config = config
  }

  get name(): string {
    return this.config.name
  }

  /**
   * Runs a command to completion in the host's namespace and returns its stdout. Throws an `OperationalError` on failure.
   */
  async run(command: readonly string[], input?: string): Promise<string> {
    return await run(['ip', 'netns', 'exec', this.name, ...command], input)
  }

  /**
   * Spawns a process in the host's namespace, with stdout and stderr sent to a pipe or file descriptor. It is killed
   * when the sandbox exits.
   */
  spawn(command: readonly string[], output: 'pipe' | number): ChildProcess {
    return spawn('ip', ['netns', 'exec', this.name, ...command], { stdio: ['ignore', output, output] })
  }

  /** Sends an HTTP GET request from this host over a new connection. By default, the kernel picks its source port. */
  async fetch(url: string, timeoutMs = 250, localPort = 0): Promise<AgentResponse> {
    return await this.#sendToAgent({ type: 'fetch', url, timeoutMs, localPort })
  }

  /**
   * Starts a download if it is not running, and resolves with the total byte count once `moreBytes` more have arrived.
   */
  async download(url: string, moreBytes: number): Promise<AgentResponse> {
    return await this.#sendToAgent({ type: 'download', url, moreBytes })
  }

  /** Makes the host's kernel send an ARP request for an on-link address. */
  async triggerNeighborLookup(ip: string): Promise<AgentResponse> {
    return await this.#sendToAgent({ type: 'resolveNeighbor', ip })
  }

  /** Resolves when the agent process has responded. It sends no packet. */
  async pingAgent(): Promise<void> {
    await this.#sendToAgent({ type: 'ping' })
  }

  /**
   * Schedules the agent before the sandbox's other processes, so that the agent's requests do not time out under their
   * load.
   */
  prioritizeAgent(): void {
    this.#agent ??= this.#startAgent()
    if (this.#agent.pid !== undefined) setPriority(this.#agent.pid, constants.priority.PRIORITY_HIGHEST)
  }

  /**
   * Stops the agent process that serves this host's network requests, which would otherwise keep the test process
   * alive.
   */
  stopAgent(): void {
    if (this.#agent?.connected === true) this.#agent.disconnect()
    this.#agent = undefined
  }

  #sendToAgent(request: WithoutId<AgentRequest>): Promise<AgentResponse> {
    const id = this.#nextId
    this.#nextId += 1
    const { promise, resolve } = Promise.withResolvers<AgentResponse>()
    this.#pending.set(id, resolve)

    this.#agent ??= this.#startAgent()
    this.#agent.send({ id, ...request })
    return promise
  }

  #startAgent(): ChildProcess {
    const command = ['netns', 'exec', this.name, process.execPath, join(import.meta.dirname, 'host-agent.ts')]
    const agent = spawn('ip', command, { stdio: ['ignore', 'inherit', 'inherit', 'ipc'] })

    agent.on('message', ({ id, ...response }: Reply) => {
      this.#pending.get(id)?.(response)
      this.#pending.delete(id)
    })
    return agent
  }
}
