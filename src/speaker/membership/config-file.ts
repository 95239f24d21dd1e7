// SPDX-License-Identifier: Apache-2.0
/**
 * Parses MetalLB's /etc/metallb/memberlist/config.json, which replaces the preset and holds all 19 memberlist settings.
 * As in MetalLB, durations are required strings in Go format, and missing numbers and booleans default to 0 and false.
 */
import type { GossipConfig } from '../../gossip/config.ts'
import { isRecord } from '../../lib/unstructured.ts'
import { parseDuration } from '../../model/config/duration.ts'

export type MemberlistFileParseResult =
  | Readonly<{ ok: true; gossip: GossipConfig; warnings: readonly string[] }>
  /** `error` is a message fragment that follows the file name. */
  | Readonly<{ ok: false; error: string }>

const MAX_DURATION_TEXT = '24h'
const MAX_DURATION_MS = 24 * 3_600_000
const MAX_INTEGER = 2 ** 31 - 1
/** Upper limit of UDPBufferSize. Members never send a larger UDP datagram, whatever the file specifies. */
const MAX_UDP_BYTES = 65_535

/** What a duration of 0 means for a setting: it turns the feature off, or it is refused as invalid. */
type ZeroMeaning = 'off' | 'refused'

/**
 * Parses a memberlist duration in Go format and returns milliseconds, or undefined if it is invalid. The range is 1 ms
 * to 24 h, because a shorter timer would monopolize the process. If 0 means `off`, it is accepted too.
 */
export function parseMemberlistDuration(text: string, zeroMeans: ZeroMeaning): number | undefined {
  const ms = parseDuration(text)
  if (ms === undefined || ms > MAX_DURATION_MS) return undefined

  const isDisabled = ms === 0 && zeroMeans === 'off'
  return ms >= 1 || isDisabled ? ms : undefined
}

/** Describes the valid memberlist durations, for use in error messages. */
export function describeValidDuration(zeroMeans: ZeroMeaning): string {
  const range = `a duration such as "10s", from 1ms to ${MAX_DURATION_TEXT}`
  return zeroMeans === 'off' ? `${range}, or "0"` : range
}

/**
 * Parses the content of the memberlist config.json into gossip settings and warnings, or returns an error. As in Go,
 * keys are case-insensitive.
 */
export function parseMemberlistConfigFile(text: string): MemberlistFileParseResult {
  const parsed = parseJson(text)
  if (!parsed.ok) return parsed
  if (!isRecord(parsed.value)) return { ok: false, error: 'is not a JSON object' }

  const reader = new SettingsReader(parsed.value)
  const gossip: GossipConfig = {
    tcpTimeoutMs: reader.readDuration('TCPTimeout', { zeroMeans: 'refused' }),
    indirectChecks: reader.readInteger('IndirectChecks'),
    retransmitMult: reader.readInteger('RetransmitMult'),
    suspicionMult: reader.readInteger('SuspicionMult'),
    suspicionMaxTimeoutMult: reader.readInteger('SuspicionMaxTimeoutMult'),
    pushPullIntervalMs: reader.readDuration('PushPullInterval', { zeroMeans: 'off' }),
    probeTimeoutMs: reader.readDuration('ProbeTimeout', { zeroMeans: 'refused' }),
    probeIntervalMs: reader.readDuration('ProbeInterval', { zeroMeans: 'off' }),
    disableTcpPings: reader.readBoolean('DisableTcpPings'),
    awarenessMaxMultiplier: reader.readInteger('AwarenessMaxMultiplier'),
    gossipNodes: reader.readInteger('GossipNodes'),
    gossipIntervalMs: reader.readDuration('GossipInterval', { zeroMeans: 'off' }),
    gossipToTheDeadTimeMs: reader.readDuration('GossipToTheDeadTime', { zeroMeans: 'off' }),
    gossipVerifyIncoming: reader.readBoolean('GossipVerifyIncoming'),
    gossipVerifyOutgoing: reader.readBoolean('GossipVerifyOutgoing'),
    enableCompression: reader.readBoolean('EnableCompression'),
    handoffQueueDepth: reader.readInteger('HandoffQueueDepth'),
    udpBufferSize: reader.readInteger('UDPBufferSize', MAX_UDP_BYTES),
    queueCheckIntervalMs: reader.readDuration('QueueCheckInterval', { zeroMeans: 'off' }),
  }

  return reader.finish(gossip)
}

