// SPDX-License-Identifier: Apache-2.0
/** Controls client-process.ts on a host. */
import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { join } from 'node:path'
import type { ClientCommands } from './client-process.ts'
import { formatAddresses, type Subnet } from './network.ts'

const COMMAND_TIMEOUT_MS = 180_000

export class FlowClient {
  readonly host: string
  /** The host's IPv4 and IPv6 address. */
  readonly addresses: readonly [string, string]
  readonly #process: ChildProcess

  constructor(host: string, subnet: Subnet) {
    this.host = host
    this.addresses = formatAddresses(subnet, 2)
    // On a busy machine, the load must not starve the speakers.
    const command = ['netns', 'exec', host, 'nice', process.execPath, join(import.meta.dirname, 'client-process.ts')]
    this.#process = spawn('ip', command, { stdio: ['ignore', 'inherit', 'inherit', 'ipc'] })
  }

  /** Runs a command and returns its result. Calls must not overlap. */
  async call<Name extends keyof ClientCommands>(
    name: Name,
    ...args: Parameters<ClientCommands[Name]>
  ): Promise<Awaited<ReturnType<ClientCommands[Name]>>> {
    this.#process.send({ name, args })
    const [{ result }] = await once(this.#process, 'message', { signal: AbortSignal.timeout(COMMAND_TIMEOUT_MS) })
    return result
  }
}
