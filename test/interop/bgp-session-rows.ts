// SPDX-License-Identifier: Apache-2.0
/**
 * Table of BGP sessions to test with each of the five routers: the configuration of both sides, and the routes that the
 * router must then show for a Service with the addresses 198.51.100.7 and fd11::7.
 */
import type { Kind, NeighborPlan, SeenRoute } from '../../lab/routers/router.ts'

/** Addresses of the node, which has two IPv4 addresses, and of the case's router. */
export type Ends = Readonly<{ ours4: string; second4: string; ours6: string; theirs4: string; theirs6: string }>

/** Route that the router must show. `nextHop` must be among its next hops, which may also include a link-local one. */
export type Expected = Omit<SeenRoute, 'peer' | 'stale' | 'nextHops'> & Readonly<{ nextHop: string }>

export type Row = Readonly<{
  /** Name of the case, and also of its host, BGPPeer and BGPAdvertisement. */
  name: string
  title: string
  /** Routers that do not support this case. */
  except?: readonly Kind[]
  asn: number
  /** Returns the BGPPeer spec. */
  peer: (ends: Ends) => object
  /** Spec of the BGPAdvertisement. */
  advertisement?: object
  neighbor: (ends: Ends) => Partial<NeighborPlan> & Pick<NeighborPlan, 'remoteAs'>
}> &
  (
    | Readonly<{ routes: (ends: Ends) => readonly Expected[] }>
    /** The session must not come up, and the speaker's log must match this pattern. */
    | Readonly<{ refused: RegExp }>
  )

const PLAIN = { origin: 'igp', med: null, localPref: null, communities: [], largeCommunities: [] }
const NO_ANSWER = /no answer within/
const V4 = '198.51.100.7/32'
const V6 = 'fd11::7/128'

function overIpv6({ ours6, theirs6 }: Ends): Pick<NeighborPlan, 'address' | 'localAddress' | 'families'> {
  return { address: ours6, localAddress: theirs6, families: ['ipv6'] }
}

/** Password in the Secret `router-secret`. It is stored with a trailing newline, as `echo` would write it. */
export const SECRET = 'a-secret'

