// SPDX-License-Identifier: Apache-2.0
/** Node checks: detects the network and configuration problems of a node that only its speaker can observe. */

import type { BfdSessionStatus } from '../../bfd/session-manager.ts'
import { getBgpPeerNameOfSession } from '../../bgp/peer-rename-tracker.ts'
import type { FixedSeverityCode } from '../../findings/catalogue.ts'
import { createFinding, type Finding } from '../../findings/finding.ts'
import { supportsArp } from '../../l2/interface-filter.ts'
import { pluralize } from '../../lib/plural.ts'
import { describeUnusableInterfaces, type UnusableInterface } from '../../lib/unusable-interface.ts'
import type { ConfigModel } from '../../model/config/config-model.ts'
import { formatList, formatNamedList } from '../../model/message-format.ts'
import { doesPoolOverlapNetwork, type Pool } from '../../model/pool/pool.ts'
import { formatIp, type Ip, parseIp } from '../../net/ip.ts'
import { type Link, listAttachedNetworks } from '../../net/links.ts'
import { findOnLinkInterface } from '../../net/on-link.ts'
import { type Cidr, formatCidr } from '../../net/prefix.ts'
import {
  filterUnusableInterfaces,
  listLinkNetworks,
  listPoolLinks,
  listPoolNeighborProtocols,
} from '../../plan/l2-usable-interfaces.ts'

/** The state of another speaker in the memberlist, as input for the node checks. */
export type OtherSpeakerConnectivity = Readonly<{
  name: string
  address: string
  /** MTU of the speaker's link in bytes; 0 if unknown. */
  mtu: number
  /** Whether the BFD mesh session with the speaker is Up; null if no session is expected. */
  isBfdUp: boolean | null
  /** Whether the speaker responds to memberlist probes over TCP but not over UDP. */
  isUdpBlocked: boolean
}>

/** An item of `status.returnPath.gateways`. */
export type GatewayStatus = Readonly<{
  address: string
  interface?: string
  method?: 'Duplicate' | 'PolicyRouting'
  state: 'Reachable' | 'Unreachable' | 'NotOnLink' | 'Unknown'
}>

/** Input of the node checks: the node's configuration, interfaces, memberlist state and kernel settings. */
export type NodeCheckInput = Readonly<{
  node: string
  /** The loaded configuration; null until there is one. */
  model: ConfigModel | null
  /** The links that Layer 2 may use. */
  links: readonly Link[]
  /**
   * The interfaces that L2Advertisements require on this node but on which it cannot answer ARP/NDP. Defaults to none.
   */
  unusable?: readonly UnusableInterface[]
  /** Whether the speaker lacks the capability to answer ARP and NDP requests. */
  l2Disabled?: boolean
  /** The memberlist state; null if the memberlist is disabled. */
  memberlist: Readonly<{
    /** The local memberlist bind address. */
    address: string
    port: number
    bfdPort: number
    peerSpeakers: readonly OtherSpeakerConnectivity[]
    /** Addresses of expected speakers that are not in the memberlist. */
    unreachable: readonly string[]
    /** The nodes whose speaker was a member, and has died or left since. */
    departed?: Pick<ReadonlySet<string>, 'has'>
    /** Whether gossip messages arrive that the local key cannot decrypt. */
    hasKeyMismatch?: boolean
  }> | null
  kernel: RpFilterAndDefaultRoute
  /** Messages about other BGP daemons' sessions between the same addresses, by the name of the conflicting session. */
  bgpConflicts: ReadonlyMap<string, string>
  /** The reason why the speaker cannot check for conflicting BGP sessions; null if it can. */
  bgpConflictCheckFailure: string | null
  /** One message for each of the speaker's ports that another process uses. */
  portConflicts?: readonly string[]
  /** The BFD sessions with BGP peers. */
  bfdSessions?: readonly Pick<BfdSessionStatus, 'state' | 'error'>[]
  /** The state of the pools' gateways; absent without --return-path. */
  gateways?: readonly GatewayStatus[] | undefined
}>

type MemberlistState = NonNullable<NodeCheckInput['memberlist']>

/** The reverse-path filter settings and default route of the speaker's network namespace. */
type RpFilterAndDefaultRoute = Readonly<{
  /** Names of the links with a strict reverse-path filter. */
  strictLinks: ReadonlySet<string>
  /** The link of the default route; null if there is none. */
  defaultLink: string | null
}>

