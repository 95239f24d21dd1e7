// SPDX-License-Identifier: Apache-2.0
/** Tests which flows the nftables agent ends for a dead Pod, and when its table exists. */
import '../../framework/netns/enter-sandbox.ts'
import assert from 'node:assert/strict'
import { createSocket } from 'node:dgram'
import { after, type TestContext, test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { eventually } from '../../framework/netns/poll.ts'
import {
  AGENT_BINARY,
  applyNftScript,
  buildSanitizedAgent,
  listNftObjects,
  TIMEOUT_MS,
  waitForCondition,
} from '../../framework/nftables/conn-forwarding-fixture.ts'
import {
  DeadPodsNode,
  FAMILIES,
  NODE,
  request,
  runOnNode,
  type TestAddress,
} from '../../framework/nftables/dead-pods-fixture.ts'

/** TIMEOUT_MS of dead-pods.c. */
const UNANSWERED_MS = 8000
/** The timer has then run out, and Linux's retransmission at 13.3 s is still to come. */
const PAST_TIMER_MS = 9500
const PAST_RETRANSMISSION_MS = 15_000

const AGENT = process.env['METALLB_EMULATED'] ? AGENT_BINARY : await buildSanitizedAgent()
const node = await DeadPodsNode.start([AGENT])
after(() => node.stop())

async function countTables(): Promise<number> {
  return (await listNftObjects(NODE, 'tables')).match(/metallb_dead_pods/g)?.length ?? 0
}

/** Lists a Pod in both IP families, which creates both tables. */
async function listPods(t: TestContext): Promise<readonly TestAddress[]> {
  const addresses = FAMILIES.map((family) => node.takeAddress(t, family))
  for (const address of addresses) await address.list('dead')

  assert.equal(await countTables(), 2)
  return addresses
}

/** Sends a request that a fault holds up until the timer has run out, and asserts that it is answered in the end. */
async function assertSurvives(address: TestAddress, fault: 'pod' | 'replies'): Promise<void> {
  const socket = await address.connect()
  const restore = await address.drop(fault)

  const result = request(socket)
  await sleep(PAST_TIMER_MS)
  await restore()

  assert.equal(await result, 'answered')
}

async function sendDatagram({ ip, family }: TestAddress): Promise<void> {
  const socket = createSocket(family === 'ipv4' ? 'udp4' : 'udp6')
  await new Promise((resolve) => socket.send('?', 80, ip, resolve))
  socket.close()
}

/** Exactly two of these cases get a reset. */
const TCP_CASES: readonly Readonly<{ name: string; run(address: TestAddress): Promise<void> }>[] = [
  {
    name: 'reset a connection after 8 s of unanswered data, which begin while its Pod is a suspect',
    async run(address) {
      const socket = await address.connect()
      await address.list('suspect')
      await address.drop('pod')

      const startMs = performance.now()
      const result = request(socket)
      await sleep(PAST_TIMER_MS)
      await address.list('dead')

      assert.equal(await result, 'ECONNRESET')
      assert.ok(performance.now() - startMs >= UNANSWERED_MS)
    },
  },
  {
    name: 'do not wait 8 s for a connection that has come from another node',
    async run(address) {
      const socket = await address.connect()
      await address.list('dead')
      await address.drop('pod')
      await runOnNode('conntrack', '--delete', '--family', address.family, '--orig-dst', address.ip)

      const startMs = performance.now()
      assert.equal(await request(socket), 'ECONNRESET')
      assert.ok(performance.now() - startMs < UNANSWERED_MS)
    },
  },
  {
    name: 'spare the connection of a Pod that is only a suspect',
    async run(address) {
      await address.list('suspect')
      await assertSurvives(address, 'pod')
    },
  },
  { name: 'spare a connection to the same Pod through a cluster IP', run: (address) => assertSurvives(address, 'pod') },
  {
    name: 'spare a connection whose replies the firewall drops',
    async run(address) {
      await address.list('dead')
      await assertSurvives(address, 'replies')
    },
  },
  {
    name: 'spare the connection of a Pod that answers although it is listed as dead',
    async run(address) {
      await address.list('dead')
      const socket = await address.connect()

      await sleep(PAST_TIMER_MS)

      assert.equal(await request(socket), 'answered')
    },
  },
  {
    name: 'spare a connection through a gap of 2 s although its Pod is listed as dead',
    async run(address) {
      const socket = await address.connect()
      await address.list('dead')

      await address.startGap(2)

      assert.equal(await request(socket), 'answered')
    },
  },
  {
    name: 'stop the timer with a reply that comes while the Pod is not listed',
    async run(address) {
      const socket = await address.connect()
      await address.list('suspect')
      const restore = await address.drop('pod')
      const result = request(socket)
      await waitForCondition('the timer has started', () => address.isUnanswered())

      await address.list(null)
      await restore()
      assert.equal(await result, 'answered')
      await sleep(PAST_TIMER_MS)
      await address.list('dead')

      assert.equal(await request(socket), 'answered')
    },
  },
  {
    name: 'start no timer for a client that only sends keepalives',
    async run(address) {
      const socket = await address.connect()
      await address.list('dead')
      await address.drop('pod')

      socket.setKeepAlive(true, 1000)
      await sleep(3000)

      assert.equal(await address.isUnanswered(), false)
    },
  },
  {
    name: 'send nothing to a client that the firewall denies',
    async run(address) {
      const socket = await address.connect()
      await address.list('suspect')
      await address.drop('pod')
      socket.write('?')
      await waitForCondition('the timer has started', () => address.isUnanswered())

      await address.drop('requests')
      await address.list('dead')
      await sleep(PAST_RETRANSMISSION_MS)

      assert.equal(socket.destroyed, false)
    },
  },
]

test('the nftables agent adds no table until a Pod is listed', async () => {
  await node.speaker.waitUntilWritten()

  assert.equal(await countTables(), 0)
})

test('the rules for dead Pods', { concurrency: true }, async (parent) => {
  // These entries keep the tables in place. Their connections wait for ARP and NDP, which would inflate a case's RTT.
  for (const address of await listPods(parent)) await address.connect()

  const cases = TCP_CASES.flatMap((testCase) =>
    FAMILIES.map((family) =>
      parent.test(`${testCase.name}, in ${family}`, (t) => testCase.run(node.takeAddress(t, family))),
    ),
  )
  await Promise.all(cases)
})

test('the nftables agent removes the tables with their last Pod, and keeps their count of resets', async () => {
  assert.equal(await countTables(), 0)
  assert.equal(node.speaker.deadPodResets, 2 * FAMILIES.length)
})

for (const family of FAMILIES) {
  test(`a sweep forgets only the UDP flows of a replaceable Pod that sends no replies, in ${family}`, async (t) => {
    const take = () => node.takeAddress(t, family)
    const [replaceable, irreplaceable, answering, clusterIp] = [take(), take(), take(), take()]
    for (const address of [replaceable, irreplaceable, answering, clusterIp]) await sendDatagram(address)
    await replaceable.connect()

    await replaceable.list('replaceable')
    await irreplaceable.list('dead')
    await answering.list('replaceable')
    await answering.connect()
    assert.ok(node.speaker.resetStaleConnections())

    await eventually(async () => assert.deepEqual(await replaceable.listFlows(), ['tcp']), TIMEOUT_MS)
    assert.deepEqual(await irreplaceable.listFlows(), ['udp'])
    assert.deepEqual(await answering.listFlows(), ['tcp', 'udp'])
    assert.deepEqual(await clusterIp.listFlows(), ['udp'])
  })
}

test('`nft` can load a listing that has running timers, and the nftables agent removes its tables again', async (t) => {
  const addresses = await listPods(t)
  for (const address of addresses) {
    const socket = await address.connect()
    await address.drop('pod')
    socket.write('?')
    await waitForCondition('the timer has started', () => address.isUnanswered())
  }
  const listings = ['ip', 'ip6'].map((ip) => listNftObjects(NODE, 'table', ip, 'metallb_dead_pods'))
  const saved = (await Promise.all(listings)).join('')
  for (const address of addresses) await address.list(null)

  await applyNftScript(NODE, saved)

  await waitForCondition('the tables are gone', async () => (await countTables()) === 0)
})

test('the nftables agent removes the tables when its speaker goes, as in a rollback', async (t) => {
  await listPods(t)

  node.speaker.close()

  await waitForCondition('the tables are gone', async () => (await countTables()) === 0)
  node.restartSpeaker()
})

test('--remove deletes the tables that a killed agent has left', async (t) => {
  await listPods(t)
  node.agent.process.signal('SIGKILL')
  await node.agent.process.waitForExit()
  assert.equal(await countTables(), 2)

  await runOnNode(AGENT, '--remove')

  assert.equal(await countTables(), 0)
  await node.agent.restart([AGENT])
})
