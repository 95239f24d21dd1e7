// SPDX-License-Identifier: Apache-2.0
import { SimBfdFastPath } from '../../framework/fake/bfd-fast-path.ts'
import { SimClock } from '../../framework/fake/clock.ts'
import { SimNetwork } from '../../framework/fake/network.ts'
import { type BfdRouterFixture, defineBfdRouterTests, type RemoteBfdFastPath } from './bfd-router-suite.ts'

const TIMEOUT_MS = 10_000

function createSimulatedFactory(at: Readonly<Record<'near' | 'far', string>>): () => Promise<BfdRouterFixture> {
  return async () => {
    const clock = new SimClock()
    const network = new SimNetwork(clock)
    let seed = 0
    const random = () => ((seed += 7) % 10) / 10
    const near = new SimBfdFastPath({ clock, network: network.addHost(at.near), random })
    const far = new SimBfdFastPath({ clock, network: network.addHost(at.far), random })
    return {
      near,
      far: wrapAsRemote(far),
      addresses: at,
      nowMs: () => clock.monotonicMs(),
      advance: (ms) => clock.advance(ms),
      async waitUntil(condition) {
        const endMs = clock.monotonicMs() + TIMEOUT_MS
        while (!(await condition()) && clock.monotonicMs() < endMs) await clock.advance(5)
        return condition()
      },
      async close() {
        near.close()
        far.close()
      },
    }
  }
}

/** Wraps a simulated fast path in the asynchronous interface of one that runs in another process. */
function wrapAsRemote(fastPath: SimBfdFastPath): RemoteBfdFastPath {
  const received: Awaited<ReturnType<RemoteBfdFastPath['listReceived']>>[number][] = []
  fastPath.listen({
    onPacket: (arrival) => received.push(arrival),
    onDetectionTimeout: () => undefined,
    onPaused: () => undefined,
  })
  return {
    openSocket: async (...args) => fastPath.openSocket(...args),
    closeSocket: async (...args) => fastPath.closeSocket(...args),
    openSession: async (...args) => fastPath.openSession(...args),
    setSession: async (...args) => fastPath.setSession(...args),
    send: async (...args) => fastPath.send(...args),
    setEcho: async (...args) => fastPath.setEcho(...args),
    sessionCounters: async (...args) => fastPath.sessionCounters(...args),
    closeSession: async (...args) => fastPath.closeSession(...args),
    listReceived: async () => [...received],
  }
}

defineBfdRouterTests('simulated', createSimulatedFactory({ near: '192.0.2.1', far: '192.0.2.2' }))
defineBfdRouterTests('simulated, IPv6', createSimulatedFactory({ near: '2001:db8::1', far: '2001:db8::2' }))
