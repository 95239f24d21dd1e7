// SPDX-License-Identifier: Apache-2.0
/**
 * Fixture with a recursive resolver (unbound), a parent zone, and a DNS server (PowerDNS) that the fleet controller's
 * publisher syncs, all on loopback addresses. It must run in a sandbox.
 */
import { mkdirSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { run } from '../../lab/command.ts'
import { mountControlKeys, serversAt, startHaproxy } from '../../lab/control-port.ts'
import { startNameServer } from '../../lab/name-server.ts'
import { Program } from '../../lab/program.ts'
import { sandboxDirectory, settleIn } from '../../lab/sandbox.ts'
import { type DnsSetup, delegationOf } from '../../src/fleet/name-servers.ts'
import { conclude } from '../../src/fleet/outcome.ts'
import type { FleetOutcome } from '../../src/fleet/outcome-types.ts'
import type { Seen } from '../../src/fleet/sighting.ts'
import { type Clock, systemClock } from '../../src/lib/clock.ts'
import { type Ip, parseIp } from '../../src/lib/ip.ts'
import { createLog } from '../../src/lib/log.ts'
import { NamesPublisher } from '../../src/programs/fleet/names/names-publisher.ts'
import { PowerDns } from '../../src/programs/fleet/names/power-dns.ts'
import { ControlPort } from '../../src/programs/fleet/servers/control-port.ts'

export const ZONE = 'lb.example.com'
export const RESOLVER = '127.0.0.53'
const OURS = '127.0.0.10'
const API_PORT = 8081

/** Each cluster has an IPv4 and an IPv6 address. */
export const ADDRESSES: Readonly<Record<string, readonly [string, string]>> = {
  a: ['192.0.2.10', '2001:db8::a'],
  b: ['192.0.2.60', '2001:db8::b'],
  c: ['192.0.2.110', '2001:db8::c'],
}

function ip(text: string): Ip {
  const found = parseIp(text)
  if (!found) throw new Error(`${text} is no IP address`)
  return found
}

export const SETUP: DnsSetup = { zones: [ZONE], nameServers: [{ cluster: 'a', ips: [ip(OURS)] }] }

const MEMBER = { type: 'LoadBalancer', ips: [ip('192.0.2.10')], refusal: null, silence: null, probeAt: [], ports: [80] }

export type Wish = Readonly<{ hostname: string; ttlSeconds?: number; weights: Readonly<Record<string, number>> }>

/** Evaluates a weighted GlobalService whose clusters are all healthy except those in `down`. */
export function decided({ hostname, ttlSeconds = 10, weights }: Wish, ...down: readonly string[]): FleetOutcome {
  const members = Object.keys(weights)
  const service = {
    namespace: 'default',
    name: 'shop',
    createdMs: 0,
    address: null,
    hostnames: [hostname],
    ttlSeconds,
    clusters: members,
    policy: 'weighted',
    weights: new Map(Object.entries(weights)),
    healthCheck: null,
    failbackMs: 0,
    isStrict: false,
  } as const
  const sighting = (name: string): Seen => ({ health: down.includes(name) ? 'down' : 'up', sinceMs: 0, why: '' })
  return conclude({
    service,
    self: 'a',
    members,
    own: { member: MEMBER, endpoints: 1, isDrained: false },
    said: new Map(),
    problems: new Map(),
    sightings: new Map(members.map((name) => [name, sighting(name)])),
    addresses: new Map(members.map((name) => [name, (ADDRESSES[name] ?? []).map(ip)])),
    isConnected: true,
    hasWitness: true,
    before: null,
    nowMs: 0,
  })
}

export type Question = Readonly<{ at: string; name: string; type?: string }>

/** Runs dig and returns the answer section, one record per line. */
export async function dig({ at, name, type = 'A' }: Question): Promise<readonly string[]> {
  const printed = await run(['dig', `@${at}`, name, type, '+noall', '+answer', '+tries=1', '+time=2'])
  return printed.split('\n').flatMap((line) => (line === '' ? [] : line.replaceAll(/\s+/g, ' ')))
}

export class NamesScene {
  readonly directory = join(sandboxDirectory() ?? '', 'names')
  readonly keys = join(this.directory, 'keys')
  readonly podIp = OURS
  /** Second client of the PowerDNS API, independent of the publisher. */
  readonly api = new PowerDns(new ControlPort(OURS, this.keys))
  /** Clusters that cannot be read. */
  readonly unread = new Set<string>()
  readonly #changes: string[] = []
  #server: Program | undefined
  #resolver: Program | undefined

  static async open(): Promise<NamesScene> {
    await settleIn()
    const scene = new NamesScene()
    mkdirSync(scene.directory)
    await mountControlKeys(scene.keys)
    startHaproxy(scene, `127.0.0.1:${API_PORT}`)
    await scene.startServer()
    return scene
  }

  get at(): string {
    return OURS
  }

  /** Keys of the GlobalServices whose problem changed, in order. */
  get changes(): readonly string[] {
    return this.#changes
  }

  /** Starts PowerDNS with its previous zones, or with none if `isEmpty` is set. */
  async startServer({ isEmpty = false } = {}): Promise<void> {
    const directory = join(this.directory, 'pdns')
    if (isEmpty) rmSync(directory, { recursive: true })
    this.#server = await startNameServer({ directory, keys: this.keys, address: OURS, port: 53, apiPort: API_PORT })
  }

  async stopServer(): Promise<void> {
    this.#server?.signal('SIGKILL')
    await this.#server?.ended()
  }

  /**
   * Starts or restarts the resolver with these additional records in example.com. It caches nothing, so every query
   * reaches PowerDNS.
   */
  async startResolver(lines: readonly string[] = delegationOf(ZONE, SETUP)): Promise<void> {
    this.#resolver?.signal('SIGKILL')
    await this.#resolver?.ended()
    const zoneFile = join(this.directory, 'example.com.zone')
    const own = [
      'example.com. 60 IN SOA ns.example.com. root.example.com. 1 60 60 60 1',
      'example.com. 60 IN NS ns.example.com.',
    ]
    writeFileSync(zoneFile, `${[...own, 'ns.example.com. 60 IN A 127.0.0.1', ...lines].join('\n')}\n`)
    const file = join(this.directory, 'unbound.conf')
    writeFileSync(
      file,
      `server:
  interface: ${RESOLVER}
  username: ""
  chroot: ""
  directory: "${this.directory}"
  pidfile: ""
  use-syslog: no
  do-not-query-localhost: no
  module-config: "iterator"
  rrset-roundrobin: yes
  cache-max-ttl: 0
  cache-max-negative-ttl: 0
  infra-host-ttl: 0
  verbosity: 1
remote-control:
  control-enable: no
auth-zone:
  name: example.com
  zonefile: "${zoneFile}"
  for-downstream: no
  for-upstream: yes
`,
    )
    const command = ['setpriv', '--pdeathsig', 'KILL', 'unbound', '-d', '-c', file]
    this.#resolver = new Program({ name: 'unbound', command }, this.directory)
    await this.#resolver.said('start of service')
  }

  /** Creates the fleet controller's DNS publisher. `pace` is the factor by which its clock is sped up. */
  publish({ pace = 1, servers = serversAt(this.keys, OURS) } = {}): NamesPublisher {
    const clock: Clock = {
      ...systemClock,
      monotonicMs: () => systemClock.monotonicMs() * pace,
      after: (delayMs, fire) => systemClock.after(delayMs / pace, fire),
    }
    return new NamesPublisher({
      setup: SETUP,
      servers,
      resolver: `${RESOLVER}:53`,
      clock,
      hasExternalDns: false,
      isEveryClusterRead: () => this.unread.size === 0,
      random: Math.random,
      log: createLog('none'),
      onChange: (key) => this.#changes.push(key),
    })
  }
}
