// SPDX-License-Identifier: Apache-2.0
/** Runs the BGP peer socket contract tests on Linux. */
import '../../framework/netns/enter-sandbox.ts'
import { createBgpSocketFactory } from '../../../src/os/bgp-sockets.ts'
import { runIp } from '../../framework/netns/network-namespace.ts'
import { waitUntil } from '../../framework/netns/poll.ts'
import { FAR_IPV6, NEAR_IPV6 } from './sockets-fixture.ts'
import { definePeerSocketsTests } from './tcp-peers-suite.ts'

const TIMEOUT_MS = 20_000

runIp('link', 'set', 'lo', 'up')
for (const address of [NEAR_IPV6, FAR_IPV6]) runIp('address', 'add', `${address}/128`, 'dev', 'lo', 'nodad')

definePeerSocketsTests('kernel', async () => ({
  near: createBgpSocketFactory(),
  far: createBgpSocketFactory(),
  waitForPromise: (promise) => promise,
  waitUntil: (condition, description) => waitUntil(condition, description, TIMEOUT_MS),
}))
