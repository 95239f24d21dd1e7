// SPDX-License-Identifier: Apache-2.0
/**
 * Sandbox fixture for the return path rules of the nftables agent. This process is the client and the speaker.
 *
 *   client ─9─ firewall ═1═ eth0 of node-1 and node-2, with their default routes
 *                       ═2═ eth1 of node-1 and node-2        node-1 ─8─ pod
 *                       ─3─ eth2 of node-1                   node-1 ─7─ client-pod
 *
 * Network N is 10.0.N.0/24 and fd00:N::/64. The firewall and the Pods' side of the node have the host number 254. The
 * firewall is stateful, and drops packets whose source does not belong to the network on which they arrive.
 */
import assert from 'node:assert/strict'
import { createSocket } from 'node:dgram'
import { once } from 'node:events'
import { connect, type Socket } from 'node:net'
import { join } from 'node:path'
import {
  type GatewayRoute,
  listAddressEntries,
  listGatewayEntries,
} from '../../../src/features/return-path/speaker/nftables-entries.ts'
import { systemClock } from '../../../src/lib/clock.ts'
import type { IpFamily } from '../../../src/net/ip.ts'
import { NftablesAgentClient } from '../../../src/nftables-agent/agent-client.ts'
import type { AgentTable } from '../../../src/nftables-agent/agent-protocol.ts'
import { mustParseIp } from '../builders/must-parse-ip.ts'
import { disableChecksumOffload } from '../netns/checksum-offload.ts'
import { runIpBatch } from '../netns/ip-batch.ts'
import { run } from '../netns/run-command.ts'
import {
  applyNftScript,
  buildNetnsCommand,
  listNftObjects,
  NftablesAgentFixture,
  startOnHost,
  TIMEOUT_MS,
  waitForCondition,
} from './conn-forwarding-fixture.ts'

export const FAMILIES = ['ipv4', 'ipv6'] as const
export const NODE = 'node-1'
const ROUTER = 254
const SERVICE = 100

/** The Service ports, named after what the stand-in for kube-proxy does with them. */
export const PORTS = {
  localPod: 80,
  masqueraded: 81,
  hostNetwork: 82,
  masqueradedBehindGatewayInterface: 83,
  masqueradedByDefaultRoute: 84,
  closedInPod: 85,
  closedOnHost: 86,
  reset: 87,
} as const

export const formatAddress = (family: IpFamily, network: number, host: number) =>
  family === 'ipv4' ? `10.0.${network}.${host}` : `fd00:${network}::${host}`
export const getServiceIp = (family: IpFamily, network = 2) => formatAddress(family, network, SERVICE)
export const formatMac = (network: number, host: number) =>
  `02:00:00:00:0${network}:${host.toString(16).padStart(2, '0')}`
export const forBothFamilies = <T>(check: (family: IpFamily) => Promise<T>) => Promise.all(FAMILIES.map(check))
export const runShell = (host: string, script: string) => run(buildNetnsCommand(host, 'sh', '-ec', script))

/** Returns the `ip` commands that add or delete both addresses of a host. */
export function buildAddressChanges(
  verb: 'replace' | 'delete',
  link: string,
  [network, host]: readonly [number, number],
) {
  return [
    `address ${verb} ${formatAddress('ipv4', network, host)}/24 dev ${link}`,
    `address ${verb} ${formatAddress('ipv6', network, host)}/64 dev ${link} nodad`,
  ]
}

const configureLink = (link: string, network: number, host: number) => [
  `link set ${link} address ${formatMac(network, host)} up`,
  ...buildAddressChanges('replace', link, [network, host]),
]
const buildDefaultRoutes = (network: number) =>
  FAMILIES.map(
    (family) => `route add ${family === 'ipv4' ? '0.0.0.0' : '::'}/0 via ${formatAddress(family, network, ROUTER)}`,
  )

const FIREWALL_RULES = `table inet firewall {
  counter forged {}
  chain prerouting {
    type filter hook prerouting priority 0
    fib daddr type unicast fib saddr . iif oif missing counter name forged drop
  }
  chain forward {
    type filter hook forward priority 0
    ct state invalid drop
    iifname net2 oifname net2 drop comment "hosts on one link must reach each other directly"
  }
}`

