// SPDX-License-Identifier: Apache-2.0
/**
 * Runs BIND as a corporate DNS server that accepts dynamic updates (RFC 2136), and the ExternalDNS instances that send
 * them.
 */
import { execFile } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { Resolver } from 'node:dns/promises'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { ManagedChildProcess } from '../apiserver/child-process.ts'
import { createScratchDirectory } from '../apiserver/scratch-directory.ts'
import { pollUntil } from '../netns/poll.ts'
import { SEARCH_PATH } from '../netns/run-command.ts'

const BUILD = join(import.meta.dirname, '../../../tools/third-party/build-external-dns')
const ZONE = 'example.com'
const KEY = 'external-dns'
/** BIND listens only on addresses that are assigned to an interface. */
const ADDRESS = '127.0.0.1'
const PORT = 15_353
const TIMEOUT_MS = 30_000
const POLL_MS = 100

const run = promisify(execFile)

/** Builds ExternalDNS and returns the directory that contains the binary and the DNSEndpoint CRD. */
export async function buildExternalDns(): Promise<string> {
  return (await run(BUILD, { maxBuffer: 1 << 24 })).stdout.trim()
}

export class BindServer {
  readonly #secret = randomBytes(32).toString('base64')
  readonly #resolver = new Resolver({ timeout: 1000, tries: 3 })
  readonly #server: ManagedChildProcess
  /** One entry for each time that a monitored hostname resolved to no address. */
  readonly gaps: string[] = []
  /** The arguments with which `dig` queries this server. */
  readonly digArguments: readonly string[] = ['-p', String(PORT), `@${ADDRESS}`]
  #isMonitoring = false

  /** Starts BIND with an empty zone. */
  constructor() {
    this.#resolver.setServers([`${ADDRESS}:${PORT}`])
    const directory = createScratchDirectory('bind')
    const zone = `@ 60 IN SOA ns hostmaster 1 3600 600 86400 1\n@ 60 IN NS ns\nns 60 IN A ${ADDRESS}\n`
    writeFileSync(join(directory, 'zone'), zone)
    const configuration = `options {
  directory "${directory}"; pid-file none; session-keyfile none; recursion no; dnssec-validation no;
  listen-on port ${PORT} { ${ADDRESS}; }; listen-on-v6 { none; };
};
controls { };
key "${KEY}" { algorithm hmac-sha256; secret "${this.#secret}"; };
zone "${ZONE}" {
  type primary; file "zone"; allow-transfer { key "${KEY}"; }; update-policy { grant "${KEY}" zonesub ANY; };
};
`
    const file = join(directory, 'named.conf')
    writeFileSync(file, configuration)
    this.#server = new ManagedChildProcess('named', ['named', '-g', '-n', '1', '-c', file], join(directory, 'log'))
  }

  /** Starts an ExternalDNS that updates this server from the cluster of the kubeconfig. `port` is its metrics port. */
  startExternalDns(binary: string, { kubeconfig, port, flags }: ExternalDnsOptions): ManagedChildProcess {
    const common = {
      kubeconfig,
      'metrics-address': `${ADDRESS}:${port}`,
      interval: '1s',
      'min-event-sync-interval': '1s',
      provider: 'rfc2136',
      'rfc2136-host': ADDRESS,
      'rfc2136-port': PORT,
      'rfc2136-zone': ZONE,
      'rfc2136-tsig-keyname': KEY,
      'rfc2136-tsig-secret': this.#secret,
      'rfc2136-tsig-secret-alg': 'hmac-sha256',
    }
    const all = [...Object.entries(common).map(([name, value]) => `--${name}=${value}`), '--rfc2136-axfr', ...flags]
    return new ManagedChildProcess(
      'external-dns',
      [binary, ...all],
      join(createScratchDirectory('external-dns'), 'log'),
    )
  }

  /** Returns the addresses that `dig` prints for a hostname, sorted and separated by spaces. */
  async dig(name: string, type = 'A'): Promise<string> {
    const digArgs = ['+short', '+tries=3', ...this.digArguments, name, type]
    const { stdout } = await run('dig', digArgs, { env: { PATH: SEARCH_PATH } })
    return stdout.trim().split('\n').toSorted().join(' ')
  }

  /** Waits until the hostname resolves to exactly these addresses. */
  async waitForAddresses(name: string, expected: string): Promise<void> {
    let last = ''
    const probe = async () => {
      last = (await this.#resolve(name)).join(' ')
      return last === expected || undefined
    }
    await pollUntil(
      probe,
      () => `${name} resolves to "${last}", expected "${expected}"; ${this.#server.formatLogTail()}`,
      TIMEOUT_MS,
    )
  }

  /** Starts polling the hostname, and adds an entry to `gaps` whenever it has no address. */
  monitorGaps(name: string): void {
    this.#isMonitoring = true
    const poll = async () => {
      if (!this.#isMonitoring) return
      if ((await this.#resolve(name)).length === 0) this.gaps.push(`${new Date().toISOString()} ${name} has no address`)
      setTimeout(() => void poll(), POLL_MS)
    }
    void poll()
  }

  async stop(): Promise<void> {
    this.#isMonitoring = false
    await this.#server.terminate()
  }

  async #resolve(name: string): Promise<readonly string[]> {
    try {
      return (await this.#resolver.resolve4(name)).toSorted()
    } catch {
      return []
    }
  }
}

type ExternalDnsOptions = Readonly<{ kubeconfig: string; port: number; flags: readonly string[] }>
