// SPDX-License-Identifier: Apache-2.0
/** Tests attacks on real speakers by a host without the gossip key. Each cases file describes its attacker. */
import assert from 'node:assert/strict'
import { join } from 'node:path'
import { test } from 'node:test'
import { ResourceCgroup } from '../../framework/apiserver/cgroup-limits.ts'
import { runScriptInSandbox } from '../../framework/netns/run-script-in-sandbox.ts'

/** A typical memory limit for a speaker Pod. CPU is not the constraint under test. */
const POD_LIMITS = { cores: 2, memoryBytes: 128 * 2 ** 20 }

test('speakers withstand idle connections and oversized frames on the memberlist port', async () => {
  const quota = new ResourceCgroup(POD_LIMITS)
  const script = join(import.meta.dirname, 'attacks-gossip-tcp-cases.ts')
  await runScriptInSandbox([script, JSON.stringify(quota.wrapperCommand)])
  assert.equal(quota.countOomKills(), 0, 'number of OOM-killed speakers')
})
