// SPDX-License-Identifier: Apache-2.0
/**
 * Runs OpenBGPD as a test router: writes its configuration and parses bgpctl's JSON output. It does not install kernel
 * routes.
 */
import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { NetnsHost } from '../netns/netns-host.ts'
import {
  NO_SESSION,
  type ReceivedRoute,
  type RouterConfig,
  type RouterLocation,
  type RouterNeighborConfig,
  type RouterSessionState,
  type TestRouter,
} from './router.ts'
import { RouterProcessGroup } from './router-processes.ts'

/** Home directory of the OpenBGPD user, into which its processes chroot. The sandbox has a private /run. */
const HOME = '/run/openbgpd'

type Path = Readonly<{
  prefix: string
  aspath: string
  exit_nexthop: string
  neighbor: Readonly<{ remote_addr: string }>
  origin: string
  metric: number
  localpref: number
  stale?: boolean
  communities?: readonly string[]
  large_communities?: readonly string[]
}>
type Neighbor = Readonly<{
  state: string
  session?: Readonly<{ remote?: Readonly<{ port: number }>; local?: Readonly<{ port: number }> }>
  stats: Readonly<{ message: Readonly<{ received: Readonly<{ updates: number }> }> }>
}>

export class OpenbgpdRouter implements TestRouter {
  readonly kind = 'openbgpd'
  readonly name: string
  readonly host: NetnsHost
  readonly #directory: string
  readonly #processes: RouterProcessGroup

  constructor(location: RouterLocation) {
    this.name = location.name
    this.host = location.host
    this.#directory = location.directory
    this.#processes = new RouterProcessGroup(location)
  }

  async start({ asn, routerId, neighbors, extra = [] }: RouterConfig): Promise<void> {
    const file = join(this.#directory, 'bgpd.conf')
    const globalLines = [
      `AS ${asn}`,
      `router-id ${routerId}`,
      'fib-update no',
      'connect-retry 1',
      `socket "${this.#socket}"`,
    ]
    const lines = [...globalLines, ...neighbors.flatMap(renderNeighbor), 'allow from any', ...extra, '']
    writeFileSync(file, lines.join('\n'), { mode: 0o600 })

    mkdirSync(HOME, { recursive: true })
    this.#processes.start('bgpd', ['/usr/sbin/bgpd', '-d', '-v', '-f', file])
    await this.#processes.waitUntilResponsive(() => this.runCommand('show summary'))
  }

  async stop(signal: NodeJS.Signals = 'SIGTERM'): Promise<void> {
    await this.#processes.stop(signal)
  }

  signal(signal: NodeJS.Signals): void {
    this.#processes.signal(signal)
  }

  async listRoutes(): Promise<readonly ReceivedRoute[]> {
    const { rib = [] }: { rib?: readonly Path[] } = JSON.parse(await this.runCommand('-j show rib detail'))
    return rib.map(toReceivedRoute)
  }

  /**
   * Returns the session with a neighbor. OpenBGPD does not report End-of-RIB, and successive sessions are distinguished
   * by their TCP ports.
   */
  async getSession(address: string): Promise<RouterSessionState> {
    const output: { neighbors?: readonly Neighbor[] } = JSON.parse(await this.runCommand(`-j show neighbor ${address}`))
    const [neighbor] = output.neighbors ?? []
    if (!neighbor) return NO_SESSION

    const { state, session, stats } = neighbor
    const isUp = state === 'Established'
    const upSince = isUp ? `${session?.local?.port} ${session?.remote?.port}` : ''
    return { isUp, state, upSince, endOfRib: [], updates: stats.message.received.updates }
  }

  async runCommand(text: string): Promise<string> {
    return await this.host.run(['bgpctl', '-s', this.#socket, ...text.split(' ')])
  }

  async refresh(address: string): Promise<void> {
    await this.runCommand(`neighbor ${address} refresh`)
  }

  readLog(): string {
    return this.#processes.readLog('bgpd')
  }

  describe(): string {
    return this.#processes.describe()
  }

  get #socket(): string {
    return join(this.#directory, 'bgpd.sock')
  }
}

function renderNeighbor(neighbor: RouterNeighborConfig): string[] {
  const { address, localAddress, remoteAs, families, password, ttlSecurityHops, isPassive } = neighbor
  return [
    `neighbor ${address} {`,
    `remote-as ${remoteAs}`,
    `local-address ${localAddress}`,
    ...families.map((family) => `announce ${family === 'ipv4' ? 'IPv4' : 'IPv6'} unicast`),
    ...(password === undefined ? [] : [`tcp md5sig password "${password}"`]),
    ...(ttlSecurityHops === undefined ? [] : ['ttl-security yes']),
    ...(isPassive === true ? ['passive'] : []),
    '}',
  ]
}

/** Converts a bgpctl path to a route. OpenBGPD reports a missing MED as 0. */
function toReceivedRoute(path: Path): ReceivedRoute {
  return {
    prefix: path.prefix,
    nextHops: [path.exit_nexthop],
    asPath: path.aspath.split(' ').filter(Boolean).map(parseAsn),
    origin: path.origin.toLowerCase(),
    med: path.metric === 0 ? null : path.metric,
    localPref: path.localpref,
    communities: path.communities ?? [],
    largeCommunities: path.large_communities ?? [],
    peer: path.neighbor.remote_addr,
    stale: path.stale === true,
  }
}

/** Parses an AS number in asplain or asdot notation, where `1.2` is 65,538 (RFC 5396). */
function parseAsn(text: string): number {
  return text.split('.').reduce((high, low) => high * 65_536 + Number(low), 0)
}
