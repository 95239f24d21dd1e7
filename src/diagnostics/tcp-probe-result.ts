// SPDX-License-Identifier: Apache-2.0
/** Defines the result of a TCP probe, which a speaker or `metallb probe-address -o json` reports to `failover-test`. */
import { asRecord } from '../lib/unstructured.ts'

export type TcpProbeResult = Readonly<{
  /** The number of connection attempts, and how many of them were not accepted. */
  attempts: number
  failed: number
  longestOutageMs: number
}>

/** Validates the result of a TCP probe, which comes from another machine. Returns null if it is invalid. */
export function parseTcpProbeResult(value: unknown): TcpProbeResult | null {
  const { attempts, failed, longestOutageMs } = asRecord(value)
  if (!isCount(attempts) || !isCount(failed) || !isCount(longestOutageMs) || failed >= attempts) return null
  return { attempts, failed, longestOutageMs }
}

/** Formats a result such as `1500 connections, 3 failed, longest gap 40 ms`. */
export function formatTcpProbeResult({ attempts, failed, longestOutageMs }: TcpProbeResult): string {
  return `${attempts} connections, ${failed} failed, longest gap ${longestOutageMs} ms`
}

function isCount(value: unknown): value is number {
  return typeof value === 'number' && Number.isSafeInteger(value) && value >= 0
}
