// SPDX-License-Identifier: Apache-2.0
/**
 * Runs the routers between the cluster and the client: selects FRR or BIRD, links them to the client, and simulates
 * failure and recovery.
 */
import { chmodSync, existsSync, mkdirSync } from 'node:fs'
import { join } from 'node:path'
import { OperationalError } from '../../../src/lib/errors.ts'
import { BirdRouter } from '../routers/bird.ts'
import { FrrRouter } from '../routers/frr.ts'
import type { RouterConfig } from '../routers/router.ts'
import type { NetnsHost } from './netns-host.ts'
import { run, SEARCH_PATH } from './run-command.ts'
import {
  buildRouterConfig,
  UPLINK_ROUTER_CONFIGS,
  type UplinkRouterConfig,
  type UplinkRouterKind,
} from './uplink-router-config.ts'

/**
 * Directory for the routers' files. It is in the sandbox's private /run, because FRR's daemons run as a separate user
 * that cannot access the run directory.
 */
const ROUTER_FILES_DIR = '/run/routers'
/** Address range that is reachable only through the routers. No host on the switch has an address in it. */
const BGP_POOL_CIDR = '198.51.100.0/24'

/** An FRR or BIRD router that forwards client traffic to the nodes. */
export class UplinkRouter {
  readonly config: UplinkRouterConfig
  readonly router: FrrRouter | BirdRouter
  readonly #routerConfig: RouterConfig

  constructor(config: UplinkRouterConfig, router: FrrRouter | BirdRouter, routerConfig: RouterConfig) {
    this.config = config
    this.router = router
    this.#routerConfig = routerConfig
  }

  get name(): string {
    return this.config.name
  }

  async start(): Promise<void> {
    await this.router.start(this.#routerConfig)
  }

  /** Simulates a power failure: takes all links down and kills the router, so that no BGP NOTIFICATION is sent. */
  async powerOff(): Promise<void> {
    await this.#setLinks('down', ['eth0', 'client'])
    await this.router.stop('SIGKILL')
  }

  /** Restarts the router. Its client link stays down, because it has no routes yet. */
  async restart(): Promise<void> {
    await this.#setLinks('up', ['eth0'])
    await this.start()
  }

  /** Brings up the link to the client. */
  async enableClientLink(): Promise<void> {
    await this.#setLinks('up', ['client'])
  }

  /** Shell command that shows the router's BGP routes. */
  get showRoutesCommand(): string {
    const files = join(ROUTER_FILES_DIR, this.name)
    if (this.router.kind === 'bird') return `birdc -s ${files}/bird.ctl show route all`
    return `vtysh --vty_socket ${files} -c 'show bgp ipv4 unicast'`
  }

  /** Returns the implementation name and version that the router reports. */
  async readVersion(): Promise<string> {
    const output = await this.router.runCommand(this.router.kind === 'frr' ? 'show version' : 'show status')
    return /(?:FRRouting|BIRD) [\d.]+/.exec(output)?.[0] ?? this.router.kind
  }

  /** Returns the addresses of the peers whose BFD session the router reports as up. */
  async listBfdPeers(): Promise<readonly string[]> {
    if (this.router instanceof FrrRouter) {
      const peers: { peer: string; status: string }[] = JSON.parse(
        await this.router.runDaemonCommand('bfdd', 'show bfd peers json'),
      )
      return peers.filter(({ status }) => status === 'up').map(({ peer }) => peer)
    }

    const lines = (await this.router.runCommand('show bfd sessions')).split('\n')
    return lines.flatMap((line) => /^(\S+) +\S+ +Up /.exec(line)?.[1] ?? [])
  }

  /** Returns the next hops for a prefix in the router's kernel routing table. */
  async listNextHops(prefix: string): Promise<readonly string[]> {
    const text = await this.router.host.run(['ip', '-j', 'route', 'show', prefix])
    const routes: { gateway?: string; nexthops?: { gateway: string }[] }[] = JSON.parse(text)
    return routes.flatMap(({ gateway, nexthops }) => nexthops?.map((hop) => hop.gateway) ?? gateway ?? [])
  }

  async #setLinks(state: 'up' | 'down', names: readonly string[]): Promise<void> {
    const { host } = this.router
    await run(['ip', '-n', host.name, '-batch', '-'], names.map((name) => `link set ${name} ${state}`).join('\n'))
  }
}

