// SPDX-License-Identifier: Apache-2.0
/**
 * Waits for BGP state on the routers and for the speakers' view of their peers. Each function polls until its condition
 * holds.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import type { Page } from './backends.ts'
import { run } from './command.ts'
import type { SeenRoute } from './routers/router.ts'
import { METALLB, runDirectory, type Stage } from './stage.ts'
import { OWN_AS } from './uplink-plans.ts'
import type { Uplink } from './uplinks.ts'
import { type Otherwise, until } from './wait.ts'

/** Allows for a second connection attempt and for a busy machine. */
const PATIENCE_MS = 10_000
/** Each router query spawns a process, so polling is slow. */
const PAUSE_MS = 50

/** BGP and BFD state of a peer as reported by a speaker, with the last error. */
export type PeerState = Readonly<{ state: string; bfd: string; why: string }>

/** Waits until the router has an established BGP session and a BFD session with every node. */
export async function sessionsUp({ nodes, speakers }: Stage, uplink: Uplink): Promise<void> {
  let last = ''
  const isSo = async (): Promise<true | undefined> => {
    const bfd = await uplink.bfdPeers()
    const states = await Promise.all(
      nodes.map(async ({ name, plan }) => {
        const { isUp, state } = await uplink.router.session(plan.address)
        return { isUp: isUp && bfd.includes(plan.address), text: `${name} ${state}` }
      }),
    )
    last = `${states.map(({ text }) => text).join(', ')}; BFD is up with ${bfd.join(', ') || 'nobody'}`
    return states.every(({ isUp }) => isUp) ? true : undefined
  }
  const looks = () =>
    [uplink.router, ...speakers].map((one) => one.describe().replaceAll(/\n */g, '\n    ')).join('\n    ')
  await slowly(
    isSo,
    () => `${uplink.name} should have sessions with all nodes, and shows: ${last}. Look at\n    ${looks()}`,
  )
}

/** Waits until the router's paths for a prefix satisfy the predicate, and returns them. */
export async function pathsAt(
  uplink: Uplink,
  prefix: string,
  expected: (paths: readonly SeenRoute[]) => boolean,
): Promise<readonly SeenRoute[]> {
  let last = ''
  return await slowly(
    async () => {
      const paths = (await uplink.router.routes()).filter((route) => route.prefix === prefix)
      last = paths.map((path) => `from ${path.peer} ${describePath(uplink, path)}`).join('; ')
      return expected(paths) ? paths : undefined
    },
    () =>
      `${uplink.name} shows ${prefix} otherwise than it should: ${last || 'not at all'}. ${uplink.router.describe()}`,
  )
}

/** Formats the attributes of a path, for example `AS path 64500, med 50, communities 64500:100`. */
export function describePath({ plan }: Uplink, { asPath, med, localPref, communities }: SeenRoute): string {
  // LOCAL_PREF is not sent over eBGP, so an external router shows a value that it assigned locally.
  const maker = plan.asn === OWN_AS ? '' : ' of its own'

  return [
    asPath.length === 0 ? 'empty AS path' : `AS path ${asPath.join(' ')}`,
    ...(med === null ? [] : [`med ${med}`]),
    ...(localPref === null ? [] : [`localPref ${localPref}${maker}`]),
    communities.length === 0 ? 'no community' : `communities ${communities.join(' ')}`,
  ].join(', ')
}

/** Waits until the router's kernel has `count` next hops for a prefix. */
export async function forwarding(uplink: Uplink, prefix: string, count: number): Promise<void> {
  let last: readonly string[] = []
  await slowly(
    async () => {
      last = await uplink.nextHops(prefix)
      return last.length === count ? true : undefined
    },
    () =>
      `The kernel of ${uplink.name} has ${last.length} next hops to ${prefix}, not ${count}. ${uplink.router.describe()}`,
  )
}

/** Waits until a node's speaker reports a state for the router that satisfies the predicate, and returns it. */
export async function peerOf(
  { manifests }: Stage,
  [node, router]: readonly [string, string],
  expected: (peer: PeerState) => boolean,
): Promise<PeerState> {
  let last = ''
  const command = [METALLB, 'peers', router, '-o', 'json', '--run-dir', runDirectory(manifests, node)]
  return await slowly(
    async () => {
      const peer = peerIn(await run(command))
      last = peer ? `${peer.state}, BFD ${peer.bfd}` : 'nothing'
      return peer && expected(peer) ? peer : undefined
    },
    () => `The speaker of ${node} should know by now what became of ${router}, and says: ${last}.`,
  )
}

function peerIn(text: string): PeerState | undefined {
  type Peer = { state: string; bfd: { state: string } | null; lastError: { why: string } | null }
  const { peers = [] }: { peers?: Peer[] } = JSON.parse(text)
  const [peer] = peers
  return peer && { state: peer.state, bfd: peer.bfd?.state ?? 'none', why: peer.lastError?.why ?? '' }
}

/**
 * Returns the node through which a request entered the cluster. Pods on other nodes see that node's address, and local
 * Pods see the client's.
 */
export function entranceOf({ nodes }: Stage, { client, node }: Page): string {
  return nodes.find(({ plan }) => plan.address === client)?.name ?? node
}

/** Returns the name of the router that the client uses as its next hop for an address. */
export async function gatewayOf({ client, uplinks }: Stage, address: string): Promise<string> {
  const routes: { gateway?: string }[] = JSON.parse(await client.run(['ip', '-j', 'route', 'get', address]))
  return uplinks.find(({ plan }) => plan.cable?.router === routes[0]?.gateway)?.name ?? 'nobody'
}

async function slowly<T>(probe: () => Promise<T | undefined>, otherwise: Otherwise): Promise<T> {
  const unhurried = async (): Promise<T | undefined> => {
    const answer = await probe()
    if (answer === undefined) await sleep(PAUSE_MS)
    return answer
  }
  return await until(unhurried, otherwise, PATIENCE_MS)
}
