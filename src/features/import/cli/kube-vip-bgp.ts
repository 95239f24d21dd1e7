// SPDX-License-Identifier: Apache-2.0
/** Translates kube-vip's BGP variables. They contain passwords, so no message shows a part of their values. */
import { formatIp, type IpFamily, parseIp } from '../../../net/ip.ts'
import { formatWorkloadNodes, type KubeVipWorkload, parseGoBoolean } from './kube-vip-workloads.ts'
import type { PoolDraft } from './pool-draft.ts'
import { MAX_UINT16, MAX_UINT32, type SourceField } from './source-field.ts'
import { isInterfaceName, listPoolNames, type Translation } from './translation.ts'

/** The AS that kube-vip uses for itself and for bgp_peeraddress unless another is set. */
const DEFAULT_ASN = 65_000
/** Stands for the AS of a peer that names none, which only an unnumbered peer may do. */
const UNKNOWN_ASN = 0

type Peer = Readonly<{
  source: SourceField
  endpoint: Readonly<{ peerAddress: string } | { interface: string }>
  asn: number
  hasPassword: boolean
  isMultihop: boolean
  port?: number | undefined
}>

/** Says which pools a workload announces. An idle workload has no pools, and must get no advertisement. */
export type WorkloadPools = Readonly<{
  listPools: (workload: KubeVipWorkload) => readonly PoolDraft[]
  isIdle: (workload: KubeVipWorkload) => boolean
}>

/** The use of the BGPPeer named `peer` by one workload. */
type PeerUse = Readonly<{ workload: KubeVipWorkload; source: SourceField; peer: string }>

/** Adds the BGPPeers of the workloads, and a BGPAdvertisement for each set of pools. */
export function translateKubeVipBgp(
  translation: Translation,
  workloads: readonly KubeVipWorkload[],
  { listPools, isIdle }: WorkloadPools,
): void {
  const families = new Set(workloads.flatMap(listPools).flatMap(({ ranges }) => ranges.map(({ family }) => family)))
  const uses = addPeers(translation, workloads, families)

  const byPools = Map.groupBy(uses, ({ workload }) => listPoolNames(listPools(workload))?.join())
  for (const group of byPools.values()) {
    const [first] = group
    if (!first || isIdle(first.workload)) continue

    const users = group.map(({ workload }) => workload)
    translation.add('BGPAdvertisement', 'kube-vip', first.source, {
      ipAddressPools: listPoolNames(listPools(first.workload)),
      peers: [...new Set(group.map(({ peer }) => peer))],
      // A BGPPeer may also select the nodes of another class.
      nodeSelectors: byPools.size > 1 ? formatWorkloadNodes(translation, users) : undefined,
    })
  }
}

/** Adds one BGPPeer for equal sessions, such as those of the static Pods on several nodes. */
function addPeers(
  translation: Translation,
  workloads: readonly KubeVipWorkload[],
  families: ReadonlySet<IpFamily>,
): readonly PeerUse[] {
  const sessions = workloads.flatMap((workload) => readSessions(translation, workload, families))
  const groups = Map.groupBy(sessions, ({ spec, hasPassword }) => JSON.stringify([spec, hasPassword]))

  return [...groups.values()].flatMap((group) => {
    const [first] = group
    if (!first) return []

    const { name, source, spec, hasPassword } = first
    const secretName = `${name.toLowerCase().replaceAll(/[^a-z0-9]+/g, '-')}-password`
    const users = group.map(({ workload }) => workload)
    const peer = translation.add('BGPPeer', name, source, {
      ...spec,
      passwordSecret: hasPassword ? translation.referToPasswordSecret(source, secretName) : undefined,
      nodeSelectors: formatWorkloadNodes(translation, users),
    })
    return users.map((workload) => ({ workload, source, peer }))
  })
}

/** Returns the BGPPeer spec for each peer of a workload. `families` are those of the announced addresses. */
function readSessions(translation: Translation, workload: KubeVipWorkload, families: ReadonlySet<IpFamily>) {
  const readSeconds = (name: string): string | undefined => {
    const seconds = readNumber(workload.get(name), MAX_UINT16)
    return seconds === undefined ? undefined : `${seconds}s`
  }

  const myASN = readNumber(workload.get('bgp_as'), MAX_UINT32) ?? DEFAULT_ASN
  const timers = { holdTime: readSeconds('bgp_hold_time'), keepaliveTime: readSeconds('bgp_keepalive_interval') }

  const peers = readPeers(translation, workload)
  if (peers.length === 0) translation.review(workload.container, 'names no BGP peer; write the BGPPeers yourself')

  return peers.map(({ source, endpoint, asn, hasPassword, isMultihop, port }) => {
    const family = 'peerAddress' in endpoint ? parseIp(endpoint.peerAddress)?.family : undefined
    const carriesOtherFamily = family !== undefined && [...families].some((other) => other !== family)

    const spec = {
      myASN,
      ...(asn === UNKNOWN_ASN ? { dynamicASN: 'external' } : { peerASN: asn }),
      ...endpoint,
      peerPort: port,
      ebgpMultiHop: (isMultihop && asn !== myASN) || undefined,
      ...timers,
      dualStackAddressFamily: carriesOtherFamily || undefined,
    }
    return { source, spec, workload, hasPassword, name: `kube-vip-${Object.values(endpoint).join()}` }
  })
}

