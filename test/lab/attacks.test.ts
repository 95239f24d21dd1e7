// SPDX-License-Identifier: Apache-2.0
/** A host without the ring's key attacks real speakers; each file says who it is and what it may do. */
import assert from 'node:assert/strict'
import { join } from 'node:path'
import { test } from 'node:test'
import { Quota } from '../../lab/cluster/quota.ts'
import { runScript } from './failover-sandbox.ts'

/** The limit that people set for a speaker's Pod; the processor is not what is short. */
const SMALL = { cores: 2, memoryBytes: 128 * 2 ** 20 }

test('a stranger connects to the port of the ring, with real packets (attacks-connections-cases.ts, in a sandbox)', async () => {
  const quota = new Quota(SMALL)
  const script = join(import.meta.dirname, 'attacks-connections-cases.ts')
  await runScript([script, JSON.stringify(quota.within)])
  assert.equal(quota.kills(), 0, 'speakers killed for their memory')
})
