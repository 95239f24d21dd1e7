// SPDX-License-Identifier: Apache-2.0
/** Defines the types of command-line flags and their parsers. A flag may fall back to an environment variable. */

import { parseDuration } from '../model/config/duration.ts'
import { type Ip, parseIp } from '../net/ip.ts'
import { type Cidr, parseCidr } from '../net/prefix.ts'

export type Flag<T> = Readonly<{
  /** The description in --help. It starts in lower case and has no final period. */
  help: string
  defaultValue: T
  /** The default value as a user would write it, if that differs from the stored value. */
  defaultText?: string
  /** The environment variable that is read if the flag is not given. */
  env?: string
  /** Parses the flag's text. Returns undefined if it is invalid. */
  parse(text: string): T | undefined
  /** A description of what `parse` accepts, used in error messages: `a port from 0 to 65535`. */
  expected: string
  /** Whether the value may be omitted: `--webhook-http2` means `--webhook-http2=true`. */
  isBoolean: boolean
  /** The reason why the flag has no effect. It is logged when the flag is given. */
  noEffectReason?: string
}>

type FlagOptions<T> = Readonly<{
  help: string
  defaultValue: T
  env?: string
  noEffectReason?: string
}>

/** Defines a flag that accepts any string. */
export function defineStringFlag(options: FlagOptions<string>): Flag<string> {
  return { ...options, parse: (value) => value, expected: 'a string', isBoolean: false }
}

/** Defines a flag that accepts an integer from `min` to `max`, inclusive. */
export function defineIntegerFlag(options: FlagOptions<number> & Readonly<{ min: number; max: number }>): Flag<number> {
  const { min, max, ...rest } = options
  const parse = (value: string) => {
    if (!/^-?\d{1,10}$/.test(value)) return undefined
    const number = Number(value)
    return number >= min && number <= max ? number : undefined
  }
  return { ...rest, parse, expected: `an integer from ${min} to ${max}`, isBoolean: false }
}

/** Maximum failback delay in milliseconds (7 days). A timer cannot wait longer than 24 days. */
const MAX_FAILBACK_MS = 7 * 24 * 3_600_000

/** Defines a flag whose value is `manual` or a delay in milliseconds, with 0 for `immediate`. */
export function defineFailbackFlag(options: Readonly<{ help: string }>): Flag<number | 'manual'> {
  const expected = 'immediate, manual, or a duration from 1s to 168h, such as 10m'
  return { ...options, defaultValue: 0, defaultText: 'immediate', parse: parseFailback, expected, isBoolean: false }
}

function parseFailback(value: string): number | 'manual' | undefined {
  if (value === 'immediate') return 0
  if (value === 'manual') return value

  const ms = parseDuration(value) ?? 0
  return ms >= 1000 && ms <= MAX_FAILBACK_MS ? ms : undefined
}

/**
 * Defines a flag that accepts a Go duration (`100ms`) and yields milliseconds. 0 is always accepted and disables the
 * feature. The bounds and the default are duration strings.
 */
export function defineDurationFlag(
  options: Readonly<{ help: string; defaultValue: string; min: string; max: string; env?: string }>,
): Flag<number> {
  const { defaultValue, min, max, ...rest } = options
  const defaultMs = parseDuration(defaultValue) ?? 0
  const minMs = parseDuration(min) ?? 0
  const maxMs = parseDuration(max) ?? 0

  const parse = (value: string) => {
    const ms = parseDuration(value)
    if (ms === undefined || ms === 0) return ms
    return ms >= minMs && ms <= maxMs ? ms : undefined
  }

  const expected = `0 or a duration from ${min} to ${max}, such as ${defaultValue}`
  return { ...rest, defaultValue: defaultMs, defaultText: defaultValue, parse, expected, isBoolean: false }
}

/**
 * Defines a duration flag whose default depends on other settings, so its value is null if it is not given. `example`
 * appears in the error message.
 */
export function defineOptionalDurationFlag(
  options: Readonly<{ help: string; example: string; min: string; max: string }>,
): Flag<number | null> {
  const { example, ...rest } = options
  const { defaultText: _, ...flag } = defineDurationFlag({ ...rest, defaultValue: example })
  return { ...flag, defaultValue: null }
}

/**
 * Defines a port flag for a listener that cannot be disabled. Its default depends on other settings, so its value is
 * null if it is not given.
 */
export function defineOptionalListenPortFlag(options: Readonly<{ help: string }>): Flag<number | null> {
  return { ...defineListenPortFlag({ ...options, defaultValue: 1 }), defaultValue: null }
}

