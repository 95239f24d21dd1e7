// SPDX-License-Identifier: Apache-2.0
/**
 * Runs the routers between the cluster and the client: selects FRR or BIRD, links them to the client, and simulates
 * failure and recovery.
 */
import { chmodSync, existsSync, mkdirSync } from 'node:fs'
import { join } from 'node:path'
import { Fault } from '../src/lib/fault.ts'
import { run, SEARCH_PATH } from './command.ts'
import type { Host } from './host.ts'
import { Bird } from './routers/bird.ts'
import { Frr } from './routers/frr.ts'
import type { RouterPlan } from './routers/router.ts'
import { routerPlan, UPLINK_PLANS, type UplinkKind, type UplinkPlan } from './uplink-plans.ts'

/**
 * Located in the sandbox's private /run, because FRR's daemons run as a separate user that cannot access the run
 * directory.
 */
const FILES = '/run/routers'
/** Address range that is reachable only through the routers. No host on the switch has an address in it. */
export const BGP_RANGE = '198.51.100.0/24'

/** An FRR or BIRD router that forwards client traffic to the nodes. */
export class Uplink {
  readonly plan: UplinkPlan
  readonly router: Frr | Bird
  readonly #told: RouterPlan

  constructor(plan: UplinkPlan, router: Frr | Bird, told: RouterPlan) {
    this.plan = plan
    this.router = router
    this.#told = told
  }

  get name(): string {
    return this.plan.name
  }

  async start(): Promise<void> {
    await this.router.start(this.#told)
  }

  /** Simulates a power failure: takes all links down and kills the router, so that no BGP NOTIFICATION is sent. */
  async cutOff(): Promise<void> {
    await this.#links('down', ['eth0', 'client'])
    await this.router.stop('SIGKILL')
  }

  /** Restarts the router. Its client link stays down, because it has no routes yet. */
  async restart(): Promise<void> {
    await this.#links('up', ['eth0'])
    await this.start()
  }

  /** Brings up the link to the client. */
  async openPort(): Promise<void> {
    await this.#links('up', ['client'])
  }

  /** Shell command that shows the router's BGP routes. */
  get question(): string {
    const files = join(FILES, this.name)
    if (this.router.kind === 'bird') return `birdc -s ${files}/bird.ctl show route all`
    return `vtysh --vty_socket ${files} -c 'show bgp ipv4 unicast'`
  }

  /** Returns the implementation name and version that the router reports. */
  async version(): Promise<string> {
    const says = await this.router.command(this.router.kind === 'frr' ? 'show version' : 'show status')
    return /(?:FRRouting|BIRD) [\d.]+/.exec(says)?.[0] ?? this.router.kind
  }

  /** Returns the addresses of the peers whose BFD session the router reports as up. */
  async bfdPeers(): Promise<readonly string[]> {
    if (this.router instanceof Frr) {
      const peers: { peer: string; status: string }[] = JSON.parse(await this.router.ask('bfdd', 'show bfd peers json'))
      return peers.filter(({ status }) => status === 'up').map(({ peer }) => peer)
    }
    const lines = (await this.router.command('show bfd sessions')).split('\n')
    return lines.flatMap((line) => /^(\S+) +\S+ +Up /.exec(line)?.[1] ?? [])
  }

  /** Returns the next hops for a prefix in the router's kernel routing table. */
  async nextHops(prefix: string): Promise<readonly string[]> {
    const text = await this.router.host.run(['ip', '-j', 'route', 'show', prefix])
    const routes: { gateway?: string; nexthops?: { gateway: string }[] }[] = JSON.parse(text)
    return routes.flatMap(({ gateway, nexthops }) => nexthops?.map((hop) => hop.gateway) ?? gateway ?? [])
  }

  async #links(state: 'up' | 'down', names: readonly string[]): Promise<void> {
    const { host } = this.router
    await run(['ip', '-n', host.name, '-batch', '-'], names.map((name) => `link set ${name} ${state}`).join('\n'))
  }
}

/**
 * Creates the demo's routers on the given hosts, without starting them. Throws if the requested implementation cannot
 * run.
 */
