// SPDX-License-Identifier: Apache-2.0
/** What a DNS server answers for a zone: who answers for it, and the addresses of the clusters that serve. */
import { formatIp, type Ip } from '../lib/ip.ts'
import { type DnsSetup, hostOf, NAME_SERVER_TTL_SECONDS, RECORD_TYPES } from './name-servers.ts'
import type { Target } from './targets.ts'

/** All records of one name and type, as the API of PowerDNS has them. */
export type RecordSet = Readonly<{
  /** With a dot at the end. */
  name: string
  /** `LUA` is a program of PowerDNS, which answers as A or AAAA. */
  type: string
  ttlSeconds: number
  /** None: there is no such set. */
  contents: readonly string[]
}>

/** What a GlobalService asks of its names. */
export type NamedTargets = Readonly<{ ttlSeconds: number; targets: readonly Target[] }>

export type ZoneContent = Readonly<{
  sets: readonly RecordSet[]
  /** Names whose targets are not known, with a dot at the end: what the server has for them stays. */
  kept: ReadonlySet<string>
}>

/** For how long a resolver remembers that a name does not exist, in seconds: so soon a new one is found. */
const ABSENT_TTL_SECONDS = 10

/**
 * `names` are those of this zone, without a dot at the end, with their records. `isComplete`: no other cluster can have names
 * that are not among them.
 */
export function contentOf(
  zone: string,
  setup: DnsSetup,
  { names, isComplete }: Readonly<{ names: ReadonlyMap<string, readonly RecordSet[]>; isComplete: boolean }>,
): ZoneContent {
  const unknown = [...names].flatMap(([name, records]) => (records.length === 0 ? `${name}.` : []))
  // A GlobalService may have the name of the zone itself, with programs beside that of the name servers.
  const doubts = isComplete ? [] : doubtSets(zone, [...names.keys()])
  const sets = Map.groupBy([...nameServerSets(zone, setup), ...[...names.values()].flat(), ...doubts], keyOf)
  return { sets: [...sets.values()].flatMap(united), kept: new Set(unknown) }
}

/** An error, after which resolvers ask another name server. PowerDNS logs its text. */
const DOUBT = `"error('not known here, and a cluster cannot be read that may have this name')"`

/**
 * The server never denies a name that it may not know. A wildcard only answers below the closest name that exists (RFC 4592,
 * section 3.3.1), so each name has one, and all that are between them.
 */
function doubtSets(zone: string, names: readonly string[]): readonly RecordSet[] {
  const [taken, parents] = [new Set(names), new Set([zone])]
  for (const name of names) {
    for (let at = name.replace('*.', ''); at.length > zone.length; at = at.slice(at.indexOf('.') + 1)) parents.add(at)
  }
  const free = [...parents].filter((parent) => !taken.has(`*.${parent}`))
  const contents = RECORD_TYPES.map(([, type]) => `${type} ${DOUBT}`)
  return free.map((parent) => ({ name: `*.${parent}.`, type: 'LUA', ttlSeconds: ABSENT_TTL_SECONDS, contents }))
}

function united([first, ...others]: readonly RecordSet[]): readonly RecordSet[] {
  if (!first) return []
  const ttlSeconds = Math.min(first.ttlSeconds, ...others.map((set) => set.ttlSeconds))
  return [{ ...first, ttlSeconds, contents: [first, ...others].flatMap(({ contents }) => contents) }]
}

/** The first record of a new zone. The server counts its serial number. */
export function startOf(zone: string, { nameServers: [first] }: DnsSetup): RecordSet {
  const host = first ? hostOf(first, zone) : zone
  const times = ['3600', '600', '604800', String(ABSENT_TTL_SECONDS)]
  const content = [`${host}.`, `hostmaster.${zone}.`, '0', ...times].join(' ')
  return { name: `${zone}.`, type: 'SOA', ttlSeconds: NAME_SERVER_TTL_SECONDS, contents: [content] }
}

/**
 * The list of name servers is long, and whoever forges the sender of a question by UDP must not send it to somebody else. PowerDNS
 * has no setting for that. But it tells resolvers to ask by TCP if an answer is longer than 512 bytes, as these names are.
 */
const ONLY_BY_TCP = `;local x=(('x'):rep(60)..'.'):rep(4) if not tcp then return {x..'1.',x..'2.',x..'3.'} end return `