function parseJson(text: string): Readonly<{ ok: true; value: unknown }> | Readonly<{ ok: false; error: string }> {
  try {
    const value: unknown = JSON.parse(text)
    return { ok: true, value }
  } catch (thrown) {
    if (!(thrown instanceof SyntaxError)) throw thrown
    return { ok: false, error: `is not valid JSON: ${thrown.message}` }
  }
}

/** Reads typed settings from the parsed file and collects the validation errors. */
class SettingsReader {
  readonly #unread: Map<string, Readonly<{ name: string; value: unknown }>>
  readonly #missing: string[] = []
  readonly #missingDurations: string[] = []
  readonly #errors: string[] = []

  constructor(file: Readonly<Record<string, unknown>>) {
    // Go treats null as a missing key.
    const entries = Object.entries(file).filter(([, value]) => value !== null)
    this.#unread = new Map(entries.map(([name, value]) => [name.toLowerCase(), { name, value }]))
  }

  readDuration(name: string, { zeroMeans }: Readonly<{ zeroMeans: ZeroMeaning }>): number {
    const value = this.#consume(name)
    const ms = typeof value === 'string' ? parseMemberlistDuration(value, zeroMeans) : undefined

    if (value === undefined) this.#missingDurations.push(name)
    else if (ms === undefined) this.#addError(name, value, describeValidDuration(zeroMeans))
    return ms ?? 0
  }

  readInteger(name: string, max = MAX_INTEGER): number {
    const value = this.#consume(name)
    if (value === undefined) {
      this.#missing.push(name)
      return 0
    }

    const isInteger = typeof value === 'number' && Number.isInteger(value)
    if (isInteger && value >= 0 && value <= max) return value

    this.#addError(name, value, `a whole number from 0 to ${max}`)
    return 0
  }

  readBoolean(name: string): boolean {
    const value = this.#consume(name)
    if (value === undefined) this.#missing.push(name)
    else if (typeof value !== 'boolean') this.#addError(name, value, 'true or false')
    return value === true
  }

  /** Returns the parse result. Call it after reading all settings, because any remaining key is reported as unknown. */
  finish(gossip: GossipConfig): MemberlistFileParseResult {
    const errors: string[] = []
    if (this.#missingDurations.length > 0) {
      const suffix = this.#missingDurations.length > 1 ? ' each' : ''
      errors.push(`lacks ${this.#missingDurations.join(', ')}, a duration such as "10s"${suffix}`)
    }
    errors.push(...this.#errors)
    if (errors.length > 0) return { ok: false, error: errors.join('; ') }

    const warnings: string[] = []
    if (this.#missing.length > 0) {
      warnings.push(`lacks ${this.#missing.join(', ')}: using 0 or false, not the memberlist default`)
    }
    const unknownKeys = [...this.#unread.values()].map(({ name }) => formatValue(name))
    if (unknownKeys.length > 0) warnings.push(`has unknown keys: ${unknownKeys.join(', ')}`)

    return { ok: true, gossip, warnings }
  }

  #consume(name: string): unknown {
    const key = name.toLowerCase()
    const value = this.#unread.get(key)?.value
    this.#unread.delete(key)
    return value
  }

  #addError(name: string, value: unknown, expected: string): void {
    this.#errors.push(`has ${name}: ${formatValue(value)}, which is not ${expected}`)
  }
}

const MAX_QUOTED_LENGTH = 60

/** Formats an untrusted value as JSON for an error message, truncated to a fixed length. */
function formatValue(value: unknown): string {
  const text = JSON.stringify(value)
  return text.length > MAX_QUOTED_LENGTH ? `${text.slice(0, MAX_QUOTED_LENGTH)}…` : text
}