/** The chain `marks` drops the packets of a connection whose foreign mark bits are lost, or that leave with ours. */
export function buildNodeRules(): string {
  const translations = FAMILIES.flatMap((family) => {
    const ip = family === 'ipv4' ? 'ip' : 'ip6'
    const translate = (port: number, [network, host]: readonly [number, number], targetPort = 80) => {
      const address = formatAddress(family, network, host)
      const target = `${family === 'ipv4' ? address : `[${address}]`}:${targetPort}`
      const services = `{ ${getServiceIp(family, 2)}, ${getServiceIp(family, 3)} }`
      return `${ip} daddr ${services} meta l4proto { tcp, udp } th dport ${port} dnat ${ip} to ${target}`
    }
    return [
      translate(PORTS.localPod, [8, 1]),
      translate(PORTS.masqueraded, [1, 2]),
      translate(PORTS.hostNetwork, [1, 1]),
      translate(PORTS.masqueradedBehindGatewayInterface, [2, 2]),
      translate(PORTS.masqueradedByDefaultRoute, [9, 1]),
      translate(PORTS.closedInPod, [8, 1], 1),
      translate(PORTS.closedOnHost, [1, 1], 1),
    ]
  })
  return `table inet proxy {
    chain services {
      type nat hook prerouting priority -100
      meta l4proto { tcp, udp } th dport { 81, 83, 84 } meta mark set meta mark | 0x4000
      ${translations.join('\n')}
    }
    chain masquerading { type nat hook postrouting priority 100; meta mark & 0x4000 != 0 masquerade; }
    chain forward { type filter hook forward priority 0; tcp dport ${PORTS.reset} reject with tcp reset; ct state invalid drop; }
    chain foreign {
      type filter hook prerouting priority -150
      meta mark set 0xa0a00a00
      ct state new ct mark set ct mark | 0xa0a00a00
    }
    chain marks {
      type filter hook postrouting priority 200
      meta mark & 0x101f != 0 drop
      iif != 0 ct status dnat meta mark & 0xffffbfff != 0xa0a00a00 drop
      ct status dnat ct mark & 0xffffefef != 0xa0a00a00 drop
    }
  }`
}

/** Makes the firewall send the Service addresses to a node, as its speaker's ARP and NDP replies would. */
export async function announceFromNode(node: number, networks: readonly number[] = [2]): Promise<void> {
  const entries = FAMILIES.flatMap((family) =>
    networks.map((network) => `${getServiceIp(family, network)} lladdr ${formatMac(network, node)} dev net${network}`),
  )
  await runIpBatch(
    'firewall',
    entries.map((entry) => `neighbor replace ${entry}`),
  )
}

const buildSwitchPort = (network: number, node: number) => [
  `link add port${network}${node} type veth peer name eth${network - 1} netns node-${node}`,
  `link set port${network}${node} master net${network} up`,
]

async function connectHosts(): Promise<void> {
  await run(
    ['ip', '-batch', '-'],
    [
      'link add out type veth peer name net9 netns firewall',
      ...configureLink('out', 9, 1),
      ...buildDefaultRoutes(9),
    ].join('\n'),
  )
  await runIpBatch('firewall', [
    ...[1, 2, 3].map((network) => `link add net${network} type bridge mcast_snooping 0`),
    ...[1, 2, 3, 9].flatMap((network) => configureLink(`net${network}`, network, ROUTER)),
    ...[1, 2].flatMap((node) => [...buildSwitchPort(1, node), ...buildSwitchPort(2, node)]),
    ...buildSwitchPort(3, 1),
    'address add fe80::254/64 dev net2 nodad',
  ])
  const configureNode = (node: number) => [
    'link set lo up',
    ...configureLink('eth0', 1, node),
    ...configureLink('eth1', 2, node),
    ...buildDefaultRoutes(1),
  ]
  await runIpBatch('node-2', configureNode(2))
  await runIpBatch(NODE, [
    ...configureNode(1),
    ...configureLink('eth2', 3, 1),
    'link add pod type veth peer name eth0 netns pod',
    'link add client-pod type veth peer name eth0 netns client-pod',
    ...configureLink('pod', 8, ROUTER),
    ...configureLink('client-pod', 7, ROUTER),
  ])
  // A veth passes a GSO packet whatever its MTU is, which would hide a failure of path MTU discovery.
  await runIpBatch('pod', [...configureLink('eth0', 8, 1), ...buildDefaultRoutes(8), 'link set eth0 gso_max_segs 1'])
  await runIpBatch('client-pod', [...configureLink('eth0', 7, 1), ...buildDefaultRoutes(7)])
  await run(['ip', 'link', 'set', 'out', 'gso_max_segs', '1'])
}

