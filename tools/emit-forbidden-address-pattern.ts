// SPDX-License-Identifier: Apache-2.0
/**
 * Compiles the forbidden networks into one regular expression for the chart's admission policy (guard.yaml). The policy
 * must work on Kubernetes 1.30, whose CEL does not yet allow the `ip` and `cidr` functions in new policies.
 */
import { FORBIDDEN_NETWORKS } from '../src/fleet/forbidden-networks.ts'
import { type Cidr, parseCidr } from '../src/net/prefix.ts'

/**
 * Patterns for non-canonical notation: upper case, zones, leading zeros and dotted decimal in IPv6. The controller
 * never writes these (RFC 5952).
 */
const NON_CANONICAL_PATTERNS = ['[^0-9a-f.:]', '(^|[.:])0[0-9a-f]', ':.*[.]']

const NOTATIONS = {
  ipv4: { width: 32, groupBits: 8, radix: 10, separator: '[.]' },
  ipv6: { width: 128, groupBits: 16, radix: 16, separator: ':' },
} as const

/**
 * Returns a regular expression, valid in RE2 and JavaScript, that matches every notation of every forbidden IP address.
 */
export function emitForbiddenAddressPattern(): string {
  const networks = Object.keys(FORBIDDEN_NETWORKS).map((text) => {
    const cidr = parseCidr(text)
    if (!cidr) throw new Error(`${text} in src/fleet/forbidden-networks.ts is not a CIDR; correct it`)
    return matchNetwork(cidr)
  })
  return [...NON_CANONICAL_PATTERNS, `^(${networks.join('|')})`].join('|')
}

function matchNetwork({ family, first, prefixBits }: Cidr): string {
  const { width, groupBits, radix, separator } = NOTATIONS[family]
  let pattern = ''
  for (let endBit: number = groupBits; endBit - groupBits < prefixBits; endBit += groupBits) {
    const lowest = Number(BigInt.asUintN(groupBits, first >> BigInt(width - endBit)))
    const count = 2 ** Math.max(endBit - prefixBits, 0)
    const texts = Array.from({ length: count }, (_, index) => (lowest + index).toString(radix))
    // In IPv6, `::` may stand for a group that is zero.
    const group = matchAny(family === 'ipv6' && lowest === 0 ? ['', ...texts] : texts)
    pattern += group + (endBit === width ? '$' : separator)
  }
  // One `::` may also stand for several groups.
  return pattern.replaceAll(/(?:0\?:){2,}/g, '(0?:)+')
}

/**
 * Returns a pattern that matches exactly the given strings. First characters with the same suffixes share a character
 * class.
 */
function matchAny(texts: readonly string[]): string {
  const byFirst = Map.groupBy(
    texts.filter((text) => text !== ''),
    (text) => text.charAt(0),
  )
  const byRest = Map.groupBy(byFirst, ([, group]) => matchAny(group.map((text) => text.slice(1))))
  const branches = [...byRest].map(([rest, groups]) => {
    const characters = groups.map(([character]) => character).join('')
    return (characters.length > 1 ? `[${characters}]` : characters) + rest
  })
  if (branches.length === 0) return ''
  const isOptional = texts.includes('')
  const needsGroup = branches.length > 1 || (isOptional && !byRest.has(''))
  return (needsGroup ? `(${branches.join('|')})` : branches.join('')) + (isOptional ? '?' : '')
}
