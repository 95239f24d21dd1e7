// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { SimClock } from '../../framework/fake/clock.ts'
import { SimNetwork } from '../../framework/fake/network.ts'
import { FAR_IPV4, FAR_IPV6, NEAR_IPV4, NEAR_IPV6 } from './sockets-fixture.ts'
import { defineSocketsTests } from './sockets-suite.ts'

defineSocketsTests('simulated', async () => {
  const clock = new SimClock()
  const network = new SimNetwork(clock)
  return {
    near: network.addHost([NEAR_IPV4, NEAR_IPV6]),
    far: network.addHost([FAR_IPV4, FAR_IPV6]),
    setPartitioned: async (cut) => (cut ? network.partition([NEAR_IPV4], [FAR_IPV4]) : network.heal()),
    waitForPromise: async (promise) => {
      let isSettled = false
      const outcome = Promise.allSettled([promise]).then(() => (isSettled = true))
      assert.ok(await clock.runUntil(() => isSettled, 60_000), 'the promise never settled')
      await outcome
      return promise
    },
    waitUntil: async (condition, description) => assert.ok(await clock.runUntil(condition, 60_000), description),
    waitForDelivery: () => clock.advance(20),
  }
})
