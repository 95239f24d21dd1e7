// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { holds, service } from '../../../../test/ipam/objects.ts'
import { bgp, l2, NAMESPACE, pool } from '../../../../test/model/objects.ts'
import { ETH0 } from '../../../../test/scenarios/peering-world.ts'
import { SimClock } from '../../../../test/sim/clock.ts'
import { draftModel } from '../../../model/load.ts'
import { MOST_STRANGERS, type Stranger } from '../../../model/network.ts'
import type { Known } from '../catalog.ts'
import { Advance, kept } from './advance.ts'

const LAN = { prefix: '192.0.2.0/24', gateways: ['192.0.2.1'] }
const MAC = '02:00:00:00:00:99'
const from = (first: number, count: number) => Array.from({ length: count }, (_, at) => `192.0.2.${first + at}`)

function rig({ ad = l2('all'), networks = [LAN], there = new Set<string>() } = {}) {
  const clock = new SimClock()
  const { model } = draftModel([pool('lan', ['192.0.2.0/24']), ad], { namespace: NAMESPACE })
  const services = new Map<string, Known>()
  const asked: string[] = []
  const seen = { strangers: [] as readonly Stranger[], isProxy: false }
  const stations = {
    linkTo: () => ETH0,
    strangerAt: (ip: string) => Promise.resolve(asked.push(ip) > 0 && there.has(ip) ? MAC : null),
    isNoStranger: () => seen.isProxy,
  }
  const tell = ({ strangers }: Pick<typeof seen, 'strangers'>) => void (seen.strangers = strangers)
  const advance = new Advance({ model: () => model, services, networks: () => networks, stations, tell, clock })
  advance.start()
  const give = (address: string) => {
    services.set(address, { service: service('s', holds(address)), uid: '', endpoints: [] })
    advance.planned(address)
  }
  const askedWithin = async (ms: number) => {
    await clock.advance(ms)
    return asked.splice(0)
  }
  return { give, askedWithin, seen }
}

test('the next 8 free addresses are asked for, a further one when one is given, and all again after 5 minutes', async () => {
  const { give, askedWithin } = rig()
  assert.deepEqual(await askedWithin(1000), from(2, 8))
  give('192.0.2.2')
  assert.deepEqual(await askedWithin(1000), ['192.0.2.10'])
  assert.deepEqual(await askedWithin(290_000), [])
  assert.deepEqual(await askedWithin(10_000), from(3, 8))
})

test("a stranger's address is told and is not one of the 8; it is forgotten when the stranger has gone", async () => {
  const there = new Set(['192.0.2.3'])
  const { askedWithin, seen } = rig({ there })
  assert.deepEqual(await askedWithin(1000), from(2, 9))
  assert.deepEqual(seen.strangers, [{ address: '192.0.2.3', mac: MAC }])
  there.clear()
  await askedWithin(301_000)
  assert.deepEqual(seen.strangers, [])
})

test('a host that answers for everything gets a bounded list, and none when it is known as a proxy', async () => {
  const { askedWithin, seen } = rig({ there: new Set(from(0, 256)) })
  assert.equal((await askedWithin(1000)).length, MOST_STRANGERS + 8)
  assert.equal(seen.strangers.length, MOST_STRANGERS)
  seen.isProxy = true
  await askedWithin(61_000)
  assert.deepEqual(seen.strangers, [])
})

test('nothing is asked for a pool of BGP alone, or by a speaker that is not the first of the network', async () => {
  assert.deepEqual(await rig({ ad: bgp('all') }).askedWithin(600_000), [])
  assert.deepEqual(await rig({ networks: [] }).askedWithin(600_000), [])
})

test('the routes of the node are read twice a minute, however often links change', async () => {
  const clock = new SimClock()
  let reads = 0
  const settings = kept(() => ++reads, clock)
  for (let second = 0; second < 60; second++) {
    settings()
    await clock.advance(1000)
  }
  assert.equal(reads, 2)
})
