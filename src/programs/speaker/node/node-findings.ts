// SPDX-License-Identifier: Apache-2.0
/** What is wrong with a node: the things that only its speaker can see. */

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

/** Another speaker of the ring. */
export type Companion = Readonly<{
  name: string
  address: string
  /** Size of the largest packet on its link, in bytes; 0: unknown. */
  mtu: number
  /** Whether packets of the watch arrive; null: none are expected. */
  isWatched: boolean | null
  /** It answers by TCP and not by UDP. */
  isDeafToUdp: boolean
}>

/** What a speaker knows about its node, as input for everything that can be wrong with it. */
export type NodeScene = Readonly<{
  node: string
  /** Null while there is no configuration. */
  model: Model | null
  /** The links that Layer 2 may use. */
  links: readonly Link[]
  /** The interfaces that advertisements ask of this node, and on which it cannot answer; absent: none. */
  unusable?: readonly UnusableInterface[]
  /** Null: there is no ring. */
  ring: Readonly<{
    /** Our own address there. */
    address: string
    port: number
    watchPort: number
    companions: readonly Companion[]
    /** Addresses where a speaker should be, and none of the ring is. */
    unreached: readonly string[]
    /** Whether messages arrive meanwhile that the key does not open. */
    hearsOtherKey?: boolean
  }> | null
  kernel: KernelReadings
  /** By the name of a session: the message about another daemon's session between the same addresses. */
  bgpConflicts: ReadonlyMap<string, string>
  /** Why the speaker cannot check for such sessions; null if it can. */
  bgpConflictCheckFailure: string | null
  /** One message for each port of the speaker that another program uses. */
  portConflicts?: readonly string[]
}>

/** What the kernel tells about this network namespace. */
export type KernelReadings = Readonly<{
  /** Names of the links with a strict reverse-path filter. */
  strictLinks: ReadonlySet<string>
  /** The link of the default route; null if there is none. */
  defaultLink: string | null
}>

/** `fix`: the command to run on the node; absent if the message says what to do. */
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

/** Returns all that is wrong, one finding of each code. */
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

/** Matters only with several networks, and on the links by which most clients are not reached. */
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

/** In names of sysctl(8), a dot separates parts, and a slash stands for a dot. */
function sysctlName(link: string): string {
  return link.replaceAll('.', '/')
}

/** The node with the larger packets reports it: they are lost on the way to the others. */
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

/** The message has the addresses of the first session; `peers` lists all of them. */
function findBgpSessionConflict({ bgpConflicts }: NodeScene): NodeFlaw | null {
  const [message] = bgpConflicts.values()
  const names = [...new Set(bgpConflicts.keys().map(bgpPeerOf))]
  return message === undefined ? null : { message: `BGPPeer ${list(names)}: ${message}` }
}

/** Finds advertisements whose interfaces exist, but cannot be used. An interface that is down is left to `noCarrier`. */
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

/** The interfaces by which clients would reach a pool, if none of them has a carrier. */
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

/** Hosts ask by ARP only for addresses of their own network. */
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

/** Hosts of that network ask by ARP, and nobody answers. */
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