export const ROWS: readonly Row[] = [
  {
    name: 'external',
    title: 'eBGP over IPv4 with 4-octet ASNs carries all attributes except localPref',
    asn: 4_200_000_001,
    peer: ({ theirs4 }) => ({ myASN: 4_200_000_010, peerASN: 4_200_000_001, peerAddress: theirs4 }),
    advertisement: {
      communities: ['64500:100', '65000:7', 'large:4200000010:1:2'],
      localPref: 321,
      med: 50,
      asPrepend: { count: 2 },
    },
    neighbor: () => ({ remoteAs: 4_200_000_010 }),
    routes: ({ ours4 }) => [
      {
        ...PLAIN,
        prefix: V4,
        nextHop: ours4,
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
    peer: ({ theirs6 }) => ({ myASN: 64_512, peerASN: 64_512, peerAddress: theirs6 }),
    advertisement: { localPref: 321, med: 7, aggregationLengthV6: 124, communities: ['64512:1'] },
    neighbor: (ends) => ({ remoteAs: 64_512, ...overIpv6(ends) }),
    routes: ({ ours6 }) => [
      {
        ...PLAIN,
        prefix: 'fd11::/124',
        nextHop: ours6,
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
    peer: ({ theirs4 }) => ({ myASN: 64_513, dynamicASN: 'internal', peerAddress: theirs4 }),
    advertisement: { aggregationLength: 24 },
    neighbor: () => ({ remoteAs: 64_513 }),
    routes: ({ ours4 }) => [{ ...PLAIN, prefix: '198.51.100.0/24', nextHop: ours4, asPath: [], localPref: 100 }],
  },
  {
    name: 'dyn-out',
    title: 'dynamicASN external over IPv6 presents localASN to the router',
    asn: 64_514,
    peer: ({ theirs6 }) => ({ myASN: 64_500, localASN: 64_999, dynamicASN: 'external', peerAddress: theirs6 }),
    neighbor: (ends) => ({ remoteAs: 64_999, ...overIpv6(ends) }),
    routes: ({ ours6 }) => [{ ...PLAIN, prefix: V6, nextHop: ours6, asPath: [64_999] }],
  },
  {
    name: 'secret',
    title: 'an IPv4 session with GTSM and a newline-terminated Secret password carries both families',
    asn: 64_515,
    peer: ({ theirs4 }) => ({
      myASN: 64_500,
      peerASN: 64_515,
      peerAddress: theirs4,
      passwordSecret: { name: 'router-secret' },
      ttlSecurityHops: 1,
      dualStackAddressFamily: true,
    }),
    neighbor: () => ({ remoteAs: 64_500, families: ['ipv4', 'ipv6'], password: SECRET, ttlSecurityHops: 1 }),
    routes: ({ ours4, ours6 }) => [
      { ...PLAIN, prefix: V4, nextHop: ours4, asPath: [64_500] },
      { ...PLAIN, prefix: V6, nextHop: ours6, asPath: [64_500] },
    ],
  },
  {
    name: 'extended',
    title: 'an IPv6 session carries IPv4 routes with an IPv6 next hop',
    except: ['exabgp', 'openbgpd'],
    asn: 64_516,
    peer: ({ theirs6 }) => ({
      myASN: 64_500,
      peerASN: 64_516,
      peerAddress: theirs6,
      dualStackAddressFamily: true,
    }),
    neighbor: (ends) => ({
      remoteAs: 64_500,
      ...overIpv6(ends),
      families: ['ipv4', 'ipv6'],
      hasExtendedNextHop: true,
    }),
    routes: ({ ours6 }) => [
      { ...PLAIN, prefix: V4, nextHop: ours6, asPath: [64_500] },
      { ...PLAIN, prefix: V6, nextHop: ours6, asPath: [64_500] },
    ],
  },
  {
    name: 'passive',
    title: 'a passive speaker accepts an IPv4 session with a password',
    asn: 64_517,
    peer: ({ theirs4 }) => ({
      myASN: 64_500,
      peerASN: 64_517,
      peerAddress: theirs4,
      passive: true,
      password: 'another-secret',
    }),
    neighbor: () => ({ remoteAs: 64_500, password: 'another-secret', isPassive: false }),
    routes: ({ ours4 }) => [{ ...PLAIN, prefix: V4, nextHop: ours4, asPath: [64_500] }],
  },
  {
    name: 'passive6',
    title: 'a passive speaker accepts an IPv6 session with GTSM',
    asn: 64_518,
    peer: ({ theirs6 }) => ({
      myASN: 64_500,
      peerASN: 64_518,
      peerAddress: theirs6,
      passive: true,
      ttlSecurityHops: 1,
    }),
    neighbor: (ends) => ({ remoteAs: 64_500, ...overIpv6(ends), ttlSecurityHops: 1, isPassive: false }),
    routes: ({ ours6 }) => [{ ...PLAIN, prefix: V6, nextHop: ours6, asPath: [64_500] }],
  },
  {
    name: 'source',
    title: "sourceAddress is used as both the session's source and the next hop",
    asn: 64_524,
    peer: ({ theirs4, second4 }) => ({
      myASN: 64_500,
      peerASN: 64_524,
      peerAddress: theirs4,
      sourceAddress: second4,
    }),
    neighbor: ({ second4 }) => ({ remoteAs: 64_500, address: second4 }),
    routes: ({ second4 }) => [{ ...PLAIN, prefix: V4, nextHop: second4, asPath: [64_500] }],
  },
  {
    name: 'wrong-key',
    title: 'the session stays down if the passwords differ',
    asn: 64_519,
    peer: ({ theirs4 }) => ({ myASN: 64_500, peerASN: 64_519, peerAddress: theirs4, password: 'ours' }),
    neighbor: () => ({ remoteAs: 64_500, password: 'theirs' }),
    refused: NO_ANSWER,
  },
  {
    name: 'their-key',
    title: 'the session stays down if only the router has a password',
    // OpenBGPD 7.7, as these tests start it on Linux, accepts a connection without the password.
    except: ['openbgpd'],
    asn: 64_520,
    peer: ({ theirs4 }) => ({ myASN: 64_500, peerASN: 64_520, peerAddress: theirs4 }),
    neighbor: () => ({ remoteAs: 64_500, password: 'theirs' }),
    refused: NO_ANSWER,
  },
  {
    name: 'our-key',
    title: 'the session stays down if only the speaker has a password',
    asn: 64_521,
    peer: ({ theirs4 }) => ({ myASN: 64_500, peerASN: 64_521, peerAddress: theirs4, password: 'ours' }),
    neighbor: () => ({ remoteAs: 64_500 }),
    refused: /no answer within .* the cause may be a firewall, or another password/,
  },
  {
    name: 'their-as',
    title: 'the session stays down if the router has an unexpected AS',
    asn: 64_522,
    peer: ({ theirs4 }) => ({ myASN: 64_500, peerASN: 64_599, peerAddress: theirs4 }),
    neighbor: () => ({ remoteAs: 64_500 }),
    refused: /the peer says it is AS 64522, expected 64599/,
  },
  {
    name: 'far-away',
    title: 'the session stays down if GTSM requires TTL 255 and the router sends less',
    // The other routers accept with a high TTL and only then switch to the TTL for a directly connected neighbor.
    except: ['frr', 'bird', 'gobgp', 'openbgpd'],
    asn: 64_523,
    peer: ({ theirs4 }) => ({ myASN: 64_500, peerASN: 64_523, peerAddress: theirs4, ttlSecurityHops: 1 }),
    neighbor: () => ({ remoteAs: 64_500 }),
    refused: NO_ANSWER,
  },
]
