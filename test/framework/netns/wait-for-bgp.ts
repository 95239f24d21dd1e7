// SPDX-License-Identifier: Apache-2.0
/**
 * Waits for BGP state on the routers and for the speakers' view of their peers. Each function polls until its condition
 * holds.
 */
import type { ReceivedRoute } from '../routers/router.ts'
import type { BackendResponse } from './backend-pods.ts'
import { type DemoFixture, getRunDirectory, METALLB_BINARY } from './demo-fixture.ts'
import { pollUntil } from './poll.ts'
import { run } from './run-command.ts'
import type { UplinkRouter } from './uplink-router.ts'
import { CLUSTER_ASN } from './uplink-router-config.ts'

/** The timeout allows for a second connection attempt and for a busy machine. Each router query spawns a process. */
const POLL_TIMING = { timeoutMs: 10_000, intervalMs: 50 }

/** BGP and BFD state of a peer as reported by a speaker, with the last error. */
export type SpeakerPeerState = Readonly<{ state: string; bfd: string; reason: string }>

/** Waits until the router has an established BGP session and a BFD session with every node. */
export async function waitForSessionsUp({ nodes, speakers }: DemoFixture, uplink: UplinkRouter): Promise<void> {
  let last = ''

  const checkSessions = async (): Promise<true | undefined> => {
    const bfd = await uplink.listBfdPeers()
    const states = await Promise.all(
      nodes.map(async ({ name, config }) => {
        const { isUp, state } = await uplink.router.getSession(config.address)
        return { isUp: isUp && bfd.includes(config.address), text: `${name} ${state}` }
      }),
    )

    last = `${states.map(({ text }) => text).join(', ')}; BFD is up with ${bfd.join(', ') || 'none'}`
    return states.every(({ isUp }) => isUp) ? true : undefined
  }

  const describeComponents = () =>
    [uplink.router, ...speakers].map((component) => component.describe().replaceAll(/\n */g, '\n    ')).join('\n    ')
  await pollUntil(
    checkSessions,
    () => `${uplink.name}: expected sessions with all nodes, got: ${last}. Check:\n    ${describeComponents()}`,
    POLL_TIMING,
  )
}

/** Waits until the router's paths for a prefix satisfy the predicate, and returns them. */
export async function waitForPaths(
  uplink: UplinkRouter,
  prefix: string,
  isExpected: (paths: readonly ReceivedRoute[]) => boolean,
): Promise<readonly ReceivedRoute[]> {
  let last = ''
  return await pollUntil(
    async () => {
      const paths = (await uplink.router.listRoutes()).filter((route) => route.prefix === prefix)
      last = paths.map((path) => `from ${path.peer} ${describePath(uplink, path)}`).join('; ')
      return isExpected(paths) ? paths : undefined
    },
    () => `${uplink.name}: unexpected paths for ${prefix}: ${last || 'no paths'}. ${uplink.router.describe()}`,
    POLL_TIMING,
  )
}

/** Formats the attributes of a path, for example `AS path 64500, med 50, communities 64500:100`. */
export function describePath({ config }: UplinkRouter, { asPath, med, localPref, communities }: ReceivedRoute): string {
  // LOCAL_PREF is not sent over eBGP, so an external router shows a value that it assigned locally.
  const localSuffix = config.asn === CLUSTER_ASN ? '' : ' (set locally)'

  return [
    asPath.length === 0 ? 'empty AS path' : `AS path ${asPath.join(' ')}`,
    ...(med === null ? [] : [`med ${med}`]),
    ...(localPref === null ? [] : [`localPref ${localPref}${localSuffix}`]),
    communities.length === 0 ? 'no community' : `communities ${communities.join(' ')}`,
  ].join(', ')
}

/** Waits until the router's kernel has `count` next hops for a prefix. */
export async function waitForNextHops(uplink: UplinkRouter, prefix: string, count: number): Promise<void> {
  let last: readonly string[] = []
  await pollUntil(
    async () => {
      last = await uplink.listNextHops(prefix)
      return last.length === count ? true : undefined
    },
    () =>
      `The kernel of ${uplink.name} has ${last.length} next hops for ${prefix}, expected ${count}. ${uplink.router.describe()}`,
    POLL_TIMING,
  )
}

/** Waits until a node's speaker reports a state for the router that satisfies the predicate, and returns it. */
export async function waitForPeerState(
  { manifests }: DemoFixture,
  [node, router]: readonly [string, string],
  isExpected: (peer: SpeakerPeerState) => boolean,
): Promise<SpeakerPeerState> {
  let last = ''
  const command = [METALLB_BINARY, 'peers', router, '-o', 'json', '--run-dir', getRunDirectory(manifests, node)]
  return await pollUntil(
    async () => {
      const peer = parsePeerState(await run(command))
      last = peer ? `${peer.state}, BFD ${peer.bfd}` : 'nothing'
      return peer && isExpected(peer) ? peer : undefined
    },
    () => `The speaker on ${node} did not report the expected state for ${router}, got: ${last}.`,
    POLL_TIMING,
  )
}

function parsePeerState(text: string): SpeakerPeerState | undefined {
  type Peer = { state: string; bfd: { state: string } | null; lastError: { reason: string } | null }
  const { peers = [] }: { peers?: Peer[] } = JSON.parse(text)
  const [peer] = peers
  return peer && { state: peer.state, bfd: peer.bfd?.state ?? 'none', reason: peer.lastError?.reason ?? '' }
}

/**
 * Returns the node through which a request entered the cluster. Pods on other nodes see that node's address, and local
 * Pods see the client's.
 */
export function findIngressNode({ nodes }: DemoFixture, { client, node }: BackendResponse): string {
  return nodes.find(({ config }) => config.address === client)?.name ?? node
}

/** Returns the name of the router that the client uses as its next hop for an address. */
export async function findGateway({ client, uplinks }: DemoFixture, address: string): Promise<string> {
  const routes: { gateway?: string }[] = JSON.parse(await client.run(['ip', '-j', 'route', 'get', address]))
  return uplinks.find(({ config }) => config.clientLink?.router === routes[0]?.gateway)?.name ?? 'none'
}
