// SPDX-License-Identifier: Apache-2.0
/** Histories of the API server's virtual IP (VIP) that run whichever seeds are selected. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { CONTROL_PLANE_SIMULATION } from './control-plane-simulation.ts'
import { playHistory } from './history.ts'

const THREE_NODES = { nodeCount: 3, family: 'IPv4', rejectsProbes: false, rollCall: 'blocked' } as const
/** The `target` of a fault that hits the node which has the clients. */
const OWNER = 0

test('ControlPlaneSpeaker wins the clients back from a node that starts just as it is cut off', async () => {
  await playHistory(CONTROL_PLANE_SIMULATION, {
    seed: 7106,
    setup: THREE_NODES,
    events: [{ fault: 'startWhileCutOff', afterMs: 2441, durationMs: 21_018, target: 49, variant: 0 }],
  })
})

test('ControlPlaneSpeaker does not take itself for cut off while its only peer is starting', async () => {
  await playHistory(CONTROL_PLANE_SIMULATION, {
    seed: 4901,
    setup: { ...THREE_NODES, nodeCount: 5 },
    events: [
      { fault: 'crash', afterMs: 4397, durationMs: 4467, target: 403, variant: 203 },
      { fault: 'startWhileCutOff', afterMs: 3315, durationMs: 1413, target: 192, variant: 54 },
      { fault: 'blackhole', afterMs: 427, durationMs: 4528, target: 356, variant: 232 },
      { fault: 'blackhole', afterMs: 943, durationMs: 9220, target: 25, variant: 236 },
    ],
  })
})

test('a blocked gossip port counts as a split brain even if it lasts only during a pause', async () => {
  const exceptions = new Set<string>()
  const events = [
    { fault: 'sigstop', afterMs: 143, durationMs: 1240, target: 218, variant: 190 },
    { fault: 'carrierLoss', afterMs: 232, durationMs: 7020, target: 158, variant: 112 },
    { fault: 'sigstop', afterMs: 3630, durationMs: 18_867, target: 158, variant: 59 },
    { fault: 'sigstop', afterMs: 1500, durationMs: 4931, target: 184, variant: 178 },
    { fault: 'blockedGossipPort', afterMs: 2955, durationMs: 2909, target: 149, variant: 413 },
    { fault: 'shutdown', afterMs: 7561, durationMs: 43_258, target: 230, variant: 124 },
    { fault: 'carrierLoss', afterMs: 1155, durationMs: 39_360, target: 90, variant: 307 },
  ]

  await playHistory(
    CONTROL_PLANE_SIMULATION,
    { seed: 9870, setup: { ...THREE_NODES, nodeCount: 5 }, events },
    exceptions,
  )

  assert.ok(exceptions.has('split brain'))
})

test('ControlPlaneSpeaker leaves the VIP with the two peers that it meets long after its start', async () => {
  await playHistory(CONTROL_PLANE_SIMULATION, {
    seed: 7000,
    setup: { ...THREE_NODES, rejectsProbes: true },
    events: [
      { fault: 'startWhileCutOff', afterMs: 2049, durationMs: 42_099, target: 178, variant: 0 },
      { fault: 'agentHang', afterMs: 675, durationMs: 4283, target: 305, variant: 0 },
    ],
  })
})

test('ControlPlaneSpeaker wins the clients back from the minority, wherever a cluster of five splits', async () => {
  for (let target = 0; target < 5; target++) {
    await playHistory(CONTROL_PLANE_SIMULATION, {
      seed: 1,
      setup: { ...THREE_NODES, nodeCount: 5 },
      events: [{ fault: 'split', afterMs: 0, durationMs: 15_000, target, variant: 0 }],
    })
  }
})

test('ControlPlaneSpeaker does not send a deferred announcement after it has been cut off', async () => {
  await playHistory(CONTROL_PLANE_SIMULATION, {
    seed: 1,
    setup: THREE_NODES,
    events: [
      // Each restart of a peer makes the owner announce again. The rate limit defers the second time by 26 s.
      { fault: 'shutdown', afterMs: 0, durationMs: 1000, target: 1, variant: 0 },
      { fault: 'shutdown', afterMs: 4000, durationMs: 1000, target: 5, variant: 0 },
      { fault: 'lostPeers', afterMs: 4000, durationMs: 60_000, target: OWNER, variant: 0 },
    ],
  })
})

test('ControlPlaneSpeaker announces again when gossip returns to a peer that has declared it dead', async () => {
  await playHistory(CONTROL_PLANE_SIMULATION, {
    seed: 6721,
    setup: { ...THREE_NODES, nodeCount: 2 },
    events: [
      { fault: 'blackhole', afterMs: 2671, durationMs: 2993, target: OWNER, variant: 0 },
      // BFD keeps the peer in the owner's memberlist, while the peer forgets the owner.
      { fault: 'blockedGossipPort', afterMs: 2989, durationMs: 37_414, target: 77, variant: 0 },
    ],
  })
})