/**
 * A failed node check. `fix` is a command to run on the node; it is absent if the message already gives the
 * remediation.
 */
type NodeCheckFailure = Readonly<{ message: string; fix?: string }> & Pick<Finding, 'pools' | 'peerNodes' | 'cause'>

const CHECKS: readonly (readonly [FixedSeverityCode, (input: NodeCheckInput) => NodeCheckFailure | null])[] = [
  ['speakerUnreachable', checkSpeakersReachable],
  ['speakerBfdDown', checkSpeakerBfd],
  ['reversePathFilter', checkReversePathFilter],
  ['mtuMismatch', checkMtu],
  ['bgpSessionConflict', findBgpSessionConflict],
  ['bgpSessionsNotChecked', ({ bgpConflictCheckFailure: message }) => (message === null ? null : { message })],
  ['interfaceMissing', (input) => checkUnusableInterfaces(input) ?? checkInterfacesExist(input)],
  ['hostPortInUse', describePortConflicts],
  ['bfdNotOpened', checkBfdSessionsOpen],
  ['noCarrier', checkCarrier],
  ['layer2Disabled', checkLayer2Capability],
  ['poolOutsideNetworks', checkL2PoolsOnLink],
  ['poolInsideNetwork', checkBgpPoolsOffLink],
]

/**
 * Runs all of the speaker's checks for network and configuration problems on its node, and returns their findings, at
 * most one per code. The CLI prints equal messages of several nodes once, so none calls its own node "this node".
 */
export function runNodeChecks(input: NodeCheckInput): readonly Finding[] {
  return CHECKS.flatMap(([code, check]) => {
    const failure = check(input)
    return failure ? [createFinding(code, failure.message, failure)] : []
  })
}

function checkSpeakersReachable({ memberlist, model }: NodeCheckInput): NodeCheckFailure | null {
  if (!memberlist) return null
  return checkMissingSpeakers(memberlist, model) ?? checkUdpReachability(memberlist)
}

/** Checks for speakers that are missing from the memberlist although their Node is not known to be down. */
function checkMissingSpeakers(memberlist: MemberlistState, model: ConfigModel | null): NodeCheckFailure | null {
  const nodes = [...(model?.nodes.values() ?? [])]
  const findNode = (text: string) => nodes.find(({ addresses }) => addresses.some((ip) => formatIp(ip) === text))
  const isNodeKnownToBeDown = (address: string) => findNode(address)?.isUnreachable ?? false
  const missing = memberlist.unreachable.filter((address) => !isNodeKnownToBeDown(address))
  if (missing.length === 0) return null

  // Only a speaker that has answered before can be called dead. Such speakers are reported first, and by themselves.
  const missingNames = missing.map((address) => findNode(address)?.name ?? address)
  const departed = memberlist.hasKeyMismatch ? [] : missingNames.filter((name) => memberlist.departed?.has(name))
  const nodeNames = departed.length > 0 ? departed : missingNames
  const silenceCause = departed.length > 0 ? 'NoResponse' : 'NeverHeard'

  const remediation = memberlist.hasKeyMismatch
    ? 'Some memberlist messages arrive encrypted with a different key. Restart the speakers that have the old key.'
    : `Check that ${pluralize(nodeNames.length, 'the node', 'each of these nodes')} runs a speaker Pod. If so, open port ${memberlist.port} (TCP and UDP) between the nodes.`
  return {
    message: `No speaker answers on ${formatList(nodeNames)}. ${remediation}`,
    peerNodes: nodeNames,
    cause: memberlist.hasKeyMismatch ? 'KeyMismatch' : silenceCause,
  }
}

function checkUdpReachability({ peerSpeakers, port }: MemberlistState): NodeCheckFailure | null {
  const tcpOnly = peerSpeakers.filter(({ isUdpBlocked }) => isUdpBlocked).map(({ name }) => name)
  if (tcpOnly.length === 0) return null

  return {
    message: `The ${pluralize(tcpOnly.length, 'speaker')} of ${formatList(tcpOnly)} ${pluralize(tcpOnly.length, 'answers', 'answer')} by TCP only. Open port ${port}/UDP between the nodes.`,
    peerNodes: tcpOnly,
    cause: 'UDPBlocked',
  }
}

function checkLayer2Capability({ l2Disabled, model, node }: NodeCheckInput): NodeCheckFailure | null {
  if (!l2Disabled || !model) return null

  const isSelectedForLayer2 = model.l2ByPool.values().some((ads) => ads.some(({ nodes }) => nodes.has(node)))
  if (!isSelectedForLayer2) return null

  return {
    message:
      'The speaker lacks the capability NET_RAW, so it cannot announce on Layer 2. Add NET_RAW to securityContext.capabilities.add of the speaker container.',
  }
}

