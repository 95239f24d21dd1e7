// SPDX-License-Identifier: Apache-2.0
/** Node checks: detects the network and configuration problems of a node that only its speaker can observe. */

import type { Finding } from '../../../advice/finding.ts'
import { NODE_CODES, type NodeCode } from '../../../advice/node-codes.ts'
import { bgpPeerOf } from '../../../bgp/rib-keys.ts'
import { answersArp } from '../../../l2/scan.ts'
import { formatIp, parseIp } from '../../../lib/ip.ts'
import { type Link, networksOf } from '../../../lib/net.ts'
import { onLink } from '../../../lib/on-link.ts'
import { formatCidr } from '../../../lib/prefix.ts'
import { describeUnusable, type UnusableInterface } from '../../../lib/unusable-interface.ts'
import type { L2Advertisement } from '../../../model/advertisement.ts'
import type { Model } from '../../../model/model.ts'
import { isInNetwork, type Pool } from '../../../model/pool.ts'
import { list } from '../../../model/wording.ts'
import { filterUnusable, listProtocols } from '../../../plan/interfaces.ts'

/** The state of another speaker in the memberlist, as input for the node checks. */
export type Companion = Readonly<{
  name: string
  address: string
  /** MTU of the speaker's link in bytes; 0 if unknown. */
  mtu: number
  /** Whether the BFD mesh session with the speaker is Up; null if no session is expected. */
  isWatched: boolean | null
  /** Whether the speaker responds to memberlist probes over TCP but not over UDP. */
  isDeafToUdp: boolean
}>

/** Input of the node checks: the node's configuration, interfaces, memberlist state and kernel settings. */
export type NodeScene = Readonly<{
  node: string
  /** The loaded configuration; null until there is one. */
  model: Model | null
  /** The links that Layer 2 may use. */
  links: readonly Link[]
  /**
   * The interfaces that L2Advertisements require on this node but on which it cannot answer ARP/NDP. Defaults to none.
   */
  unusable?: readonly UnusableInterface[]
  /** The memberlist state; null if the memberlist is disabled. */
  ring: Readonly<{
    /** The local memberlist bind address. */
    address: string
    port: number
    watchPort: number
    companions: readonly Companion[]
    /** Addresses of expected speakers that are not in the memberlist. */
    unreached: readonly string[]
    /** Whether gossip messages arrive that the local key cannot decrypt. */
    hearsOtherKey?: boolean
  }> | null
  kernel: KernelReadings
  /** Messages about other BGP daemons' sessions between the same addresses, by the name of the conflicting session. */
  bgpConflicts: ReadonlyMap<string, string>
  /** The reason why the speaker cannot check for conflicting BGP sessions; null if it can. */
  bgpConflictCheckFailure: string | null
  /** One message for each of the speaker's ports that another process uses. */
  portConflicts?: readonly string[]
}>

/** The reverse-path filter settings and default route of the speaker's network namespace. */
export type KernelReadings = Readonly<{
  /** Names of the links with a strict reverse-path filter. */
  strictLinks: ReadonlySet<string>
  /** The link of the default route; null if there is none. */
  defaultLink: string | null
}>

/**
 * A failed node check. `fix` is a command to run on the node; it is absent if the message already gives the
 * remediation.
 */
export type NodeFlaw = Readonly<{ message: string; fix?: string }> & Pick<Finding, 'pools' | 'peerNodes' | 'cause'>

const FLAWS: readonly (readonly [NodeCode, (scene: NodeScene) => NodeFlaw | null])[] = [
  ['speakerUnreached', speakerUnreached],
  ['speakerUnwatched', speakerUnwatched],
  ['reversePathFilter', reversePathFilter],
  ['mtuDiffers', mtuDiffers],
  ['bgpSessionConflict', findBgpSessionConflict],
  ['bgpSessionsNotChecked', ({ bgpConflictCheckFailure: message }) => (message === null ? null : { message })],
  ['interfaceMissing', (scene) => checkUnusableInterfaces(scene) ?? interfaceMissing(scene)],
  ['hostPortInUse', describePortConflicts],
  ['noCarrier', noCarrier],
  ['poolOutsideNetworks', poolOutsideNetworks],
  ['poolInsideNetwork', poolInsideNetwork],
]

/** Runs all node checks and returns their findings, at most one per code. */
export function nodeFindings(scene: NodeScene): readonly Finding[] {
  return FLAWS.flatMap(([code, find]) => {
    const flaw = find(scene)
    return flaw ? [{ code, severity: NODE_CODES[code], fix: '', ...flaw }] : []
  })
}

