// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { SimBgpNetwork } from '../../framework/fake/bgp-sockets.ts'
import { SimClock } from '../../framework/fake/clock.ts'
import { SimNetwork } from '../../framework/fake/network.ts'
import { FAR_IPV4, FAR_IPV6, NEAR_IPV4, NEAR_IPV6 } from './sockets-fixture.ts'
import { definePeerSocketsTests } from './tcp-peers-suite.ts'

definePeerSocketsTests('simulated', async () => {
  const clock = new SimClock()
  const network = new SimBgpNetwork(clock, new SimNetwork(clock))
  const waitUntil = async (condition: () => boolean, description: string) =>
    assert.ok(await clock.runUntil(condition, 60_000), description)
  return {
    near: network.addHost([NEAR_IPV4, NEAR_IPV6]),
    far: network.addHost([FAR_IPV4, FAR_IPV6]),
    waitForPromise: async (promise) => {
      let isSettled = false
      const outcome = Promise.allSettled([promise]).then(() => (isSettled = true))
      await waitUntil(() => isSettled, 'the promise to settle')
      await outcome
      return promise
    },
    waitUntil,
  }
})