function checkSpeakerBfd({ memberlist }: NodeCheckInput): NodeCheckFailure | null {
  const bfdDown = memberlist?.peerSpeakers.filter(({ isBfdUp }) => isBfdUp === false) ?? []
  if (!memberlist || bfdDown.length === 0) return null

  const names = formatList(bfdDown.map(({ name }) => name))
  const message = `No BFD packets arrive from ${names}. A failure of ${pluralize(bfdDown.length, 'that node', 'those nodes')} therefore takes seconds longer to detect. Open port ${memberlist.bfdPort}/UDP between the nodes.`
  return { message, peerNodes: bfdDown.map(({ name }) => name) }
}

/**
 * Checks for a strict rp_filter, which drops a packet that arrives on another link than its reply would leave on. It
 * matters only on multi-homed nodes, for links that have neither the default route nor a return path (--return-path).
 */
function checkReversePathFilter(input: NodeCheckInput): NodeCheckFailure | null {
  const { links, kernel } = input
  const { strictLinks, defaultLink } = kernel

  const ipv4Links = links.filter((link) => supportsArp(link) && !link.isVrfMember && listIpv4Networks(link).length > 0)
  const strict = ipv4Links
    .filter((link) => strictLinks.has(link.name) && link.name !== defaultLink && !hasReturnPath(link, input))
    .map(({ name }) => name)
  if (ipv4Links.length < 2 || defaultLink === null || strict.length === 0) return null

  const message = `The reverse-path filter of ${formatList(strict)} is strict. The filter drops a client's requests if the node's route to that client goes through ${defaultLink}.`
  const settings = strict.map((name) => `net.ipv4.conf.${escapeSysctlName(name)}.rp_filter=2`)
  return { message, fix: `sysctl -w ${settings.join(' ')}` }
}

/**
 * Returns whether the replies from a link's IPv4 pools are routed back out of that link (--return-path). If so, the
 * link's reverse-path filter accepts the requests. Two conditions must hold: at least one pool has its gateway on the
 * link, and every pool inside the link's networks has its gateway on the link.
 */
function hasReturnPath(link: Link, { model, gateways = [] }: NodeCheckInput): boolean {
  const networks = listIpv4Networks(link)
  const isInLinkNetwork = (pool: Pool) => networks.some((network) => doesPoolOverlapNetwork(pool, network))
  const hasGatewayOnLink = (pool: Pool) => {
    const { ipv4 } = pool.gateways
    if (!ipv4) return false
    return gateways.some((gateway) => gateway.address === formatIp(ipv4) && gateway.interface === link.name)
  }

  const pools = model?.pools ?? []
  return pools.some(hasGatewayOnLink) && pools.filter(isInLinkNetwork).every(hasGatewayOnLink)
}

function listIpv4Networks(link: Link): readonly Cidr[] {
  return listAttachedNetworks([link]).filter(({ family }) => family === 'ipv4')
}

/** Escapes an interface name for sysctl(8), where a dot separates components and a slash stands for a literal dot. */
function escapeSysctlName(link: string): string {
  return link.replaceAll('.', '/')
}

/**
 * Checks for an MTU mismatch with speakers on the same link. The node with the larger MTU reports it, because its
 * packets are the ones dropped.
 */
function checkMtu({ links, memberlist }: NodeCheckInput): NodeCheckFailure | null {
  // The speakers publish the MTU of the link that has their memberlist address. An MTU of 0 is unknown.
  const link = links.find(({ addresses }) => addresses.some(({ address }) => address === memberlist?.address))
  if (!memberlist || !link) return null

  const smaller = memberlist.peerSpeakers.filter(
    (speaker) => speaker.mtu > 0 && speaker.mtu < link.mtu && isOnLink(link, speaker.address),
  )
  if (smaller.length === 0) return null

  const mtu = Math.min(...smaller.map((speaker) => speaker.mtu))
  const names = formatList(smaller.map(({ name }) => name))
  const message = `Interface ${link.name} has an MTU of ${link.mtu}, but the MTU is ${mtu} on ${names} in the same network. Larger packets may be dropped.`
  return { message, fix: `ip link set dev ${link.name} mtu ${mtu}` }
}

