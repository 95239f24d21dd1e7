// SPDX-License-Identifier: Apache-2.0
/**
 * Tests speakers that form a memberlist in a cluster: discovery, failover and status writes, with and without the API
 * server. The tests run in order. speaker-ring.test.ts runs this file in network namespaces.
 */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { after, before, test } from 'node:test'
import { fieldAt } from '../../lab/cluster/field.ts'
import { service } from '../../lab/cluster/objects.ts'
import { type Objects, observedAll } from '../../lab/cluster/observe.ts'
import { monotonicMs } from '../../lab/failover-record.ts'
import { encode, gratuitous } from '../../src/l2/arp.ts'
import { Prober } from '../lab/failover-prober.ts'
import { Tap, until } from '../lab/wire-namespace.ts'
import { LABELS, NODES, type NodeName, RingScene } from './speaker-ring-scene.ts'

/** Twice the 1 s failover target, to allow for a busy machine. */
const TAKEN_OVER_MS = 2000
const STATION = '02:00:00:00:00:ff'
/** No host has this address. */
const NOBODY = '192.168.1.99'
let scene: RingScene
let prober: Prober
/** Address of the Service `web`, for which node-1 is the preferred announcer. */
let address = ''

before(async () => {
  scene = await RingScene.open()
  address = await scene.serve('web', 'node-1')
  prober = new Prober(scene.client, [address])
  await prober.ready()
})
after(async () => {
  await prober.stop()
  await scene.close()
})

/** Kills a node's speaker and asserts that the other node takes over in time. */
async function crash(node: NodeName): Promise<void> {
  const killedMs = monotonicMs()
  await scene.on(node).kill()
  const tookMs = (await prober.takenOver(scene.macOf(node), killedMs)) - killedMs
  assert.ok(tookMs <= TAKEN_OVER_MS, `${tookMs} ms`)
}

/** Returns the label selectors with which speakers listed Pods, and the requests that were denied to them. */
function asked(): { lists: string[]; refused: string[] } {
  const all = scene.server.auditEvents().filter(({ user }) => user.username.endsWith(':speaker'))
  const lists = all.filter(({ verb, objectRef }) => verb === 'list' && objectRef?.resource === 'pods')
  const refused = all.filter(({ responseStatus }) => responseStatus?.code === 403)
  return {
    lists: lists.map(({ requestURI }) => new URL(requestURI, 'https://x').searchParams.get('labelSelector') ?? ''),
    refused: refused.map(({ verb, requestURI }) => `${verb} ${requestURI}`),
  }
}

test('a speaker that restarts while another speaker Pod is unreachable does not rewrite its ServiceL2Status', async () => {
  const lost = await scene.addPod('node-9', NOBODY)
  await scene.start('node-1')
  const first = await scene.statusNames('web', 'node-1')
  await scene.on('node-1').kill()
  await scene.start('node-1')
  await scene.serve('marker', 'node-1') // The marker's status is written after any corrections made at startup.
  await scene.statusNames('marker', 'node-1')
  assert.equal((await scene.statusNames('web', 'node-1'))?.metadata.resourceVersion, first?.metadata.resourceVersion)
  await scene.server.client.delete(service('marker'))
  await scene.server.client.delete(lost)
  await scene.on('node-1').stop()
})

test('speakers discover each other by their Pod addresses, with the RBAC permissions of the manifests', async () => {
  await scene.start('node-1')
  await scene.start('node-2')
  await scene.watching()
  const { lists, refused } = asked()
  assert.deepEqual([new Set(lists), refused], [new Set([LABELS]), []])
  await prober.settled(scene.macOf('node-1'))
  await scene.statusNames('web', 'node-1')
})

test('the address and its ServiceL2Status fail over when a speaker is killed, and fail back when it restarts', async () => {
  await crash('node-1')
  await scene.statusNames('web', 'node-2')
  await scene.start('node-1')
  await prober.settled(scene.macOf('node-1'))
  await scene.statusNames('web', 'node-1')
})

test('without the API server, failover works and a restarted speaker rejoins the memberlist through the Node addresses', async () => {
  await scene.correctNodes()
  for (const node of NODES) {
    const kept = () => readFileSync(join(scene.runDirectory(node), 'speaker-state'), 'utf8')
    await until(
      () => kept().includes(address) && kept().includes('"192.168.1.12"'),
      `${node} to checkpoint its state`,
      10_000,
    )
  }
  await scene.server.kill()
  await scene.on('node-2').said('the API server does not answer; what is known stays in use')
  await crash('node-1')
  const again = await scene.start('node-1')
  await again.said(({ msg }) => msg.startsWith('the Pods of the speakers cannot be listed; the addresses of the Nodes'))
  const { nodes } = await again.said('joined the ring of speakers')
  assert.deepEqual(nodes, ['node-2'])
  await prober.settled(scene.macOf('node-1'))
  await scene.server.start()
  await again.said('the API server answers; its objects replace the last known state')
  await scene.statusNames('web', 'node-1')
})

test('the speaker records an addressConflict event with the MAC of an external host that claims its address, and keeps announcing', async () => {
  const tap = new Tap('switch')
  await tap.ready
  const number = address.split('.').reduce((all, part) => all * 256 + Number(part), 0)
  const claim = setInterval(() => tap.send(encode(gratuitous('request', number, STATION))), 300)
  try {
    const about = encodeURIComponent('involvedObject.name=web,reason=addressConflict')
    const events: Objects = await observedAll(
      scene.server.client,
      `/api/v1/namespaces/default/events?fieldSelector=${about}`,
      { holds: ({ size }) => size > 0, what: 'an addressConflict event exists' },
    )
    const [event] = events.values()
    assert.match(
      String(fieldAt(event, 'message')),
      new RegExp(`^station ${STATION} on interface eth0 of node "node-1"`),
    )
    assert.equal(fieldAt(event, 'type'), 'Warning')
    const { metadata } = await scene.server.client.get('/api/v1/namespaces/default/services/web')
    assert.equal(fieldAt(event, 'involvedObject', 'uid'), metadata.uid)
  } finally {
    clearInterval(claim)
    await tap.close()
  }
  await prober.settled(scene.macOf('node-1'))
})
