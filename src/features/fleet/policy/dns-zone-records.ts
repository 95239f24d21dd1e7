// SPDX-License-Identifier: Apache-2.0
/**
 * Builds the PowerDNS record sets of a zone (SOA, NS, glue, and the addresses of the serving clusters) and diffs them
 * against a server's state.
 */
import { formatIp, type Ip } from '../../../net/ip.ts'
import {
  ADDRESS_RECORD_TYPES,
  type FleetDnsConfig,
  formatNameServerHostname,
  NAME_SERVER_TTL_SECONDS,
} from './name-servers.ts'
import type { TrafficTarget } from './traffic-targets.ts'

/** All DNS records of one name and type (an RRset), as the PowerDNS API represents them. */
export type DnsRecordSet = Readonly<{
  /** Fully qualified owner name, with a trailing dot. */
  name: string
  /** Record type. A `LUA` record is a script that PowerDNS runs to produce the answer, such as A or AAAA records. */
  type: string
  ttlSeconds: number
  /** Data of each record. An empty list means that the record set does not exist. */
  contents: readonly string[]
}>

/** The TTL and the target clusters of the DNS records for the hostnames of one GlobalService. */
export type HostnameTargets = Readonly<{ ttlSeconds: number; targets: readonly TrafficTarget[] }>

export type DnsZoneContent = Readonly<{
  sets: readonly DnsRecordSet[]
  /** Fully qualified names whose targets are unknown. The server's existing records for them are preserved. */
  preservedNames: ReadonlySet<string>
  /** SERVFAIL records for preserved names. Each is written only if the server has no records for its name. */
  placeholders?: readonly DnsRecordSet[]
}>

/** TTL for negative caching in seconds, which bounds how long a new hostname takes to become resolvable. */
const NEGATIVE_TTL_SECONDS = 10

/** Maximum length of a DNS name without the trailing dot (RFC 1035 §2.3.4). */
const MAX_NAME_LENGTH = 253

type ZoneInput = Readonly<{
  /** Records of the zone, keyed by hostname without a trailing dot. An empty list means that no address is known. */
  names: ReadonlyMap<string, readonly DnsRecordSet[]>
  /** The hostnames in `names` that get SERVFAIL, so that resolvers try another server. */
  servfailNames?: ReadonlySet<string>
  /** Whether `names` includes all hostnames that any cluster may have. If not, unknown names get SERVFAIL. */
  isComplete: boolean
}>

/**
 * Returns the desired content of a DNS zone: name server records, hostname records with expanded wildcards, and
 * SERVFAIL records.
 */
export function buildZoneContent(zone: string, config: FleetDnsConfig, input: ZoneInput): DnsZoneContent {
  // If some hostnames may be missing, a wildcard answers all unknown names with SERVFAIL instead of NXDOMAIN.
  const names = new Map(input.names)
  const servfailNames = new Set(input.servfailNames)
  if (!input.isComplete && !names.has(`*.${zone}`)) {
    names.set(`*.${zone}`, [])
    servfailNames.add(`*.${zone}`)
  }

  // The source of a name is the hostname whose records it gets: the name itself, or a wildcard that covers it.
  const sets = [...buildNameServerRecords(zone, config)]
  const sourceByName = expandWildcards(zone, names)
  for (const server of config.nameServers) sourceByName.delete(formatNameServerHostname(server, zone))

  // The ancestors of a name that has an answer never get SERVFAIL. A resolver with QNAME minimisation (RFC 9156)
  // queries them first, and might give up. They are computed only when first needed.
  let parents: ReadonlySet<string> | undefined
  const isParentOfAnswer = (name: string) => {
    parents ??= new Set(
      [...names.keys()].flatMap((hostname) => (servfailNames.has(hostname) ? [] : listAncestorDomains(hostname, zone))),
    )
    return parents.has(name)
  }

  const preservedNames = new Set<string>()
  const placeholders: DnsRecordSet[] = []
  for (const [name, source] of sourceByName) {
    const records = names.get(source) ?? []
    const wantsServfail = servfailNames.has(source)
    if (wantsServfail && !isParentOfAnswer(name)) {
      sets.push(buildServfailSet(name))
    } else if (records.length > 0) {
      sets.push(...(name === source ? records : renameSets(records, name)))
    } else if (!wantsServfail) {
      // No address is known. The server keeps the records that it has, and answers with SERVFAIL if it has none.
      preservedNames.add(`${name}.`)
      if (name !== zone && !isParentOfAnswer(name)) placeholders.push(buildServfailSet(name))
    }
  }

  // A GlobalService may use the zone apex, so its LUA records must be merged with the LUA record for the name servers.
  return {
    sets: [...Map.groupBy(sets, formatRecordSetKey).values()].flatMap(mergeRecordSets),
    preservedNames,
    placeholders,
  }
}

/** Returns the ancestor domains of a DNS name up to and including its zone, closest first. */
export function listAncestorDomains(name: string, zone: string): readonly string[] {
  const ancestors: string[] = []
  let domain = name
  while (domain.length > zone.length) {
    domain = domain.slice(domain.indexOf('.') + 1)
    ancestors.push(domain)
  }
  return ancestors
}