function isOnLink(link: Link, address: string): boolean {
  const ip = parseIp(address)
  return ip !== undefined && findOnLinkInterface(ip, [link]) !== null
}

/**
 * Reports BGP sessions that conflict with another daemon's. The message has the addresses of the first session only;
 * the `peers` command lists all of them.
 */
function findBgpSessionConflict({ bgpConflicts }: NodeCheckInput): NodeCheckFailure | null {
  const [message] = bgpConflicts.values()
  if (message === undefined) return null

  const names = [...new Set(bgpConflicts.keys().map(getBgpPeerNameOfSession))]
  return { message: `Another BGP daemon conflicts with ${formatNamedList('BGPPeer', names)}. ${message}` }
}

/**
 * Checks for L2Advertisements whose interfaces exist but cannot be used. An interface that is down is reported as
 * `noCarrier` instead.
 */
function checkUnusableInterfaces({ node, model, links, unusable = [] }: NodeCheckInput): NodeCheckFailure | null {
  if (!model || unusable.length === 0) return null

  // An advertisement is blocked for ARP or for NDP if none of its interfaces works for that protocol.
  const blocked: { ad: string; cause: UnusableInterface }[] = []
  for (const pool of model.pools) {
    const ads = model.l2ByPool.get(pool.name)?.filter(({ nodes }) => nodes.has(node)) ?? []
    for (const ad of ads) {
      for (const protocol of listPoolNeighborProtocols(pool)) {
        const problems = filterUnusableInterfaces(unusable, ad, [protocol])
        if (hasUsableInterface(ad.interfaces, links, problems)) continue

        const causes = problems.filter(({ reason }) => reason !== 'down')
        blocked.push(...causes.map((cause) => ({ ad: ad.name, cause })))
      }
    }
  }
  if (blocked.length === 0) return null

  const protocols = formatList([...new Set(blocked.map(({ cause }) => cause.protocol.toUpperCase()))])
  const ads = formatNamedList('L2Advertisement', [...new Set(blocked.map(({ ad }) => ad))])
  const reasons = describeUnusableInterfaces(blocked.map(({ cause }) => cause))
  return { message: `${protocols} requests for ${ads} cannot be answered. The reason is that ${reasons}.` }
}

/** Returns whether one of the named interfaces exists and has none of the problems. */
function hasUsableInterface(
  names: readonly string[],
  links: readonly Link[],
  problems: readonly UnusableInterface[],
): boolean {
  const exists = (name: string) => links.some((link) => link.name === name)
  const hasProblem = (name: string) => problems.some((problem) => problem.name === name)
  return names.some((name) => exists(name) && !hasProblem(name))
}

function describePortConflicts({ portConflicts = [] }: NodeCheckInput): NodeCheckFailure | null {
  return portConflicts.length === 0 ? null : { message: portConflicts.join(' ') }
}

function checkBfdSessionsOpen({ bfdSessions }: NodeCheckInput): NodeCheckFailure | null {
  // A session that is Up has an error only if it could not be reconfigured.
  const failed = bfdSessions?.find(({ state, error }) => error && state !== 'Up')
  if (!failed) return null

  return {
    message: `The speaker cannot start BFD: ${failed.error}. If another program, such as frr-k8s, has the BFD port, BFD starts when that program has stopped.`,
  }
}

/** Checks for L2Advertisements that select this node but list only interfaces that it does not have. */
function checkInterfacesExist({ node, model, links }: NodeCheckInput): NodeCheckFailure | null {
  const localNames = new Set(links.map(({ name }) => name))

  // An advertisement that selects several pools is listed under each of them.
  const ads = new Set([...(model?.l2ByPool.values() ?? [])].flat())
  const unmatched = [...ads].filter(({ nodes, interfaces }) => {
    return nodes.has(node) && interfaces.length > 0 && !interfaces.some((name) => localNames.has(name))
  })
  if (unmatched.length === 0) return null

  const available = links.filter(supportsArp).map(({ name }) => name)
  const names = unmatched.map(({ name }) => name)
  const interfaces = [...new Set(unmatched.flatMap((ad) => ad.interfaces))]

  const subject = `${formatNamedList('L2Advertisement', names)} ${pluralize(names.length, 'is', 'are')}`
  const missing = `${formatNamedList('interface', interfaces)}, which ${pluralize(interfaces.length, 'is', 'are')} missing`
  const message = `${subject} only for ${missing}. Usable interfaces: ${formatList(available) || 'none'}. Correct spec.interfaces, or exclude each affected node with spec.nodeSelectors.`
  return { message }
}