function speakerUnreached({ ring, model }: NodeScene): NodeFlaw | null {
  if (!ring) return null
  const nodes = [...(model?.nodes.values() ?? [])]
  const nodeAt = (text: string) => nodes.find(({ addresses }) => addresses.some((ip) => formatIp(ip) === text))
  const missing = ring.unreached.filter((address) => nodeAt(address)?.isLost !== true)
  const deaf = ring.companions.filter(({ isDeafToUdp }) => isDeafToUdp).map(({ name }) => name)
  if (missing.length > 0) {
    const whose = missing.map((address) => nodeAt(address)?.name ?? address)
    const cure = ring.hearsOtherKey
      ? 'messages arrive from another ring, with another key: restart the speakers that have the former key'
      : `check that a speaker's Pod runs there, then open port ${ring.port} (TCP and UDP) between the nodes`
    return {
      message: `no speaker answers on ${list(whose)}; ${cure}`,
      peerNodes: whose,
      cause: ring.hearsOtherKey ? 'KeyMismatch' : 'NoResponse',
    }
  }
  if (deaf.length === 0) return null
  return {
    message: `the speakers of ${list(deaf)} answer by TCP only; open port ${ring.port}/UDP between the nodes`,
    peerNodes: deaf,
    cause: 'UDPBlocked',
  }
}

function speakerUnwatched({ ring }: NodeScene): NodeFlaw | null {
  const unheard = ring?.companions.filter(({ isWatched }) => isWatched === false) ?? []
  if (!ring || unheard.length === 0) return null
  const names = list(unheard.map(({ name }) => name))
  const message = `no packets of the watch arrive from ${names}, so their death is noticed seconds later; open port ${ring.watchPort}/UDP between the nodes`
  return { message, peerNodes: unheard.map(({ name }) => name) }
}

/**
 * Checks for a strict rp_filter. It matters only on multi-homed nodes, for links other than that of the default route.
 */
function reversePathFilter({ links, kernel: { strictLinks, defaultLink } }: NodeScene): NodeFlaw | null {
  const cards = links.filter((link) => answersArp(link) && networksOf([link]).some(({ family }) => family === 'ipv4'))
  const strict = cards.filter(({ name }) => strictLinks.has(name) && name !== defaultLink).map(({ name }) => name)
  if (cards.length < 2 || defaultLink === null || strict.length === 0) return null
  const message = `the reverse-path filter of ${list(strict)} is strict, and drops requests of clients that are reached by ${defaultLink}`
  return {
    message,
    fix: `sysctl -w ${strict.map((name) => `net.ipv4.conf.${sysctlName(name)}.rp_filter=2`).join(' ')}`,
  }
}

/** Escapes an interface name for sysctl(8), where a dot separates components and a slash stands for a literal dot. */
function sysctlName(link: string): string {
  return link.replaceAll('.', '/')
}

/**
 * Checks for an MTU mismatch with speakers on the same link. The node with the larger MTU reports it, because its
 * packets are the ones dropped.
 */
function mtuDiffers({ links, ring }: NodeScene): NodeFlaw | null {
  const link = links.find(({ addresses }) => addresses.some(({ address }) => address === ring?.address))
  if (!ring || !link) return null
  const smaller = ring.companions.filter((one) => one.mtu > 0 && one.mtu < link.mtu && isOn(link, one.address))
  if (smaller.length === 0) return null
  const mtu = Math.min(...smaller.map((one) => one.mtu))
  const names = list(smaller.map(({ name }) => name))
  const message = `${link.name} sends packets of up to ${link.mtu} bytes, and ${names} in the same network receives ${mtu} at most`
  return { message, fix: `ip link set dev ${link.name} mtu ${mtu}` }
}

function isOn(link: Link, address: string): boolean {
  const ip = parseIp(address)
  return ip !== undefined && onLink(ip, [link]) !== null
}

/**
 * Reports BGP sessions that conflict with another daemon's. The message has the addresses of the first session only;
 * `peers` lists all of them.
 */
function findBgpSessionConflict({ bgpConflicts }: NodeScene): NodeFlaw | null {
  const [message] = bgpConflicts.values()
  const names = [...new Set(bgpConflicts.keys().map(bgpPeerOf))]
  return message === undefined ? null : { message: `BGPPeer ${list(names)}: ${message}` }
}

/**
 * Checks for L2Advertisements whose interfaces exist but cannot be used. An interface that is down is reported as
 * `noCarrier` instead.
 */
