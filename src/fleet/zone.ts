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
  /** SERVFAIL for kept names. Each is written only if the server has no records for its name. */
  placeholders?: readonly RecordSet[]
}>

/** For how long a resolver remembers that a name does not exist, in seconds: so soon a new one is found. */
const ABSENT_TTL_SECONDS = 10

/** RFC 1035, section 2.3.4, without the dot at the end. */
const MAX_NAME_LENGTH = 253

type ZoneInput = Readonly<{
  /** The hostnames of this zone, without a dot at the end, with their records. No records: no address is known. */
  names: ReadonlyMap<string, readonly RecordSet[]>
  /** Those of `names` that get SERVFAIL, so that resolvers ask another server. */
  failing?: ReadonlySet<string>
  /** No other cluster can have hostnames that are not among `names`. Otherwise unknown names get SERVFAIL. */
  isComplete: boolean
}>

/** Returns what the server should have in a zone. */
export function contentOf(zone: string, setup: DnsSetup, input: ZoneInput): ZoneContent {
  const [names, failing] = [new Map(input.names), new Set(input.failing)]
  if (!input.isComplete && !names.has(`*.${zone}`)) {
    names.set(`*.${zone}`, [])
    failing.add(`*.${zone}`)
  }
  const sets = [...nameServerSets(zone, setup)]
  const origins = expandWildcards(zone, names)
  for (const server of setup.nameServers) origins.delete(hostOf(server, zone))
  // A resolver with QNAME minimisation (RFC 9156) asks for the parents of a name first, and may give up at a SERVFAIL.
  let parents: ReadonlySet<string> | undefined
  const isParentOfAnswer = (name: string) => {
    parents ??= new Set([...names.keys()].flatMap((one) => (failing.has(one) ? [] : listAncestors(one, zone))))
    return parents.has(name)
  }
  const [kept, placeholders] = [new Set<string>(), new Array<RecordSet>()]
  for (const [name, origin] of origins) {
    const records = names.get(origin) ?? []
    if (failing.has(origin) && !isParentOfAnswer(name)) sets.push(buildServfailSet(name))
    else if (records.length > 0) sets.push(...(name === origin ? records : renameSets(records, name)))
    else if (!failing.has(origin)) {
      kept.add(`${name}.`)
      if (name !== zone && !isParentOfAnswer(name)) placeholders.push(buildServfailSet(name))
    }
  }
  // A GlobalService may have the name of the zone itself, with programs beside that of the name servers.
  return { sets: [...Map.groupBy(sets, keyOf).values()].flatMap(united), kept, placeholders }
}

/** Returns the ancestors of a name up to and including its zone, the closest first. */
export function listAncestors(name: string, zone: string): readonly string[] {
  const ancestors: string[] = []
  for (let at = name; at.length > zone.length; ancestors.push(at)) at = at.slice(at.indexOf('.') + 1)
  return ancestors
}

/**
 * Maps each owner name that the zone needs to the hostname whose records it gets. A DNS wildcard only answers below the closest
 * name that exists (RFC 4592, section 3.3.1), so adding `a.b.zone` would end the answers of `*.zone` for `b.zone`, `c.b.zone` and
 * `c.a.b.zone`. The wildcard is therefore repeated at each of these levels, and adding a hostname never takes an answer away.
 */
function expandWildcards(zone: string, names: ReadonlyMap<string, unknown>): Map<string, string> {
  const origins = new Map(names.keys().map((name) => [name, name]))
  if (!names.keys().some((name) => name.startsWith('*.'))) return origins
  for (const hostname of names.keys()) {
    let wildcard: string | undefined
    for (const name of [hostname, ...listAncestors(hostname, zone)].toReversed()) {
      if (name.startsWith('*.')) break
      if (wildcard && !names.has(name)) origins.set(name, wildcard)
      const below = `*.${name}`
      if (names.has(below)) wildcard = below
      else if (wildcard && below.length <= MAX_NAME_LENGTH) origins.set(below, wildcard)
    }
  }
  return origins
}

function renameSets(sets: readonly RecordSet[], name: string): readonly RecordSet[] {
  return sets.map((set) => ({ ...set, name: `${name}.` }))
}

/** An error, after which resolvers ask another name server. PowerDNS logs its text. */
const DOUBT = `"error('not known here, or a cluster cannot be read that may serve this name')"`

function buildServfailSet(name: string): RecordSet {
  const contents = RECORD_TYPES.map(([, type]) => `${type} ${DOUBT}`)
  return { name: `${name}.`, type: 'LUA', ttlSeconds: ABSENT_TTL_SECONDS, contents }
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
    ...findMissingPlaceholders(found, wanted),
  ]
}

/** What a server that had `found` has after these changes. */
export function changed(found: readonly RecordSet[], wanted: ZoneContent): readonly RecordSet[] {
  const staying = othersIn(found, wanted).filter((set) => isKept(set, wanted))
  return [...wanted.sets, ...staying, ...findMissingPlaceholders(found, wanted)]
}

function findMissingPlaceholders(
  found: readonly RecordSet[],
  { placeholders = [] }: ZoneContent,
): readonly RecordSet[] {
  if (placeholders.length === 0) return []
  const present = new Set(found.map(({ name }) => name))
  return placeholders.filter(({ name }) => !present.has(name))
}

function othersIn(found: readonly RecordSet[], { sets }: ZoneContent): readonly RecordSet[] {
  const wanted = new Set(sets.map(keyOf))
  return found.filter((set) => !wanted.has(keyOf(set)))
}

function isKept({ name, type, contents }: RecordSet, { kept, placeholders }: ZoneContent): boolean {
  if (!kept.has(name)) return type === 'SOA'
  // An earlier SERVFAIL must go when the name becomes the parent of another one.
  const isServfail = contents.every((content) => content.endsWith(DOUBT))
  return !isServfail || (placeholders ?? []).some((one) => one.name === name)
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