export async function prepareUplinks(
  hosts: readonly Host[],
  nodes: readonly Host[],
  asked: UplinkKind | undefined,
): Promise<Uplink[]> {
  const plans = nodes.map((node) => node.plan)
  return await makeUplinks(hosts, UPLINK_PLANS, { asked, told: (kind, plan) => routerPlan(kind, plan, plans) })
}

type Telling = Readonly<{ asked: UplinkKind | undefined; told: (kind: UplinkKind, plan: UplinkPlan) => RouterPlan }>

/**
 * Creates one router for each host that has an entry in `configs`, without starting it. `buildConfig` returns its BGP
 * configuration.
 */
export async function makeUplinks(
  hosts: readonly Host[],
  plans: readonly UplinkPlan[],
  { asked, told }: Telling,
): Promise<Uplink[]> {
  const kind = await chooseKind(asked)
  return hosts.flatMap((host) => {
    const plan = plans.find(({ name }) => name === host.name)
    if (!plan) return []
    const place = { host, directory: join(FILES, host.name), name: host.name }
    const router = kind === 'frr' ? new Frr(place, ['zebra', 'bfdd']) : new Bird(place)
    return [new Uplink(plan, router, told(kind, plan))]
  })
}

/** Starts the routers and connects the client, with routes to `ranges` through them. */
export async function startUplinks(
  uplinks: readonly Uplink[],
  client: Host,
  ranges: readonly string[] = [BGP_RANGE],
): Promise<void> {
  // FRR always writes its crash logs to /var/tmp, regardless of its other paths.
  await run(['mount', '-t', 'tmpfs', 'lab', '/var/tmp'])
  for (const { name } of uplinks) {
    mkdirSync(join(FILES, name), { recursive: true })
    chmodSync(join(FILES, name), 0o755)
  }
  for (const { plan } of uplinks) await plugIn(plan, client, ranges)
  await Promise.all(uplinks.map((uplink) => uplink.start()))
}

/**
 * Links the client to a router and adds its routes. The client falls back to the second router while the link to the
 * first has no carrier.
 */
async function plugIn({ name, cable }: UplinkPlan, client: Host, ranges: readonly string[]): Promise<void> {
  if (!cable) return
  const routerEnd = ['link set client up', `address add ${cable.router}/24 dev client`]
  const clientEnd = [
    `link set ${name} up`,
    `address add ${cable.client}/24 dev ${name}`,
    ...ranges.map((range) => `route add ${range} via ${cable.router} metric ${cable.metric}`),
  ]
  await client.run(['ip', 'link', 'add', name, 'type', 'veth', 'peer', 'name', 'client', 'netns', name])
  await run(['ip', '-n', name, '-batch', '-'], routerEnd.join('\n'))
  await run(['ip', '-n', client.name, '-batch', '-'], clientEnd.join('\n'))
  const setting = `/proc/sys/net/ipv4/conf/${name}/ignore_routes_with_linkdown`
  await client.run(['sh', '-ec', `echo 1 > ${setting}`])
}

/**
 * Returns the requested router implementation. The default is FRR if it is installed and can switch to its `frr` user,
 * which it requires, and BIRD otherwise.
 */
async function chooseKind(asked: UplinkKind | undefined): Promise<UplinkKind> {
  if (asked !== 'bird' && (await canRunFrr())) return 'frr'
  if (asked !== 'frr' && isInstalled('bird') && isInstalled('birdc')) return 'bird'
  const missing =
    asked === 'frr'
      ? 'FRR is not installed (apt-get install frr), or cannot become its own user, as in a user namespace.'
      : 'The lab needs a router: apt-get install bird2 (or frr, which works as root only).'
  throw new Fault({ code: 'toolMissing' }, missing)
}

async function canRunFrr(): Promise<boolean> {
  const programs = ['bgpd', 'zebra', 'bfdd'].map((name) => `/usr/lib/frr/${name}`)
  if (!isInstalled('vtysh') || !programs.every((file) => existsSync(file))) return false
  return await run(['setpriv', '--reuid', 'frr', '--clear-groups', 'true']).then(
    () => true,
    () => false,
  )
}

function isInstalled(tool: string): boolean {
  return SEARCH_PATH.split(':').some((folder) => existsSync(join(folder, tool)))
}
