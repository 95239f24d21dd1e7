// SPDX-License-Identifier: Apache-2.0
/**
 * Builders of planner input for tests and benchmarks. Each provides defaults for the fields that a case does not set.
 */

import type {
  BgpAdvertisement,
  BgpCommunity,
  L2Advertisement,
} from '../../../../src/model/advertisement/advertisement.ts'
import type { ConfigModel } from '../../../../src/model/config/config-model.ts'
import type { Labels, Selector } from '../../../../src/model/label-selector.ts'
import type { Node } from '../../../../src/model/node/node.ts'
import type { Peer } from '../../../../src/model/peer/peer.ts'
import type { Pool } from '../../../../src/model/pool/pool.ts'
import { PoolIndex } from '../../../../src/model/pool/pool-index.ts'
import type { Endpoint } from '../../../../src/model/service/endpoint-slice.ts'
import type { Service } from '../../../../src/model/service/service.ts'
import { parseIp } from '../../../../src/net/ip.ts'
import { convertCidrToRange, formatCidr, parseCidr } from '../../../../src/net/prefix.ts'
import { type LastResortState } from '../../../../src/plan/members/field-codecs.ts'
import {
  assumeMetadata,
  DEFAULT_ELECTION_RULES,
  describeInterfaces,
  type KnownMetadata,
} from '../../../../src/plan/members/known-metadata.ts'
import type { ClusterState } from '../../../../src/plan/planner-input.ts'

/** Builds the Service `default/web`, with one address from the default pool `a`. */
export function buildService(fields: Partial<Service> & { ips?: readonly string[] } = {}): Service {
  const { ips = ['10.0.0.1'], ...rest } = fields
  return {
    key: 'default/web',
    namespace: 'default',
    name: 'web',
    labels: {},
    annotations: {},
    createdMs: 0,
    version: '',
    type: 'LoadBalancer',
    loadBalancerClass: null,
    ipFamilyPolicy: 'SingleStack',
    ipFamilies: ['ipv4'],
    clusterFamilies: ['ipv4'],
    headless: false,
    externalTrafficPolicy: 'Cluster',
    podSelector: {},
    ports: [{ protocol: 'TCP', port: 80 }],
    loadBalancerIp: '',
    externalIps: [],
    healthCheckNodePort: null,
    ingress: ips.map((ip) => ({ ip })),
    ...rest,
  }
}

/** Builds a serving endpoint on the given node. */
export function buildReadyEndpoint(nodeName: string | null): Endpoint {
  return { nodeName, canServe: true, addresses: 1 }
}

export function buildLabelSelector(key: string, value: string): Selector {
  return { requirements: [{ key, operator: 'In', values: [value] }] }
}

export function buildNode(name: string, fields: Partial<Node> = {}): Node {
  const labels: Labels = {}
  return {
    name,
    labels,
    addresses: [],
    networkUnavailable: false,
    isUnreachable: false,
    isNotReady: false,
    outOfService: false,
    excluded: false,
    leaving: null,
    drain: null,
    failbackRequest: null,
    cordoned: false,
    ...fields,
  }
}

export function buildPool(name: string, ...prefixes: string[]): Pool {
  const blocks = prefixes.map((text) => {
    const cidr = parseCidr(text)
    if (!cidr) throw new TypeError(`"${text}" is not a prefix`)
    return { text: formatCidr(cidr), range: convertCidrToRange(cidr) }
  })

  return {
    name,
    labels: {},
    blocks,
    autoAssign: true,
    avoidBuggyIps: false,
    allowExternalIps: false,
    gateways: {},
    announceClasses: [],
    allocation: null,
  }
}

export function buildL2Advertisement(nodes: Iterable<string>, fields: Partial<L2Advertisement> = {}): L2Advertisement {
  return { name: 'l2', nodes: new Set(nodes), interfaces: [], serviceSelectors: [], scores: new Map(), ...fields }
}

export function buildBgpAdvertisement(
  nodes: Iterable<string>,
  fields: Partial<BgpAdvertisement> = {},
): BgpAdvertisement {
  return {
    name: 'bgp',
    nodes: new Set(nodes),
    peers: new Set(),
    serviceSelectors: [],
    aggregationLength: 32,
    aggregationLengthV6: 128,
    localPref: null,
    communities: [],
    asPrepend: null,
    med: null,
    ...fields,
  }
}

/** Builds a BGP community from `65000:1` or `large:65000:1:2`. */
export function buildCommunity(text: string): BgpCommunity {
  const numbers = text.replace('large:', '').split(':').map(Number)
  const [a = 0, b = 0, c = 0] = numbers
  return numbers.length === 2
    ? { type: 'standard', value: a * 65_536 + b, text }
    : { type: 'large', global: a, local1: b, local2: c, text: numbers.join(':') }
}

/** Builds an eBGP peer with an IPv4 address, which applies to the given nodes. */
export function buildPeer(name: string, nodes: Iterable<string>, fields: Partial<Peer> = {}): Peer {
  return {
    name,
    myAsn: 64_500,
    remoteAs: 64_501,
    localAsn: null,
    address: parseIp('192.168.1.1') ?? null,
    interface: null,
    dynamicAddress: null,
    sourceAddress: null,
    port: 179,
    holdMs: null,
    keepaliveMs: null,
    connectMs: null,
    routerId: null,
    nodes: new Set(nodes),
    password: null,
    bfdProfile: null,
    bfd: null,
    gracefulRestart: null,
    ebgpMultiHop: false,
    vrf: null,
    dualStackAddressFamily: false,
    passive: false,
    ttlSecurityHops: null,
    ...fields,
  }
}

