// SPDX-License-Identifier: Apache-2.0
/** Tests attacks on real speakers by a host without the gossip key. Each cases file describes its attacker. */
import assert from 'node:assert/strict'
import { join } from 'node:path'
import { test } from 'node:test'
import { Quota } from '../../lab/cluster/quota.ts'
import { runScript } from './failover-sandbox.ts'

/** A typical memory limit for a speaker Pod. CPU is not the constraint under test. */
const SMALL = { cores: 2, memoryBytes: 128 * 2 ** 20 }

test('speakers withstand idle connections and oversized frames on the memberlist port', async () => {
  const quota = new Quota(SMALL)
  const script = join(import.meta.dirname, 'attacks-connections-cases.ts')
  await runScript([script, JSON.stringify(quota.within)])
  assert.equal(quota.kills(), 0, 'number of OOM-killed speakers')
})
