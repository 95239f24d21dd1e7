// SPDX-License-Identifier: Apache-2.0

import type { KubeObject } from '../../lib/kube-object.ts'
import { type Ip, parseIp } from '../../net/ip.ts'
import { parseLabelSelectors } from '../config/parse-selector.ts'
import type { ProblemReporter } from '../config/problem-collector.ts'
import type { LabelIndex } from '../label-index.ts'
import { formatDidYouMeanHint, quoteUserString, truncateName } from '../message-format.ts'
import type { Node } from '../node/node.ts'
import { resolveNodeSelection } from '../node/node-overlap.ts'
import type { BGPPeerSpec } from '../resources.generated.ts'
import type { BfdProfile } from './bfd-profile.ts'
import { MAX_BGP_PASSWORD_BYTES } from './bgp-passwords-secret.ts'
import { BGP_PEER_API_V1BETA2, convertBgpPeer } from './convert-bgp-peer-version.ts'
import { parseBgpPassword } from './parse-bgp-password.ts'
import { parseBgpTimers, parseGracefulRestart } from './parse-bgp-timers.ts'
import type { Peer } from './peer.ts'

const BGP_PORT = 179

/** The objects and settings that are needed to parse a BGPPeer. */
export type BgpPeerContext = Readonly<{
  nodes: LabelIndex<Node>
  profiles: ReadonlyMap<string, BfdProfile>
  findSecret(name: string): KubeObject | undefined
  /** Whether speakers accept incoming BGP connections. True if that is unknown. */
  listens: boolean
}>

type Spec = Partial<BGPPeerSpec>

/** Message that explains why a passive peer has no session when the speaker does not accept incoming connections. */
export const PASSIVE_PEER_NO_LISTENER_MESSAGE =
  'passive is true, and this speaker has no --bgp-listen, so neither side can open the session'

/**
 * Parses a BGPPeer of either API version, converting v1beta1 as the API server does. Returns null, after reporting the
 * errors, if too little is known about the peer to compare it with others.
 */
export function parseBgpPeer(object: KubeObject, context: BgpPeerContext, reporter: ProblemReporter): Peer | null {
  const spec = (convertBgpPeer(object, BGP_PEER_API_V1BETA2).spec ?? {}) as Spec
  const remoteAs = parseRemoteAs(spec, reporter)
  const hasEndpoint = checkEndpoint(spec, reporter)
  const address = spec.peerAddress ? readIp(spec.peerAddress, 'peerAddress', reporter) : null
  checkDeviceNames(spec, reporter)
  checkProfile(spec, context, reporter)

  const peer = {
    name: object.metadata.name,
    myAsn: spec.myASN ?? 0,
    localAsn: spec.localASN ?? null,
    address,
    interface: spec.interface || null,
    dynamicAddress: spec.dynamicAddress ?? null,
    sourceAddress: spec.sourceAddress ? readIp(spec.sourceAddress, 'sourceAddress', reporter) : null,
    port: spec.peerPort ?? BGP_PORT,
    ...parseBgpTimers(spec, reporter),
    routerId: spec.routerID ? readRouterId(spec.routerID, reporter) : null,
    ...resolveNodeSelection(parseLabelSelectors(spec.nodeSelectors, 'spec.nodeSelectors', reporter), context.nodes),
    password: parseBgpPassword(spec, context.findSecret, reporter),
    bfdProfile: spec.bfdProfile || null,
    bfd: context.profiles.get(spec.bfdProfile ?? '') ?? null,
    gracefulRestart: parseGracefulRestart(spec, reporter),
    ebgpMultiHop: spec.ebgpMultiHop ?? false,
    vrf: spec.vrf || null,
    dualStackAddressFamily: spec.dualStackAddressFamily ?? false,
    passive: spec.passive ?? false,
    ttlSecurityHops: spec.ttlSecurityHops ?? null,
  }

  checkSession(spec, { password: peer.password, listens: context.listens }, reporter)
  const comparable = hasEndpoint && (address !== null || !spec.peerAddress)
  return remoteAs !== null && comparable ? { ...peer, remoteAs } : null
}

