// SPDX-License-Identifier: Apache-2.0
/** The types of flags. A flag may have an environment variable that stands in for it. */
import { type Ip, parseIp } from '../../lib/ip.ts'
import { type Cidr, parseCidr } from '../../lib/prefix.ts'
import { parseDuration } from '../../model/duration.ts'

export type Flag<T> = Readonly<{
  /** For --help; starts in lower case, without a full stop. */
  help: string
  initial: T
  /** `initial` as a user would write it, if the stored value differs. */
  shown?: string
  /** Environment variable that is read if the flag is not given. */
  env?: string
  /** Short name, in commands for people: `-o` for `--output`. */
  letter?: string
  /** The value of the text; undefined if the text is not valid. `before`: the value of the same flag before this one. */
  parse(text: string, before?: T): T | undefined
  /** What `parse` accepts, for the error message: `a port from 0 to 65535`. */
  expected: string
  /** A switch may stand alone: `--webhook-http2` is `--webhook-http2=true`. */
  isSwitch: boolean
  /** Why the flag has no effect; logged when it is given. */
  idle?: string
}>

type About<T> = Readonly<{ help: string; initial: T; env?: string; letter?: string; idle?: string }>

/** Any text. */
export function text(about: About<string>): Flag<string> {
  return { ...about, parse: (value) => value, expected: 'a text', isSwitch: false }
}

/** A text that may be given any number of times. */
export function texts(about: Omit<About<readonly string[]>, 'initial'>): Flag<readonly string[]> {
  return { ...text({ ...about, initial: '' }), initial: [], parse: (value, before = []) => [...before, value] }
}

/** A whole number within these bounds. */
export function integer(about: About<number> & Readonly<{ least: number; most: number }>): Flag<number> {
  const { least, most, ...rest } = about
  const parse = (value: string) => {
    const number = /^-?\d{1,10}$/.test(value) ? Number(value) : Number.NaN
    return number >= least && number <= most ? number : undefined
  }
  return { ...rest, parse, expected: `a whole number from ${least} to ${most}`, isSwitch: false }
}

/** The longest delay of a timer is 24 days. */
const LONGEST_FAILBACK_MS = 7 * 24 * 3_600_000

/** The words of a GlobalService's `failback`. The value is in milliseconds, and 0 for `immediate`. */
export function failbackTime(about: Readonly<{ help: string }>): Flag<number | 'manual'> {
  const expected = 'immediate, manual, or a duration from 1s to 168h, such as 10m'
  return { ...about, initial: 0, shown: 'immediate', parse: parseFailback, expected, isSwitch: false }
}

function parseFailback(value: string): number | 'manual' | undefined {
  if (value === 'immediate' || value === 'manual') return value === 'manual' ? value : 0
  const ms = parseDuration(value) ?? 0
  return ms >= 1000 && ms <= LONGEST_FAILBACK_MS ? ms : undefined
}

/** A duration with Go's units (`100ms`), in milliseconds; 0 turns the feature off. Bounds and default are texts. */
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

/** A duration whose default depends on something else; null if it is not given. `example` is for the error message. */
export function optionalDuration(
  about: Readonly<{ help: string; example: string; least: string; most: string }>,
): Flag<number | null> {
  const { example, ...rest } = about
  const { shown: _, ...flag } = duration({ ...rest, initial: example })
  return { ...flag, initial: null }
}

/** A port of a listener that cannot be turned off, whose default depends on something else; null if it is not given. */
export function optionalListeningPort(about: Readonly<{ help: string }>): Flag<number | null> {
  return { ...listeningPort({ ...about, initial: 1 }), initial: null }
}

/** A TCP or UDP port of a listener that cannot be turned off. */
export function listeningPort(about: About<number>): Flag<number> {
  return integer({ ...about, least: 1, most: 65_535 })
}

/** A TCP or UDP port whose default depends on something else; null if it is not given. 0 turns the listener off. */
export function optionalPort(about: Readonly<{ help: string; env?: string }>): Flag<number | null> {
  return { ...integer({ ...about, initial: 0, least: 0, most: 65_535 }), initial: null }
}

