// SPDX-License-Identifier: Apache-2.0
/** Tests the roll call in simulated time on other networks than one link with one cluster on it. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Keyring } from '../../src/gossip/keyring.ts'
import { buildEcho, CallerTable } from '../../src/speaker/roll-call/caller-table.ts'
import { RollCallChannel } from '../../src/speaker/roll-call/channel.ts'
import { buildLink } from '../framework/fake/link-builder.ts'
import { MEMBERLIST_PORT } from '../framework/fake/speaker-cluster.ts'
import { FAMILIES, FOR_GOOD_MS, RollCallFixture } from './roll-call-fixture.ts'

type NeighborOptions = Readonly<{ address: string; port: number; secret: number; ip: string }>

/** Adds a speaker of a large group to the clients' link. It answers each question that it can read, and lists `ip`. */
function addNeighbor({ cluster }: RollCallFixture, { address, port, secret, ip }: NeighborOptions): void {
  const { clock } = cluster
  const link = buildLink({ name: 'eth1', mac: '02:00:00:00:ff:01' })
  const openSocket = cluster.speakers.rollCall.connect('neighbor', { links: { list: () => [link] }, clock })
  const config = { key: new Keyring(Uint8Array.of(secret), clock), bind: { address, port } }
  const answer = { sender: address, instance: 1, weight: 10, askMs: 0, isUrgent: false, addresses: [ip] }
  const callers = new CallerTable(answer.instance)

  const channel: RollCallChannel = new RollCallChannel(config, openSocket, (messages) => {
    const nowMs = Math.floor(clock.monotonicMs())
    for (const { message, mac } of messages) callers.record(message, { link: link.name, mac, nowMs })

    const echoes = callers.list().map((caller) => buildEcho(caller, { isContact: false }))
    if (messages.length > 0) channel.send({ ...answer, sentMs: nowMs, echoes }, link)
  })
}

/** Gives each node a second card on the clients' link. It has no address, and no advertisement names it. */
async function addSpareCards({ cluster }: RollCallFixture): Promise<void> {
  const { speakers } = cluster
  for (const node of speakers.nodes) speakers.setLinks(node, [...node.links.list(), { name: 'eth2', addresses: [] }])

  speakers.rollCall.findSwitch = (name) => (name === 'eth0' ? 'cluster' : 'clients')
  speakers.rollCall.passes = ({ link }) => link.name !== 'eth0'
  await cluster.clock.advance(1000)
}

for (const { family, ip } of FAMILIES) {
  for (const { name, differences, yields } of [
    { name: 'its missing peer', differences: {}, yields: true },
    { name: 'another cluster with the same key', differences: { address: '10.9.0.1' }, yields: false },
    { name: 'another cluster with the same node addresses', differences: { secret: 9 }, yields: false },
    { name: 'another installation on the same nodes', differences: { port: 7950 }, yields: false },
  ]) {
    test(`a lone speaker ${yields ? 'yields an' : 'yields no'} ${family} address to ${name}`, async () => {
      const fixture = await RollCallFixture.start(2)
      const [owner, survivor] = fixture.listOwnerFirst(ip)

      fixture.cluster.killSpeaker(owner, 'off')
      addNeighbor(fixture, { address: owner.address, port: MEMBERLIST_PORT, secret: 0, ip, ...differences })
      await fixture.advance(2000)

      assert.deepEqual(fixture.cluster.clients.listResponders(ip), yields ? [] : [survivor.name])
    })
  }

  test(`a node yields no ${family} address to a larger group on another segment`, async () => {
    const fixture = await RollCallFixture.start(3)
    const { cluster } = fixture
    const [owner] = fixture.listOwnerFirst(ip)
    cluster.speakers.rollCall.passes = ({ from }, to) => from !== owner.address && to !== owner.address

    fixture.begin(cluster.network.separate([owner], FOR_GOOD_MS))
    await fixture.advance(10_000)

    assert.ok(cluster.clients.listResponders(ip).includes(owner.name))
  })
}

