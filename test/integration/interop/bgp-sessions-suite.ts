// SPDX-License-Identifier: Apache-2.0
/** Tests BGP sessions and advertised routes between the speaker and any kind of router. */
import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { BgpFixture } from '../../framework/interop/bgp-fixture.ts'
import {
  buildAddressPool,
  buildBgpAdvertisement,
  buildBgpPeerManifest,
  buildNode,
  buildPasswordSecret,
  buildServiceWithEndpoint,
} from '../../framework/interop/bgp-manifest-builders.ts'
import { pollUntil, SLOW_POLLING } from '../../framework/netns/poll.ts'
import type { ReceivedRoute, RouterKind, TestRouter } from '../../framework/routers/router.ts'
import {
  BGP_SESSION_CASES,
  type BgpSessionCase,
  type ExpectedRoute,
  ROUTER_PASSWORD,
  type SessionAddresses,
} from './bgp-session-table.ts'

/** An unanswered connection attempt takes 7 s to time out. */
const FAILURE_TIMEOUT_MS = 20_000
/** The node's second IPv4 address. */
const SECOND_ADDRESS = '192.168.1.211'

function getAddresses(fixture: BgpFixture, { name }: BgpSessionCase): SessionAddresses {
  const [nodeIpv4, nodeIpv6, routerIpv4, routerIpv6] = [
    fixture.ipv4('node'),
    fixture.ipv6('node'),
    fixture.ipv4(name),
    fixture.ipv6(name),
  ]
  return { nodeIpv4, nodeSecondIpv4: SECOND_ADDRESS, nodeIpv6, routerIpv4, routerIpv6 }
}

/** Adjusts an expected route for BIRD and OpenBGPD, which show the default localPref on eBGP routes. */
function applyRouterDefaults(kind: RouterKind, expected: ExpectedRoute): ExpectedRoute {
  return (kind === 'bird' || kind === 'openbgpd') && expected.localPref === null
    ? { ...expected, localPref: 100 }
    : expected
}

async function startRouter(
  fixture: BgpFixture,
  kind: RouterKind,
  testCase: BgpSessionCase,
): Promise<[string, TestRouter]> {
  const addresses = getAddresses(fixture, testCase)
  // Without zebra, bgpd knows no interfaces and rejects link-local next hops.
  const router = fixture.createRouter(kind, testCase.name, ['zebra'])
  const { nodeIpv4: address, routerIpv4: localAddress } = addresses
  const neighbor = { address, localAddress, families: ['ipv4' as const], ...testCase.neighbor(addresses) }
  await router.start({ asn: testCase.asn, routerId: localAddress, neighbors: [neighbor] })
  return [testCase.name, router]
}

/** Returns the node address under which the router has its neighbor configured. */
function getNeighborAddress(fixture: BgpFixture, testCase: BgpSessionCase): string {
  const addresses = getAddresses(fixture, testCase)
  return testCase.neighbor(addresses).address ?? addresses.nodeIpv4
}

/** Converts a router's route to the expected form, replacing its next hops by `nextHop` if that is among them. */
function normalizeRoute(route: ReceivedRoute, nextHop: string): ExpectedRoute {
  const { prefix, asPath, origin, med, localPref, communities, largeCommunities, nextHops, stale } = route
  assert.equal(stale, false, `${prefix} is stale`)
  const hop = nextHops.includes(nextHop) ? nextHop : nextHops.join(' ')
  return { prefix, asPath, origin, med, localPref, communities, largeCommunities, nextHop: hop }
}

async function assertRoutes(router: TestRouter, expected: readonly ExpectedRoute[]): Promise<void> {
  let shown: readonly ReceivedRoute[] = []
  await pollUntil(
    async () => {
      shown = await router.listRoutes()
      return shown.length === expected.length ? true : undefined
    },
    () => `the router shows ${JSON.stringify(shown)}. ${router.describe()}`,
    SLOW_POLLING,
  )
  const inOrder = shown.toSorted((a, b) => (a.prefix < b.prefix ? -1 : 1))
  const seen = inOrder.map((route, at) => normalizeRoute(route, expected[at]?.nextHop ?? ''))
  assert.deepEqual(seen, expected)
}

/** Starts a speaker and one router for each case that this kind supports, and registers the tests. */
export async function defineBgpSessionTests(kind: RouterKind): Promise<void> {
  const cases = BGP_SESSION_CASES.filter(({ except = [] }) => !except.includes(kind))
  const fixture = await BgpFixture.build(['node', ...cases.map(({ name }) => name)])
  await fixture.host('node').run(['ip', 'address', 'add', `${SECOND_ADDRESS}/24`, 'dev', 'eth0'])
  fixture.write('base', [
    buildNode('node', fixture.ipv4('node')),
    buildAddressPool(),
    buildPasswordSecret('router-secret', `${ROUTER_PASSWORD}\n`),
    ...buildServiceWithEndpoint('both', ['198.51.100.7', 'fd11::7']),
    ...cases.map((testCase) => buildBgpPeerManifest(testCase.name, testCase.peer(getAddresses(fixture, testCase)))),
    ...cases.map((testCase) =>
      buildBgpAdvertisement(testCase.name, { peers: [testCase.name], ...testCase.advertisement }),
    ),
  ])
  const routers = new Map(await Promise.all(cases.map((testCase) => startRouter(fixture, kind, testCase))))
  const speaker = await fixture.startSpeaker('node', { flags: ['--bgp-listen', ':179'] })

  /** Returns the speaker's log lines about one BGPPeer. */
  function readPeerLog(name: string): string {
    const lines = fixture.readLog(speaker).split('\n')
    return lines.filter((line) => line.includes(`"bgpPeer":"${name}"`)).join('\n')
  }

  await suite(`BGP sessions with a ${kind} router are established with the configured options`, {
    concurrency: 4,
  }, () => {
    for (const testCase of cases) {
      const router = routers.get(testCase.name)
      assert(router)
      if ('routes' in testCase) {
        const expected = testCase
          .routes(getAddresses(fixture, testCase))
          .map((route) => applyRouterDefaults(kind, route))
        test(testCase.title, async () => {
          const isUp = async () =>
            (await router.getSession(getNeighborAddress(fixture, testCase))).isUp ? true : undefined
          await pollUntil(
            isUp,
            () => `no session with ${testCase.name}. ${router.describe()} ${readPeerLog(testCase.name)}`,
            SLOW_POLLING,
          )
          await assertRoutes(router, expected)
        })
      } else {
        test(testCase.title, async () => {
          const readLog = () => readPeerLog(testCase.name)
          await pollUntil(async () => (readLog().includes('session not up') ? true : undefined), readLog, {
            ...SLOW_POLLING,
            timeoutMs: FAILURE_TIMEOUT_MS,
          })
          assert.match(readLog(), testCase.refused)
          assert.equal((await router.getSession(getNeighborAddress(fixture, testCase))).isUp, false)
        })
      }
    }
  })
}
