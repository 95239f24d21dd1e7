// SPDX-License-Identifier: Apache-2.0
/** Defines the types of command-line flags and their parsers. A flag may fall back to an environment variable. */
import { type Ip, parseIp } from '../../lib/ip.ts'
import { type Cidr, parseCidr } from '../../lib/prefix.ts'
import { parseDuration } from '../../model/duration.ts'

export type Flag<T> = Readonly<{
  /** The description in --help. It starts in lower case and has no final period. */
  help: string
  initial: T
  /** The default value as a user would write it, if that differs from the stored value. */
  shown?: string
  /** The environment variable that is read if the flag is not given. */
  env?: string
  /** The one-letter form of the flag in CLI commands, such as `-o` for `--output`. */
  letter?: string
  /**
   * Parses the flag's text. Returns undefined if it is invalid. `previous` is the value from an earlier occurrence of
   * the same flag.
   */
  parse(text: string, before?: T): T | undefined
  /** A description of what `parse` accepts, used in error messages: `a port from 0 to 65535`. */
  expected: string
  /** Whether the value may be omitted: `--webhook-http2` means `--webhook-http2=true`. */
  isSwitch: boolean
  /** The reason why the flag has no effect. It is logged when the flag is given. */
  idle?: string
}>

type About<T> = Readonly<{ help: string; initial: T; env?: string; letter?: string; idle?: string }>

/** Defines a flag that accepts any string. */
export function text(about: About<string>): Flag<string> {
  return { ...about, parse: (value) => value, expected: 'a text', isSwitch: false }
}

/** Defines a string flag that may be repeated and collects all of its values. */
export function texts(about: Omit<About<readonly string[]>, 'initial'>): Flag<readonly string[]> {
  return { ...text({ ...about, initial: '' }), initial: [], parse: (value, before = []) => [...before, value] }
}

/** Defines a flag that accepts an integer from `min` to `max`, inclusive. */
export function integer(about: About<number> & Readonly<{ least: number; most: number }>): Flag<number> {
  const { least, most, ...rest } = about
  const parse = (value: string) => {
    const number = /^-?\d{1,10}$/.test(value) ? Number(value) : Number.NaN
    return number >= least && number <= most ? number : undefined
  }
  return { ...rest, parse, expected: `a whole number from ${least} to ${most}`, isSwitch: false }
}

/** Maximum failback delay in milliseconds (7 days). A timer cannot wait longer than 24 days. */
const LONGEST_FAILBACK_MS = 7 * 24 * 3_600_000

/**
 * Defines a flag that accepts the same values as a GlobalService's `failback` field. The value is `manual` or a delay
 * in milliseconds, with 0 for `immediate`.
 */
export function failbackTime(about: Readonly<{ help: string }>): Flag<number | 'manual'> {
  const expected = 'immediate, manual, or a duration from 1s to 168h, such as 10m'
  return { ...about, initial: 0, shown: 'immediate', parse: parseFailback, expected, isSwitch: false }
}

function parseFailback(value: string): number | 'manual' | undefined {
  if (value === 'immediate' || value === 'manual') return value === 'manual' ? value : 0
  const ms = parseDuration(value) ?? 0
  return ms >= 1000 && ms <= LONGEST_FAILBACK_MS ? ms : undefined
}

/**
 * Defines a flag that accepts a Go duration (`100ms`) and yields milliseconds. 0 is always accepted and disables the
 * feature. The bounds and the default are duration strings.
 */
export function duration(
  about: Readonly<{ help: string; initial: string; least: string; most: string; env?: string }>,
): Flag<number> {
  const { initial, least, most, ...rest } = about
  const [initialMs = 0, leastMs = 0, mostMs = 0] = [initial, least, most].map(parseDuration)
  const parse = (value: string) => {
    const ms = parseDuration(value)
    return ms === undefined || (ms !== 0 && (ms < leastMs || ms > mostMs)) ? undefined : ms
  }
  const expected = `0 or a duration from ${least} to ${most}, such as ${initial}`
  return { ...rest, initial: initialMs, shown: initial, parse, expected, isSwitch: false }
}

