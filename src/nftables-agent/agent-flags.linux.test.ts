// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { join } from 'node:path'
import { test } from 'node:test'

const AGENT_BINARY = join(import.meta.dirname, '../../build/native/nftables-agent')

test('the nftables agent names an invalid flag, and prints its usage', () => {
  const { status, stderr } = spawnSync(AGENT_BINARY, ['--packets-per-second=-5'], { encoding: 'utf8' })

  assert.equal(status, 2)
  assert.equal(stderr.split('\n')[0], 'nftables-agent: --packets-per-second=-5: unknown flag or value out of range')
  assert.match(stderr, /--mark-mask=0xBITS +the six bits of the packet mark /)
})
