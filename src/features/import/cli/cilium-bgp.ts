// SPDX-License-Identifier: Apache-2.0
/**
 * Translates both generations of Cilium's BGP resources: CiliumBGPPeeringPolicy, and CiliumBGPClusterConfig. Reading a
 * field marks it as read. `translation.drop` reports a setting that is lost, `dropUnread` does so for each field that
 * was never read, and `review` reports a setting that is translated with a difference.
 */
import { matchesSelector, type Selector } from '../../../model/label-selector.ts'
import { formatIp, getOtherFamily, type Ip } from '../../../net/ip.ts'
import { findWidestPrefixLength } from '../../../net/prefix.ts'
import { type AdvertisementDraft, addBgpAdvertisements } from './cilium-bgp-advertisements.ts'
import { type AdvertisedServices, type Announcer, dropExternalIps, translateServiceSelector } from './cilium-l2.ts'
import { formatSelectors, readSelector, readStrings } from './selectors.ts'
import { MAX_UINT8, MAX_UINT16, MAX_UINT32, type SourceField } from './source-field.ts'
import type { Translation } from './translation.ts'

const POD_ROUTES_MESSAGE =
  "only load balancer addresses are advertised; if the routers need these routes, keep Cilium's sessions, and give ours another peer or source address"
const PER_NODE_MESSAGE = 'set routerID and sourceAddress in a BGPPeer that selects only this node'

const BGP_PORT = 179
/** With this peerASN, which is the default, Cilium accepts a peer in any AS. */
const ANY_ASN = 0
const SINGLE_HOP_TTL = 1
/** Cilium's defaults. */
const DEFAULT_HOLD_SECONDS = 90
const DEFAULT_BFD = { intervalMs: 100, multiplier: 3 }
/** The shortest hold time other than 0 (RFC 4271 §4.2). */
const MIN_HOLD_SECONDS = 3
/** The Restart Time has 12 bits (RFC 4724 §3). */
const MAX_RESTART_SECONDS = 4095

/** The names that Cilium accepts for the IANA's well-known communities. */
const WELL_KNOWN_COMMUNITIES = new Map(
  Object.entries({
    internet: 0,
    'planned-shut': 0xffff_0000,
    'accept-own': 0xffff_0001,
    'route-filter-translated-v4': 0xffff_0002,
    'route-filter-v4': 0xffff_0003,
    'route-filter-translated-v6': 0xffff_0004,
    'route-filter-v6': 0xffff_0005,
    'llgr-stale': 0xffff_0006,
    'no-llgr': 0xffff_0007,
    blackhole: 0xffff_029a,
    'no-export': 0xffff_ff01,
    'no-advertise': 0xffff_ff02,
    'no-export-subconfed': 0xffff_ff03,
    'no-peer': 0xffff_ff04,
  }),
)

/** The fields of a session, which the two generations keep in different places. */
type Session = Readonly<{
  name: string
  router: SourceField
  peer: SourceField
  address: Ip
  nodes: Selector
  /** The parent of authSecretRef, families and gracefulRestart. */
  config: SourceField
  timers: SourceField
  port: SourceField
  multihopTtl: SourceField
}>

/** Adds the BGPPeers and BGPAdvertisements for Cilium's BGP resources. */
export function translateCiliumBgp(translation: Translation): void {
  for (const root of translation.list('CiliumBGPPeeringPolicy')) {
    const spec = root.get('spec')
    const nodes = readSelector(spec.get('nodeSelector'))
    for (const router of spec.get('virtualRouters').getItems()) translateVirtualRouter(translation, router, nodes)
    translation.dropUnread(spec)
  }

  translateClusterConfigs(translation)

  for (const root of translation.list('CiliumBGPNodeConfigOverride')) {
    translation.drop(root.get('spec'), PER_NODE_MESSAGE)
  }
  for (const root of translation.list('Node')) {
    for (const [key, field] of root.get('metadata', 'annotations').getEntries()) {
      if (key.startsWith('cilium.io/bgp-virtual-router.')) translation.drop(field, PER_NODE_MESSAGE)
    }
  }
}

/**
 * Translates one virtual router of a CiliumBGPPeeringPolicy. Each neighbor becomes a BGPPeer. The router's Services are
 * advertised to all neighbors, and each entry of a neighbor's advertisedPathAttributes adds an advertisement for it.
 */
