// SPDX-License-Identifier: Apache-2.0
import { writeFileSync } from 'node:fs'
import { appendFile } from 'node:fs/promises'
import { join } from 'node:path'
import type { NetnsHost } from '../netns/netns-host.ts'
import { readFileIfExists } from '../netns/read-file-if-exists.ts'
import { run } from '../netns/run-command.ts'
import { renderExabgpConfig } from './exabgp-config.ts'
import { replayExabgpEvents } from './exabgp-output.ts'
import {
  NO_SESSION,
  type ReceivedRoute,
  type RouterConfig,
  type RouterLocation,
  type RouterSessionState,
  type TestRouter,
} from './router.ts'
import { RouterProcessGroup } from './router-processes.ts'

/** ExaBGP reads these settings from its environment. */
const EXABGP_ENV = {
  'exabgp.daemon.user': 'root',
  'exabgp.daemon.drop': 'false',
  'exabgp.api.cli': 'false',
  'exabgp.api.ack': 'false',
  'exabgp.log.destination': 'stdout',
}

/** Runs ExaBGP as a test router. It writes received messages to a file and reads commands from a FIFO. */
export class ExabgpRouter implements TestRouter {
  readonly kind = 'exabgp'
  readonly name: string
  readonly host: NetnsHost
  readonly #directory: string
  readonly #processes: RouterProcessGroup
  #starts = 0

  constructor(location: RouterLocation) {
    this.name = location.name
    this.host = location.host
    this.#directory = location.directory
    this.#processes = new RouterProcessGroup(location)
  }

  async start(routerConfig: RouterConfig): Promise<void> {
    this.#starts++
    writeFileSync(this.#eventFile, '')
    await run(['mkfifo', this.#commandFifo])

    const script = join(this.#directory, 'api.sh')
    const config = join(this.#directory, 'exabgp.conf')
    // Duplicate stdin, because the shell redirects a background job's stdin to /dev/null.
    writeFileSync(script, `exec 3<&0\ncat >>${this.#eventFile} <&3 &\nexec cat <>${this.#commandFifo}\n`)
    writeFileSync(config, renderExabgpConfig(routerConfig, script))

    const settings = Object.entries(EXABGP_ENV).map(([name, value]) => `${name}=${value}`)
    const daemon = this.#processes.start('exabgp', ['env', ...settings, 'exabgp', config])
    await daemon.waitForLog('loaded new configuration successfully', 20_000)
  }

  async stop(signal: NodeJS.Signals = 'SIGTERM'): Promise<void> {
    await this.#processes.stop(signal)
  }

  signal(signal: NodeJS.Signals): void {
    this.#processes.signal(signal)
  }

  async listRoutes(): Promise<readonly ReceivedRoute[]> {
    return replayExabgpEvents(readFileIfExists(this.#eventFile) ?? '').routes
  }

  async getSession(address: string): Promise<RouterSessionState> {
    return replayExabgpEvents(readFileIfExists(this.#eventFile) ?? '').sessions.get(address) ?? NO_SESSION
  }

  /** Sends an ExaBGP API command. There is no response; the effect appears in the log. */
  async runCommand(text: string): Promise<string> {
    await appendFile(this.#commandFifo, `${text}\n`)
    return ''
  }

  async refresh(address: string): Promise<void> {
    await this.runCommand(`neighbor ${address} announce route-refresh ipv4 unicast`)
  }

  /** Returns ExaBGP's log followed by its JSON events. */
  readLog(): string {
    return this.#processes.readLog('exabgp') + (readFileIfExists(this.#eventFile) ?? '')
  }

  describe(): string {
    return this.#processes.describe()
  }

  get #eventFile(): string {
    return join(this.#directory, `events-${this.#starts}.json`)
  }

  get #commandFifo(): string {
    return join(this.#directory, `commands-${this.#starts}`)
  }
}
