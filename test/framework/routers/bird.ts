// SPDX-License-Identifier: Apache-2.0
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { NetnsHost } from '../netns/netns-host.ts'
import { formatBirdProtocolName, renderBirdConfig } from './bird-config.ts'
import { parseBirdLog, parseBirdRoutes, parseBirdSession } from './bird-output.ts'
import {
  NO_SESSION,
  type ReceivedRoute,
  type RouterConfig,
  type RouterLocation,
  type RouterSessionState,
  type TestRouter,
} from './router.ts'
import { RouterProcessGroup } from './router-processes.ts'

/** Runs BIRD 2 or 3 as a test router and queries it through its control socket. */
export class BirdRouter implements TestRouter {
  readonly kind = 'bird'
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
    await this.startWithConfigText(renderBirdConfig(config))
  }

  /** Starts BIRD with the given content of bird.conf. */
  async startWithConfigText(configuration: string): Promise<void> {
    writeFileSync(this.#file, configuration)
    this.#processes.start('bird', ['bird', '-f', '-c', this.#file, '-s', this.#socket])
    await this.#processes.waitUntilResponsive(() => this.runCommand('show status'))
  }

  /** Replaces bird.conf and reloads the running daemon. */
  async configure(configuration: string): Promise<void> {
    writeFileSync(this.#file, configuration)
    await this.runCommand('configure')
  }

  async stop(signal: NodeJS.Signals = 'SIGTERM'): Promise<void> {
    await this.#processes.stop(signal)
  }

  signal(signal: NodeJS.Signals): void {
    this.#processes.signal(signal)
  }

  async listRoutes(): Promise<readonly ReceivedRoute[]> {
    const neighbors = this.#config?.neighbors ?? []
    const peers = new Map(neighbors.map(({ address }, index) => [formatBirdProtocolName(index), address]))
    return parseBirdRoutes(await this.runCommand('show route all'), peers)
  }

  async getSession(address: string): Promise<RouterSessionState> {
    const { name, families } = this.#findProtocol(address)
    if (name === null) return NO_SESSION

    const { establishedCount, lines } = parseBirdLog(this.readLog(), name)
    const endOfRibCount = lines.filter((line) => line === 'Got END-OF-RIB').length
    // BIRD does not log the address family of an End-of-RIB marker.
    const endOfRib = endOfRibCount >= families.length ? families : []

    return parseBirdSession(await this.runCommand(`show protocols all ${name}`), { establishedCount, endOfRib })
  }

  async runCommand(text: string): Promise<string> {
    return await this.host.run(['birdc', '-s', this.#socket, ...text.split(' ')])
  }

  async refresh(address: string): Promise<void> {
    const { name } = this.#findProtocol(address)
    const isBird2 = (await this.runCommand('show status')).startsWith('BIRD 2.')
    await this.runCommand(isBird2 ? `reload in ${name}` : `reload bgp in ${name}`)
  }

  readLog(): string {
    return this.#processes.readLog('bird')
  }

  describe(): string {
    return this.#processes.describe()
  }

  get #file(): string {
    return join(this.#directory, 'bird.conf')
  }

  get #socket(): string {
    return join(this.#directory, 'bird.ctl')
  }

  #findProtocol(address: string): { name: string | null; families: RouterSessionState['endOfRib'] } {
    const neighbors = this.#config?.neighbors ?? []
    const index = neighbors.findIndex((neighbor) => neighbor.address === address)
    return { name: index < 0 ? null : formatBirdProtocolName(index), families: neighbors[index]?.families ?? [] }
  }
}