for (const { name, nodeCount, events } of [
  {
    name: 'its nftables agent has returned',
    nodeCount: 3,
    events: [{ fault: 'agentExit', afterMs: 0, durationMs: 9000, target: OWNER, variant: 0 }],
  },
  {
    name: 'its nftables agent has returned during the overlap',
    nodeCount: 3,
    events: [
      { fault: 'sigstop', afterMs: 0, durationMs: 478, target: OWNER, variant: 0 },
      { fault: 'agentExit', afterMs: 2200, durationMs: 2200, target: OWNER, variant: 0 },
    ],
  },
  ...[9000, 40_000].map((durationMs) => ({
    name: `a hang of ${durationMs} ms`,
    nodeCount: 2,
    events: [{ fault: 'hang', afterMs: 300, durationMs, target: OWNER, variant: 0 }],
  })),
  ...[700, 1300].map((durationMs) => ({
    name: `its link has been silent for ${durationMs} ms`,
    nodeCount: 3,
    events: [{ fault: 'blackhole', afterMs: 0, durationMs, target: OWNER, variant: 0 }],
  })),
  {
    name: 'a hang during which its carrier has flapped',
    nodeCount: 3,
    events: [
      { fault: 'hang', afterMs: 700, durationMs: 6700, target: OWNER, variant: 0 },
      { fault: 'carrierLoss', afterMs: 1200, durationMs: 650, target: OWNER, variant: 0 },
    ],
  },
  {
    name: 'a loss of carrier during which its successor has shut down',
    nodeCount: 3,
    events: [
      { fault: 'carrierLoss', afterMs: 500, durationMs: 3200, target: OWNER, variant: 0 },
      { fault: 'shutdown', afterMs: 2800, durationMs: 700, target: OWNER, variant: 0 },
    ],
  },
]) {
  test(`ControlPlaneSpeaker does not take the VIP back after ${name}`, async () => {
    const exceptions = new Set<string>()

    await playHistory(CONTROL_PLANE_SIMULATION, { seed: 1, setup: { ...THREE_NODES, nodeCount }, events }, exceptions)

    assert.deepEqual(exceptions, new Set())
  })
}

for (const fault of ['carrierLoss', 'blackhole']) {
  test(`ControlPlaneSpeaker leaves the VIP on a healthy node after it has started during a ${fault}`, async () => {
    for (const target of [1, 2]) {
      for (const durationMs of [11_500, 14_000, 22_000]) {
        const events = [
          { fault: 'powerLoss', afterMs: 0, durationMs: 40_000, target, variant: 0 },
          { fault, afterMs: 30_000, durationMs, target, variant: 0 },
        ]
        await playHistory(CONTROL_PLANE_SIMULATION, { seed: 1, setup: THREE_NODES, events })
      }
    }
  })
}

test('ControlPlaneSpeaker does not take back a VIP that it has yielded behind a blocked gossip port', async () => {
  await playHistory(CONTROL_PLANE_SIMULATION, {
    seed: 9854,
    setup: { nodeCount: 5, family: 'IPv6', rejectsProbes: false, rollCall: 'lossy' },
    events: [
      { fault: 'apiServerHang', afterMs: 9342, durationMs: 20_647, target: 31, variant: 208 },
      { fault: 'blockedGossipPort', afterMs: 176, durationMs: 37_585, target: 252, variant: 231 },
      { fault: 'apiServerHang', afterMs: 39, durationMs: 2281, target: 248, variant: 213 },
      { fault: 'deafness', afterMs: 42, durationMs: 9898, target: 103, variant: 169 },
      { fault: 'blockedGossipPort', afterMs: 11_839, durationMs: 19_327, target: 381, variant: 391 },
      { fault: 'deafness', afterMs: 37, durationMs: 438, target: 182, variant: 402 },
      { fault: 'blockedGossipPort', afterMs: 163, durationMs: 7017, target: 234, variant: 140 },
    ],
  })
})

for (const family of ['IPv4', 'IPv6'] as const) {
  test(`ControlPlaneSpeaker takes no ${family} VIP from its owner behind a firewall, although it cannot turn passive`, async () => {
    const exceptions = new Set<string>()
    const setup = { ...THREE_NODES, family, rejectsProbes: true, rollCall: 'reliable' } as const

    for (const target of [1, 3, 5]) {
      const events = [{ fault: 'lostPeers', afterMs: 5000, durationMs: 20_000, target, variant: 0 }]
      await playHistory(CONTROL_PLANE_SIMULATION, { seed: 1, setup, events }, exceptions)
    }

    assert.deepEqual(exceptions.intersection(new Set(['split brain', 'rejected probes'])), new Set())
  })
}