function translateVirtualRouter(translation: Translation, router: SourceField, nodes: Selector): void {
  const policy = router.object.metadata.name
  if (router.get('exportPodCIDR').getBoolean()) translation.drop(router.get('exportPodCIDR'), POD_ROUTES_MESSAGE)
  if (router.get('podIPPoolSelector').isSet) translation.drop(router.get('podIPPoolSelector'), POD_ROUTES_MESSAGE)

  const types = router.get('serviceAdvertisements')
  const neighborFields = router.get('neighbors').getItems()
  const neighbors = neighborFields.map((peer) => {
    const field = peer.get('peerAddress')
    const withoutPrefixLength = field.getString().replace(/\/\d+$/, '')
    return { peer, address: field.getIp(withoutPrefixLength) }
  })
  const announcers = neighbors.map(({ peer, address }) =>
    buildAnnouncer({ nodes, address }, peer.get('families').getItems()),
  )
  const selected = selectServices(translation, router.get('serviceSelector'), { types, announcers })

  const peerNames: string[] = []
  const drafts: AdvertisementDraft[] = []
  for (const { peer, address } of neighbors) {
    const name = addPeer(translation, {
      name: `${policy}-${formatIp(address)}`,
      router,
      peer,
      address,
      nodes,
      config: peer,
      timers: peer,
      port: peer.get('peerPort'),
      multihopTtl: peer.get('eBGPMultihopTTL'),
    })
    peerNames.push(name)

    for (const attributes of peer.get('advertisedPathAttributes').getItems()) {
      const draft = readPathAttributes(translation, attributes, selected)
      if (draft) drafts.push({ ...draft, name, peers: [name] })
    }
  }

  if (!selected) return
  const routerDraft = { ...selected, name: policy, source: router, peers: peerNames }
  addBgpAdvertisements(translation, [routerDraft, ...drafts])
}

/** Reads an entry of a neighbor's advertisedPathAttributes, which applies to some of the `advertised` pools. */
function readPathAttributes(
  translation: Translation,
  attributes: SourceField,
  advertised: AdvertisedServices | null,
): Omit<AdvertisementDraft, 'name' | 'peers'> | null {
  if (attributes.get('selectorType').getString() !== 'CiliumLoadBalancerIPPool') {
    translation.drop(attributes, POD_ROUTES_MESSAGE)
    return null
  }

  const selector = readSelector(attributes.get('selector'))
  const pools = advertised?.pools.filter(({ source }) => matchesSelector(selector, source.object.metadata.labels))
  if (!advertised || !pools?.length) {
    translation.drop(attributes, 'selects no advertised pool of the input')
    return null
  }

  return { ...advertised, ...readAttributes(attributes), source: attributes, pools }
}

/** Returns what a session announces. Without `families`, it carries both address families. */
function buildAnnouncer(
  { nodes, address }: Pick<Session, 'nodes' | 'address'>,
  families: readonly SourceField[],
): Announcer {
  const names = families.map((family) => family.get('afi').getString())
  return {
    nodes: [nodes],
    listTargets: (_, family) => (names.length === 0 || names.includes(family) ? [formatIp(address)] : []),
  }
}

/**
 * Translates the newer generation, which has three kinds. A CiliumBGPClusterConfig lists the peers, each peer refers to
 * a CiliumBGPPeerConfig by name, and that selects CiliumBGPAdvertisements by label.
 */
function translateClusterConfigs(translation: Translation): void {
  const configs = translation.list('CiliumBGPPeerConfig')
  const peers = translation
    .list('CiliumBGPClusterConfig')
    .flatMap((root) => addClusterPeers(translation, root, configs))

  const drafts = translation
    .list('CiliumBGPAdvertisement')
    .flatMap((root) => readAdvertisements(translation, root, peers))
  addBgpAdvertisements(translation, drafts)

  for (const root of configs) {
    if (peers.some(({ config }) => config.object === root.object)) translation.dropUnread(root.get('spec'))
    else translation.drop(root.get('spec'), 'no peer of the input refers to it, so it is left out')
  }
}

/** Adds the BGPPeers of a CiliumBGPClusterConfig. `configs` are the CiliumBGPPeerConfigs. */
function addClusterPeers(
  translation: Translation,
  root: SourceField,
  configs: readonly SourceField[],
): readonly TranslatedPeer[] {
  const spec = root.get('spec')
  const nodes = readSelector(spec.get('nodeSelector'))
  const routers = spec.get('bgpInstances').getItems()

  const added = routers.flatMap((router) => {
    router.get('name') // Marks the name as read: it has no effect that could be lost.
    const peers = router.get('peers').getItems()
    return peers.flatMap((peer) => translateInstancePeer(translation, { router, peer, nodes }, configs) ?? [])
  })

  translation.dropUnread(spec)
  return added
}

