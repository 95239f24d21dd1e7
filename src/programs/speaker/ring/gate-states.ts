// SPDX-License-Identifier: Apache-2.0
/**
 * Encodes a node's results for the health checks that Services request, as part of its memberlist metadata.
 *
 * The ID of a health check is 2 · port + path (0 for "/", 1 for "/healthz"). Each passing or failing check is encoded
 * as one value, in ascending ID order: 2 · (difference from the previous ID), plus 1 if the check fails. Values are
 * varints with 7 bits per byte, least significant first; the top bit indicates that more bytes follow.
 */
import { type GateKey, gateKey, gateOfKey } from '../../../plan/gate.ts'

/**
 * Result of a health check on one node. `pending` means that there is no result yet. It is never encoded: any check
 * that a node omits is pending.
 */
export type GateState = 'pending' | 'passing' | 'failing'
export type GateStates = ReadonlyMap<GateKey, GateState>

/** Maximum length of one encoded value in bytes. */
const MOST_BYTES_EACH = 3

/** Encodes the passing and failing health checks as delta-coded varints. Pending checks are omitted. */
export function encodeGates(states: GateStates): readonly number[] {
  const gates = [...states].flatMap(([gate, state]) => (state === 'pending' ? [] : { number: numberOf(gate), state }))
  const bytes: number[] = []
  let before = 0
  for (const { number, state } of gates.toSorted((a, b) => a.number - b.number)) {
    let rest = 2 * (number - before) + (state === 'failing' ? 1 : 0)
    for (; rest > 0x7f; rest >>= 7) bytes.push((rest & 0x7f) | 0x80)
    bytes.push(rest)
    before = number
  }
  return bytes
}

/** Decodes health check results from untrusted memberlist metadata, stopping at the first malformed value. */
export function decodeGates(bytes: Uint8Array): GateStates {
  const states = new Map<GateKey, GateState>()
  let gate = 0
  for (const number of numbersIn(bytes)) {
    gate += number >> 1
    if (gate >> 1 > 0xffff) break
    const key = gateKey({ port: gate >> 1, path: gate % 2 === 0 ? '/' : '/healthz' })
    states.set(key, number % 2 === 0 ? 'passing' : 'failing')
  }
  return states
}

/**
 * Returns the longest prefix of the health checks whose encoding fits into `maxBytes`. The selection ignores their
 * results, so it is identical on all nodes and a check that starts passing never displaces another.
 */
export function gatesThatFit(gates: Iterable<GateKey>, room: number): readonly GateKey[] {
  let fitting = Iterator.from(gates).take(Math.max(room, 0)).toArray()
  while (fitting.length > 0) {
    const excess = encodeGates(new Map(fitting.map((gate) => [gate, 'failing']))).length - room
    if (excess <= 0) break
    fitting = fitting.slice(0, -Math.ceil(excess / MOST_BYTES_EACH))
  }
  return fitting
}

function* numbersIn(bytes: Uint8Array): Generator<number> {
  let [number, bits] = [0, 0]
  for (const byte of bytes) {
    number |= (byte & 0x7f) << bits
    bits += 7
    if (byte <= 0x7f) {
      yield number
      ;[number, bits] = [0, 0]
    } else if (bits === 7 * MOST_BYTES_EACH) return
  }
}

/** Returns the numeric ID of a health check. IDs sort by port, with / before /healthz. */
export function numberOf(gate: GateKey): number {
  const { port, path } = gateOfKey(gate)
  return 2 * port + (path === '/' ? 0 : 1)
}
