// SPDX-License-Identifier: Apache-2.0
/** Runs the socket contract tests on Linux. */
import '../../framework/netns/enter-sandbox.ts'
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { setTimeout as sleep } from 'node:timers/promises'
import { createLinuxSocketFactory } from '../../../src/os/memberlist-sockets.ts'
import { runIp } from '../../framework/netns/network-namespace.ts'
import { FAR_IPV4, FAR_IPV6, NEAR_IPV6 } from './sockets-fixture.ts'
import { defineSocketsTests } from './sockets-suite.ts'

/** Loopback delivers a packet within the send call. This delay covers Node's processing afterwards. */
const DELIVERY_MS = 20
const TIMEOUT_MS = 20_000

runIp('link', 'set', 'lo', 'up')
for (const address of [NEAR_IPV6, FAR_IPV6]) runIp('address', 'add', `${address}/128`, 'dev', 'lo', 'nodad')

function applyNftRules(rules: string): void {
  execFileSync('nft', ['-f', '-'], { input: rules })
}

defineSocketsTests('kernel', async () => {
  const network = createLinuxSocketFactory()
  return {
    near: network,
    far: network,
    setPartitioned: async (cut) =>
      applyNftRules(
        cut
          ? `table ip cut { chain in { type filter hook input priority 0\n ip daddr ${FAR_IPV4} drop\n ip saddr ${FAR_IPV4} drop\n }\n }`
          : 'delete table ip cut',
      ),
    waitForPromise: (promise) => promise,
    waitUntil: async (condition, description) => {
      const startMs = performance.now()
      while (!condition()) {
        assert.ok(performance.now() - startMs < TIMEOUT_MS, description)
        await sleep(1)
      }
    },
    waitForDelivery: () => sleep(DELIVERY_MS),
  }
})
