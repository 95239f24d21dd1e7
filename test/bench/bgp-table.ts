// SPDX-License-Identifier: Apache-2.0
/**
 * Generates one routing table, with many prefixes and few attribute sets, in the input format of each sender of the BGP
 * benchmarks.
 */
import type { BgpRoute } from '../../src/bgp/route.ts'

export const PREFIX_COUNT = 100_000
const ATTRIBUTE_SET_COUNT = 10
const COMMUNITY_AS = 65_000
/** Offset of the second community from the first. Every attribute set has two communities and one large community. */
const SECOND_COMMUNITY_OFFSET = 100
const REPEATED_TAIL_ENTRIES = 4096

type TableEntry = Readonly<{ address: number; set: number }>

/**
 * Returns consecutive host routes in 10.0.0.0/8. Adjacent routes have different attributes, as those of Services may.
 */
function buildTableEntries(count: number): TableEntry[] {
  return Array.from({ length: count }, (_, index) => ({
    address: 0x0a00_0000 + index,
    set: index % ATTRIBUTE_SET_COUNT,
  }))
}

/** Returns the first `count` routes of the table as input for the RIB. */
export function buildTableRoutes(count: number): BgpRoute[] {
  const paths = Array.from({ length: ATTRIBUTE_SET_COUNT }, (_, set) => ({
    localPref: null,
    communities: [toCommunity(set), toCommunity(SECOND_COMMUNITY_OFFSET + set)],
    largeCommunities: [`${COMMUNITY_AS}:${set}:1`],
    med: null,
    prepend: [],
  }))
  return buildTableEntries(count).map(({ address, set }) => {
    const [path] = paths.slice(set)
    if (!path) throw new RangeError(`there is no set ${set}`)
    return { prefix: { family: 'ipv4', first: BigInt(address), prefixBits: 32 }, ...path }
  })
}

/** Returns the table as BIRD configuration, with one static protocol per attribute set. */
export function formatBirdStaticRoutes(): string {
  const lines = Array.from({ length: ATTRIBUTE_SET_COUNT }, (): string[] => [])
  for (const { address, set } of buildTableEntries(PREFIX_COUNT))
    lines[set]?.push(`route ${formatIpv4(address)}/32 blackhole;`)
  return lines
    .map((routeLines, set) => {
      const values = [set, SECOND_COMMUNITY_OFFSET + set].map(
        (value) => `bgp_community.add((${COMMUNITY_AS},${value}));`,
      )
      const large = `bgp_large_community.add((${COMMUNITY_AS},${set},1));`
      const filter = `import filter { ${values.join(' ')} ${large} accept; };`
      return `protocol static s${set} {\nipv4 { ${filter} };\n${routeLines.join('\n')}\n}`
    })
    .join('\n')
}

/**
 * Returns the table as an MRT dump (RFC 6396 §4.3) for `gobgp mrt inject`. That command loses some of the last entries,
 * so they are repeated.
 */
export function encodeMrtDump(): Buffer {
  // Collector ID, empty view name, and one peer: type (IPv4, 4-octet AS), BGP ID, address and AS.
  const peer = Buffer.from('0a000001 0000 0001 02 0a000001 0a000001 0000fde8'.replaceAll(' ', ''), 'hex')
  const attributes = Array.from({ length: ATTRIBUTE_SET_COUNT }, (_, set) => encodeAttributes(set))
  const entries = buildTableEntries(PREFIX_COUNT).map(({ address, set }, index) => {
    const path = attributes[set] ?? Buffer.alloc(0)
    const entry = Buffer.alloc(4 + 1 + 4 + 2 + 2 + 4 + 2)
    let end = entry.writeUInt32BE(index)
    end = entry.writeUInt8(32, end)
    end = entry.writeUInt32BE(address, end)
    end = entry.writeUInt16BE(1, end) // Entry count.
    end = entry.writeUInt16BE(0, end) // Peer index.
    end = entry.writeUInt32BE(0, end) // Originated time.
    entry.writeUInt16BE(path.length, end)
    return encodeMrtRecord(MRT.ribIpv4Unicast, Buffer.concat([entry, path]))
  })
  return Buffer.concat([
    encodeMrtRecord(MRT.peerIndexTable, peer),
    ...entries,
    ...entries.slice(-REPEATED_TAIL_ENTRIES),
  ])
}

const MRT = { tableDumpV2: 13, peerIndexTable: 1, ribIpv4Unicast: 2 } as const

function encodeMrtRecord(subtype: number, body: Buffer): Buffer {
  const header = Buffer.alloc(12)
  header.writeUInt16BE(MRT.tableDumpV2, 4)
  header.writeUInt16BE(subtype, 6)
  header.writeUInt32BE(body.length, 8)
  return Buffer.concat([header, body])
}

/** Encodes ORIGIN IGP, an empty AS_PATH, NEXT_HOP and the communities (RFC 4271 §4.3, RFC 1997, RFC 8092). */
function encodeAttributes(set: number): Buffer {
  const standard = Buffer.alloc(8)
  standard.writeUInt32BE(toCommunity(set))
  standard.writeUInt32BE(toCommunity(SECOND_COMMUNITY_OFFSET + set), 4)
  const large = Buffer.alloc(12)
  large.writeUInt32BE(COMMUNITY_AS)
  large.writeUInt32BE(set, 4)
  large.writeUInt32BE(1, 8)
  const fixed = Buffer.from('40010100 400200 4003040a420003'.replaceAll(' ', ''), 'hex')
  return Buffer.concat([fixed, Buffer.of(0xc0, 8, standard.length), standard, Buffer.of(0xc0, 32, large.length), large])
}

function toCommunity(value: number): number {
  return COMMUNITY_AS * 65_536 + value
}

function formatIpv4(address: number): string {
  return [24, 16, 8, 0].map((bits) => (address >>> bits) & 255).join('.')
}
