// SPDX-License-Identifier: Apache-2.0
/**
 * Routers that cannot be installed, with the habits that public documents show; docs/dev/routers-tested.md names the
 * documents. They show which capabilities a router has, and not its bytes: those follow the RFCs. Assumed for all: the
 * order of capabilities and messages, IPv6 beside IPv4, a password, and that communities are taken.
 */
import { fourOctetAs, type Habits, IPV4, IPV6, REFRESH, refusing } from '../bgp/odd-router.ts'

export const [OURS, THEIRS] = [64_500, 64_501]
export const PASSWORD = 'a-secret'
export const FIRST_PORT = 2000

export type Replayed = Readonly<{
  /** Of its BGPPeer. */
  name: string
  /** As the guide names it. */
  title: string
  habits: Habits
  /** What our last OPEN leaves out, and what the session lacks of a BGPPeer with IPv6 and graceful restart. */
  leftOut?: readonly string[]
  lacking?: readonly string[]
}>

const USUAL = [IPV4, IPV6, REFRESH, fourOctetAs(THEIRS)]
const [OLD_REFRESH, ENHANCED_REFRESH, EXTENDED_NEXT_HOP] = ['8000', '4600', '0506000100010002']
/** For multiprotocol, refresh and restart, by the old code and the new one. */
const DYNAMIC = ['4200', '4303010240']
/** Graceful restart, 120 s: as a helper, as a helper with the N bit, and for IPv4. */
const [HELPER, HELPER_N, RESTARTS] = ['40020078', '40024078', '4006007800010100']
const [ADD_PATH_RECEIVE, LONG_LIVED_HELPER] = ['450400010101', '4700']
const [END_OF_RIB, KEEPALIVE] = ['0200000000', '04']
const EXTRAS = ['extended message', 'graceful restart', 'hostname']
const NO_RESTART = ['graceful restart']

function router(holdS: number, more: readonly string[], habits: Partial<Habits> = {}): Habits {
  return { asn: THEIRS, holdS, capabilities: [...USUAL, ...more], ...habits }
}

export const REPLAYED: readonly Replayed[] = [
  {
    name: 'ios-unspecific',
    title: 'Cisco IOS',
    habits: router(180, [OLD_REFRESH], { refuses: refusing(73, '0200') }),
    leftOut: EXTRAS,
    lacking: NO_RESTART,
  },
  {
    name: 'ios-closes',
    title: 'Cisco IOS',
    habits: router(180, [OLD_REFRESH], { refuses: refusing(73, 'close') }),
    leftOut: EXTRAS,
    lacking: NO_RESTART,
  },
  {
    name: 'ios-names',
    title: 'Cisco IOS',
    habits: router(180, [OLD_REFRESH], { refuses: refusing(6, '02070600') }),
    leftOut: ['extended message'],
    lacking: NO_RESTART,
  },
  {
    name: 'ios-xe',
    title: 'Cisco IOS XE',
    habits: router(180, [OLD_REFRESH, ENHANCED_REFRESH], { greets: [KEEPALIVE, END_OF_RIB] }),
    lacking: NO_RESTART,
  },
  {
    name: 'nx-os',
    title: 'Cisco NX-OS',
    habits: router(180, [...DYNAMIC, OLD_REFRESH, RESTARTS, EXTENDED_NEXT_HOP], {
      opensFirst: true,
      greets: [END_OF_RIB],
    }),
  },
  { name: 'junos', title: 'Junos', habits: router(90, [HELPER_N, LONG_LIVED_HELPER], { greets: [END_OF_RIB] }) },
  {
    name: 'eos',
    title: 'Arista EOS',
    habits: router(180, [HELPER, ADD_PATH_RECEIVE], { opensFirst: true, greets: [END_OF_RIB] }),
  },
  { name: 'mikrotik', title: 'MikroTik RouterOS 7', habits: router(180, [HELPER], { opensFirst: true }) },
  { name: 'huawei', title: 'Huawei VRP', habits: router(180, []), lacking: NO_RESTART },
  { name: 'nokia', title: 'Nokia SR OS', habits: router(90, [], { opensFirst: true }), lacking: NO_RESTART },
  {
    name: 'two-octets',
    title: 'a router without 4-byte AS numbers',
    habits: router(180, [], { capabilities: [IPV4, REFRESH] }),
    lacking: ['IPv6', ...NO_RESTART],
  },
]

/** Systems that run FRR: the real FRR plays them, with lines of their templates beside those of lab/routers/frr-config.ts. */
export const WITH_FRR = [
  { name: 'opnsense', title: 'OPNsense', lines: [' bgp default ipv4-unicast', ' bgp graceful-restart'] },
  { name: 'vyos', title: 'VyOS', lines: [' no bgp network import-check'] },
  {
    name: 'sonic',
    title: 'SONiC',
    lines: [
      ' bgp bestpath as-path multipath-relax',
      ' bgp graceful-restart restart-time 240',
      ' bgp graceful-restart',
      ' bgp graceful-restart preserve-fw-state',
    ],
  },
] as const
