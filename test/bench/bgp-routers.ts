// SPDX-License-Identifier: Apache-2.0
/** Configures and starts the third-party routers (BIRD and gobgpd) of the BGP benchmarks. */
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { LoggedProcess } from '../framework/netns/logged-process.ts'
import type { HostConfig, NetnsHost } from '../framework/netns/netns-host.ts'
import { pollUntil } from '../framework/netns/poll.ts'
import type { BgpSenderPeer } from './bgp-sender.ts'
import { encodeMrtDump, formatBirdStaticRoutes, PREFIX_COUNT } from './bgp-table.ts'
import { BirdControlClient } from './bird-control-client.ts'

const ROUTER_AS = 64_512
const ROUTER = '10.66.0.1'
export const SENDERS = ['ours', 'gobgp', 'bird'] as const
export type BgpSenderName = (typeof SENDERS)[number]
export const ADDRESSES: Readonly<Record<BgpSenderName, string>> = {
  ours: '10.66.0.2',
  gobgp: '10.66.0.3',
  bird: '10.66.0.4',
}
const ASNS: Readonly<Record<BgpSenderName, number>> = { ours: 64_501, gobgp: 64_503, bird: 64_504 }
const BGP_PORT = 179
/**
 * Additional router ports for multiple sessions with one speaker. BIRD allows one session per neighbor address and
 * port.
 */
export const EXTRA_BGP_PORTS = [1791, 1792, 1793, 1794]
export const TIMEOUT_MS = 60_000

export const HOST_CONFIGS: readonly HostConfig[] = ['router', ...SENDERS].map((name, index) => ({
  name,
  address: `10.66.0.${index + 1}`,
  mac: `02:00:00:66:00:0${index + 1}`,
  loopbackAddresses: [],
  routes: [],
  sysctls: {},
}))

/** Returns the peer configuration with which the speaker under test connects to the router. */
export function buildRouterPeer(name: string, port = BGP_PORT): BgpSenderPeer {
  return { name, to: { address: ROUTER, port }, localAsn: ASNS.ours, remoteAs: ROUTER_AS, routerId: 0x0a42_0002 }
}

/**
 * Starts two BIRD instances: the receiving router, whose control connection is returned, and a sender that has the full
 * table.
 */
export async function startRouters(
  getHost: (host: string) => NetnsHost,
  directory: string,
): Promise<BirdControlClient> {
  const sender = await startBird(getHost('bird'), directory, buildSenderConfig())
  sender.close()
  return await startBird(getHost('router'), directory, buildRouterConfig())
}

async function startBird(host: NetnsHost, directory: string, config: string): Promise<BirdControlClient> {
  const path = (suffix: string): string => join(directory, `${host.name}.${suffix}`)
  writeFileSync(path('conf'), config)
  const command = ['env', 'TZ=UTC', 'bird', '-f', '-c', path('conf'), '-s', path('ctl'), '-P', path('pid')]
  const program = new LoggedProcess({ name: host.name, command, host }, directory)
  await program.waitForLog('Started', TIMEOUT_MS)
  return await BirdControlClient.open(path('ctl'))
}

function buildRouterConfig(): string {
  const sessions = [
    ...SENDERS.map((sender) => ({ name: sender, port: BGP_PORT, sender })),
    ...EXTRA_BGP_PORTS.map((port) => ({ name: `more${port}`, port, sender: 'ours' as const })),
  ]
  return [
    ...buildBirdPreamble(ROUTER),
    // Each session has a separate table, so that routes of different senders are not compared.
    ...sessions.map(({ name, port, sender }) =>
      [
        `ipv4 table t_${name};`,
        `protocol bgp s_${name} { local ${ROUTER} port ${port} as ${ROUTER_AS};`,
        `neighbor ${ADDRESSES[sender]} port ${port} as ${ASNS[sender]}; direct;`,
        `disabled; ${sender === 'gobgp' ? 'connect delay time 1; connect retry time 1;' : 'passive on;'}`,
        `error wait time 1, 1; ipv4 { table t_${name}; import all; export none; }; }`,
      ].join('\n'),
    ),
  ].join('\n')
}

function buildSenderConfig(): string {
  return [
    ...buildBirdPreamble(ADDRESSES.bird),
    formatBirdStaticRoutes(),
    `protocol bgp s_router { local ${ADDRESSES.bird} as ${ASNS.bird}; neighbor ${ROUTER} as ${ROUTER_AS}; direct;`,
    'connect delay time 1; connect retry time 1; error wait time 1, 1; ipv4 { import none; export all; }; }',
    '',
  ].join('\n')
}

function buildBirdPreamble(routerId: string): string[] {
  return ['log stderr all;', `router id ${routerId};`, 'timeformat protocol iso long ms;', 'protocol device { }']
}

/** Starts gobgpd and loads the full table before any session comes up. */
export async function startGobgp(host: NetnsHost, directory: string): Promise<void> {
  const [config, dump] = [join(directory, 'gobgpd.json'), join(directory, 'table.mrt')]
  const neighbor = {
    config: { 'neighbor-address': ROUTER, 'peer-as': ROUTER_AS },
    timers: { config: { 'idle-hold-time-after-reset': 1 } },
    transport: { config: { 'local-address': ADDRESSES.gobgp, 'passive-mode': true } },
    'afi-safis': [{ config: { 'afi-safi-name': 'ipv4-unicast' } }],
  }
  const global = { config: { as: ASNS.gobgp, 'router-id': ADDRESSES.gobgp } }
  writeFileSync(config, JSON.stringify({ global, neighbors: [neighbor] }))
  writeFileSync(dump, encodeMrtDump())
  const flags = ['-f', config, '-t', 'json', '-l', 'error', '--pprof-disable', '--api-hosts', '127.0.0.1:50051']
  const program = new LoggedProcess({ name: 'gobgpd', command: ['gobgpd', ...flags], host }, directory)
  const isReady = async (): Promise<true | undefined> =>
    await host.run(['gobgp', 'global']).then(
      () => true,
      () => undefined,
    )
  await pollUntil(isReady, () => `gobgpd does not respond: ${program.describe()}`, TIMEOUT_MS)
  await host.run(['gobgp', 'mrt', 'inject', 'global', dump])
  const summary = await host.run(['gobgp', 'global', 'rib', 'summary'])
  if (!summary.includes(`Path: ${PREFIX_COUNT}`)) throw new Error(`gobgpd did not load the whole table: ${summary}`)
}
