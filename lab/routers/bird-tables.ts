// SPDX-License-Identifier: Apache-2.0
/** Parses the birdc output and BIRD log lines that the tests need. */
import { DOWN, type Family, type SeenRoute, type SeenSession } from './router.ts'

type Attributes = ReadonlyMap<string, string>

/** Matches a route line. The prefix is omitted if it equals that of the previous route. */
const ROUTE = /^(\S*)\s+\w+ \[(\w+) [^\]]*\](.*)$/

/** Parses the output of `show route all`. `peers` maps protocol names to neighbor addresses. */
export function birdRoutes(text: string, peers: ReadonlyMap<string, string>): SeenRoute[] {
  const routes: SeenRoute[] = []
  let prefix = ''
  for (const block of blocks(text)) {
    const [, own = '', protocol = '', flags = ''] = ROUTE.exec(block[0] ?? '') ?? []
    if (own !== '') prefix = own
    const attributes = new Map(block.flatMap(attributeOf))
    const peer = peers.get(protocol)
    if (peer !== undefined) routes.push(seenRoute({ prefix, peer, stale: /\(\d+s\b/.test(flags) }, attributes))
  }
  return routes
}

/** Splits the output into blocks, each with a route line and its attribute lines. */
function blocks(text: string): string[][] {
  const found: string[][] = []
  for (const line of text.split('\n')) {
    if (ROUTE.test(line)) found.push([line])
    else if (line.startsWith('\t')) found.at(-1)?.push(line)
  }
  return found
}

function attributeOf(line: string): [string, string][] {
  const [, name, value = ''] = /^\tBGP\.(\w+): ?(.*)$/.exec(line) ?? []
  return name === undefined ? [] : [[name, value.trim()]]
}

function seenRoute(head: Pick<SeenRoute, 'prefix' | 'peer' | 'stale'>, attributes: Attributes): SeenRoute {
  const number = (name: string): number | null => (attributes.has(name) ? Number(attributes.get(name)) : null)
  const words = (name: string): string[] => (attributes.get(name) ?? '').split(' ').filter((word) => word !== '')
  return {
    ...head,
    nextHops: words('next_hop'),
    asPath: words('as_path').map(Number),
    origin: (attributes.get('origin') ?? '').toLowerCase(),
    med: number('med'),
    localPref: number('local_pref'),
    communities: tuples(attributes.get('community')),
    largeCommunities: tuples(attributes.get('large_community')),
  }
}

/** Converts `(1, 2, 3) (4, 5, 6)` to `1:2:3` and `4:5:6`. */
function tuples(text = ''): string[] {
  return [...text.matchAll(/\(([^)]*)\)/g)].map(([, inner = '']) =>
    inner
      .split(',')
      .map((part) => part.trim())
      .join(':'),
  )
}

/** Returns how often a BIRD protocol's session was established, and the messages it has logged since the last time. */
export function birdSaid(log: string, protocol: string): Readonly<{ ups: number; lines: readonly string[] }> {
  const mark = ` ${protocol}: `
  const all = log.split('\n').flatMap((line) => {
    const at = line.indexOf(mark)
    return at < 0 ? [] : [line.slice(at + mark.length)]
  })
  const lines = all.slice(all.lastIndexOf(UP) + 1)
  return { ups: all.filter((line) => line === UP).length, lines }
}

const UP = 'BGP session established'

/**
 * Parses the output of `show protocols all NAME`. End-of-RIB and the session count come from `logged`, because only the
 * log has them.
 */
export function birdSession(text: string, logged: Readonly<{ ups: number; endOfRib: readonly Family[] }>): SeenSession {
  const [, state] = /^ {2}BGP state: +(.*)$/m.exec(text) ?? []
  if (state === undefined) return DOWN
  const isUp = state === 'Established'
  const imports = [...text.matchAll(/Import (?:updates|withdraws): +(\d+)/g)].map(([, received]) => Number(received))
  const updates = imports.reduce((sum, count) => sum + count, 0)
  const upSince = isUp ? `session ${logged.ups}` : ''
  return { isUp, state, upSince, endOfRib: isUp ? logged.endOfRib : [], updates }
}