/** Returns the peer's ASN or dynamicASN mode, or null if it or myASN is missing. */
function parseRemoteAs(
  { myASN, peerASN, dynamicASN, ebgpMultiHop }: Spec,
  reporter: ProblemReporter,
): Peer['remoteAs'] | null {
  if (!myASN) {
    reporter.error('missingMyAsn', 'spec.myASN', 'myASN is 0 or missing. Set it to the AS number of the cluster.')
  }

  if (!peerASN && !dynamicASN) {
    reporter.error('missingPeerAsn', 'spec.peerASN', 'Neither peerASN nor dynamicASN is set. Set one of them.')
  } else if (peerASN && dynamicASN) {
    const message = `peerASN ${peerASN} and dynamicASN ${dynamicASN} are both set. Remove one of them.`
    reporter.error('conflictingPeerAsn', 'spec.dynamicASN', message)
  } else if (peerASN && peerASN === myASN && ebgpMultiHop) {
    const message = `ebgpMultiHop is for peers of another AS, but peerASN and myASN are both ${peerASN}. Remove ebgpMultiHop.`
    reporter.error('multihopToInternalPeer', 'spec.ebgpMultiHop', message)
  }

  if (!myASN) return null
  return peerASN || dynamicASN || null
}

/** Returns whether exactly one of peerAddress, interface and dynamicAddress is set, and reports an error otherwise. */
function checkEndpoint(spec: Spec, reporter: ProblemReporter): boolean {
  const [first, second] = (['peerAddress', 'interface', 'dynamicAddress'] as const).filter((key) => spec[key])

  if (!first) {
    const message = 'None of peerAddress, interface and dynamicAddress is set. Set one of them.'
    reporter.error('missingPeerAddress', 'spec.peerAddress', message)
  } else if (second) {
    const [a, b] = [first, second].map((key) => `${key} ${quoteUserString(spec[key] ?? '')}`)
    reporter.error('conflictingPeerAddress', `spec.${second}`, `${a} and ${b} are both set. Remove one of them.`)
  } else if (spec.dynamicAddress && spec.vrf) {
    const message = 'dynamicAddress reads only the main routing table. Remove vrf, or use peerAddress.'
    reporter.error('conflictingPeerAddress', 'spec.vrf', message)
  }

  return first !== undefined && second === undefined
}

/**
 * Warns about a line break in the name of a network device, such as the one at the end of a YAML block scalar. The CRD
 * refuses it, but an object may have been stored before. An error would also stop the node's other sessions.
 */
function checkDeviceNames(spec: Spec, reporter: ProblemReporter): void {
  for (const key of ['interface', 'vrf'] as const) {
    const name = spec[key] ?? ''
    if (!/[\r\n]/.test(name)) continue

    const message = `${key} ${quoteUserString(name)} contains a line break, which no device name can have. Remove the line break.`
    reporter.warning('invalidDeviceName', `spec.${key}`, message)
  }
}

/**
 * Reports mistakes that keep only this session down. They are warnings, so that they do not block changes to other
 * peers.
 */
function checkSession(
  { passive, passwordSecret }: Spec,
  { password, listens }: Readonly<{ password: string | null; listens: boolean }>,
  reporter: ProblemReporter,
): void {
  if (Buffer.byteLength(password ?? '') > MAX_BGP_PASSWORD_BYTES) {
    const field = passwordSecret?.name ? 'spec.passwordSecret' : 'spec.password'
    const message = `The password is longer than the TCP MD5 limit of ${MAX_BGP_PASSWORD_BYTES} bytes, so it cannot be used. Choose a shorter one, here and on the router.`
    reporter.warning('passwordTooLong', field, message)
  }

  if (passive && !listens) {
    const message = `${PASSIVE_PEER_NO_LISTENER_MESSAGE}. Start the speakers with --bgp-listen=:1179, or remove passive.`
    reporter.warning('notListening', 'spec.passive', message)
  }
}

function checkProfile({ bfdProfile }: Spec, { profiles }: BgpPeerContext, reporter: ProblemReporter): void {
  if (!bfdProfile || profiles.has(bfdProfile)) return

  const hint = formatDidYouMeanHint(bfdProfile, [...profiles.keys()], 'BFDProfiles')
  const message = `There is no BFDProfile ${truncateName(bfdProfile)}. ${hint}`
  reporter.transient('unknownBfdProfile', 'spec.bfdProfile', message)
}

function readIp(text: string, key: keyof Spec, reporter: ProblemReporter): Ip | null {
  const ip = parseIp(text)
  if (ip) return ip

  const message = `${quoteUserString(text)} is not an IP address. Write an address without a prefix length, port or zone.`
  reporter.error('invalidIp', `spec.${key}`, message)
  return null
}

/** Parses spec.routerID, which must be an IPv4 address because the BGP Identifier has four octets (RFC 4271 §4.2). */
function readRouterId(text: string, reporter: ProblemReporter): Ip | null {
  const ip = readIp(text, 'routerID', reporter)
  if (ip?.family !== 'ipv6') return ip

  const message = `${quoteUserString(text)} is an IPv6 address. Write the router ID as an IPv4 address.`
  reporter.error('invalidIp', 'spec.routerID', message)
  return null
}
