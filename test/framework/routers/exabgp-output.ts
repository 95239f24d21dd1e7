// SPDX-License-Identifier: Apache-2.0
/**
 * Rebuilds routes and session state from ExaBGP's JSON events (one line per message or state change), because ExaBGP
 * keeps no RIB.
 */
import type { ReceivedRoute, RouterAddressFamily, RouterSessionState } from './router.ts'

type Nlri = Readonly<{ nlri: string }>
type Attributes = Readonly<{
  origin?: string
  'as-path'?: readonly number[]
  med?: number
  'local-preference'?: number
  community?: readonly (readonly number[])[]
  'large-community'?: readonly (readonly number[])[]
}>
type Message = Readonly<{
  update?: Readonly<{
    attribute?: Attributes
    announce?: Readonly<Record<string, Readonly<Record<string, readonly Nlri[]>>>>
    withdraw?: Readonly<Record<string, readonly Nlri[]>>
  }>
  eor?: Readonly<{ afi: RouterAddressFamily }>
}>
type Line = Readonly<{
  neighbor: Readonly<{ address: Readonly<{ peer: string }>; state?: string; message?: Message }>
}>

export type ExabgpState = Readonly<{
  routes: readonly ReceivedRoute[]
  sessions: ReadonlyMap<string, RouterSessionState>
}>

/** Replays ExaBGP's JSON event lines and returns the resulting routes and sessions. */
export function replayExabgpEvents(text: string): ExabgpState {
  const routes = new Map<string, ReceivedRoute>()
  const sessions = new Map<string, RouterSessionState>()
  // The last line may be incomplete.
  for (const line of text.split('\n').slice(0, -1)) {
    const { neighbor }: Line = JSON.parse(line)
    const peer = neighbor.address.peer

    if (neighbor.state !== undefined) {
      sessions.set(peer, applyStateChange(sessions.get(peer), neighbor.state))
      if (neighbor.state === 'down') deleteRoutesFrom(peer, routes)
    }
    if (neighbor.message !== undefined) applyMessage(neighbor.message, peer, { routes, sessions })
  }

  return { routes: [...routes.values()], sessions }
}

function deleteRoutesFrom(peer: string, routes: Map<string, ReceivedRoute>): void {
  for (const [key, route] of routes) {
    if (route.peer === peer) routes.delete(key)
  }
}

function applyStateChange(previous: RouterSessionState | undefined, state: string): RouterSessionState {
  const isUp = state === 'up'
  const establishedCount = Number(previous?.upSince.replace('session ', '') ?? 0)
  return { isUp, state, upSince: `session ${isUp ? establishedCount + 1 : establishedCount}`, endOfRib: [], updates: 0 }
}

type Tables = Readonly<{ routes: Map<string, ReceivedRoute>; sessions: Map<string, RouterSessionState> }>

function applyMessage({ update, eor }: Message, peer: string, { routes, sessions }: Tables): void {
  const session = sessions.get(peer)
  if (session) {
    const endOfRib = eor ? [...session.endOfRib, eor.afi] : session.endOfRib
    sessions.set(peer, { ...session, endOfRib, updates: session.updates + 1 })
  }

  const withdrawn = Object.values(update?.withdraw ?? {}).flat()
  for (const { nlri } of withdrawn) routes.delete(`${peer} ${nlri}`)

  // ExaBGP lists a prefix once per next hop if it has both a global and a link-local one.
  const announced = Object.values(update?.announce ?? {}).flatMap((byNextHop) =>
    Object.entries(byNextHop).flatMap(([nextHop, prefixes]) => prefixes.map(({ nlri }) => [nlri, nextHop] as const)),
  )
  for (const [prefix, paths] of Map.groupBy(announced, ([nlri]) => nlri)) {
    const nextHops = paths.map(([, nextHop]) => nextHop)
    routes.set(`${peer} ${prefix}`, buildRoute({ prefix, nextHops, peer }, update?.attribute ?? {}))
  }
}

function buildRoute(head: Pick<ReceivedRoute, 'prefix' | 'nextHops' | 'peer'>, attributes: Attributes): ReceivedRoute {
  return {
    ...head,
    asPath: attributes['as-path'] ?? [],
    origin: attributes.origin ?? '',
    med: attributes.med ?? null,
    localPref: attributes['local-preference'] ?? null,
    communities: formatCommunities(attributes.community),
    largeCommunities: formatCommunities(attributes['large-community']),
    stale: false,
  }
}

function formatCommunities(lists: readonly (readonly number[])[] = []): string[] {
  return lists.map((list) => list.join(':'))
}
