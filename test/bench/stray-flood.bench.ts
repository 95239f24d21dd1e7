// SPDX-License-Identifier: Apache-2.0
/** Measures what stray packets, which belong to no connection, cost the connections of nodes with connection forwarding. */
import { join } from 'node:path'
import { runScriptInSandbox } from '../framework/netns/run-script-in-sandbox.ts'
import type { Measurement } from './measurement.ts'

const TIMEOUT_MS = 600_000

export async function bench(): Promise<Measurement[]> {
  const output = await runScriptInSandbox([join(import.meta.dirname, 'stray-flood-worker.ts')], TIMEOUT_MS)
  // JSON turns the NaN of a failed measurement into null, which would meet every bound.
  return JSON.parse(output, (key, value) => (key === 'value' ? (value ?? Number.NaN) : value))
}