/**
 * Creates the demo's routers on the given hosts, without starting them. Throws if the requested implementation cannot
 * run.
 */
export async function createDemoUplinks(
  hosts: readonly NetnsHost[],
  nodes: readonly NetnsHost[],
  requestedKind: UplinkRouterKind | undefined,
): Promise<UplinkRouter[]> {
  const configs = nodes.map((node) => node.config)
  return await createUplinks(hosts, UPLINK_ROUTER_CONFIGS, {
    requestedKind,
    buildConfig: (kind, config) => buildRouterConfig(kind, config, configs),
  })
}

type CreateUplinksOptions = Readonly<{
  requestedKind: UplinkRouterKind | undefined
  buildConfig: (kind: UplinkRouterKind, config: UplinkRouterConfig) => RouterConfig
}>

/**
 * Creates one router for each host that has an entry in `configs`, without starting it. `buildConfig` returns its BGP
 * configuration.
 */
export async function createUplinks(
  hosts: readonly NetnsHost[],
  configs: readonly UplinkRouterConfig[],
  { requestedKind, buildConfig }: CreateUplinksOptions,
): Promise<UplinkRouter[]> {
  const kind = await chooseKind(requestedKind)
  return hosts.flatMap((host) => {
    const config = configs.find(({ name }) => name === host.name)
    if (!config) return []

    const location = { host, directory: join(ROUTER_FILES_DIR, host.name), name: host.name }
    const router = kind === 'frr' ? new FrrRouter(location, ['zebra', 'bfdd']) : new BirdRouter(location)
    return [new UplinkRouter(config, router, buildConfig(kind, config))]
  })
}

/** Starts the routers and connects the client, with routes to `ranges` through them. */
export async function startUplinks(
  uplinks: readonly UplinkRouter[],
  client: NetnsHost,
  ranges: readonly string[] = [BGP_POOL_CIDR],
): Promise<void> {
  // FRR always writes its crash logs to /var/tmp, regardless of its other paths.
  await run(['mount', '-t', 'tmpfs', 'lab', '/var/tmp'])

  for (const { name } of uplinks) {
    mkdirSync(join(ROUTER_FILES_DIR, name), { recursive: true })
    chmodSync(join(ROUTER_FILES_DIR, name), 0o755)
  }

  for (const { config } of uplinks) await connectClient(config, client, ranges)
  await Promise.all(uplinks.map((uplink) => uplink.start()))
}

/**
 * Links the client to a router and adds its routes. The client falls back to the second router while the link to the
 * first has no carrier.
 */
async function connectClient(
  { name, clientLink }: UplinkRouterConfig,
  client: NetnsHost,
  ranges: readonly string[],
): Promise<void> {
  if (!clientLink) return

  const routerEnd = ['link set client up', `address add ${clientLink.router}/24 dev client`]
  const clientEnd = [
    `link set ${name} up`,
    `address add ${clientLink.client}/24 dev ${name}`,
    ...ranges.map((range) => `route add ${range} via ${clientLink.router} metric ${clientLink.metric}`),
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
async function chooseKind(requestedKind: UplinkRouterKind | undefined): Promise<UplinkRouterKind> {
  if (requestedKind !== 'bird' && (await canRunFrr())) return 'frr'
  if (requestedKind !== 'frr' && isInstalled('bird') && isInstalled('birdc')) return 'bird'

  const missing =
    requestedKind === 'frr'
      ? 'FRR is not installed (apt-get install frr), or cannot switch to the frr user, for example in a user namespace.'
      : 'No BGP router is installed. Run: apt-get install bird2 (or frr, which requires root).'
  throw new OperationalError({ code: 'toolMissing' }, missing)
}

async function canRunFrr(): Promise<boolean> {
  const daemons = ['bgpd', 'zebra', 'bfdd'].map((name) => `/usr/lib/frr/${name}`)
  if (!isInstalled('vtysh') || !daemons.every((file) => existsSync(file))) return false

  return await run(['setpriv', '--reuid', 'frr', '--clear-groups', 'true']).then(
    () => true,
    () => false,
  )
}

function isInstalled(tool: string): boolean {
  return SEARCH_PATH.split(':').some((folder) => existsSync(join(folder, tool)))
}