/** Reads the entries of a CiliumBGPAdvertisement for the peers that select it. */
function readAdvertisements(
  translation: Translation,
  root: SourceField,
  peers: readonly TranslatedPeer[],
): readonly AdvertisementDraft[] {
  const spec = root.get('spec')
  const isSelected = (family: SourceField) => selectsAdvertisement(family, root)
  const users = peers.filter(({ families }) => families.some(isSelected))
  if (users.length === 0) {
    translation.drop(spec, 'no peer of the input selects it, so it is left out')
    return []
  }

  if (users.some(({ families }) => !families.every(isSelected))) {
    translation.drop(root.get('metadata', 'labels'), 'selected for only one address family, but now applies to both')
  }

  const entries = spec.get('advertisements').getItems()
  const drafts = entries.flatMap((entry) => readAdvertisement(translation, entry, users) ?? [])
  translation.dropUnread(spec)
  return drafts
}

function selectsAdvertisement(family: SourceField, { object }: SourceField): boolean {
  const selector = family.get('advertisements')
  return selector.isSet && matchesSelector(readSelector(selector), object.metadata.labels)
}

type TranslatedPeer = Readonly<{
  name: string
  nodes: Selector
  config: SourceField
  address: Ip
  families: readonly SourceField[]
}>

/** Adds the BGPPeer for one peer of a CiliumBGPClusterConfig. Returns null if the peer cannot be translated. */
function translateInstancePeer(
  translation: Translation,
  { router, peer, nodes }: Pick<Session, 'router' | 'peer' | 'nodes'>,
  configs: readonly SourceField[],
): TranslatedPeer | null {
  const reason = explainUntranslatablePeer(router, peer)
  if (reason) {
    translation.drop(peer, reason)
    return null
  }

  const reference = peer.get('peerConfigRef')
  const configName = reference.get('name').getString()
  reference.skip()
  const root = configs.find(({ object }) => object.metadata.name === configName)
  if (!root) translation.review(reference, 'names no CiliumBGPPeerConfig of the input, so the peer gets no routes')
  // Without a CiliumBGPPeerConfig, every setting has its default. Reading from an absent field yields these defaults.
  // The peer's `spec` serves as that absent field, because a peer never has a `spec`.
  const config = (root ?? peer).get('spec')

  const address = peer.get('peerAddress').getIp()
  const name = addPeer(translation, {
    name: `${peer.object.metadata.name}-${peer.get('name').getString()}`,
    router,
    peer,
    address,
    nodes,
    config,
    timers: config.get('timers'),
    port: config.get('transport', 'peerPort'),
    multihopTtl: config.get('ebgpMultihop'),
  })

  const families = config.get('families').getItems().filter(isUnicastFamily)
  // The selectors count as read even if the input has no advertisement.
  for (const family of families) readSelector(family.get('advertisements'))
  return { name, nodes, config, address, families }
}

/** Returns why a peer that Cilium accepts cannot become a BGPPeer, or null if it can. */
function explainUntranslatablePeer(router: SourceField, peer: SourceField): string | null {
  const address = peer.get('peerAddress')
  if (!address.isSet && peer.get('autoDiscovery').isSet) {
    return 'the peer is discovered automatically; write a BGPPeer with its address or interface'
  }
  if (address.getString().includes('%') || peer.get('peerInterface').isSet) {
    return 'the peer is reached through a named interface; write a BGPPeer with spec.interface'
  }

  if (router.get('localASN').isSet) return null
  return 'its instance has no localASN, so each node has its own; write a BGPPeer for each node'
}

function isUnicastFamily(family: SourceField): boolean {
  const afi = family.get('afi').getString()
  const safi = family.get('safi').getString()
  return (afi === 'ipv4' || afi === 'ipv6') && safi === 'unicast'
}

