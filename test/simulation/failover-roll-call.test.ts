// SPDX-License-Identifier: Apache-2.0
/** Tests in simulated time who answers for an address while the speakers reach each other only on the clients' link. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Finding } from '../../src/findings/finding.ts'
import { FAMILIES, FOR_GOOD_MS, RollCallFixture } from './roll-call-fixture.ts'

for (const { family, ip } of FAMILIES) {
  for (const nodeCount of [2, 3]) {
    test(`one of ${nodeCount} nodes whose cluster port is blocked takes no ${family} address, and answers for none`, async () => {
      const fixture = await RollCallFixture.start(nodeCount)
      const [owner, blocked] = fixture.listOwnerFirst(ip)
      const record = fixture.cluster.speakers.getNode(blocked.index).neighborFastPath

      fixture.begin(fixture.cluster.network.blackhole(blocked, FOR_GOOD_MS))
      await fixture.advance(20_000)

      fixture.assertOwner(ip, owner)
      fixture.assertSettled()
      assert.deepEqual(fixture.listMoves(ip), [])
      assert.ok(
        record.counters().addresses.some((address) => address.ip === ip),
        'the blocked node has won the address',
      )
    })

    test(`one of ${nodeCount} nodes whose cluster port is blocked loses its ${family} address within 1 s, and gets it back`, async () => {
      const fixture = await RollCallFixture.start(nodeCount)
      const [owner] = fixture.listOwnerFirst(ip)

      fixture.begin(fixture.cluster.network.blackhole(owner, 20_000))
      await fixture.advance(1000)
      const [successor] = fixture.listOwnerFirst(ip)
      fixture.assertOwner(ip, successor)

      await fixture.advance(22_000)
      fixture.assertOwner(ip, owner)
      assert.deepEqual(fixture.listMoves(ip), [successor.name, owner.name])
    })
  }

  test(`a node without a carrier to the cluster answers for no ${family} address of a healthy node`, async () => {
    const fixture = await RollCallFixture.start(3)
    const [owner, unplugged] = fixture.listOwnerFirst(ip)
    fixture.cluster.update(unplugged, { isDrained: true })
    await fixture.advance(10_000)

    fixture.cluster.update(unplugged, { hasCarrier: false })
    await fixture.advance(20_000)

    fixture.assertOwner(ip, owner)
    assert.deepEqual(fixture.listMoves(ip), [])
  })

  test(`two nodes that want a dead node's ${family} address at the same time agree on one`, async () => {
    const fixture = await RollCallFixture.start(3)
    const [owner, other] = fixture.listOwnerFirst(ip)

    fixture.begin(fixture.cluster.network.separate([other], FOR_GOOD_MS))
    fixture.cluster.killSpeaker(owner, 'off')
    await fixture.advance(10_000)

    fixture.assertSettled([ip])
  })

  test(`the ${family} address of a speaker that stops during a split moves within 2 s`, async () => {
    const fixture = await RollCallFixture.start(2)
    const [owner, other] = fixture.listOwnerFirst(ip)
    fixture.begin(fixture.cluster.network.separate([other], FOR_GOOD_MS))
    await fixture.advance(10_000)
    fixture.assertOwner(ip, owner)

    fixture.begin(fixture.cluster.pauseSpeaker(owner, 'stop', FOR_GOOD_MS))
    await fixture.advance(2000)

    fixture.assertOwner(ip, other)
  })

  test(`a node keeps its ${family} address when the node that stood in for it stops just after a split`, async () => {
    const fixture = await RollCallFixture.start(3)
    const { cluster } = fixture
    const [owner, ...peers] = fixture.listOwnerFirst(ip)
    fixture.begin(cluster.network.separate([owner], 10_000))
    await fixture.advance(10_000)

    // The last frame that the owner gets from its substitute still lists the address.
    const doesOwnerAnswer = () => cluster.clients.listResponders(ip).includes(owner.name)
    cluster.speakers.rollCall.passes = () => false
    assert.ok(await cluster.clock.runUntil(doesOwnerAnswer, 1000))
    await fixture.advance(100)

    // Both peers stop, so that the substitute's old list outweighs the owner.
    for (const node of peers) fixture.begin(cluster.stopSpeaker(node))
    await fixture.advance(300)

    assert.ok(doesOwnerAnswer())
  })

  test(`a speaker that resumes behind a blocked gossip port leaves its ${family} address alone until gossip passes`, async () => {
    const fixture = await RollCallFixture.start(5)
    const { cluster } = fixture
    const [paused] = fixture.listOwnerFirst(ip)
    fixture.begin(cluster.network.blockGossipPort(paused, 20_000))
    fixture.begin(cluster.pauseSpeaker(paused, 'stop', 8000))
    await fixture.advance(7000)
    const [successor] = fixture.listOwnerFirst(ip)

    await fixture.advance(12_000)
    fixture.assertOwner(ip, successor)
    assert.deepEqual(fixture.listMoves(ip), [successor.name])

    await fixture.advance(60_000)
    fixture.assertOwner(ip, paused)
    fixture.frames.length = 0
    await fixture.advance(10_000)
    assert.deepEqual(fixture.frames, [])
  })

  test(`a failover of an ${family} address within the larger side of a lasting split is as fast as any other`, async () => {
    const fixture = await RollCallFixture.start(5)
    const { cluster } = fixture
    const [owner, , , , cutOff] = fixture.listOwnerFirst(ip)
    assert.ok(cutOff)
    fixture.begin(cluster.network.separate([cutOff], FOR_GOOD_MS))
    await fixture.advance(20_000)

    cluster.killSpeaker(owner, 'off')

    assert.ok(await cluster.clock.runUntil(() => cluster.clients.lookUp(ip) !== owner.name, 600))
  })

  test(`a speaker that restarts behind a firewall leaves the ${family} address to its only peer`, async () => {
    // Each of the two has the lower address once.
    for (const at of [0, 1]) {
      const fixture = await RollCallFixture.start(2)
      const [restarted, peer] = [fixture.cluster.pickNode(at), fixture.cluster.pickNode(at + 1)]
      fixture.cluster.killSpeaker(restarted, 'exited')
      await fixture.advance(10_000)
      fixture.moves.length = 0

      fixture.begin(fixture.cluster.network.separate([restarted], FOR_GOOD_MS))
      await fixture.cluster.startSpeaker(restarted)
      await fixture.advance(10_000)

      fixture.assertOwner(ip, peer)
      assert.deepEqual(fixture.listMoves(ip), [])
    }
  })

  test(`the owner of an ${family} address corrects each announcement of a node that receives nothing`, async () => {
    const fixture = await RollCallFixture.start(3, { linkCount: 1 })
    const [owner, deaf] = fixture.listOwnerFirst(ip)

    fixture.begin(fixture.cluster.network.deafen(deaf, FOR_GOOD_MS))
    const hasMoved = () => fixture.cluster.clients.lookUp(ip) === deaf.name
    assert.ok(await fixture.cluster.clock.runUntil(hasMoved, 20_000))

    for (let round = 0; round < 10; round++) {
      await fixture.advance(1001)
      fixture.assertOwner(ip, owner)
    }
  })

  test(`the ${family} address of one of two nodes moves for good when that node receives nothing`, async () => {
    const fixture = await RollCallFixture.start(2, { linkCount: 1 })
    const [deaf, other] = fixture.listOwnerFirst(ip)

    fixture.begin(fixture.cluster.network.deafen(deaf, FOR_GOOD_MS))
    await fixture.advance(15_000)

    for (let round = 0; round < 10; round++) {
      await fixture.advance(1001)
      fixture.assertOwner(ip, other)
    }
  })

  for (const { name, lostFromMs, lostMs, isLost } of [
    { name: 'before the roll call got through', lostFromMs: 0, lostMs: 15_000, isLost: () => true },
    {
      name: "while its owner's frames were lost",
      lostFromMs: 15_000,
      lostMs: 2000,
      isLost: (from: string, owner: string) => from === owner,
    },
  ]) {
    test(`an ${family} address returns from a node that has taken it ${name}`, async () => {
      const fixture = await RollCallFixture.start(3)
      const { rollCall } = fixture.cluster.speakers
      const [owner, blocked] = fixture.listOwnerFirst(ip)
      fixture.begin(fixture.cluster.network.blackhole(blocked, FOR_GOOD_MS))
      await fixture.advance(lostFromMs)

      rollCall.passes = ({ from, link }) => link.name === 'eth1' && !isLost(from, owner.address)
      await fixture.advance(lostMs)
      assert.ok(fixture.listMoves(ip).includes(blocked.name))

      rollCall.passes = ({ link }) => link.name === 'eth1'
      await fixture.advance(3000)
      fixture.assertOwner(ip, owner)
    })
  }

  test(`the replayed frames of a dead speaker withhold no ${family} address from its successor`, async () => {
    const fixture = await RollCallFixture.start(2)
    const { cluster } = fixture
    const [owner, other] = fixture.listOwnerFirst(ip)
    fixture.begin(cluster.network.separate([other], FOR_GOOD_MS))
    await fixture.advance(10_000)
    const recorded = fixture.frames.filter(({ from }) => from === owner.address)

    cluster.killSpeaker(owner, 'off')
    for (let elapsedMs = 0; elapsedMs < 15_000; elapsedMs += 250) {
      for (const frame of recorded) cluster.speakers.rollCall.inject(frame)
      await fixture.advance(250)
      if (elapsedMs >= 1500) fixture.assertOwner(ip, other)
    }
  })

  test(`the survivor of two nodes announces an ${family} address as soon as it has declared its peer dead`, async () => {
    const fixture = await RollCallFixture.start(2)
    const [owner, survivor] = fixture.listOwnerFirst(ip)
    const { clock, clients } = fixture.cluster

    fixture.cluster.killSpeaker(owner, 'off')
    assert.ok(await clock.runUntil(() => clients.listResponders(ip).length > 0, 520))
    await fixture.advance(1)

    fixture.assertOwner(ip, survivor)
  })

  test(`a node keeps an ${family} address that only it can serve while its cluster port is blocked`, async () => {
    const fixture = await RollCallFixture.start(3)
    const localIp = family === 'IPv4' ? '10.20.0.5' : 'fd00:20::5'
    const [owner] = fixture.listOwnerFirst(localIp)
    fixture.placeOnlyPod(localIp, owner)

    fixture.begin(fixture.cluster.network.blackhole(owner, FOR_GOOD_MS))
    await fixture.advance(20_000)

    fixture.assertOwner(localIp, owner)
  })
}

for (const rollCall of ['reliable', 'lossy'] as const) {
  for (const nodeCount of [2, 4]) {
    test(`even halves of ${nodeCount} nodes keep their addresses, with a ${rollCall} roll call`, async () => {
      const fixture = await RollCallFixture.start(nodeCount, { rollCall })

      fixture.begin(fixture.cluster.network.separate(fixture.cluster.nodes.slice(nodeCount / 2), FOR_GOOD_MS))
      await fixture.advance(30_000)

      fixture.assertSettled()
      assert.deepEqual(fixture.moves, [])
    })
  }
}

test('no address moves during a split if three frames in a row are lost', async () => {
  const fixture = await RollCallFixture.start(2)
  const { rollCall } = fixture.cluster.speakers
  fixture.begin(fixture.cluster.network.separate([fixture.cluster.pickNode(0)], FOR_GOOD_MS))
  await fixture.advance(5000)

  const counts = new Map<string, number>()
  rollCall.passes = ({ from }) => {
    counts.set(from, (counts.get(from) ?? 0) + 1)
    return (counts.get(from) ?? 0) % 4 === 0
  }
  await fixture.advance(20_000)

  fixture.assertSettled()
  assert.deepEqual(fixture.moves, [])
})

for (const { name, pauseMs } of [
  { name: 'at once', pauseMs: 0 },
  { name: 'one after the other', pauseMs: 3000 },
]) {
  test(`one node answers each first request after the cluster's switch has failed and all speakers have restarted ${name}`, async () => {
    const fixture = await RollCallFixture.start(3)
    const { cluster } = fixture
    for (const node of cluster.nodes) cluster.update(node, { hasCarrier: false, hasLocalApiServer: true })
    await fixture.advance(20_000)
    assert.deepEqual(fixture.moves, [])

    for (const node of cluster.nodes) {
      cluster.killSpeaker(node, 'exited')
      await cluster.startSpeaker(node)
      await fixture.advance(pauseMs)
    }
    await fixture.advance(10_000)

    fixture.assertSettled()
  })
}

test('a node without a carrier to the cluster announces nothing while one of the working speakers does not answer', async () => {
  const fixture = await RollCallFixture.start(3)
  const [unplugged, unheard] = [fixture.cluster.pickNode(0), fixture.cluster.pickNode(1)]
  fixture.cluster.speakers.rollCall.passes = ({ from }) => from !== unheard.address

  fixture.cluster.update(unplugged, { hasCarrier: false })
  await fixture.advance(20_000)

  assert.deepEqual(
    fixture.moves.filter(({ to }) => to === unplugged.name),
    [],
  )
})

test('with a manual failback, a node that has yielded leaves the addresses where they are when the split heals', async () => {
  const fixture = await RollCallFixture.start(5, { failback: 'manual' })
  const { cluster } = fixture
  const [owner, other] = fixture.listOwnerFirst('10.20.0.1')

  // Two nodes that stay together have not lost all their peers, so the memberlist alone begins no hold-down.
  fixture.begin(cluster.network.separate([owner, other], 10_000))
  await fixture.advance(9000)
  assert.notDeepEqual(fixture.moves, [])
  assert.ok(fixture.moves.length < 10, 'the two must not pass their addresses to and fro')

  fixture.moves.length = 0
  await fixture.advance(10_000)

  fixture.assertSettled()
  assert.deepEqual(fixture.moves, [])
})

test('a split keeps one owner for each address while the memberlist key is rotated', async () => {
  const fixture = await RollCallFixture.start(2)
  const { cluster } = fixture
  fixture.begin(cluster.network.separate([cluster.pickNode(0)], FOR_GOOD_MS))

  // The first speaker has switched to the new key when the second gets it.
  cluster.secret++
  cluster.mountSecret(cluster.pickNode(0))
  await fixture.advance(190_000)
  cluster.mountSecret(cluster.pickNode(1))
  await fixture.advance(5000)

  fixture.assertSettled()
  assert.deepEqual(fixture.moves, [])
})

test('speakers without a common key both answer', async () => {
  const fixture = await RollCallFixture.start(2)
  const { cluster } = fixture
  const host = cluster.pickNode(0)

  cluster.killSpeaker(host, 'exited')
  host.mountedSecret++
  await cluster.startSpeaker(host)
  await fixture.advance(10_000)

  for (const { ip } of FAMILIES) assert.equal(cluster.clients.listResponders(ip).length, 2)
})

for (const nodeCount of [1, 2, 3]) {
  test(`a healthy cluster of ${nodeCount} sends no roll call, even during a rollout`, async () => {
    const fixture = await RollCallFixture.start(nodeCount)

    for (const node of fixture.cluster.nodes) {
      await fixture.cluster.speakers.runUntilSettled(fixture.cluster.stopSpeaker(node))
      await fixture.advance(2000)
      await fixture.cluster.startSpeaker(node)
      await fixture.advance(5000)
    }

    assert.deepEqual(fixture.frames, [])
  })
}

test('a majority sends no roll call when a node dies', async () => {
  const fixture = await RollCallFixture.start(3)

  fixture.cluster.killSpeaker(fixture.cluster.pickNode(0), 'off')
  await fixture.advance(10_000)

  assert.deepEqual(fixture.frames, [])
})

test("a lone survivor slows down to one frame in 2 s, and sends only on the clients' link", async () => {
  const fixture = await RollCallFixture.start(2)
  fixture.cluster.killSpeaker(fixture.cluster.pickNode(0), 'off')
  await fixture.advance(15_000)

  fixture.frames.length = 0
  await fixture.advance(20_000)

  assert.deepEqual(
    fixture.frames.map(({ link }) => link.name),
    Array(10).fill('eth1'),
  )
})

test('replayed urgent questions make a speaker send at most six rounds a second, after a burst of 24', async () => {
  const fixture = await RollCallFixture.start(2)
  const { cluster } = fixture
  const [dead, survivor] = [cluster.pickNode(0), cluster.pickNode(1)]
  fixture.begin(cluster.network.separate([dead], FOR_GOOD_MS))
  await cluster.clock.runUntil(() => fixture.frames.some(({ from }) => from === dead.address), 1000)
  const question = fixture.frames.find(({ from }) => from === dead.address) ?? assert.fail()

  cluster.killSpeaker(dead, 'off')
  for (let elapsedMs = 0; elapsedMs < 10_000; elapsedMs += 10) {
    cluster.speakers.rollCall.inject(question)
    await fixture.advance(10)
  }

  const count = fixture.frames.filter(({ from }) => from === survivor.address).length
  assert.ok(count >= 40 && count <= 85, String(count))
})

test('both sides report a split in the same words, and the roll call ends with it', async () => {
  const fixture = await RollCallFixture.start(3)
  const { cluster } = fixture
  const reports = cluster.nodes.map((node) => {
    const findings: (readonly Finding[])[] = []
    cluster.getSpeaker(node).membership.split.onFindings((found) => findings.push(found))
    return findings
  })

  fixture.begin(cluster.network.blackhole(cluster.pickNode(0), 20_000))
  await fixture.advance(19_000)
  const messages = new Set(reports.map((findings) => findings.at(-1)?.[0]?.message))
  assert.deepEqual(
    [...messages],
    [
      "The cluster is split, because node0 cannot reach node1 and node2. Their speakers hear each other only on the clients' network. The side with node1 and node2 answers for all Layer 2 addresses that it can serve. Check the link that has the node's own address on node0, and that port 7946 (TCP and UDP) is open between the two sides.",
    ],
  )

  await fixture.advance(12_000)
  fixture.frames.length = 0
  await fixture.advance(10_000)
  assert.deepEqual([reports.map((findings) => findings.at(-1)), fixture.frames], [[[], [], []], []])
})
