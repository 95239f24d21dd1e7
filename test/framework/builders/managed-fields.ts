// SPDX-License-Identifier: Apache-2.0
import { formatApiTime } from '../../../src/lib/time-format.ts'

/** Builds `metadata.managedFields` with one manager per field. The values are write times in ms since the epoch. */
export function buildManagedFields(writtenMsByField: Readonly<Record<string, number>>) {
  return Object.entries(writtenMsByField).map(([field, ms]) => ({
    time: formatApiTime(ms),
    fieldsV1: { [`f:${field}`]: {} },
  }))
}
