// SPDX-License-Identifier: Apache-2.0
/** Defines the result of a TCP probe, which a speaker or `metallb probe-address -o json` reports to `failover-test`. */
import * as v from 'valibot'
import { parseOrNull } from '../model/schema.ts'

const Count = v.pipe(v.number(), v.safeInteger(), v.minValue(0))

const Result = v.object({
  /** The number of connection attempts, and how many of them were not accepted. */
  attempts: Count,
  failed: Count,
  longestOutageMs: Count,
})
export type TcpProbeResult = Readonly<v.InferOutput<typeof Result>>

/**
 * Validates the result of a TCP probe, which comes from another machine. Returns null if it is invalid, or if no
 * attempt has succeeded.
 */
export function parseTcpProbeResult(value: unknown): TcpProbeResult | null {
  const result = parseOrNull(Result, value)
  return result && result.failed < result.attempts ? result : null
}

/** Formats a result such as `1500 connections, 3 failed, longest gap 40 ms`. */
export function formatTcpProbeResult({ attempts, failed, longestOutageMs }: TcpProbeResult): string {
  return `${attempts} connections, ${failed} failed, longest gap ${longestOutageMs} ms`
}
