// SPDX-License-Identifier: Apache-2.0
/**
 * Runs OpenBGPD as a test router: writes its configuration and parses bgpctl's JSON output. It does not install kernel
 * routes.
 */
import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { Host } from '../host.ts'
import { Processes } from './process.ts'
import {
  DOWN,
  type NeighborPlan,
  type Place,
  type Router,
  type RouterPlan,
  type SeenRoute,
  type SeenSession,
} from './router.ts'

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

export class Openbgpd implements Router {
  readonly kind = 'openbgpd'
  readonly name: string
  readonly host: Host
  readonly #directory: string
  readonly #processes: Processes

  constructor(place: Place) {
    this.name = place.name
    this.host = place.host
    this.#directory = place.directory
    this.#processes = new Processes(place)
  }

  async start({ asn, routerId, neighbors, extra = [] }: RouterPlan): Promise<void> {
    const file = join(this.#directory, 'bgpd.conf')
    const own = [`AS ${asn}`, `router-id ${routerId}`, 'fib-update no', 'connect-retry 1', `socket "${this.#socket}"`]
    const lines = [...own, ...neighbors.flatMap(neighborLines), 'allow from any', ...extra, '']
    writeFileSync(file, lines.join('\n'), { mode: 0o600 })
    mkdirSync(HOME, { recursive: true })
    this.#processes.start('bgpd', ['/usr/sbin/bgpd', '-d', '-v', '-f', file])
    await this.#processes.answering(() => this.command('show summary'))
  }

  async stop(signal: NodeJS.Signals = 'SIGTERM'): Promise<void> {
    await this.#processes.stop(signal)
  }

  signal(signal: NodeJS.Signals): void {
    this.#processes.signal(signal)
  }

  async routes(): Promise<readonly SeenRoute[]> {
    const { rib = [] }: { rib?: readonly Path[] } = JSON.parse(await this.command('-j show rib detail'))
    return rib.map(seenRoute)
  }

  /**
   * Returns the session with a neighbor. OpenBGPD does not report End-of-RIB, and successive sessions are distinguished
   * by their TCP ports.
   */
  async session(address: string): Promise<SeenSession> {
    const shown: { neighbors?: readonly Neighbor[] } = JSON.parse(await this.command(`-j show neighbor ${address}`))
    const [neighbor] = shown.neighbors ?? []
    if (!neighbor) return DOWN
    const { state, session, stats } = neighbor
    const isUp = state === 'Established'
    const upSince = isUp ? `${session?.local?.port} ${session?.remote?.port}` : ''
    return { isUp, state, upSince, endOfRib: [], updates: stats.message.received.updates }
  }

  async command(text: string): Promise<string> {
    return await this.host.run(['bgpctl', '-s', this.#socket, ...text.split(' ')])
  }

  async refresh(address: string): Promise<void> {
    await this.command(`neighbor ${address} refresh`)
  }

  log(): string {
    return this.#processes.log('bgpd')
  }

  describe(): string {
    return this.#processes.describe()
  }

  get #socket(): string {
    return join(this.#directory, 'bgpd.sock')
  }
}

function neighborLines(neighbor: NeighborPlan): string[] {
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
function seenRoute(path: Path): SeenRoute {
  return {
    prefix: path.prefix,
    nextHops: [path.exit_nexthop],
    asPath: path.aspath.split(' ').filter(Boolean).map(asnOf),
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
function asnOf(text: string): number {
  return text.split('.').reduce((high, low) => high * 65_536 + Number(low), 0)
}