/** Adds the BGPPeer for a session, with a BFDProfile if it needs one, and returns the name of the BGPPeer. */
function addPeer(translation: Translation, session: Session): string {
  const { router, peer, address, config, timers, port, multihopTtl } = session
  const myASN = router.get('localASN').getInteger(1, MAX_UINT32)
  const peerASN = peer.get('peerASN').getInteger(0, MAX_UINT32, ANY_ASN)
  if (peerASN === ANY_ASN) {
    translation.review(peer.get('peerASN'), 'accepts any AS, and became dynamicASN: external; use internal for iBGP')
  }

  const ttl = multihopTtl.getInteger(1, MAX_UINT8, SINGLE_HOP_TTL)
  const isMultihop = ttl > SINGLE_HOP_TTL && peerASN !== myASN
  if (isMultihop) translation.review(multihopTtl, 'became ebgpMultiHop: true, which does not limit the number of hops')

  const restart = config.get('gracefulRestart')
  const restartTime = readSeconds(restart.get('restartTimeSeconds'), MAX_RESTART_SECONDS)

  const secret = config.get('authSecretRef')
  const secretName = secret.getString()
  if (!/^[a-z0-9.-]*$/.test(secretName)) secret.fail('expected the name of a Secret')

  const isDefaultPort = port.getInteger(1, MAX_UINT16, BGP_PORT) === BGP_PORT
  return translation.add('BGPPeer', session.name, peer, {
    myASN,
    ...(peerASN === ANY_ASN ? { dynamicASN: 'external' } : { peerASN }),
    peerAddress: formatIp(address),
    peerPort: isDefaultPort ? undefined : port.value,
    ebgpMultiHop: isMultihop || undefined,
    ...readTimers(timers),
    gracefulRestart: restart.get('enabled').getBoolean() ? { enabled: true, restartTime } : undefined,
    passwordSecret: secretName ? translation.referToPasswordSecret(secret, secretName) : undefined,
    bfdProfile: addBfdProfile(translation, config.get('bfd')),
    dualStackAddressFamily: readDualStack(translation, session) || undefined,
    nodeSelectors: formatSelectors(session.nodes),
  })
}

/**
 * Reads the timers of a session. The keepalive time must not exceed the hold time, so setting it also sets the hold
 * time.
 */
function readTimers(timers: SourceField) {
  const hold = timers.get('holdTimeSeconds')
  const keepalive = timers.get('keepAliveTimeSeconds')
  const holdSeconds = hold.getInteger(MIN_HOLD_SECONDS, MAX_UINT16, DEFAULT_HOLD_SECONDS)

  return {
    holdTime: hold.isSet || keepalive.isSet ? `${holdSeconds}s` : undefined,
    keepaliveTime: readSeconds(keepalive, holdSeconds),
    connectTime: readSeconds(timers.get('connectRetryTimeSeconds'), MAX_UINT16),
  }
}

function readSeconds(field: SourceField, max: number): string | undefined {
  return field.isSet ? `${field.getInteger(1, max)}s` : undefined
}

/**
 * Adds a BFDProfile and returns its name, or undefined if BFD is off. The fields are read first to mark them as read.
 */
function addBfdProfile(translation: Translation, bfd: SourceField): string | undefined {
  const spec = {
    transmitInterval: bfd.get('transmitIntervalMilliseconds').getInteger(1, MAX_UINT32, DEFAULT_BFD.intervalMs),
    receiveInterval: bfd.get('receiveIntervalMilliseconds').getInteger(1, MAX_UINT32, DEFAULT_BFD.intervalMs),
    detectMultiplier: bfd.get('detectionMultiplier').getInteger(1, MAX_UINT8, DEFAULT_BFD.multiplier),
  }
  if (!bfd.get('enabled').getBoolean()) return undefined
  return translation.add('BFDProfile', bfd.object.metadata.name, bfd, spec)
}

/**
 * Returns whether the session carries routes of the family that its peer's address does not have. Adds a note for each
 * unsupported family, and one if the session would gain the family of its peer's address.
 */
function readDualStack(translation: Translation, { address, config }: Session): boolean {
  const other = getOtherFamily(address.family)
  const families = config.get('families').getItems()
  for (const family of families) {
    if (!isUnicastFamily(family)) translation.drop(family, 'only IPv4 and IPv6 unicast are supported')
  }

  const names = new Set(families.filter(isUnicastFamily).map((family) => family.get('afi').getString()))
  if (names.size === 1 && names.has(other)) {
    translation.review(config.get('families'), `the session now also carries ${address.family} routes`)
  }

  // If the input has no pools, the other IP family is needed only if the session lists it. If the input has pools, some
  // pool must have addresses of that family, and the session must carry the family. A session with an empty list
  // carries both families in Cilium.
  if (translation.pools.length === 0) return names.has(other)

  const hasPoolOfOtherFamily = translation.pools.some(({ ranges }) => ranges.some(({ family }) => family === other))
  return hasPoolOfOtherFamily && (families.length === 0 || names.has(other))
}

/**
 * Returns the pools and Services that a Service selector advertises, or null if it needs no BGPAdvertisement. `types`
 * lists which addresses of a Service Cilium advertises: LoadBalancerIP (the default), ExternalIP or ClusterIP.
 */
