// SPDX-License-Identifier: Apache-2.0
/** Defines the routes that each demo router is expected to receive from examples/bgp-multi-router. */
import type { ReceivedRoute } from '../routers/router.ts'
import type { DemoFixture } from './demo-fixture.ts'
import type { UplinkRouter } from './uplink-router.ts'

/** First address of the example's pool, which the demo Service is assigned. */
export const BGP_SERVICE_ADDRESS = '198.51.100.240'
export const BGP_SERVICE_PREFIX = `${BGP_SERVICE_ADDRESS}/32`
export const BGP_SERVICE_URL = `http://${BGP_SERVICE_ADDRESS}/`

const COMMUNITY = '64500:7'
const LOCAL_PREF = 150

/** Expected path attributes per router. If no localPref is sent, the router may assign one locally. */
const EXPECTED_ATTRIBUTES: Readonly<
  Record<string, Readonly<{ asPath: string; med: number | null; localPref: number | null }>>
> = {
  'router-1': { asPath: '64500', med: null, localPref: null },
  'router-2': { asPath: '64500 64500 64500', med: 50, localPref: null },
  'router-3': { asPath: '', med: null, localPref: LOCAL_PREF },
}

/** Returns whether the router has a path from every node and all paths have the expected attributes. */
export function hasExpectedPaths(
  { nodes }: DemoFixture,
  { name }: UplinkRouter,
  paths: readonly ReceivedRoute[],
): boolean {
  const expected = EXPECTED_ATTRIBUTES[name]
  const hasExpectedAttributes = ({ asPath, med, localPref, communities }: ReceivedRoute): boolean => {
    if (expected === undefined) return false

    const hasExpectedLocalPref =
      expected.localPref === null ? localPref !== LOCAL_PREF : localPref === expected.localPref
    if (!hasExpectedLocalPref) return false

    return asPath.join(' ') === expected.asPath && med === expected.med && communities.join(' ') === COMMUNITY
  }

  const hasPathFromEveryNode = nodes.every(({ config }) => paths.some(({ peer }) => peer === config.address))
  return hasPathFromEveryNode && paths.every(hasExpectedAttributes)
}