/** Builds the network and starts its endpoints. */
export async function buildReturnPathNetwork(): Promise<void> {
  const hosts = ['firewall', NODE, 'node-2', 'pod', 'client-pod']
  const settings = `cd /proc/sys/net
    echo 1 | tee ipv4/ip_forward ipv6/conf/all/forwarding
    echo 0 | tee ipv6/conf/default/accept_dad ipv4/conf/*/rp_filter ipv4/icmp_ratelimit ipv6/icmp/ratelimit
    if [ -d bridge ]; then echo 0 | tee bridge/bridge-nf-call-ip*; fi`
  await run(['sh', '-c', settings])
  await run(['ip', '-batch', '-'], hosts.map((host) => `netns add ${host}`).join('\n'))
  await run(['ip', '-all', 'netns', 'exec', 'sh', '-c', settings])
  await connectHosts()
  await disableChecksumOffload()
  const server = [process.execPath, join(import.meta.dirname, 'return-path-rules-server.ts')]
  const startServer = (host: string, network: number, number: number) => {
    const addresses = FAMILIES.map((family) => formatAddress(family, network, number))
    return startOnHost(host, [...server, ...addresses], `server-${host}`).waitForLog('ready', TIMEOUT_MS)
  }
  await Promise.all([
    applyNftScript('firewall', FIREWALL_RULES),
    applyNftScript(NODE, buildNodeRules()),
    announceFromNode(1, [2, 3]),
    startServer('pod', 8, 1),
    startServer(NODE, 1, 1),
    startServer('node-2', 1, 2),
  ])
}

/** A gateway of both IP families. Its Service address is in the same network, or in network 2 if `isBgpOnly`. */
export type GatewaySpec = Partial<Omit<GatewayRoute, 'gateway'>> &
  Readonly<{ network?: number; ipv6Gateway?: string; isBgpOnly?: boolean }>

/** One node's agent with NET_ADMIN only and a read-only /proc/sys, as in its container, and a client for it. */
export class ReturnPathAgent {
  readonly fixture: NftablesAgentFixture
  readonly #binary: string
  #client: NftablesAgentClient | undefined
  #owners: readonly string[] = []

  constructor(node: number, binary: string) {
    this.fixture = new NftablesAgentFixture(node)
    this.#binary = binary
  }

  get client(): NftablesAgentClient {
    return this.#client ?? assert.fail('no speaker is connected')
  }

  async restart(...flags: readonly string[]): Promise<void> {
    const confine = 'mount -o bind,ro /proc/sys /proc/sys && exec setpriv --bounding-set -all,+net_admin "$@"'
    await this.fixture.restart(['sh', '-c', confine, 'sh', this.#binary, ...flags], '+all')
  }

  /** Connects as a new speaker, which has no entries yet. */
  connect(tables: readonly AgentTable[] = ['forwarding', 'ping', 'returnPath']): void {
    this.disconnect()
    this.#client = new NftablesAgentClient({
      socketPath: this.fixture.socketPath,
      tables,
      clock: systemClock,
      onChange() {},
    })
  }

  disconnect(): void {
    this.#client?.close()
  }

  /** Replaces all gateways, and waits until the agent has applied them. */
  async setGateways(...specs: readonly GatewaySpec[]): Promise<void> {
    for (const owner of this.#owners) this.client.setEntries('returnPath', owner, [])
    this.#owners = specs.flatMap(({ network = 2, ipv6Gateway, isBgpOnly = false, ...fields }) =>
      FAMILIES.map((family) => {
        const gateway = mustParseIp((family === 'ipv6' && ipv6Gateway) || formatAddress(family, network, ROUTER))
        const defaults = { slot: 1, interfaceName: `eth${network - 1}`, isReachable: true, mac: null }
        const route: GatewayRoute = { ...defaults, method: 'duplicate', gateway, ...fields }
        const entries = listAddressEntries(mustParseIp(getServiceIp(family, isBgpOnly ? 2 : network)), route, {
          isBgpOnly,
        })
        this.client.setEntries('returnPath', `default/${family}-${network}`, [...listGatewayEntries(route), ...entries])
        return `default/${family}-${network}`
      }),
    )
    await this.waitUntilWritten()
  }

  async waitUntilWritten(): Promise<void> {
    this.client.start()
    await this.client.waitUntilWritten()
    assert.deepEqual(this.client.state, { code: 'writing' }, this.fixture.process.log)
  }
}

/** Sends `size` bytes on a connection and waits for their echo. */
async function assertEcho(socket: Socket, size = 1): Promise<void> {
  const signal = AbortSignal.timeout(TIMEOUT_MS)
  socket.write(Buffer.alloc(size))
  for (let missing = size; missing > 0;) {
    await once(socket, 'readable', { signal })
    const bytes: unknown = socket.read(socket.readableLength)
    if (bytes instanceof Buffer) missing -= bytes.length
  }
}

