// SPDX-License-Identifier: Apache-2.0
/**
 * Table of BGP sessions to test with each of the five routers: the configuration of both sides, and the routes that the
 * router must then show for a Service with the addresses 198.51.100.7 and fd11::7.
 */
import type { ReceivedRoute, RouterKind, RouterNeighborConfig } from '../../framework/routers/router.ts'

/** Addresses of the node, which has two IPv4 addresses, and of the case's router. */
export type SessionAddresses = Readonly<{
  nodeIpv4: string
  nodeSecondIpv4: string
  nodeIpv6: string
  routerIpv4: string
  routerIpv6: string
}>

/** Route that the router must show. `nextHop` must be among its next hops, which may also include a link-local one. */
export type ExpectedRoute = Omit<ReceivedRoute, 'peer' | 'stale' | 'nextHops'> & Readonly<{ nextHop: string }>

export type BgpSessionCase = Readonly<{
  /** Name of the case, and also of its host, BGPPeer and BGPAdvertisement. */
  name: string
  title: string
  /** Routers that do not support this case. */
  except?: readonly RouterKind[]
  asn: number
  /** Returns the BGPPeer spec. */
  peer: (addresses: SessionAddresses) => object
  /** Spec of the BGPAdvertisement. */
  advertisement?: object
  neighbor: (addresses: SessionAddresses) => Partial<RouterNeighborConfig> & Pick<RouterNeighborConfig, 'remoteAs'>
}> &
  (
    | Readonly<{ routes: (addresses: SessionAddresses) => readonly ExpectedRoute[] }>
    /** The session must not come up, and the speaker's log must match this pattern. */
    | Readonly<{ refused: RegExp }>
  )

const DEFAULT_ATTRIBUTES = { origin: 'igp', med: null, localPref: null, communities: [], largeCommunities: [] }
const TIMEOUT_MESSAGE = /no answer within/
const IPV4_PREFIX = '198.51.100.7/32'
const IPV6_PREFIX = 'fd11::7/128'

function buildIpv6Neighbor({
  nodeIpv6,
  routerIpv6,
}: SessionAddresses): Pick<RouterNeighborConfig, 'address' | 'localAddress' | 'families'> {
  return { address: nodeIpv6, localAddress: routerIpv6, families: ['ipv6'] }
}

/** Password in the Secret `router-secret`. It is stored with a trailing newline, as `echo` would write it. */
export const ROUTER_PASSWORD = 'a-secret'