/** Defines a TCP or UDP port flag (1 to 65535) for a listener that cannot be disabled. */
export function defineListenPortFlag(options: FlagOptions<number>): Flag<number> {
  return defineIntegerFlag({ ...options, min: 1, max: 65_535 })
}

/**
 * Defines a TCP or UDP port flag for which 0 disables the listener. Its default depends on other settings, so its value
 * is null if it is not given.
 */
export function defineOptionalPortFlag(options: Readonly<{ help: string; env?: string }>): Flag<number | null> {
  return { ...defineIntegerFlag({ ...options, defaultValue: 0, min: 0, max: 65_535 }), defaultValue: null }
}

/**
 * The address and port to listen on. A null `address` means all local addresses, and a null value means not to listen.
 */
export type ListenAddress = Readonly<{ address: Ip | null; port: number }> | null

/**
 * Defines a flag that accepts a TCP port or `address:port` to listen on. The default is empty, which means not to
 * listen.
 */
export function defineListenAddressFlag(options: Readonly<{ help: string; env?: string }>): Flag<ListenAddress> {
  const expected = 'a port, or an IP address and a port, such as :179, 192.0.2.1:179 or [2001:db8::1]:179'
  return { ...options, defaultValue: null, parse: parseListenAddress, expected, isBoolean: false }
}

/**
 * Parses `port`, `:port`, `ipv4:port` or `[ipv6]:port`. Returns null for an empty string and undefined for invalid
 * input.
 */
export function parseListenAddress(value: string): ListenAddress | undefined {
  if (value === '') return null

  // The host is optional, and is either in brackets or contains no colon.
  const match = /^(?:\[([^\]]+)\]:|([^:[\]]*):)?(\d{1,5})$/.exec(value)
  if (!match) return undefined

  const [, bracketedHost, plainHost = '', portText] = match
  const port = Number(portText)
  if (port < 1 || port > 65_535) return undefined

  const host = bracketedHost ?? plainHost
  if (host === '') return { address: null, port }

  // An IPv6 address must be in brackets, and an IPv4 address must not.
  const address = parseIp(host)
  const expectedFamily = bracketedHost === undefined ? 'ipv4' : 'ipv6'
  return address?.family === expectedFamily ? { address, port } : undefined
}

/** The IP address and TCP port of a remote host; null if none is configured. */
export type RemoteEndpoint = Readonly<{ address: Ip; port: number }> | null

/**
 * Defines a flag that accepts the IP address of a remote host with an optional port, which defaults to `port`. The flag
 * is unset by default.
 */
export function defineRemoteEndpointFlag(options: Readonly<{ help: string; port: number }>): Flag<RemoteEndpoint> {
  const { port: defaultPort, ...rest } = options
  const parse = (value: string): RemoteEndpoint | undefined => {
    // An empty value leaves the flag unset.
    if (value === '') return null

    const bareAddress = parseIp(value)
    if (bareAddress) return { address: bareAddress, port: defaultPort }

    // The syntax with a port is that of a listen address, except that a port alone is invalid.
    const endpoint = parseListenAddress(value)
    return endpoint?.address ? { address: endpoint.address, port: endpoint.port } : undefined
  }

  const expected = 'an IP address, or one with a port, such as 192.0.2.1, 192.0.2.1:179 or [2001:db8::1]:179'
  return { ...rest, defaultValue: null, parse, expected, isBoolean: false }
}

const TRUE_VALUES: ReadonlySet<string> = new Set(['1', 't', 'T', 'TRUE', 'true', 'True'])
const FALSE_VALUES: ReadonlySet<string> = new Set(['0', 'f', 'F', 'FALSE', 'false', 'False'])

/**
 * Parses the boolean spellings of Go's flag package, which existing manifests use. Returns undefined for any other
 * text.
 */
function parseBoolean(value: string): boolean | undefined {
  if (TRUE_VALUES.has(value)) return true
  return FALSE_VALUES.has(value) ? false : undefined
}

/** Defines a boolean flag. */
export function defineBooleanFlag(options: FlagOptions<boolean>): Flag<boolean> {
  return { ...options, parse: parseBoolean, expected: 'true or false', isBoolean: true }
}

const parseAutoBoolean = (value: string) => (value === 'auto' ? value : parseBoolean(value))