/**
 * Maps each owner name that the zone needs to the hostname whose records it gets. A DNS wildcard matches only below the
 * closest existing name (RFC 4592 §3.3.1), so adding `a.b.zone` would stop `*.zone` from matching `b.zone`, `c.b.zone`
 * and `c.a.b.zone`. The wildcard is therefore repeated at each of these levels, so that adding a hostname never removes
 * an answer.
 */
function expandWildcards(zone: string, names: ReadonlyMap<string, unknown>): Map<string, string> {
  const sourceByName = new Map(names.keys().map((name) => [name, name]))
  if (!names.keys().some((name) => name.startsWith('*.'))) return sourceByName

  for (const hostname of names.keys()) {
    // Walk from the zone down to the hostname, such as `zone`, `b.zone`, `a.b.zone`, and remember the last wildcard.
    const path = [hostname, ...listAncestorDomains(hostname, zone)].toReversed()
    let closestWildcard: string | undefined
    for (const name of path) {
      if (name.startsWith('*.')) break
      if (closestWildcard && !names.has(name)) sourceByName.set(name, closestWildcard)

      const childWildcard = `*.${name}`
      if (names.has(childWildcard)) {
        closestWildcard = childWildcard
      } else if (closestWildcard && childWildcard.length <= MAX_NAME_LENGTH) {
        sourceByName.set(childWildcard, closestWildcard)
      }
    }
  }
  return sourceByName
}

function renameSets(sets: readonly DnsRecordSet[], name: string): readonly DnsRecordSet[] {
  return sets.map((set) => ({ ...set, name: `${name}.` }))
}

/**
 * Lua script that makes PowerDNS respond with SERVFAIL, so that resolvers try another name server. PowerDNS logs the
 * error text.
 */
const SERVFAIL_SCRIPT = `"error('not known here, or a cluster cannot be read that may serve this name')"`

function buildServfailSet(name: string): DnsRecordSet {
  const contents = ADDRESS_RECORD_TYPES.map(([, type]) => `${type} ${SERVFAIL_SCRIPT}`)
  return { name: `${name}.`, type: 'LUA', ttlSeconds: NEGATIVE_TTL_SECONDS, contents }
}

function mergeRecordSets([first, ...others]: readonly DnsRecordSet[]): readonly DnsRecordSet[] {
  if (!first) return []
  const ttlSeconds = Math.min(first.ttlSeconds, ...others.map((set) => set.ttlSeconds))
  return [{ ...first, ttlSeconds, contents: [first, ...others].flatMap(({ contents }) => contents) }]
}

/** Returns the SOA record of a new zone. The server increments its serial number. */
export function buildSoaRecord(zone: string, { nameServers: [first] }: FleetDnsConfig): DnsRecordSet {
  const host = first ? formatNameServerHostname(first, zone) : zone
  // Refresh, retry, expire and negative TTL in seconds (RFC 1035 §3.3.13). Only secondaries would use the first three.
  const times = ['3600', '600', '604800', String(NEGATIVE_TTL_SECONDS)]
  const content = [`${host}.`, `hostmaster.${zone}.`, '0', ...times].join(' ')
  return { name: `${zone}.`, type: 'SOA', ttlSeconds: NAME_SERVER_TTL_SECONDS, contents: [content] }
}

/**
 * Lua prefix that forces NS queries to use TCP, because the long NS response could be abused for amplification with a
 * spoofed UDP source. PowerDNS has no setting for this, but it truncates responses over 512 bytes, which these dummy
 * names exceed.
 */
const FORCE_TCP_SCRIPT = `;local x=(('x'):rep(60)..'.'):rep(4) if not tcp then return {x..'1.',x..'2.',x..'3.'} end return `

/**
 * Returns the NS record set of a zone, and the A and AAAA records of its name servers (glue).
 *
 * The NS set is a Lua record, because only a script can force its queries to use TCP. The long NS response could
 * otherwise be abused for amplification over UDP.
 */
function buildNameServerRecords(zone: string, { nameServers }: FleetDnsConfig): readonly DnsRecordSet[] {
  const ttlSeconds = NAME_SERVER_TTL_SECONDS
  const hosts = Map.groupBy(nameServers, (server) => `${formatNameServerHostname(server, zone)}.`)
  const glue = [...hosts].flatMap(([name, servers]) =>
    ADDRESS_RECORD_TYPES.map(([family, type]) => {
      const ips = servers.flatMap((server) => server.ips.filter((ip) => ip.family === family))
      return { name, type, ttlSeconds, contents: ips.map(formatIp) }
    }),
  )

  // The script ends in `return {'ns-a.zone.','ns-b.zone.',}`. A character string in a record is limited to 255
  // characters, so each name is quoted as a string of its own.
  const nameEntries = [...hosts.keys()].map((name) => `'${name}',`)
  const scriptParts = [`${FORCE_TCP_SCRIPT}{`, ...nameEntries, '}']
  const quotedScript = scriptParts.map((part) => `"${part}"`).join(' ')

  const nsRecordSet = { name: `${zone}.`, type: 'LUA', ttlSeconds, contents: [`NS ${quotedScript}`] }
  return [nsRecordSet, ...glue.filter(({ contents }) => contents.length > 0)]
}