export const BGP_SESSION_CASES: readonly BgpSessionCase[] = [
  {
    name: 'external',
    title: 'eBGP over IPv4 with 4-octet ASNs carries all attributes except localPref',
    asn: 4_200_000_001,
    peer: ({ routerIpv4 }) => ({ myASN: 4_200_000_010, peerASN: 4_200_000_001, peerAddress: routerIpv4 }),
    advertisement: {
      communities: ['64500:100', '65000:7', 'large:4200000010:1:2'],
      localPref: 321,
      med: 50,
      asPrepend: { count: 2 },
    },
    neighbor: () => ({ remoteAs: 4_200_000_010 }),
    routes: ({ nodeIpv4 }) => [
      {
        ...DEFAULT_ATTRIBUTES,
        prefix: IPV4_PREFIX,
        nextHop: nodeIpv4,
        asPath: [4_200_000_010, 4_200_000_010, 4_200_000_010],
        med: 50,
        communities: ['64500:100', '65000:7'],
        largeCommunities: ['4200000010:1:2'],
      },
    ],
  },
  {
    name: 'internal',
    title: 'iBGP over IPv6 carries localPref, MED and an aggregate route',
    asn: 64_512,
    peer: ({ routerIpv6 }) => ({ myASN: 64_512, peerASN: 64_512, peerAddress: routerIpv6 }),
    advertisement: { localPref: 321, med: 7, aggregationLengthV6: 124, communities: ['64512:1'] },
    neighbor: (addresses) => ({ remoteAs: 64_512, ...buildIpv6Neighbor(addresses) }),
    routes: ({ nodeIpv6 }) => [
      {
        ...DEFAULT_ATTRIBUTES,
        prefix: 'fd11::/124',
        nextHop: nodeIpv6,
        asPath: [],
        med: 7,
        localPref: 321,
        communities: ['64512:1'],
      },
    ],
  },
  {
    name: 'dyn-in',
    title: 'dynamicASN internal over IPv4 sends an aggregate route with the default localPref of 100',
    asn: 64_513,
    peer: ({ routerIpv4 }) => ({ myASN: 64_513, dynamicASN: 'internal', peerAddress: routerIpv4 }),
    advertisement: { aggregationLength: 24 },
    neighbor: () => ({ remoteAs: 64_513 }),
    routes: ({ nodeIpv4 }) => [
      { ...DEFAULT_ATTRIBUTES, prefix: '198.51.100.0/24', nextHop: nodeIpv4, asPath: [], localPref: 100 },
    ],
  },
  {
    name: 'dyn-out',
    title: 'dynamicASN external over IPv6 presents localASN to the router',
    asn: 64_514,
    peer: ({ routerIpv6 }) => ({ myASN: 64_500, localASN: 64_999, dynamicASN: 'external', peerAddress: routerIpv6 }),
    neighbor: (addresses) => ({ remoteAs: 64_999, ...buildIpv6Neighbor(addresses) }),
    routes: ({ nodeIpv6 }) => [{ ...DEFAULT_ATTRIBUTES, prefix: IPV6_PREFIX, nextHop: nodeIpv6, asPath: [64_999] }],
  },
  {
    name: 'secret',
    title: 'an IPv4 session with GTSM and a newline-terminated Secret password carries both families',
    asn: 64_515,
    peer: ({ routerIpv4 }) => ({
      myASN: 64_500,
      peerASN: 64_515,
      peerAddress: routerIpv4,
      passwordSecret: { name: 'router-secret' },
      ttlSecurityHops: 1,
      dualStackAddressFamily: true,
    }),
    neighbor: () => ({ remoteAs: 64_500, families: ['ipv4', 'ipv6'], password: ROUTER_PASSWORD, ttlSecurityHops: 1 }),
    routes: ({ nodeIpv4, nodeIpv6 }) => [
      { ...DEFAULT_ATTRIBUTES, prefix: IPV4_PREFIX, nextHop: nodeIpv4, asPath: [64_500] },
      { ...DEFAULT_ATTRIBUTES, prefix: IPV6_PREFIX, nextHop: nodeIpv6, asPath: [64_500] },
    ],
  },
  {
    name: 'extended',
    title: 'an IPv6 session carries IPv4 routes with an IPv6 next hop',
    except: ['exabgp', 'openbgpd'],
    asn: 64_516,
    peer: ({ routerIpv6 }) => ({
      myASN: 64_500,
      peerASN: 64_516,
      peerAddress: routerIpv6,
      dualStackAddressFamily: true,
    }),
    neighbor: (addresses) => ({
      remoteAs: 64_500,
      ...buildIpv6Neighbor(addresses),
      families: ['ipv4', 'ipv6'],
      hasExtendedNextHop: true,
    }),
    routes: ({ nodeIpv6 }) => [
      { ...DEFAULT_ATTRIBUTES, prefix: IPV4_PREFIX, nextHop: nodeIpv6, asPath: [64_500] },
      { ...DEFAULT_ATTRIBUTES, prefix: IPV6_PREFIX, nextHop: nodeIpv6, asPath: [64_500] },
    ],
  },
  {
    name: 'passive',
    title: 'a passive speaker accepts an IPv4 session with a password',
    asn: 64_517,
    peer: ({ routerIpv4 }) => ({
      myASN: 64_500,
      peerASN: 64_517,
      peerAddress: routerIpv4,
      passive: true,
      password: 'another-secret',
    }),
    neighbor: () => ({ remoteAs: 64_500, password: 'another-secret', isPassive: false }),
    routes: ({ nodeIpv4 }) => [{ ...DEFAULT_ATTRIBUTES, prefix: IPV4_PREFIX, nextHop: nodeIpv4, asPath: [64_500] }],
  },
  {
    name: 'passive6',
    title: 'a passive speaker accepts an IPv6 session with GTSM',
    asn: 64_518,
    peer: ({ routerIpv6 }) => ({
      myASN: 64_500,
      peerASN: 64_518,
      peerAddress: routerIpv6,
      passive: true,
      ttlSecurityHops: 1,
    }),
    neighbor: (addresses) => ({
      remoteAs: 64_500,
      ...buildIpv6Neighbor(addresses),
      ttlSecurityHops: 1,
      isPassive: false,
    }),
    routes: ({ nodeIpv6 }) => [{ ...DEFAULT_ATTRIBUTES, prefix: IPV6_PREFIX, nextHop: nodeIpv6, asPath: [64_500] }],
  },
  {
    name: 'source',
    title: "sourceAddress is used as both the session's source and the next hop",
    asn: 64_524,
    peer: ({ routerIpv4, nodeSecondIpv4 }) => ({
      myASN: 64_500,
      peerASN: 64_524,
      peerAddress: routerIpv4,
      sourceAddress: nodeSecondIpv4,
    }),
    neighbor: ({ nodeSecondIpv4 }) => ({ remoteAs: 64_500, address: nodeSecondIpv4 }),
    routes: ({ nodeSecondIpv4 }) => [
      { ...DEFAULT_ATTRIBUTES, prefix: IPV4_PREFIX, nextHop: nodeSecondIpv4, asPath: [64_500] },
    ],
  },
  {
    name: 'wrong-key',
    title: 'the session stays down if the passwords differ',
    asn: 64_519,
    peer: ({ routerIpv4 }) => ({ myASN: 64_500, peerASN: 64_519, peerAddress: routerIpv4, password: 'ours' }),
    neighbor: () => ({ remoteAs: 64_500, password: 'theirs' }),
    refused: TIMEOUT_MESSAGE,
  },
  {
    name: 'their-key',
    title: 'the session stays down if only the router has a password',
    // OpenBGPD 7.7, as these tests start it on Linux, accepts a connection without the password.
    except: ['openbgpd'],
    asn: 64_520,
    peer: ({ routerIpv4 }) => ({ myASN: 64_500, peerASN: 64_520, peerAddress: routerIpv4 }),
    neighbor: () => ({ remoteAs: 64_500, password: 'theirs' }),
    refused: TIMEOUT_MESSAGE,
  },
  {
    name: 'our-key',
    title: 'the session stays down if only the speaker has a password',
    asn: 64_521,
    peer: ({ routerIpv4 }) => ({ myASN: 64_500, peerASN: 64_521, peerAddress: routerIpv4, password: 'ours' }),
    neighbor: () => ({ remoteAs: 64_500 }),
    refused: /no answer within .* The cause may be a firewall, or another password/,
  },
  {
    name: 'their-as',
    title: 'the session stays down if the router has an unexpected AS',
    asn: 64_522,
    peer: ({ routerIpv4 }) => ({ myASN: 64_500, peerASN: 64_599, peerAddress: routerIpv4 }),
    neighbor: () => ({ remoteAs: 64_500 }),
    refused: /the peer's OPEN has AS 64522, expected 64599/,
  },
  {
    name: 'far-away',
    title: 'the session stays down if GTSM requires TTL 255 and the router sends less',
    // The other routers accept with a high TTL and only then switch to the TTL for a directly connected neighbor.
    except: ['frr', 'bird', 'gobgp', 'openbgpd'],
    asn: 64_523,
    peer: ({ routerIpv4 }) => ({ myASN: 64_500, peerASN: 64_523, peerAddress: routerIpv4, ttlSecurityHops: 1 }),
    neighbor: () => ({ remoteAs: 64_500 }),
    refused: TIMEOUT_MESSAGE,
  },
]
