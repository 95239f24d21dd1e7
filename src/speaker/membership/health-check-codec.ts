// SPDX-License-Identifier: Apache-2.0
/**
 * Encodes a node's results for the health checks that Services request, as part of its memberlist metadata.
 *
 * The ID of a health check is 2 · port + path (0 for "/", 1 for "/healthz"). Each passing or failing check is encoded
 * as one value, in ascending ID order: 2 · (difference from the previous ID), plus 1 if the check fails. Values are
 * varints with 7 bits per byte, least significant first; the top bit indicates that more bytes follow.
 */
import { formatHealthCheckKey, type HealthCheckKey, parseHealthCheckKey } from '../../plan/health-check.ts'

/**
 * Result of a health check on one node. `pending` means that there is no result yet. It is never encoded: any check
 * that a node omits is pending.
 */
export type HealthCheckResult = 'pending' | 'passing' | 'failing'
export type HealthCheckResults = ReadonlyMap<HealthCheckKey, HealthCheckResult>

/** Maximum length of one encoded value in bytes. */
const MAX_VARINT_BYTES = 3

/** Encodes the passing and failing health checks as delta-coded varints. Pending checks are omitted. */
export function encodeHealthCheckResults(states: HealthCheckResults): readonly number[] {
  const checks = [...states].flatMap(([check, state]) =>
    state === 'pending' ? [] : { number: toHealthCheckId(check), state },
  )
  const bytes: number[] = []
  let previous = 0
  for (const { number, state } of checks.toSorted((a, b) => a.number - b.number)) {
    let rest = 2 * (number - previous) + (state === 'failing' ? 1 : 0)
    for (; rest > 0x7f; rest >>= 7) bytes.push((rest & 0x7f) | 0x80)
    bytes.push(rest)
    previous = number
  }
  return bytes
}

/** Decodes health check results from untrusted memberlist metadata, stopping at the first malformed value. */
export function decodeHealthCheckResults(bytes: Uint8Array): HealthCheckResults {
  const states = new Map<HealthCheckKey, HealthCheckResult>()
  let id = 0

  for (const number of readVarints(bytes)) {
    id += number >> 1
    if (id >> 1 > 0xffff) break
    const key = formatHealthCheckKey({ port: id >> 1, path: id % 2 === 0 ? '/' : '/healthz' })
    states.set(key, number % 2 === 0 ? 'passing' : 'failing')
  }
  return states
}

/**
 * Returns as many health checks from the start of the list as fit into `maxBytes` of memberlist metadata. The selection
 * ignores their results, so it is identical on all nodes and a check that starts passing never displaces another.
 */
export function selectHealthChecksThatFit(
  checks: Iterable<HealthCheckKey>,
  maxBytes: number,
): readonly HealthCheckKey[] {
  let fitting = Iterator.from(checks).take(Math.max(maxBytes, 0)).toArray()
  while (fitting.length > 0) {
    const excess = encodeHealthCheckResults(new Map(fitting.map((check) => [check, 'failing']))).length - maxBytes
    if (excess <= 0) break
    fitting = fitting.slice(0, -Math.ceil(excess / MAX_VARINT_BYTES))
  }
  return fitting
}

function* readVarints(bytes: Uint8Array): Generator<number> {
  let number = 0
  let bits = 0
  for (const byte of bytes) {
    number |= (byte & 0x7f) << bits
    bits += 7
    if (byte <= 0x7f) {
      yield number
      ;[number, bits] = [0, 0]
    } else if (bits === 7 * MAX_VARINT_BYTES) return
  }
}

/** Returns the numeric ID of a health check. IDs sort by port, with / before /healthz. */
export function toHealthCheckId(check: HealthCheckKey): number {
  const { port, path } = parseHealthCheckKey(check)
  return 2 * port + (path === '/' ? 0 : 1)
}
