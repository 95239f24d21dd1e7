// SPDX-License-Identifier: Apache-2.0
/**
 * Table of routers that cannot be installed here, with the quirks shown in the public documents listed in
 * docs/dev/routers-tested.md. The documents give a router's capabilities but not their encoding, which here follows the
 * RFCs. For all routers these are assumed: the order of capabilities and messages, IPv6 support, a password, and that
 * communities are accepted.
 */
import { fourOctetAs, type Habits, IPV4, IPV6, REFRESH, refusing } from '../bgp/odd-router.ts'

export const [OURS, THEIRS] = [64_500, 64_501]
export const PASSWORD = 'a-secret'
export const FIRST_PORT = 2000

export type Replayed = Readonly<{
  /** Name of the router's BGPPeer. */
  name: string
  /** Name of the router in docs/dev/routers-tested.md. */
  title: string
  habits: Habits
  /**
   * Capabilities that the speaker's last OPEN omits. `missing` lists the features that a BGPPeer with IPv6 and graceful
   * restart does not get.
   */
  leftOut?: readonly string[]
  lacking?: readonly string[]
}>

const USUAL = [IPV4, IPV6, REFRESH, fourOctetAs(THEIRS)]
const [OLD_REFRESH, ENHANCED_REFRESH, EXTENDED_NEXT_HOP] = ['8000', '4600', '0506000100010002']
/**
 * Dynamic capability for multiprotocol, route refresh and graceful restart, under the deprecated and the current code.
 */
const DYNAMIC = ['4200', '4303010240']
/** Graceful restart capability with 120 s: helper only, helper with the N bit, and restarting for IPv4. */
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

/**
 * Systems that are based on FRR. The real FRR stands in for them, with lines from their templates added to those of
 * lab/routers/frr-config.ts.
 */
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