/** Where to listen. Null: nowhere; without an address: on all addresses of the machine. */
export type ListeningPlace = Readonly<{ address: Ip | null; port: number }> | null

/** A TCP port, or an IP address, a colon and a port. The default is an empty text: do not listen. */
export function listeningPlace(about: Readonly<{ help: string; env?: string }>): Flag<ListeningPlace> {
  const expected = 'a port, or an IP address and a port, such as :179, 192.0.2.1:179 or [2001:db8::1]:179'
  return { ...about, initial: null, parse: placeOf, expected, isSwitch: false }
}

/** Reads such a place; undefined: it is none. */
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

/** A TCP port of another machine; null: none is given. */
export type RemotePlace = Readonly<{ address: Ip; port: number }> | null

/** An IP address, or one with a colon and a port. `port` is the default. The default of the flag is an empty text. */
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

/** An IP address; null: none is given. */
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

/** The booleans of Go's flag package, since existing manifests use them. */
function truth(value: string): boolean | undefined {
  if (TRUE.has(value)) return true
  return FALSE.has(value) ? false : undefined
}

/** A switch: true or false. */
export function toggle(about: About<boolean>): Flag<boolean> {
  return { ...about, parse: truth, expected: 'true or false', isSwitch: true }
}

/** A switch whose default depends on something else; null if it is not given. */
export function optionalToggle(about: Readonly<{ help: string; env?: string }>): Flag<boolean | null> {
  return { ...about, initial: null, parse: truth, expected: 'true or false', isSwitch: true }
}

/** One of these words. */
export function choice<T extends string>(about: About<T> & Readonly<{ words: readonly T[] }>): Flag<T> {
  const { words, ...rest } = about
  const parse = (value: string) => words.find((word) => word === value)
  return { ...rest, parse, expected: `one of ${words.join(', ')}`, isSwitch: false }
}

/** Words separated by commas. Spaces around them are ignored. */
export function wordList(about: About<readonly string[]>): Flag<readonly string[]> {
  return { ...about, parse: byCommas, expected: 'words separated by commas', isSwitch: false }
}

/** Words separated by commas; null if the flag is not given. */
export function optionalWordList(about: Readonly<{ help: string }>): Flag<readonly string[] | null> {
  return { ...wordList({ ...about, initial: [] }), initial: null, parse: byCommas }
}

/** Domains separated by commas, in lower case and without a dot at the end. */
export function domainList(about: About<readonly string[]>): Flag<readonly string[]> {
  const expected = 'domains separated by commas, such as lb.example.com'
  return { ...about, parse: domainsIn, expected, isSwitch: false }
}

const DOMAIN = /^(?=.{1,253}$)[a-z\d_][-\w]{0,62}(?:\.[a-z\d_][-\w]{0,62})*$/

function domainsIn(value: string): readonly string[] | undefined {
  const domains = byCommas(value.toLowerCase()).map((word) => word.replace(/\.$/, ''))
  return domains.every((domain) => DOMAIN.test(domain)) ? domains : undefined
}

/** A value of something with this name. */
type Named<T> = Readonly<{ name: string; value: T }>
export type NamedAddress = Named<Ip>
export type NamedNetwork = Named<Cidr>

/** `NAME=IP` separated by commas. A name may have several addresses. */
export function namedAddressList(about: About<readonly NamedAddress[]>): Flag<readonly NamedAddress[]> {
  const expected = 'names with their addresses, such as a=192.0.2.53,b=198.51.100.53'
  return { ...about, parse: (value) => namedIn(value, parseIp), expected, isSwitch: false }
}

/** `NAME=PREFIX` separated by commas. A name may have several prefixes. */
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

/** The words of a list such as `a, b`. None if the text is empty, which is how charts leave a flag unset. */
export function byCommas(value: string): readonly string[] {
  return value
    .split(',')
    .map((word) => word.trim())
    .filter((word) => word !== '')
}