/** Reads a field as a number from 1 to `max`. Returns undefined if the field is absent or empty. */
function readNumber(field: SourceField | undefined, max: number): number | undefined {
  if (!field) return undefined
  return parseNumber(field, field.getString(), max)
}

/** Parses `text`, which is `field` or a part of it, as a number from 1 to `max`. Returns undefined if it is empty. */
function parseNumber(field: SourceField, text: string, max: number): number | undefined {
  if (text === '') return undefined

  const isValid = /^\d+$/.test(text) && Number(text) >= 1 && Number(text) <= max
  return isValid ? Number(text) : field.fail(`expected a whole number from 1 to ${max}`)
}

/**
 * Returns the BGP peers of a workload: those in the list bgp_peers, and the single one that bgp_peeraddress and its
 * related variables describe. Throws a usage error for a malformed one.
 */
export function readPeers(translation: Translation, workload: KubeVipWorkload): readonly Peer[] {
  const list = workload.get('bgp_peers')
  const peers = list ? parsePeerList(translation, list) : []

  // All these variables are read even without bgp_peeraddress, so that they are not reported as untranslated.
  const source = workload.get('bgp_peeraddress')
  const asn = readNumber(workload.get('bgp_peeras'), MAX_UINT32) ?? DEFAULT_ASN
  const hasPassword = workload.has('bgp_peerpass')
  const isMultihop = workload.isEnabled('bgp_multihop')
  if (!source) return peers

  const endpoint = { peerAddress: formatIp(source.getIp()) }
  const isListed = peers.some((peer) => Object.values(peer.endpoint).includes(endpoint.peerAddress))
  return isListed ? peers : [...peers, { source, endpoint, asn, hasPassword, isMultihop }]
}

function parsePeerList(translation: Translation, source: SourceField): readonly Peer[] {
  const texts = source
    .getString()
    .split(',')
    .map((text) => text.trim())
  return texts.filter((text) => text !== '').map((text) => parsePeer(translation, source, text))
}

/** Parses `ADDRESS:AS[:PASSWORD[:MULTIHOP[:PORT]]]`, where ADDRESS may be `[IPv6]` or `unnumbered:INTERFACE`. */
function parsePeer(translation: Translation, source: SourceField, text: string): Peer {
  // The address has three forms, and only one of `device`, `bracketed` and `plain` is set.
  const [, device, bracketed, plain, rest = ''] =
    /^(?:unnumbered:([^:]*)|\[(.*?)\]|([^:]*))(?::(.*))?$/.exec(text) ?? []

  // Further options may follow the port after a colon, or follow MULTIHOP or PORT after a slash. None is translated.
  const [asnText = '', password = '', multihopText = '', portText = '', ...options] = rest.split(':')
  const [multihop = '', ...legacyOptions] = multihopText.split('/')

  const address = parseIp(bracketed ?? plain ?? '')
  const hasEndpoint = device === undefined ? address !== undefined && asnText !== '' : isInterfaceName(device)
  const isMultihop = parseGoBoolean(multihop)
  if (!hasEndpoint || isMultihop === undefined) {
    source.fail('bgp_peers: expected ADDRESS:AS[:PASSWORD[:MULTIHOP[:PORT]]] for each peer, separated by commas')
  }

  const [port = '', ...portOptions] = portText.split('/')
  if ([...options, ...legacyOptions, ...portOptions].some(Boolean)) {
    translation.drop(source, 'bgp_peers: the MP-BGP and BFD options are not translated; for BFD, add a BFDProfile')
  }

  return {
    source,
    endpoint: address ? { peerAddress: formatIp(address) } : { interface: device ?? '' },
    asn: parseNumber(source, asnText, MAX_UINT32) ?? UNKNOWN_ASN,
    hasPassword: password !== '',
    isMultihop,
    port: parseNumber(source, port, MAX_UINT16),
  }
}
