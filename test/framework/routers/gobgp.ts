// SPDX-License-Identifier: Apache-2.0
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { NetnsHost } from '../netns/netns-host.ts'
import { renderGobgpConfig } from './gobgp-config.ts'
import { parseGobgpRoutes, parseGobgpSession } from './gobgp-output.ts'
import {
  NO_SESSION,
  type ReceivedRoute,
  type RouterConfig,
  type RouterLocation,
  type RouterSessionState,
  type TestRouter,
} from './router.ts'
import { RouterProcessGroup } from './router-processes.ts'

/** Runs GoBGP as a test router. Its API uses a fixed loopback port, so each host can run only one instance. */
export class GobgpRouter implements TestRouter {
  readonly kind = 'gobgp'
  readonly name: string
  readonly host: NetnsHost
  readonly #directory: string
  readonly #processes: RouterProcessGroup
  #config: RouterConfig | null = null

  constructor(location: RouterLocation) {
    this.name = location.name
    this.host = location.host
    this.#directory = location.directory
    this.#processes = new RouterProcessGroup(location)
  }

  async start(config: RouterConfig): Promise<void> {
    this.#config = config
    const file = join(this.#directory, 'gobgpd.yaml')
    writeFileSync(file, renderGobgpConfig(config))

    const flags = ['-f', file, '-t', 'yaml', '-l', 'debug', '-p', '--pprof-disable', '--api-hosts', '127.0.0.1:50051']
    this.#processes.start('gobgpd', ['gobgpd', ...flags])
    await this.#processes.waitUntilResponsive(() => this.runCommand('global'))
  }

  async stop(signal: NodeJS.Signals = 'SIGTERM'): Promise<void> {
    await this.#processes.stop(signal)
  }

  signal(signal: NodeJS.Signals): void {
    this.#processes.signal(signal)
  }

  async listRoutes(): Promise<readonly ReceivedRoute[]> {
    const queries = (this.#config?.neighbors ?? []).flatMap(({ address, families }) =>
      families.map(async (family) => {
        // The command fails if there is neither a session nor stale routes from one.
        const text = await this.runCommand(`neighbor ${address} adj-in -a ${family} -j`).catch(() => '')
        return parseGobgpRoutes(text, address)
      }),
    )
    return (await Promise.all(queries)).flat()
  }

  async getSession(address: string): Promise<RouterSessionState> {
    const isConfigured = this.#config?.neighbors.some((neighbor) => neighbor.address === address) ?? false
    if (!isConfigured) return NO_SESSION

    return parseGobgpSession(await this.runCommand(`neighbor ${address} -j`))
  }

  async runCommand(text: string): Promise<string> {
    return await this.host.run(['gobgp', ...text.split(' ')])
  }

  async refresh(address: string): Promise<void> {
    await this.runCommand(`neighbor ${address} softresetin`)
  }

  readLog(): string {
    return this.#processes.readLog('gobgpd')
  }

  describe(): string {
    return this.#processes.describe()
  }
}