/**
 * Returns the DNS records of one hostname, or none if no address is known. Each response contains a single address,
 * picked by weight, because resolvers shuffle multiple addresses and would give every cluster the same share.
 */
export function buildHostnameRecords(
  hostname: string,
  { ttlSeconds, targets }: HostnameTargets,
): readonly DnsRecordSet[] {
  const name = `${hostname}.`
  const choices = ADDRESS_RECORD_TYPES.map(([family, type]) => ({
    type,
    weighted: [...sumWeightsByAddress(family, targets)],
  }))

  // An IP family with a single address gets a plain A or AAAA record.
  const plain = choices.flatMap(({ type, weighted }) => {
    if (weighted.length !== 1) return []
    return { name, type, ttlSeconds, contents: weighted.map(([address]) => address) }
  })

  // An IP family with several addresses gets a Lua record: A "pickwrandom({{3,'192.0.2.1'}," "{1,'192.0.2.2'}})"
  const scripts = choices.flatMap(({ type, weighted }) => {
    if (weighted.length <= 1) return []

    // Each pair begins a new quoted string, because PowerDNS would split a long string anywhere and insert a space.
    const pairs = weighted.map(([address, weight]) => `{${weight},'${address}'}`)
    const pairList = pairs.join('," "')
    return `${type} "pickwrandom({${pairList}})"`
  })

  return scripts.length === 0 ? plain : [...plain, { name, type: 'LUA', ttlSeconds, contents: scripts }]
}

/**
 * Returns the total weight of the serving targets for each address of one IP family. Clusters that share an address
 * form one entry.
 */
function sumWeightsByAddress(family: Ip['family'], targets: readonly TrafficTarget[]): ReadonlyMap<string, number> {
  const weights = new Map<string, number>()
  for (const { ips, weight, isServing } of targets) {
    const ip = isServing ? ips.find((candidate) => candidate.family === family) : undefined
    if (!ip) continue
    const address = formatIp(ip)
    weights.set(address, (weights.get(address) ?? 0) + weight)
  }
  return weights
}

/**
 * Returns the record sets to write to bring a DNS zone from `current` to `desired`. A set without contents is a
 * deletion.
 */
export function diffZoneRecords(current: readonly DnsRecordSet[], desired: DnsZoneContent): readonly DnsRecordSet[] {
  const before = new Map(current.map((set) => [formatRecordSetKey(set), set]))
  const obsolete = listUndesiredSets(current, desired).filter((set) => !isPreserved(set, desired))
  return [
    ...obsolete.map((set) => ({ ...set, contents: [] })),
    ...desired.sets.filter((set) => !isSameRecordSet(before.get(formatRecordSetKey(set)), set)),
    ...findMissingPlaceholders(current, desired),
  ]
}

/** Returns the record sets that a DNS zone has after it is updated from `current` to `desired`. */
export function applyZoneContent(current: readonly DnsRecordSet[], desired: DnsZoneContent): readonly DnsRecordSet[] {
  const preserved = listUndesiredSets(current, desired).filter((set) => isPreserved(set, desired))
  return [...desired.sets, ...preserved, ...findMissingPlaceholders(current, desired)]
}

function findMissingPlaceholders(
  current: readonly DnsRecordSet[],
  { placeholders = [] }: DnsZoneContent,
): readonly DnsRecordSet[] {
  if (placeholders.length === 0) return []
  const present = new Set(current.map(({ name }) => name))
  return placeholders.filter(({ name }) => !present.has(name))
}

function listUndesiredSets(current: readonly DnsRecordSet[], { sets }: DnsZoneContent): readonly DnsRecordSet[] {
  const desired = new Set(sets.map(formatRecordSetKey))
  return current.filter((set) => !desired.has(formatRecordSetKey(set)))
}

function isPreserved(
  { name, type, contents }: DnsRecordSet,
  { preservedNames, placeholders }: DnsZoneContent,
): boolean {
  if (!preservedNames.has(name)) return type === 'SOA'
  // An earlier SERVFAIL record must be removed when its name becomes the parent of another name.
  const isServfail = contents.every((content) => content.endsWith(SERVFAIL_SCRIPT))
  return !isServfail || (placeholders ?? []).some((placeholder) => placeholder.name === name)
}

function isSameRecordSet(old: DnsRecordSet | undefined, set: DnsRecordSet): boolean {
  if (old === set) return true
  return old?.ttlSeconds === set.ttlSeconds && joinSorted(old.contents) === joinSorted(set.contents)
}

function formatRecordSetKey({ name, type }: DnsRecordSet): string {
  return `${name} ${type}`
}

function joinSorted(contents: readonly string[]): string {
  return contents.toSorted().join('\n')
}
