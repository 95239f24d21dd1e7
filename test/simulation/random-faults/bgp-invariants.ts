// SPDX-License-Identifier: Apache-2.0
/**
 * The invariants of the BGP simulation. They compare what the routers hold with what the users have configured, and
 * never look into the speaker. To add one, write a function and list it in `ROUTER_INVARIANTS`.
 */
import assert from 'node:assert/strict'
import { isDeepStrictEqual } from 'node:util'
import { MAX_IDLE_HOLD_MS } from '../../../src/bgp/timers.ts'
import { GRACEFUL_SHUTDOWN_COMMUNITY, NODE_IPV4, NODE_IPV6 } from '../../framework/fake/peering-fixture.ts'
import type { BgpCluster } from './bgp-cluster.ts'
import { RESTART_SECONDS, type RouterName, type ServiceConfig } from './bgp-config.ts'
import type { EffectivePeer } from './bgp-oracle.ts'
import type { SimRouter } from './bgp-router.ts'

/** Until the longest hold time and the restart time have passed, a router may be right only by chance. */
const MIN_RECOVERY_MS = (15 + RESTART_SECONDS) * 1000
/** A speaker whose session has flapped many times backs off before it connects again (RFC 4271 §8.1.1). */
const MAX_RECOVERY_MS = MIN_RECOVERY_MS + MAX_IDLE_HOLD_MS
const QUIET_MS = 45_000

/** Returns a sentence that describes a violation, or null if the invariant holds. */
type RouterInvariant = (cluster: BgpCluster, name: RouterName, router: SimRouter) => string | null

const ROUTER_INVARIANTS: readonly RouterInvariant[] = [checkRoutes, checkSessionSettings]

/** Checks that the cluster recovers after the last fault, and is quiet from then on. */
export async function checkBgpInvariants(cluster: BgpCluster): Promise<void> {
  await cluster.clock.advance(MIN_RECOVERY_MS)
  await waitUntilRoutersAreCorrect(cluster, MAX_RECOVERY_MS - MIN_RECOVERY_MS)
  await assertQuiet(cluster)
}

/** Advances the clock until all invariants hold at both routers. Fails if that takes longer than `limitMs`. */
export async function waitUntilRoutersAreCorrect(cluster: BgpCluster, limitMs: number): Promise<void> {
  for (let waitedMs = 0; waitedMs < limitMs && listViolations(cluster).length > 0; waitedMs += 1000) {
    await cluster.clock.advance(1000)
  }

  assertRoutersAreCorrect(cluster)
}

/** No UPDATE is sent and no session comes up or goes down. KEEPALIVEs and BFD packets go on. */
async function assertQuiet(cluster: BgpCluster): Promise<void> {
  const { clock, routerActivity } = cluster
  routerActivity.length = 0

  await clock.runUntil(() => routerActivity.length > 0, QUIET_MS)

  assert.ok(routerActivity.length === 0, `the cluster had recovered, but ${routerActivity[0]}`)
  assertRoutersAreCorrect(cluster)
}

function assertRoutersAreCorrect(cluster: BgpCluster): void {
  const violations = listViolations(cluster)
  assert.ok(violations.length === 0, violations.join('; '))
}

function listViolations(cluster: BgpCluster): string[] {
  return [...cluster.routers].flatMap(([name, router]) =>
    ROUTER_INVARIANTS.flatMap((check) => check(cluster, name, router) ?? []),
  )
}

/** A router has exactly the routes of the configuration in effect, and none of them is stale. */
function checkRoutes(cluster: BgpCluster, name: RouterName, { routes }: SimRouter): string | null {
  const expected = listExpectedRoutes(cluster, name)
  const actual = [...routes].map(([prefix, { nextHop, communities, isStale }]) => {
    const route = formatRoute(prefix, nextHop, communities.map(formatCommunity))
    return isStale ? `${route} (stale)` : route
  })

  if (isDeepStrictEqual(new Set(actual), new Set(expected))) return null
  return `${name} has the routes [${actual.join(', ')}], but must have [${expected.join(', ')}]`
}

/** A session exists only for a BGPPeer, and has its hold time, graceful restart and BFD. */
function checkSessionSettings(cluster: BgpCluster, name: RouterName, router: SimRouter): string | null {
  const peer = findMatchingPeer(cluster, name)
  const { negotiated } = router
  if (!peer) return negotiated ? `${name} has a session, but no BGPPeer with its password` : null

  // A node that is leaving closes its sessions, unless its speaker has started after the drain began.
  const { isDrained, isExcluded } = cluster.config.node
  if (!negotiated) return isDrained || isExcluded ? null : `${name} has no session`

  const expected = {
    holdSeconds: peer.holdSeconds,
    hasGracefulRestart: peer.hasGracefulRestart,
    isBfdUp: peer.bfdProfile !== null,
  }
  const actual = {
    holdSeconds: negotiated.holdMs / 1000,
    hasGracefulRestart: negotiated.received.capabilities.some(
      (capability) => capability.type === 'gracefulRestart' && capability.families.length > 0,
    ),
    isBfdUp: router.isBfdUp,
  }

  if (isDeepStrictEqual(actual, expected)) return null
  return `the session of ${name} has ${JSON.stringify(actual)}, but must have ${JSON.stringify(expected)}`
}

/** Returns the BGPPeer in effect for a router, unless its password differs from the router's. */
function findMatchingPeer(cluster: BgpCluster, name: RouterName): EffectivePeer | undefined {
  const peer = cluster.oracle.effective.peers.get(name)
  return peer?.password === cluster.routerPasswords[name] ? peer : undefined
}

function listExpectedRoutes(cluster: BgpCluster, name: RouterName): string[] {
  const { services, node } = cluster.config
  const { advertisement } = cluster.oracle.effective
  const peer = findMatchingPeer(cluster, name)
  if (!peer || !advertisement || node.isExcluded) return []
  if (advertisement.peers.length > 0 && !advertisement.peers.includes(peer.name)) return []

  // A drained node keeps only the routes that no other node can announce, and marks them (RFC 8326).
  const announced = services.filter(
    (service) => canServe(service, 'iris1') && !(node.isDrained && canServe(service, 'iris2')),
  )
  const communities = [
    ...(advertisement.community ? [advertisement.community] : []),
    ...(node.isDrained ? [formatCommunity(GRACEFUL_SHUTDOWN_COMMUNITY)] : []),
  ]

  return announced.flatMap(({ address }) => {
    if (address.includes(':')) return peer.isDualStack ? formatRoute(`${address}/128`, NODE_IPV6, communities) : []

    const prefix = advertisement.aggregationLength === 32 ? `${address}/32` : '192.0.2.0/24'
    return formatRoute(prefix, NODE_IPV4, communities)
  })
}

function canServe({ exists, policy, endpointNodes }: ServiceConfig, node: 'iris1' | 'iris2'): boolean {
  return exists && (policy === 'Local' ? endpointNodes.includes(node) : endpointNodes.length > 0)
}

function formatRoute(prefix: string, nextHop: string, communities: readonly string[]): string {
  return [prefix, 'via', nextHop, ...communities.toSorted()].join(' ')
}

function formatCommunity(community: number): string {
  return `${community >>> 16}:${community & 0xffff}`
}