/** Defines a boolean flag that also accepts `auto`. */
export function defineAutoBooleanFlag(options: FlagOptions<boolean | 'auto'>): Flag<boolean | 'auto'> {
  return { ...options, parse: parseAutoBoolean, expected: 'true, false or auto', isBoolean: true }
}

/** Defines a boolean flag whose default depends on other settings, so its value is null if it is not given. */
export function defineOptionalBooleanFlag(options: Readonly<{ help: string; env?: string }>): Flag<boolean | null> {
  return { ...options, defaultValue: null, parse: parseBoolean, expected: 'true or false', isBoolean: true }
}

/** Defines a flag that accepts one of the strings in `choices`. */
export function defineEnumFlag<T extends string>(
  options: FlagOptions<T> & Readonly<{ choices: readonly T[] }>,
): Flag<T> {
  const { choices, ...rest } = options
  const parse = (value: string) => choices.find((item) => item === value)
  return { ...rest, parse, expected: `one of ${choices.join(', ')}`, isBoolean: false }
}

/** Defines a flag that accepts a comma-separated list of the given choices. The result is in the order of `choices`. */
export function defineEnumListFlag<T extends string>(
  options: FlagOptions<readonly T[]> & Readonly<{ choices: readonly T[] }>,
): Flag<readonly T[]> {
  const { choices, ...rest } = options
  const parse = (value: string) => {
    const names = new Set(splitCommaList(value))
    const chosen = choices.filter((item) => names.has(item))
    return chosen.length === names.size ? chosen : undefined
  }
  return { ...rest, parse, expected: `a comma-separated list of ${choices.join(', ')}`, isBoolean: false }
}

/** Defines a flag that accepts a comma-separated list of strings. Spaces around the items are ignored. */
export function defineStringListFlag(options: FlagOptions<readonly string[]>): Flag<readonly string[]> {
  return { ...options, parse: splitCommaList, expected: 'a comma-separated list', isBoolean: false }
}

/**
 * Defines a flag that accepts comma-separated domain names and normalizes them to lower case without a trailing dot.
 */
export function defineDomainListFlag(options: FlagOptions<readonly string[]>): Flag<readonly string[]> {
  const expected = 'domains separated by commas, such as lb.example.com'
  return { ...options, parse: parseDomainList, expected, isBoolean: false }
}

const DOMAIN_PATTERN = /^(?=.{1,253}$)[a-z\d_][-\w]{0,62}(?:\.[a-z\d_][-\w]{0,62})*$/

function parseDomainList(value: string): readonly string[] | undefined {
  const domains = splitCommaList(value.toLowerCase()).map((item) => item.replace(/\.$/, ''))
  return domains.every((domain) => DOMAIN_PATTERN.test(domain)) ? domains : undefined
}

/** A value with a name, parsed from `NAME=VALUE`. */
type Named<T> = Readonly<{ name: string; value: T }>
export type NameIpPair = Named<Ip>
export type NameCidrPair = Named<Cidr>

/** Defines a flag that accepts comma-separated `NAME=IP` pairs. A name may have several addresses. */
export function defineNameIpPairListFlag(options: FlagOptions<readonly NameIpPair[]>): Flag<readonly NameIpPair[]> {
  const expected = 'NAME=IP pairs, such as a=192.0.2.53,b=198.51.100.53'
  return { ...options, parse: (value) => parseNamedList(value, parseIp), expected, isBoolean: false }
}

/** Defines a flag that accepts comma-separated `NAME=CIDR` pairs. A name may have several prefixes. */
export function defineNameCidrPairListFlag(
  options: FlagOptions<readonly NameCidrPair[]>,
): Flag<readonly NameCidrPair[]> {
  const expected = 'NAME=CIDR pairs, such as b=198.51.100.0/24,b=2001:db8::/32'
  return { ...options, parse: (value) => parseNamedList(value, parseCidr), expected, isBoolean: false }
}

function parseNamedList<T>(list: string, parse: (value: string) => T | undefined): readonly Named<T>[] | undefined {
  const items = splitCommaList(list)
  const parsed = items.flatMap((item) => {
    const [name = '', rest = ''] = item.split('=', 2)
    const value = parse(rest)
    return value && name !== '' ? { name, value } : []
  })
  return parsed.length === items.length ? parsed : undefined
}

/**
 * Splits a comma-separated list such as `a, b` into trimmed items. Returns no items for an empty string, which is how
 * charts leave a flag unset.
 */
export function splitCommaList(value: string): readonly string[] {
  return value
    .split(',')
    .map((item) => item.trim())
    .filter((item) => item !== '')
}