test('ControlPlaneSpeaker leaves the VIP to its peers if they declare it dead in a short partition', async () => {
  await playHistory(CONTROL_PLANE_SIMULATION, {
    seed: 4396,
    setup: { nodeCount: 3, family: 'IPv4', rejectsProbes: false, rollCall: 'reliable' },
    events: [
      { fault: 'lostPeers', afterMs: 5016, durationMs: 463, target: 146, variant: 45 },
      { fault: 'apiServerNotReady', afterMs: 299, durationMs: 40108, target: 354, variant: 362 },
      { fault: 'apiServerNotReady', afterMs: 22, durationMs: 38530, target: 154, variant: 97 },
      { fault: 'apiServerNotReady', afterMs: 195, durationMs: 765, target: 161, variant: 232 },
    ],
  })
})

test('ControlPlaneSpeaker leaves the VIP to the larger side as soon as that lists it', async () => {
  await playHistory(CONTROL_PLANE_SIMULATION, {
    seed: 9574,
    setup: { nodeCount: 5, family: 'IPv4', rejectsProbes: false, rollCall: 'reliable' },
    events: [{ fault: 'split', afterMs: 5266, durationMs: 1217, target: 290, variant: 333 }],
  })
})

test('ControlPlaneSpeaker does not take the VIP back from its only peer after it has received nothing', async () => {
  await playHistory(CONTROL_PLANE_SIMULATION, {
    seed: 161,
    setup: { nodeCount: 2, family: 'IPv6', rejectsProbes: true, rollCall: 'reliable' },
    events: [
      { fault: 'deafness', afterMs: 907, durationMs: 8261, target: 388, variant: 229 },
      { fault: 'split', afterMs: 9756, durationMs: 320, target: 388, variant: 88 },
      { fault: 'split', afterMs: 248, durationMs: 2735, target: 321, variant: 299 },
    ],
  })
})

test('ControlPlaneSpeaker begins no hold-down when it loses its only peer, which receives nothing', async () => {
  await playHistory(CONTROL_PLANE_SIMULATION, {
    seed: 4087,
    setup: { nodeCount: 2, family: 'IPv4', rejectsProbes: false, rollCall: 'reliable' },
    events: [
      { fault: 'deafness', afterMs: 2930, durationMs: 21021, target: 243, variant: 369 },
      { fault: 'deafness', afterMs: 7963, durationMs: 1980, target: 120, variant: 176 },
    ],
  })
})

test("ControlPlaneSpeaker leaves a dead owner's VIP to the equal side that has taken it first", async () => {
  await playHistory(CONTROL_PLANE_SIMULATION, {
    seed: 1201,
    setup: { nodeCount: 5, family: 'IPv4', rejectsProbes: false, rollCall: 'reliable' },
    events: [
      { fault: 'blackhole', afterMs: 4721, durationMs: 1312, target: 57, variant: 246 },
      { fault: 'split', afterMs: 7, durationMs: 1202, target: 392, variant: 36 },
    ],
  })
})

test('ControlPlaneSpeaker announces without the rate limit when the refutation of its death gets through late', async () => {
  await playHistory(CONTROL_PLANE_SIMULATION, {
    seed: 2649,
    setup: { nodeCount: 5, family: 'IPv6', rejectsProbes: false, rollCall: 'reliable' },
    events: [
      { fault: 'packetLoss', afterMs: 11_257, durationMs: 20_935, target: 87, variant: 221 },
      { fault: 'agentExit', afterMs: 10_832, durationMs: 36_205, target: 98, variant: 95 },
    ],
  })
})

test('ControlPlaneSpeaker asks before it announces if no peer answers its gossip after a pause', async () => {
  await playHistory(CONTROL_PLANE_SIMULATION, {
    seed: 9568,
    setup: { nodeCount: 3, family: 'IPv6', rejectsProbes: false, rollCall: 'reliable' },
    events: [
      { fault: 'blockedGossipPort', afterMs: 616, durationMs: 21_889, target: 113, variant: 91 },
      { fault: 'sigstop', afterMs: 48, durationMs: 8585, target: 416, variant: 27 },
    ],
  })
})

test('ControlPlaneSpeaker at once corrects an announcement of the previous owner that crosses its own', async () => {
  await playHistory(CONTROL_PLANE_SIMULATION, {
    seed: 5392,
    setup: { nodeCount: 5, family: 'IPv6', rejectsProbes: false, rollCall: 'reliable' },
    events: [
      { fault: 'apiServerExit', afterMs: 675, durationMs: 42_334, target: 287, variant: 157 },
      { fault: 'blackhole', afterMs: 826, durationMs: 314, target: 72, variant: 141 },
      { fault: 'apiServerExit', afterMs: 164, durationMs: 1258, target: 368, variant: 130 },
      { fault: 'lostPeers', afterMs: 1882, durationMs: 715, target: 242, variant: 285 },
    ],
  })
})
