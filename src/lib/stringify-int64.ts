// SPDX-License-Identifier: Apache-2.0

/**
 * Converts an int64 to a value that JSON.stringify prints without losing digits. Address counts of IPv6 pools exceed
 * the precision of a double.
 */
export function toLosslessJsonInt64(value: bigint): unknown {
  return value <= BigInt(Number.MAX_SAFE_INTEGER) ? Number(value) : JSON.rawJSON(String(value))
}