export type ClusterStateSpec = Readonly<{
  nodes?: readonly Node[]
  pools?: readonly Pool[]
  /** Advertisements, which apply to every pool. */
  l2?: readonly L2Advertisement[]
  bgp?: readonly BgpAdvertisement[]
  peers?: readonly Peer[]
}>

/** Fields of a cluster state, and the speakers' metadata. That is given by field, so a case lists only what differs. */
export type ClusterStateFields = Partial<ClusterState> &
  Readonly<{
    drained?: ReadonlySet<string>
    l2Disabled?: ReadonlySet<string>
    noBgpSession?: ReadonlySet<string>
    upstreamSpeakers?: ReadonlySet<string>
    /** All interfaces that a node has. */
    interfaces?: ReadonlyMap<string, ReadonlySet<string>>
    noCarrier?: ReadonlyMap<string, ReadonlySet<string>>
    unusable?: ReadonlyMap<string, KnownMetadata['unusable']>
    liveBgpSessions?: ReadonlyMap<string, ReadonlySet<number>>
    lastResort?: ReadonlyMap<string, LastResortFields>
    /** Also turns the delayed failback on. */
    failback?: ReadonlyMap<string, KnownMetadata['failback']> | undefined
    /** The nodes in their boot delay, each with its position in the order in which these delays end. */
    bootDelays?: ReadonlyMap<string, number>
    hasUpstreamSpeaker?: boolean
    prefersReady?: boolean
  }>

export type LastResortFields = LastResortState &
  Pick<KnownMetadata, 'lostGateways' | 'flappingPools'> &
  Readonly<{ isAgentMissing?: boolean }>

/** Returns a cluster state with these fields, and with this metadata in addition to what it has. */
export function changeClusterState(state: ClusterState, fields: ClusterStateFields = {}): ClusterState {
  const { drained, l2Disabled, noBgpSession, upstreamSpeakers, interfaces, noCarrier, unusable, ...others } = fields
  const { liveBgpSessions, lastResort, failback, bootDelays, hasUpstreamSpeaker, prefersReady, ...stateFields } = others
  const { metadata, rules, ...rest } = { ...state, ...stateFields }

  const changes = [
    ...describeNodes(drained, () => ({ drained: true })),
    ...describeNodes(l2Disabled, () => ({ l2Disabled: true })),
    ...describeNodes(noBgpSession, () => ({ noBgpSession: true })),
    ...describeNodes(upstreamSpeakers, () => ({ isUpstream: true })),
    ...describeNodes(interfaces, describeInterfaces),
    ...describeNodes(noCarrier, (names) => ({ noCarrierInterfaces: names })),
    ...describeNodes(unusable, (list) => ({ unusable: list })),
    ...describeNodes(liveBgpSessions, (ids) => ({ liveBgpSessions: ids })),
    ...describeNodes(lastResort, describeLastResort),
    ...describeNodes(failback, (value) => ({ failback: value })),
    ...describeNodes(bootDelays, (position) => ({ bootDelayEndMs: 1 + position })),
  ]
  const changedRules = {
    version: hasUpstreamSpeaker ? 0 : rules.version,
    prefersReady: prefersReady ?? rules.prefersReady,
    delaysFailback: failback !== undefined || rules.delaysFailback,
  }

  return { ...rest, metadata: assumeMetadata(metadata, changes), rules: changedRules }
}

function describeNodes<Value>(
  values: Pick<ReadonlyMap<string, Value>, 'entries'> | undefined,
  describe: (value: Value) => KnownMetadata,
) {
  return Array.from(values?.entries() ?? [], ([node, value]) => [node, describe(value)] as const)
}

function describeLastResort({ lostGateways, flappingPools, isAgentMissing = false, ...lastResort }: LastResortFields) {
  return { lastResort, lostGateways, flappingPools, forwarding: { isAgentMissing } }
}

/**
 * Builds a cluster state in which every node has a live speaker. The default pool is `a`, with 10.0.0.0/8 and
 * 2001:db8::/64.
 */
export function buildClusterState(spec: ClusterStateSpec, fields: ClusterStateFields = {}): ClusterState {
  const { nodes = [], pools = [buildPool('a', '10.0.0.0/8', '2001:db8::/64')], l2 = [], bgp = [], peers = [] } = spec
  const model: ConfigModel = {
    pools,
    poolIndex: new PoolIndex(pools),
    pendingPools: [],
    l2ByPool: new Map(pools.map(({ name }) => [name, l2])),
    bgpByPool: new Map(pools.map(({ name }) => [name, bgp])),
    peers,
    nodes: new Map(nodes.map((node) => [node.name, node])),
  }

  const speakers = new Set(model.nodes.keys())
  const metadata = new Map(speakers.values().map((name) => [name, {}]))
  const state = { model, speakers, metadata, rules: DEFAULT_ELECTION_RULES, ignoreExcludeLabel: false }
  return changeClusterState(state, fields)
}