function nameServerSets(zone: string, { nameServers }: DnsSetup): readonly RecordSet[] {
  const ttlSeconds = NAME_SERVER_TTL_SECONDS
  const hosts = Map.groupBy(nameServers, (server) => `${hostOf(server, zone)}.`)
  const glue = [...hosts].flatMap(([name, servers]) =>
    RECORD_TYPES.map(([family, type]) => {
      const ips = servers.flatMap((server) => server.ips.filter((ip) => ip.family === family))
      return { name, type, ttlSeconds, contents: ips.map(formatIp) }
    }),
  )
  // A text in a record has 255 characters at most, so the program is in parts.
  const program = [`${ONLY_BY_TCP}{`, ...[...hosts.keys()].map((name) => `'${name}',`), '}']
  const servers = { name: `${zone}.`, type: 'LUA', ttlSeconds, contents: [`NS "${program.join('" "')}"`] }
  return [servers, ...glue.filter(({ contents }) => contents.length > 0)]
}

/**
 * The records of a name. One address is in each answer: resolvers shuffle the addresses of an answer, and would give every
 * cluster the same share. There are no records if no address is known.
 */
export function recordsOf(hostname: string, { ttlSeconds, targets }: NamedTargets): readonly RecordSet[] {
  const name = `${hostname}.`
  const limited = strictPrograms(targets)
  if (limited) return [{ name, type: 'LUA', ttlSeconds, contents: limited }]
  const choices = RECORD_TYPES.map(([family, type]) => ({ type, weighted: [...weightsOf(family, targets)] }))
  const plain = choices.flatMap(({ type, weighted: [first, ...others] }) =>
    first && others.length === 0 ? { name, type, ttlSeconds, contents: [first[0]] } : [],
  )
  const programs = choices.flatMap(({ type, weighted }) => {
    const pairs = weighted.map(([address, weight]) => `{${weight},'${address}'}`)
    // In parts, as above: PowerDNS would split it anywhere, and put a space there.
    return pairs.length > 1 ? `${type} "pickwrandom({${pairs.join('," "')}})"` : []
  })
  return programs.length === 0 ? plain : [...plain, { name, type: 'LUA', ttlSeconds, contents: programs }]
}

/** Like DOUBT, for a strict GlobalService. */
const NOBODY = `error('no cluster is known to hold the Leases of this name')`

/** Null: the answer needs no time limit, because it names another cluster, or because the GlobalService is not strict. */
function strictPrograms(targets: readonly Target[]): readonly string[] | null {
  const serving = targets.find(({ isServing }) => isServing)
  if (!serving) return targets.length === 0 ? null : RECORD_TYPES.map(([, type]) => `${type} "${NOBODY}"`)
  if (serving.untilSeconds === undefined) return null
  return RECORD_TYPES.flatMap(([family, type]) => {
    const ip = serving.ips.find((one) => one.family === family)
    return ip ? `${type} ";if os.time()<${serving.untilSeconds} then return '${formatIp(ip)}' end ${NOBODY}"` : []
  })
}

/** By address. Clusters that share an address are one choice. */
function weightsOf(family: Ip['family'], targets: readonly Target[]): ReadonlyMap<string, number> {
  const weights = new Map<string, number>()
  for (const { ips, weight, isServing } of targets) {
    const ip = isServing ? ips.find((one) => one.family === family) : undefined
    if (ip) weights.set(formatIp(ip), (weights.get(formatIp(ip)) ?? 0) + weight)
  }
  return weights
}

/** The sets that have to be written, so that a server which has `found` has `wanted`. One without contents is removed. */
export function changesOf(found: readonly RecordSet[], wanted: ZoneContent): readonly RecordSet[] {
  const before = new Map(found.map((set) => [keyOf(set), set]))
  const gone = othersIn(found, wanted).filter((set) => !isKept(set, wanted))
  return [
    ...gone.map((set) => ({ ...set, contents: [] })),
    ...wanted.sets.filter((set) => !isAlike(before.get(keyOf(set)), set)),
  ]
}

/** What a server that had `found` has after these changes. */
export function changed(found: readonly RecordSet[], wanted: ZoneContent): readonly RecordSet[] {
  return [...wanted.sets, ...othersIn(found, wanted).filter((set) => isKept(set, wanted))]
}

function othersIn(found: readonly RecordSet[], { sets }: ZoneContent): readonly RecordSet[] {
  const wanted = new Set(sets.map(keyOf))
  return found.filter((set) => !wanted.has(keyOf(set)))
}

function isKept({ name, type }: RecordSet, { kept }: ZoneContent): boolean {
  return type === 'SOA' || kept.has(name)
}

function isAlike(old: RecordSet | undefined, set: RecordSet): boolean {
  if (old === set) return true
  return old?.ttlSeconds === set.ttlSeconds && sorted(old.contents) === sorted(set.contents)
}

function keyOf({ name, type }: RecordSet): string {
  return `${name} ${type}`
}

function sorted(contents: readonly string[]): string {
  return contents.toSorted().join('\n')
}