/**
 * Defines a duration flag whose default depends on other settings, so its value is null if it is not given. `example`
 * appears in the error message.
 */
export function optionalDuration(
  about: Readonly<{ help: string; example: string; least: string; most: string }>,
): Flag<number | null> {
  const { example, ...rest } = about
  const { shown: _, ...flag } = duration({ ...rest, initial: example })
  return { ...flag, initial: null }
}

/**
 * Defines a port flag for a listener that cannot be disabled. Its default depends on other settings, so its value is
 * null if it is not given.
 */
export function optionalListeningPort(about: Readonly<{ help: string }>): Flag<number | null> {
  return { ...listeningPort({ ...about, initial: 1 }), initial: null }
}

/** Defines a TCP or UDP port flag (1 to 65535) for a listener that cannot be disabled. */
export function listeningPort(about: About<number>): Flag<number> {
  return integer({ ...about, least: 1, most: 65_535 })
}

/**
 * Defines a TCP or UDP port flag for which 0 disables the listener. Its default depends on other settings, so its value
 * is null if it is not given.
 */
export function optionalPort(about: Readonly<{ help: string; env?: string }>): Flag<number | null> {
  return { ...integer({ ...about, initial: 0, least: 0, most: 65_535 }), initial: null }
}

/**
 * The address and port to listen on. A null `address` means all local addresses, and a null value means not to listen.
 */
export type ListeningPlace = Readonly<{ address: Ip | null; port: number }> | null

/**
 * Defines a flag that accepts a TCP port or `address:port` to listen on. The default is empty, which means not to
 * listen.
 */
export function listeningPlace(about: Readonly<{ help: string; env?: string }>): Flag<ListeningPlace> {
  const expected = 'a port, or an IP address and a port, such as :179, 192.0.2.1:179 or [2001:db8::1]:179'
  return { ...about, initial: null, parse: placeOf, expected, isSwitch: false }
}

/**
 * Parses `port`, `:port`, `ipv4:port` or `[ipv6]:port`. Returns null for an empty string and undefined for invalid
 * input.
 */
export function placeOf(value: string): ListeningPlace | undefined {
  if (value === '') return null
  const [, inner, plain = '', digits = ''] = /^(?:\[([^\]]+)\]:|([^:[\]]*):)?(\d{1,5})$/.exec(value) ?? []
  const number = Number(digits)
  if (number < 1 || number > 65_535) return undefined
  if (inner === undefined && plain === '') return { address: null, port: number }
  const address = parseIp(inner ?? plain)
  const isBracketed = inner !== undefined
  return address && isBracketed === (address.family === 'ipv6') ? { address, port: number } : undefined
}

/** The IP address and TCP port of a remote host; null if none is configured. */
export type RemotePlace = Readonly<{ address: Ip; port: number }> | null

/**
 * Defines a flag that accepts the IP address of a remote host with an optional port, which defaults to `port`. The flag
 * is unset by default.
 */
export function remotePlace(about: Readonly<{ help: string; port: number; env?: string }>): Flag<RemotePlace> {
  const { port: usual, ...rest } = about
  const parse = (value: string): RemotePlace | undefined => {
    const alone = parseIp(value)
    if (alone) return { address: alone, port: usual }
    const place = placeOf(value)
    if (place === null) return null
    return place?.address ? { address: place.address, port: place.port } : undefined
  }
  const expected = 'an IP address, or one with a port, such as 192.0.2.1, 192.0.2.1:179 or [2001:db8::1]:179'
  return { ...rest, initial: null, parse, expected, isSwitch: false }
}

const addressOrNone = (value: string) => (value === '' ? null : parseIp(value))

/** Defines a flag that accepts an IP address. Its value is null if it is empty or not given. */
export function optionalAddress(about: Readonly<{ help: string; env?: string }>): Flag<Ip | null> {
  return {
    ...about,
    initial: null,
    parse: addressOrNone,
    expected: 'an IP address, such as 192.0.2.1',
    isSwitch: false,
  }
}

const TRUE: ReadonlySet<string> = new Set(['1', 't', 'T', 'TRUE', 'true', 'True'])
const FALSE: ReadonlySet<string> = new Set(['0', 'f', 'F', 'FALSE', 'false', 'False'])