function selectServices(
  translation: Translation,
  selector: SourceField,
  { types, announcers }: Readonly<{ types: SourceField; announcers: readonly Announcer[] }>,
): AdvertisedServices | null {
  const names = types.isSet ? readStrings(types) : ['LoadBalancerIP']
  for (const item of types.getItems()) {
    if (item.value === 'ExternalIP') dropExternalIps(translation, item)
    else if (item.value === 'ClusterIP') translation.drop(item, `cluster IPs: ${POD_ROUTES_MESSAGE}`)
    else if (item.value !== 'LoadBalancerIP') item.fail('expected LoadBalancerIP, ExternalIP or ClusterIP')
  }

  if (!selector.isSet) {
    translation.review(selector, 'is not set, so Cilium advertises no Service, and there is no BGPAdvertisement')
    return null
  }

  return translateServiceSelector(translation, selector, {
    protocol: 'bgp',
    announcers,
    announcesLoadBalancerIps: names.includes('LoadBalancerIP'),
    announcesExternalIps: names.includes('ExternalIP'),
  })
}

/**
 * Reads one entry of a CiliumBGPAdvertisement for the `peers` that select it. Returns null if it needs no
 * BGPAdvertisement.
 */
function readAdvertisement(
  translation: Translation,
  entry: SourceField,
  peers: readonly TranslatedPeer[],
): AdvertisementDraft | null {
  const type = entry.get('advertisementType')
  if (!/^\w{1,40}$/.test(type.getString())) type.fail('expected a type such as Service or PodCIDR')
  if (type.value !== 'Service') {
    translation.drop(entry, `${type.getString()}: ${POD_ROUTES_MESSAGE}`)
    return null
  }

  const announcers = peers.map((peer) => {
    const families = peer.families.filter((family) => selectsAdvertisement(family, entry))
    return buildAnnouncer(peer, families)
  })

  const types = entry.get('service', 'addresses')
  if (!types.isSet) {
    translation.review(types, 'is not set, and LoadBalancerIP is assumed; Cilium may have advertised nothing')
  }

  const selected = selectServices(translation, entry.get('selector'), { types, announcers })
  if (!selected) {
    entry.skip()
    return null
  }

  // Returns the prefix length of an aggregate, or undefined if none is set or it cannot be translated.
  const readAggregation = (key: string, family: string, maxBits: number): number | undefined => {
    const field = entry.get('service', key)
    if (!field.isSet) return undefined

    const bits = field.getInteger(0, maxBits)
    const ranges = selected.pools.flatMap((pool) => pool.ranges).filter((range) => range.family === family)
    const fitsPools = ranges.every((range) => findWidestPrefixLength(range) <= bits)
    if (fitsPools && selected.labels.requirements.length === 0) return bits

    const cause = fitsPools ? 'cannot be combined with a Service selector' : 'must not be wider than the pools'
    translation.drop(field, `an aggregate ${cause}, so each address gets its own route; the routers must accept these`)
    return undefined
  }

  return {
    ...selected,
    name: entry.object.metadata.name,
    source: entry,
    peers: peers.map(({ name }) => name),
    aggregationLength: readAggregation('aggregationLengthIPv4', 'ipv4', 32),
    aggregationLengthV6: readAggregation('aggregationLengthIPv6', 'ipv6', 128),
    ...readAttributes(entry.get('attributes')),
  }
}

function readAttributes(attributes: SourceField): Pick<AdvertisementDraft, 'communities' | 'localPref'> {
  const list = (key: string): readonly SourceField[] => attributes.get('communities', key).getItems()
  const communities = [
    ...list('standard').map(readStandardCommunity),
    ...list('wellKnown').map(readWellKnownCommunity),
    ...list('large').map((item) => `large:${item.getString()}`),
  ]

  return {
    communities: communities.length > 0 ? [...new Set(communities)] : undefined,
    localPref: attributes.get('localPreference').getInteger(0, MAX_UINT32, 0) || undefined,
  }
}

/** Reads a community that is written as `64500:100` or as one 32-bit number. */
function readStandardCommunity(field: SourceField): string {
  const text = field.getString()
  if (/^\d+$/.test(text) && Number(text) <= MAX_UINT32) return formatCommunity(Number(text))
  return /^\d+:\d+$/.test(text) ? text : field.reject(text, 'a community such as 64500:100')
}

function readWellKnownCommunity(field: SourceField): string {
  const name = field.getString()
  const value = WELL_KNOWN_COMMUNITIES.get(name)
  return value === undefined ? field.reject(name, 'a well-known community') : formatCommunity(value)
}

function formatCommunity(value: number): string {
  return `${value >>> 16}:${value & 0xffff}`
}
