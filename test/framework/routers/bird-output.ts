// SPDX-License-Identifier: Apache-2.0
/** Parses the birdc output and BIRD log lines that the tests need. */
import { NO_SESSION, type ReceivedRoute, type RouterAddressFamily, type RouterSessionState } from './router.ts'

type Attributes = ReadonlyMap<string, string>

/** Matches a route line. The prefix is omitted if it equals that of the previous route. */
const ROUTE = /^(\S*)\s+\w+ \[(\w+) [^\]]*\](.*)$/

/** Parses the output of `show route all`. `peers` maps protocol names to neighbor addresses. */
export function parseBirdRoutes(text: string, peers: ReadonlyMap<string, string>): ReceivedRoute[] {
  const routes: ReceivedRoute[] = []
  let prefix = ''
  for (const block of splitRouteBlocks(text)) {
    const [, linePrefix = '', protocol = '', flags = ''] = ROUTE.exec(block[0] ?? '') ?? []
    if (linePrefix !== '') prefix = linePrefix

    const attributes = new Map(block.flatMap(parseAttribute))
    const peer = peers.get(protocol)
    if (peer === undefined) continue

    const stale = /\(\d+s\b/.test(flags)
    routes.push(buildRoute({ prefix, peer, stale }, attributes))
  }
  return routes
}

/** Splits the output into blocks, each with a route line and its attribute lines. */
function splitRouteBlocks(text: string): string[][] {
  const found: string[][] = []
  for (const line of text.split('\n')) {
    if (ROUTE.test(line)) found.push([line])
    else if (line.startsWith('\t')) found.at(-1)?.push(line)
  }
  return found
}

/** Returns the attribute by its name in BIRD 2, which prints `BGP.as_path` where BIRD 3 prints `bgp_path`. */
function parseAttribute(line: string): [string, string][] {
  const [, name, value = ''] = /^\t(?:BGP\.|bgp_)(\w+): ?(.*)$/.exec(line) ?? []
  if (name === undefined) return []

  return [[name === 'path' ? 'as_path' : name, value.trim()]]
}

function buildRoute(head: Pick<ReceivedRoute, 'prefix' | 'peer' | 'stale'>, attributes: Attributes): ReceivedRoute {
  const getNumber = (name: string): number | null => (attributes.has(name) ? Number(attributes.get(name)) : null)
  const getTokens = (name: string): string[] => (attributes.get(name) ?? '').split(' ').filter((token) => token !== '')
  return {
    ...head,
    nextHops: getTokens('next_hop'),
    asPath: getTokens('as_path').map(Number),
    origin: (attributes.get('origin') ?? '').toLowerCase(),
    med: getNumber('med'),
    localPref: getNumber('local_pref'),
    communities: parseCommunities(attributes.get('community')),
    largeCommunities: parseCommunities(attributes.get('large_community')),
  }
}

/** Converts `(1, 2, 3) (4, 5, 6)` to `1:2:3` and `4:5:6`. */
function parseCommunities(text = ''): string[] {
  return Array.from(text.matchAll(/\(([^)]*)\)/g), ([, community = '']) => formatCommunity(community))
}

function formatCommunity(commaSeparated: string): string {
  const fields = commaSeparated.split(',').map((field) => field.trim())
  return fields.join(':')
}

/** Returns how often a BIRD protocol's session was established, and what the protocol has logged since it last was. */
export function parseBirdLog(
  log: string,
  protocol: string,
): Readonly<{ establishedCount: number; lines: readonly string[] }> {
  const mark = ` ${protocol}: `
  const all = log.split('\n').flatMap((line) => {
    const at = line.indexOf(mark)
    return at < 0 ? [] : [line.slice(at + mark.length)]
  })

  const lines = all.slice(all.lastIndexOf(UP) + 1)
  return { establishedCount: all.filter((line) => line === UP).length, lines }
}

const UP = 'BGP session established'

/**
 * Parses the output of `show protocols all NAME`. End-of-RIB and the session count come from `logged`, because only the
 * log has them.
 */
export function parseBirdSession(
  text: string,
  logged: Readonly<{ establishedCount: number; endOfRib: readonly RouterAddressFamily[] }>,
): RouterSessionState {
  const [, state] = /^ {2}BGP state: +(.*)$/m.exec(text) ?? []
  if (state === undefined) return NO_SESSION

  const isUp = state === 'Established'
  const imports = [...text.matchAll(/Import (?:updates|withdraws): +(\d+)/g)].map(([, received]) => Number(received))
  const updates = imports.reduce((sum, count) => sum + count, 0)
  const upSince = isUp ? `session ${logged.establishedCount}` : ''
  return { isUp, state, upSince, endOfRib: isUp ? logged.endOfRib : [], updates }
}