/**
 * Parses the boolean spellings of Go's flag package, which existing manifests use. Returns undefined for any other
 * text.
 */
function truth(value: string): boolean | undefined {
  if (TRUE.has(value)) return true
  return FALSE.has(value) ? false : undefined
}

/** Defines a boolean flag. */
export function toggle(about: About<boolean>): Flag<boolean> {
  return { ...about, parse: truth, expected: 'true or false', isSwitch: true }
}

/** Defines a boolean flag whose default depends on other settings, so its value is null if it is not given. */
export function optionalToggle(about: Readonly<{ help: string; env?: string }>): Flag<boolean | null> {
  return { ...about, initial: null, parse: truth, expected: 'true or false', isSwitch: true }
}

/** Defines a flag that accepts one of the strings in `choices`. */
export function choice<T extends string>(about: About<T> & Readonly<{ words: readonly T[] }>): Flag<T> {
  const { words, ...rest } = about
  const parse = (value: string) => words.find((word) => word === value)
  return { ...rest, parse, expected: `one of ${words.join(', ')}`, isSwitch: false }
}

/** Defines a flag that accepts a comma-separated list of strings. Spaces around the items are ignored. */
export function wordList(about: About<readonly string[]>): Flag<readonly string[]> {
  return { ...about, parse: byCommas, expected: 'words separated by commas', isSwitch: false }
}

/** Defines a flag that accepts a comma-separated list of strings. Its value is null if it is not given. */
export function optionalWordList(about: Readonly<{ help: string }>): Flag<readonly string[] | null> {
  return { ...wordList({ ...about, initial: [] }), initial: null, parse: byCommas }
}

/**
 * Defines a flag that accepts comma-separated domain names and normalizes them to lower case without a trailing dot.
 */
export function domainList(about: About<readonly string[]>): Flag<readonly string[]> {
  const expected = 'domains separated by commas, such as lb.example.com'
  return { ...about, parse: domainsIn, expected, isSwitch: false }
}

const DOMAIN = /^(?=.{1,253}$)[a-z\d_][-\w]{0,62}(?:\.[a-z\d_][-\w]{0,62})*$/

function domainsIn(value: string): readonly string[] | undefined {
  const domains = byCommas(value.toLowerCase()).map((word) => word.replace(/\.$/, ''))
  return domains.every((domain) => DOMAIN.test(domain)) ? domains : undefined
}

/** A value with a name, parsed from `NAME=VALUE`. */
type Named<T> = Readonly<{ name: string; value: T }>
export type NamedAddress = Named<Ip>
export type NamedNetwork = Named<Cidr>

/** Defines a flag that accepts comma-separated `NAME=IP` pairs. A name may have several addresses. */
export function namedAddressList(about: About<readonly NamedAddress[]>): Flag<readonly NamedAddress[]> {
  const expected = 'names with their addresses, such as a=192.0.2.53,b=198.51.100.53'
  return { ...about, parse: (value) => namedIn(value, parseIp), expected, isSwitch: false }
}

/** Defines a flag that accepts comma-separated `NAME=CIDR` pairs. A name may have several prefixes. */
export function namedNetworkList(about: About<readonly NamedNetwork[]>): Flag<readonly NamedNetwork[]> {
  const expected = 'names with their networks, such as b=198.51.100.0/24,b=2001:db8::/32'
  return { ...about, parse: (value) => namedIn(value, parseCidr), expected, isSwitch: false }
}

function namedIn<T>(list: string, parse: (value: string) => T | undefined): readonly Named<T>[] | undefined {
  const words = byCommas(list)
  const found = words.flatMap((word) => {
    const [name = '', rest = ''] = word.split('=', 2)
    const value = parse(rest)
    return value && name !== '' ? { name, value } : []
  })
  return found.length === words.length ? found : undefined
}

/**
 * Splits a comma-separated list such as `a, b` into trimmed items. Returns no items for an empty string, which is how
 * charts leave a flag unset.
 */
export function byCommas(value: string): readonly string[] {
  return value
    .split(',')
    .map((word) => word.trim())
    .filter((word) => word !== '')
}
