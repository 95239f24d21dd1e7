// SPDX-License-Identifier: Apache-2.0
/**
 * Table of routers that cannot be installed here, with the quirks shown in the public documents listed in
 * docs/dev/routers-tested.md. The documents give a router's capabilities but not their encoding, which here follows the
 * RFCs. For all routers these are assumed: the order of capabilities and messages, IPv6 support, a password, and that
 * communities are accepted.
 */
import {
  encodeFourOctetAsCapability,
  IPV4,
  IPV6,
  REFRESH,
  type RouterQuirks,
  rejectCapability,
} from '../../framework/builders/bgp/quirky-router.ts'

export const [NODE_ASN, ROUTER_ASN] = [64_500, 64_501]
export const PASSWORD = 'a-secret'
export const FIRST_PORT = 2000

export type EmulatedRouter = Readonly<{
  /** Name of the router's BGPPeer. */
  name: string
  /** Name of the router in docs/dev/routers-tested.md. */
  title: string
  quirks: RouterQuirks
  /**
   * Capabilities that the speaker's last OPEN omits. `missing` lists the features that a BGPPeer with IPv6 and graceful
   * restart does not get.
   */
  omitted?: readonly string[]
  missing?: readonly string[]
}>

const COMMON_CAPABILITIES = [IPV4, IPV6, REFRESH, encodeFourOctetAsCapability(ROUTER_ASN)]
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

function buildQuirks(
  holdS: number,
  extraCapabilities: readonly string[],
  quirks: Partial<RouterQuirks> = {},
): RouterQuirks {
  return { asn: ROUTER_ASN, holdS, capabilities: [...COMMON_CAPABILITIES, ...extraCapabilities], ...quirks }
}

export const EMULATED_ROUTERS: readonly EmulatedRouter[] = [
  {
    name: 'ios-unspecific',
    title: 'Cisco IOS',
    quirks: buildQuirks(180, [OLD_REFRESH], { rejectOpen: rejectCapability(73, '0200') }),
    omitted: EXTRAS,
    missing: NO_RESTART,
  },
  {
    name: 'ios-closes',
    title: 'Cisco IOS',
    quirks: buildQuirks(180, [OLD_REFRESH], { rejectOpen: rejectCapability(73, 'close') }),
    omitted: EXTRAS,
    missing: NO_RESTART,
  },
  {
    name: 'ios-names',
    title: 'Cisco IOS',
    quirks: buildQuirks(180, [OLD_REFRESH], { rejectOpen: rejectCapability(6, '02070600') }),
    omitted: ['extended message'],
    missing: NO_RESTART,
  },
  {
    name: 'ios-xe',
    title: 'Cisco IOS XE',
    quirks: buildQuirks(180, [OLD_REFRESH, ENHANCED_REFRESH], { initialMessages: [KEEPALIVE, END_OF_RIB] }),
    missing: NO_RESTART,
  },
  {
    name: 'nx-os',
    title: 'Cisco NX-OS',
    quirks: buildQuirks(180, [...DYNAMIC, OLD_REFRESH, RESTARTS, EXTENDED_NEXT_HOP], {
      sendsOpenFirst: true,
      initialMessages: [END_OF_RIB],
    }),
  },
  {
    name: 'junos',
    title: 'Junos',
    quirks: buildQuirks(90, [HELPER_N, LONG_LIVED_HELPER], { initialMessages: [END_OF_RIB] }),
  },
  {
    name: 'eos',
    title: 'Arista EOS',
    quirks: buildQuirks(180, [HELPER, ADD_PATH_RECEIVE], { sendsOpenFirst: true, initialMessages: [END_OF_RIB] }),
  },
  { name: 'mikrotik', title: 'MikroTik RouterOS 7', quirks: buildQuirks(180, [HELPER], { sendsOpenFirst: true }) },
  { name: 'huawei', title: 'Huawei VRP', quirks: buildQuirks(180, []), missing: NO_RESTART },
  { name: 'nokia', title: 'Nokia SR OS', quirks: buildQuirks(90, [], { sendsOpenFirst: true }), missing: NO_RESTART },
  {
    name: 'two-octets',
    title: 'a router without 4-byte AS numbers',
    quirks: buildQuirks(180, [], { capabilities: [IPV4, REFRESH] }),
    missing: ['IPv6', ...NO_RESTART],
  },
]

/**
 * Systems that are based on FRR. The real FRR stands in for them, with lines from their templates added to those of
 * test/framework/routers/frr-config.ts.
 */
export const FRR_BASED_ROUTERS = [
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