/** Asserts that the client gets an echo from a Service port in both families. */
export async function assertTcpWorks(port: number, { network = 2, size = 1 } = {}): Promise<void> {
  await forBothFamilies(async (family) => {
    const socket = connect({ host: getServiceIp(family, network), port })
    await assertEcho(socket, size)
      .catch((error: unknown) => assert.fail(`${family}, port ${port}: ${String(error)}`))
      .finally(() => socket.destroy())
  })
}

/** Sends a single datagram, and returns the size of the reply or the code of the ICMP error. */
export async function requestDatagram(family: IpFamily, port: number, size: number): Promise<number | string> {
  const socket = createSocket(family === 'ipv4' ? 'udp4' : 'udp6')
  socket.connect(port, getServiceIp(family), () => socket.send(String(size)))
  return await once(socket, 'message', { signal: AbortSignal.timeout(TIMEOUT_MS) })
    .then(
      ([reply]: readonly Buffer[]) => reply?.length ?? 0,
      (error: NodeJS.ErrnoException) => error.code ?? error.message,
    )
    .finally(() => socket.close())
}

/** Asserts that another host can connect to the Service in both families. */
export async function assertHostConnects(host: string): Promise<void> {
  const seconds = String(TIMEOUT_MS / 1000)
  await forBothFamilies((family) => run(buildNetnsCommand(host, 'nc', '-z', '-w', seconds, getServiceIp(family), '80')))
}

/** Routes the Service addresses from a host to host number `nextHop` of network 1, with further options of `ip route`. */
export function routeServices(host: string, nextHop: number, options = '') {
  const routes = FAMILIES.map((family) => `${getServiceIp(family)} via ${formatAddress(family, 1, nextHop)} ${options}`)
  return runIpBatch(
    host,
    routes.map((route) => `route replace ${route}`),
  )
}

/** The ways in which node-2, a client on the link of the default gateway, can reach an address that BGP announces. */
export const ON_LINK_PATHS = [
  { name: 'through the gateway', nextHop: ROUTER, options: '' },
  { name: 'directly', nextHop: 1, options: '' },
  { name: 'directly with a low TTL, like a data path probe', nextHop: 1, options: 'hoplimit 3' },
] as const

/** Asserts that node-2 gets an echo from each kind of endpoint. The firewall drops a connection of which it sees one half. */
export async function assertOnLinkClientWorks({ nextHop, options }: (typeof ON_LINK_PATHS)[number]): Promise<void> {
  const noRedirects = `table inet quiet {
    chain out { type filter hook output priority 0; icmp type redirect drop; icmpv6 type nd-redirect drop; }
  }`
  await applyNftScript('firewall', noRedirects)
  await Promise.all([routeServices('firewall', 1), routeServices('node-2', nextHop, options)])
  try {
    for (const port of [PORTS.localPod, PORTS.masqueraded, PORTS.hostNetwork]) {
      const echoes = await forBothFamilies((family) => {
        const command = ['nc', '-N', '-w', String(TIMEOUT_MS / 1000), getServiceIp(family), String(port)]
        return run(buildNetnsCommand('node-2', ...command), 'echo')
      })
      assert.deepEqual(echoes, ['echo', 'echo'], `port ${port}`)
    }
  } finally {
    const deletions = FAMILIES.map((family) => `route delete ${getServiceIp(family)}`)
    await Promise.all([runIpBatch('firewall', deletions), runIpBatch('node-2', deletions)])
  }
}

export async function readCounter(host: string, table: string, name: string): Promise<number> {
  return Number(/packets (\d+)/.exec(await listNftObjects(host, 'counter', 'inet', table, name))?.[1])
}

/** Asserts that in each family, the replies of a new connection follow the default route and are dropped there. */
export async function assertRepliesUseDefaultRoute(): Promise<void> {
  for (const family of FAMILIES) {
    const before = await readCounter('firewall', 'firewall', 'forged')
    const socket = connect({ host: getServiceIp(family), port: PORTS.localPod })
    await waitForCondition(`the firewall drops an ${family} reply`, async () => {
      return (await readCounter('firewall', 'firewall', 'forged')) > before
    })
    assert.ok(socket.connecting)
    socket.destroy()
  }
}

/** Returns everything outside of nftables that the agent may change on node-1. */
export function readRoutingState(): Promise<string> {
  return runShell(
    NODE,
    `for family in -4 -6; do ip $family rule; ip $family route show table all | sort; ip $family neighbor show nud permanent; done
    grep -r . /proc/sys/net/ipv4/conf`,
  )
}