/** Checks for pools none of whose Layer 2 interfaces has a carrier. */
function checkCarrier(input: NodeCheckInput): NodeCheckFailure | null {
  if (input.links.every(({ carrier }) => carrier)) return null

  const poolLinks = (input.model?.pools ?? []).map((pool) => ({ pool, localLinks: listPoolLinks(pool, input) }))
  const disconnected = poolLinks.filter(
    ({ localLinks }) => localLinks.length > 0 && !localLinks.some(({ carrier }) => carrier),
  )
  if (disconnected.length === 0) return null

  const linkNames = new Set(disconnected.flatMap(({ localLinks }) => localLinks.map(({ name }) => name)))
  const names = formatList([...linkNames])
  const pools = disconnected.map(({ pool }) => pool.name)
  const message = `There is no carrier on ${names}, so no traffic for ${formatNamedList('pool', pools)} arrives there. Check the cable, the port of the switch, and the members of a bond or bridge.`
  return { message }
}

/**
 * Checks for Layer 2 pools outside the node's networks. Hosts send ARP requests only for addresses in their own
 * network.
 */
function checkL2PoolsOnLink({ node, model, links, gateways = [] }: NodeCheckInput): NodeCheckFailure | null {
  const networks = listAttachedNetworks(links)
  const l2Pools = (model?.pools ?? []).filter(({ name }) => model?.l2ByPool.get(name)?.some((ad) => ad.nodes.has(node)))

  // If a pool has a gateway on a link of this node, that router sends the ARP/NDP requests for the pool's addresses.
  // The probes of the gateway report a failure, so this check skips the pool.
  const isGatewayOnLink = (ip: Ip) =>
    gateways.some(({ address, state }) => address === formatIp(ip) && state !== 'NotOnLink')
  const isOutside = (pool: Pool) => {
    if (Object.values(pool.gateways).some(isGatewayOnLink)) return false

    const unnumberedLinks = links.filter((link) => isUnnumbered(link, pool))
    if (listPoolLinks(pool, { node, model, links: unnumberedLinks }).length > 0) return false

    return !networks.some((network) => doesPoolOverlapNetwork(pool, network))
  }

  const outside = l2Pools.filter(isOutside)
  if (networks.length === 0 || outside.length === 0) return null

  const available = formatList(networks.map(formatCidr))
  const message = `${formatPoolsAsSubject(outside)} announced on Layer 2, but outside the local networks (${available}). Hosts send ARP/NDP requests only for addresses in their own network. If your router has a route for the addresses on this link, nothing needs to change. Otherwise, use addresses from a local network, or switch to a BGPAdvertisement.`
  return { message, pools: outside.map(({ name }) => name) }
}

/**
 * Reports whether a link has no network of a pool's IP families, so that the node cannot know the subnet of its hosts.
 */
function isUnnumbered(link: Link, { blocks }: Pool): boolean {
  return !listLinkNetworks(link).some(({ family }) => blocks.some(({ range }) => range.family === family))
}

/**
 * Checks for BGP-only pools inside one of the node's networks. Hosts there resolve the addresses by ARP, and no node
 * replies.
 */
function checkBgpPoolsOffLink({ node, model, links }: NodeCheckInput): NodeCheckFailure | null {
  const networks = listAttachedNetworks(links)
  const bgpOnlyPools = (model?.pools ?? []).filter(({ name }) => {
    return model?.bgpByPool.get(name)?.some((ad) => ad.nodes.has(node)) && !model.l2ByPool.has(name)
  })

  const inside = bgpOnlyPools.filter((pool) => networks.some((network) => doesPoolOverlapNetwork(pool, network)))
  const network = networks.find((candidate) => inside.some((pool) => doesPoolOverlapNetwork(pool, candidate)))
  if (!network) return null

  const message = `${formatPoolsAsSubject(inside)} announced by BGP only, but inside the local network ${formatCidr(network)}. Hosts in that network send ARP requests for the addresses and get no reply. Use addresses outside that network, or add an L2Advertisement.`
  return { message, pools: inside.map(({ name }) => name) }
}

/** Returns `Pool a is`, or `Pools a and b are`. */
function formatPoolsAsSubject(pools: readonly Pool[]): string {
  const names = pools.map(({ name }) => name)
  return `${formatNamedList('Pool', names)} ${pluralize(names.length, 'is', 'are')}`
}