function checkUnusableInterfaces({ node, model, links, unusable = [] }: NodeScene): NodeFlaw | null {
  const blocked = (model?.pools ?? []).flatMap((pool) => {
    const ads = model?.l2ByPool.get(pool.name)?.filter(({ nodes }) => nodes.has(node)) ?? []
    return ads.flatMap((ad) =>
      listProtocols(pool).flatMap((protocol) => {
        const found = filterUnusable(unusable, ad, [protocol])
        const isUsable = (name: string) =>
          links.some((link) => link.name === name) && !found.some((one) => one.name === name)
        const causes = ad.interfaces.some(isUsable) ? [] : found.filter(({ reason }) => reason !== 'down')
        return causes.map((cause) => ({ ad: ad.name, cause }))
      }),
    )
  })
  if (blocked.length === 0) return null
  const protocols = list([...new Set(blocked.map(({ cause }) => cause.protocol.toUpperCase()))])
  const ads = list([...new Set(blocked.map(({ ad }) => ad))])
  const reasons = describeUnusable(blocked.map(({ cause }) => cause))
  return { message: `this node cannot answer ${protocols} for L2Advertisement ${ads}: ${reasons}` }
}

function describePortConflicts({ portConflicts = [] }: NodeScene): NodeFlaw | null {
  return portConflicts.length === 0 ? null : { message: portConflicts.join('; ') }
}

function interfaceMissing({ node, model, links }: NodeScene): NodeFlaw | null {
  const local = new Set(links.map(({ name }) => name))
  const ads = new Set([...(model?.l2ByPool.values() ?? [])].flat())
  const idle = [...ads].filter(({ nodes, interfaces }) => {
    return nodes.has(node) && interfaces.length > 0 && !interfaces.some((name) => local.has(name))
  })
  if (idle.length === 0) return null
  const there = links.filter(answersArp).map(({ name }) => name)
  const names = idle.map(({ name }) => name)
  const interfaces = [...new Set(idle.flatMap((ad) => ad.interfaces))]
  const message = `L2Advertisement ${list(names)} is only for interface ${list(interfaces)}, which this node lacks; it has ${list(there) || 'none'}`
  return { message }
}

/** Checks for pools none of whose Layer 2 interfaces has a carrier. */
function noCarrier({ node, model, links }: NodeScene): NodeFlaw | null {
  const ways = (model?.pools ?? []).map((pool) => {
    const ads = model?.l2ByPool.get(pool.name)?.filter((ad) => ad.nodes.has(node)) ?? []
    const isWay = (link: Link, { interfaces }: L2Advertisement) =>
      interfaces.length > 0 ? interfaces.includes(link.name) : networksOf([link]).some((one) => isInNetwork(pool, one))
    return { pool, own: links.filter((link) => ads.some((ad) => isWay(link, ad))) }
  })
  const cut = ways.filter(({ own }) => own.length > 0 && !own.some(({ carrier }) => carrier))
  if (cut.length === 0) return null
  const names = list([...new Set(cut.flatMap(({ own }) => own.map(({ name }) => name)))])
  const pools = namesOf(cut.map(({ pool }) => pool))
  const message = `there is no carrier on ${names}, so clients of pool ${pools} do not reach this node; check the cable, the port of the switch, and the members of a bond or bridge`
  return { message }
}

/**
 * Checks for Layer 2 pools outside the node's networks. Hosts send ARP requests only for addresses in their own
 * network.
 */
function poolOutsideNetworks({ node, model, links }: NodeScene): NodeFlaw | null {
  const networks = networksOf(links)
  const answered = (model?.pools ?? []).filter(({ name }) =>
    model?.l2ByPool.get(name)?.some((ad) => ad.nodes.has(node)),
  )
  const outside = answered.filter((pool) => !networks.some((network) => isInNetwork(pool, network)))
  if (networks.length === 0 || outside.length === 0) return null
  const there = list(networks.map(formatCidr))
  const message = `pool ${namesOf(outside)} is announced on Layer 2, and no network of this node contains it (${there}), so hosts do not ask for its addresses; take some of that network, or announce the pool by BGP`
  return { message, pools: outside.map(({ name }) => name) }
}

/**
 * Checks for BGP-only pools inside one of the node's networks. Hosts there resolve the addresses by ARP, and no node
 * replies.
 */
function poolInsideNetwork({ node, model, links }: NodeScene): NodeFlaw | null {
  const networks = networksOf(links)
  const routed = (model?.pools ?? []).filter(({ name }) => {
    return model?.bgpByPool.get(name)?.some((ad) => ad.nodes.has(node)) && !model.l2ByPool.has(name)
  })
  const inside = routed.filter((pool) => networks.some((network) => isInNetwork(pool, network)))
  const network = networks.find((one) => inside.some((pool) => isInNetwork(pool, one)))
  if (!network) return null
  const message = `pool ${namesOf(inside)} is announced by BGP only and lies in ${formatCidr(network)}, a network of this node, whose hosts ask for it by ARP and get no answer; take addresses outside it, or add an L2Advertisement`
  return { message, pools: inside.map(({ name }) => name) }
}

function namesOf(pools: readonly Pool[]): string {
  return list(pools.map(({ name }) => name))
}
