// SPDX-License-Identifier: Apache-2.0
/** Provides helpers that query the test routers and wait for their BGP sessions, BFD sessions and routes. */
import { pollUntil, SLOW_POLLING } from '../../../framework/netns/poll.ts'
import type { ReceivedRoute } from '../../../framework/routers/router.ts'
import { NODE_NAMES, type NodeName, ROUTER_NAMES, type RouterName, type RoutersFixture } from './routers-fixture.ts'

export type ExpectedSessions = Readonly<Partial<Record<RouterName, readonly NodeName[]>>>

/** Waits until each listed router has BGP sessions with exactly these nodes. */
export async function waitForBgpSessions(fixture: RoutersFixture, expected: ExpectedSessions): Promise<void> {
  const wanted = JSON.stringify(expected)
  let seen = ''
  const probe = async () => {
    const names = ROUTER_NAMES.filter((name) => expected[name] !== undefined)
    const all = await Promise.all(names.map(async (name) => [name, await listEstablishedNodes(fixture, name)] as const))
    seen = JSON.stringify(Object.fromEntries(all))
    return seen === wanted ? true : undefined
  }
  await pollUntil(
    probe,
    async () => `sessions are ${seen}, expected ${wanted}\n${await formatSpeakerPeers(fixture)}`,
    SLOW_POLLING,
  )
}

/** Returns the nodes with which a router has an established BGP session. */
async function listEstablishedNodes(fixture: RoutersFixture, name: RouterName): Promise<NodeName[]> {
  const up: NodeName[] = []
  for (const node of NODE_NAMES.filter((each) => fixture.getAddress(each) !== '')) {
    const { isUp } = await fixture.router(name).getSession(fixture.getAddress(node))
    if (isUp) up.push(node)
  }
  return up
}

/**
 * Returns a value that changes whenever the session between a router and a node is re-established, or '' while it is
 * down.
 */
export async function getBgpSessionId(fixture: RoutersFixture, name: RouterName, node: NodeName): Promise<string> {
  return (await fixture.router(name).getSession(fixture.getAddress(node))).upSince
}

/** Returns the result of `getBgpSessionId` for each node. */
export async function listBgpSessionIds(fixture: RoutersFixture, name: RouterName): Promise<string[]> {
  return await Promise.all(NODE_NAMES.map((node) => getBgpSessionId(fixture, name, node)))
}

/** Returns the start time of each session of a router, and the number of UPDATEs that it has received in it. */
export async function snapshotSessions(fixture: RoutersFixture, name: RouterName): Promise<string[]> {
  const all = await Promise.all(NODE_NAMES.map((node) => fixture.router(name).getSession(fixture.getAddress(node))))
  return all.map(({ upSince, updates }) => `${upSince} ${updates}`)
}

/** Returns all paths of a router as sorted `PREFIX NODE [AS PATH] COMMUNITIES` strings. */
export async function listRoutes(fixture: RoutersFixture, name: RouterName): Promise<string[]> {
  const routes = await fixture.router(name).listRoutes()
  return routes.map((route) => formatRoute(fixture, route)).toSorted()
}

function formatRoute(fixture: RoutersFixture, { prefix, peer, nextHops, asPath, communities }: ReceivedRoute): string {
  const node = fixture.findNodeByAddress(peer) ?? peer
  const by = nextHops.join() === peer ? node : `${node} (by ${nextHops.join()})`
  return [prefix, by, `[${asPath.join(' ')}]`, ...communities].join(' ')
}

/** Waits until each listed router has exactly these routes. */
export async function waitForRoutes(
  fixture: RoutersFixture,
  expected: Readonly<Partial<Record<RouterName, readonly string[]>>>,
): Promise<void> {
  for (const name of ROUTER_NAMES) {
    const wanted = expected[name]?.toSorted()
    if (wanted === undefined) continue
    let seen: string[] = []
    const probe = async () => {
      seen = await listRoutes(fixture, name)
      return seen.join() === wanted.join() ? true : undefined
    }
    const describeMismatch = async () =>
      `${name} has ${JSON.stringify(seen)}, expected ${JSON.stringify(wanted)}\n${await formatSpeakerPeers(fixture)}`
    await pollUntil(probe, describeMismatch, SLOW_POLLING)
  }
}

/** Waits until a router's BFD sessions with exactly these nodes are up, and returns those sessions. */
export async function waitForBfdSessions(
  fixture: RoutersFixture,
  name: 'router-1' | 'router-2',
  nodes: readonly NodeName[],
): Promise<readonly FrrBfdPeer[]> {
  const wanted = nodes.map((node) => fixture.getAddress(node)).join()
  let seen: readonly FrrBfdPeer[] = []
  const probe = async () => {
    seen = JSON.parse(await fixture.frr[name].runDaemonCommand('bfdd', 'show bfd peers json'))
    const up = seen.filter(({ status }) => status === 'up').map(({ peer }) => peer)
    return up.toSorted().join() === wanted ? true : undefined
  }
  await pollUntil(
    probe,
    () => `${name} has the BFD sessions ${JSON.stringify(seen)}, expected sessions with ${wanted}`,
    SLOW_POLLING,
  )
  return seen.filter(({ status }) => status === 'up')
}

/** One entry of FRR's `show bfd peers json`. Intervals are in milliseconds. */
export type FrrBfdPeer = Readonly<{
  peer: string
  status: string
  'receive-interval': number
  'transmit-interval': number
  'remote-receive-interval': number
  'remote-transmit-interval': number
  'remote-detect-multiplier': number
  'remote-echo-receive-interval': number
}>

/** Returns FRR's `show bgp neighbors` JSON for the session with a node. */
export async function getFrrNeighbor(
  fixture: RoutersFixture,
  name: 'router-1' | 'router-2',
  node: NodeName,
): Promise<Record<string, unknown>> {
  const address = fixture.getAddress(node)
  return JSON.parse(await fixture.frr[name].runCommand(`show bgp neighbors ${address} json`))[address]
}

/** Drops all packets between one node and one router. Returns a function that restores the link. */
export async function cutRouterLink(
  fixture: RoutersFixture,
  name: RouterName,
  node: NodeName,
): Promise<() => Promise<void>> {
  const address = fixture.getAddress(node)
  const rules = [
    'table ip cut {',
    `  chain input { type filter hook input priority 0; ip saddr ${address} drop; }`,
    `  chain output { type filter hook output priority 0; ip daddr ${address} drop; }`,
    '}',
  ]
  await fixture.host(name).run(['nft', '-f', '-'], `${rules.join('\n')}\n`)
  return async () => {
    await fixture.host(name).run(['nft', 'delete', 'table', 'ip', 'cut'])
  }
}

async function formatSpeakerPeers(fixture: RoutersFixture): Promise<string> {
  const texts = NODE_NAMES.map(async (node) => {
    if (fixture.speaker(node).hasExited) return `${node} has exited; ${fixture.speaker(node).formatLogTail()}`
    const peers = await fixture.getPeers(node).catch(() => [])
    const last = fixture
      .speaker(node)
      .lines.filter(({ protocol }) => protocol === 'bgp')
      .slice(-3)
    const messages = last.map(({ msg }) => msg).join('; ')
    return `${node}: ${peers.map(({ name, state }) => `${name} ${state}`).join(', ')} (${messages})`
  })
  return (await Promise.all(texts)).join('\n')
}