for (const nodeCount of [2, 3]) {
  test(`a split of ${nodeCount} nodes with two cards on the clients' link takes nothing from the larger or equal side`, async () => {
    const fixture = await RollCallFixture.start(nodeCount)
    const separated = fixture.cluster.pickNode(0)
    await addSpareCards(fixture)

    fixture.begin(fixture.cluster.network.separate([separated], FOR_GOOD_MS))
    await fixture.advance(15_000)

    fixture.assertSettled()
    assert.deepEqual(
      fixture.moves.filter(({ to }) => nodeCount === 2 || to === separated.name),
      [],
    )
  })
}

test("two nodes with two cards on the clients' link agree, whichever is heard first", async () => {
  for (const at of [0, 1]) {
    const fixture = await RollCallFixture.start(2)
    const { cluster } = fixture
    const first = cluster.pickNode(at)
    await addSpareCards(fixture)

    cluster.speakers.rollCall.passes = () => false
    fixture.begin(cluster.network.separate([first], FOR_GOOD_MS))
    await fixture.advance(6000)

    cluster.speakers.rollCall.passes = ({ from, link }) => link.name !== 'eth0' && from === first.address
    await fixture.advance(500)

    cluster.speakers.rollCall.passes = ({ link }) => link.name !== 'eth0'
    await fixture.advance(8000)

    fixture.assertSettled()
  }
})

test("an owner corrects the announcement of a node with two cards on the clients' link", async () => {
  const fixture = await RollCallFixture.start(3)
  const { rollCall } = fixture.cluster.speakers
  const [owner, blocked] = fixture.listOwnerFirst('fd00:20::4')
  await addSpareCards(fixture)
  fixture.begin(fixture.cluster.network.blackhole(blocked, FOR_GOOD_MS))
  await fixture.advance(15_000)

  rollCall.passes = ({ from, link }) => link.name !== 'eth0' && from !== owner.address
  await fixture.advance(2000)
  assert.ok(fixture.listMoves('fd00:20::4').includes(blocked.name))

  rollCall.passes = ({ link }) => link.name !== 'eth0'
  await fixture.advance(3000)
  fixture.assertSettled()
})

test('a cluster without an L2Advertisement sends no roll call during a split', async () => {
  const fixture = await RollCallFixture.start(2)
  const { cluster } = fixture
  cluster.api.delete('L2Advertisement', 'metallb-system', 'a')
  await fixture.advance(2000)

  fixture.begin(cluster.network.separate([cluster.pickNode(0)], FOR_GOOD_MS))
  await fixture.advance(10_000)

  assert.deepEqual(fixture.frames, [])
})

test('a healthy cluster sends no roll call when a node that has just booted joins it', async () => {
  const fixture = await RollCallFixture.start(2)
  const { cluster } = fixture
  const booted = cluster.hosts[2] ?? assert.fail()

  cluster.addNode(booted)
  await cluster.startSpeaker(booted)
  await fixture.advance(40_000)

  fixture.assertSettled()
  assert.deepEqual(fixture.frames, [])
})

test("a speaker of 0.1.0 keeps its addresses when the cluster's switch fails, although it answers no roll call", async () => {
  const fixture = await RollCallFixture.start(3)
  const { cluster } = fixture
  const [released] = fixture.listOwnerFirst('fd00:20::4')
  cluster.getSpeaker(released).membership.speakerList.updateMetadata({ electionVersion: 1 })
  cluster.speakers.rollCall.passes = ({ from, link }, to) =>
    link.name === 'eth1' && from !== released.address && to !== released.address
  await fixture.advance(2000)

  for (const node of cluster.nodes) cluster.update(node, { hasCarrier: false })
  await fixture.advance(20_000)

  assert.deepEqual(fixture.moves, [])
})
