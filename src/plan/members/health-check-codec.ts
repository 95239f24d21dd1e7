// SPDX-License-Identifier: Apache-2.0
/**
 * Encodes a node's results for the health checks that Services request, as part of its memberlist metadata.
 *
 * The ID of a health check is 2 · port + path (0 for "/", 1 for "/healthz"). Each passing or failing check is encoded
 * as one value, in ascending ID order: 2 · (difference from the previous ID), plus 1 if the check fails. Values are
 * varints with 7 bits per byte, least significant first; the top bit indicates that more bytes follow.
 */
import { formatHealthCheckKey, type HealthCheckKey, parseHealthCheckKey } from '../health-check.ts'

/**
 * Result of a health check on one node. `pending` means that there is no result yet. It is never encoded: any check
 * that a node omits is pending.
 */
export type HealthCheckResult = 'pending' | 'passing' | 'failing'
export type HealthCheckResults = ReadonlyMap<HealthCheckKey, HealthCheckResult>

/** Maximum length of one encoded value in bytes. */
const MAX_VARINT_BYTES = 3
const MAX_PORT = 65_535

/** Encodes the passing and failing health checks as delta-coded varints. Pending checks are omitted. */
export function encodeHealthCheckResults(states: HealthCheckResults): readonly number[] {
  const checks = [...states]
    .filter(([, state]) => state !== 'pending')
    .map(([check, state]) => ({ id: toHealthCheckId(check), state }))

  const bytes: number[] = []
  let previousId = 0
  for (const { id, state } of checks.toSorted((a, b) => a.id - b.id)) {
    const idDelta = id - previousId
    const failingBit = state === 'failing' ? 1 : 0
    appendVarint(bytes, 2 * idDelta + failingBit)
    previousId = id
  }
  return bytes
}

/** Decodes health check results from untrusted memberlist metadata, stopping at the first malformed value. */
export function decodeHealthCheckResults(bytes: Uint8Array): HealthCheckResults {
  const states = new Map<HealthCheckKey, HealthCheckResult>()
  let id = 0

  for (const value of readVarints(bytes)) {
    // value = 2 · idDelta + (1 if the check fails)
    const idDelta = value >> 1
    const isFailing = value % 2 === 1

    // id = 2 · port + (1 for /healthz)
    id += idDelta
    const port = id >> 1
    const path = id % 2 === 0 ? '/' : '/healthz'
    if (port > MAX_PORT) break

    states.set(formatHealthCheckKey({ port, path }), isFailing ? 'failing' : 'passing')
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
  // Each check takes at least one byte, so no more than `maxBytes` checks can fit.
  let fitting = Iterator.from(checks).take(Math.max(maxBytes, 0)).toArray()

  while (fitting.length > 0) {
    // Measure the worst case, in which every check is encoded.
    const allFailing: HealthCheckResults = new Map(fitting.map((check) => [check, 'failing']))
    const excessBytes = encodeHealthCheckResults(allFailing).length - maxBytes
    if (excessBytes <= 0) break

    // Dropping a check saves at most one varint, so at least this many checks must go.
    const dropCount = Math.ceil(excessBytes / MAX_VARINT_BYTES)
    fitting = fitting.slice(0, -dropCount)
  }
  return fitting
}

function appendVarint(bytes: number[], value: number): void {
  let rest = value
  while (rest > 0x7f) {
    bytes.push((rest & 0x7f) | 0x80)
    rest >>= 7
  }
  bytes.push(rest)
}

/** Yields the values of consecutive varints. Stops at a varint that is longer than `MAX_VARINT_BYTES`. */
function* readVarints(bytes: Uint8Array): Generator<number> {
  let value = 0
  let bits = 0
  for (const byte of bytes) {
    value |= (byte & 0x7f) << bits
    bits += 7

    const isLastByte = byte <= 0x7f
    if (isLastByte) {
      yield value
      value = 0
      bits = 0
    } else if (bits === 7 * MAX_VARINT_BYTES) {
      return
    }
  }
}

/** Returns the numeric ID of a health check. IDs sort by port, with / before /healthz. */
export function toHealthCheckId(check: HealthCheckKey): number {
  const { port, path } = parseHealthCheckKey(check)
  return 2 * port + (path === '/' ? 0 : 1)
}
