// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { randomFrom } from '../../test/sim/speaker-node-cluster.ts'
import { parseIp } from '../lib/ip.ts'
import { rankingOf } from './election.ts'
import { EvenSpread, type SpreadTicket } from './spread.ts'

const textOf = (number: number) => `10.0.${number >> 8}.${number & 255}`

function ticket(text: string, rivals: readonly string[]): SpreadTicket {
  return { text, ip: parseIp(text) ?? assert.fail(text), rivals }
}

/** The rule as its authors state it, computed from nothing. */
function byTheRule(numbers: ReadonlySet<number>, nodes: readonly string[]): Map<string, string | undefined> {
  const room = Math.ceil((1.25 * numbers.size) / nodes.length)
  const loads = new Map<string | undefined, number>()
  const entries = [...numbers]
    .toSorted((a, b) => a - b)
    .map(textOf)
    .map((ip) => {
      const owner = rankingOf({ candidates: nodes, ads: [], ip }).find((node) => (loads.get(node) ?? 0) < room)
      loads.set(owner, (loads.get(owner) ?? 0) + 1)
      return [ip, owner] as const
    })
  return new Map(entries)
}

test('1,000 random rings: no node has more than its room, history does not matter, and a change moves few', (context) => {
  const random = randomFrom(7)
  const below = (limit: number) => Math.floor(random() * limit)
  let [changes, moves] = [0, 0]
  for (let ring = 0; ring < 1000; ring++) {
    const nodes = Array.from({ length: 2 + below(11) }, (_, at) => `ring${ring}-node${at}`)
    const [spread, numbers] = [new EvenSpread(), new Set<number>()]
    const owners = () => new Map([...numbers].map(textOf).map((ip) => [ip, spread.ownerOf(ip)]))
    const toggle = (number: number) => {
      const isNew = !numbers.delete(number)
      if (isNew) numbers.add(number)
      return spread.set(textOf(number), isNew ? ticket(textOf(number), nodes) : null)
    }
    for (let left = 1 + below(40); left > 0; left--) toggle(below(1000))
    for (let step = 0; step < 10; step++, changes++) {
      const before = owners()
      const told = toggle(step % 2 === 0 ? below(1000) : ([...numbers][below(numbers.size)] ?? 0))
      const moved = [...owners()].filter(([ip, owner]) => before.has(ip) && before.get(ip) !== owner)
      assert.ok(moved.every(([ip]) => told.has(ip)))
      moves += moved.length
    }
    assert.deepEqual(owners(), byTheRule(numbers, nodes))
    const loads = [...Map.groupBy(owners().values(), (owner) => owner).values()].map(({ length }) => length)
    assert.ok(Math.max(0, ...loads) <= Math.ceil((1.25 * numbers.size) / nodes.length))
  }
  context.diagnostic(`a new or deleted Service moves ${(moves / changes).toFixed(2)} other addresses`)
  assert.ok(moves > 0 && moves <= changes, `${moves} moves in ${changes} changes`)
})

test('Services that share an address count once, and have one owner until the last of them goes', () => {
  const spread = new EvenSpread()
  const nodes = ['a', 'b']
  for (const key of ['x', 'y', 'z']) spread.set(key, ticket('10.0.0.1', nodes))
  const owner = spread.ownerOf('x')
  assert.deepEqual([spread.ownerOf('y'), spread.ownerOf('z')], [owner, owner])
  assert.equal(spread.set('x', null).size, 0)
  assert.deepEqual([spread.ownerOf('x'), spread.ownerOf('y')], [undefined, owner])
})

test('an address with other rivals is spread among these', () => {
  const spread = new EvenSpread()
  for (let at = 0; at < 9; at++) spread.set(`s${at}`, ticket(textOf(at), ['a', 'b']))
  spread.set('s0', ticket(textOf(0), ['c']))
  assert.equal(spread.ownerOf('s0'), 'c')
})

test('one change among 10,000 addresses concerns few others', () => {
  const spread = new EvenSpread()
  const nodes = ['a', 'b', 'c']
  for (let at = 0; at < 10_000; at++) spread.set(textOf(at), ticket(textOf(at), nodes))
  for (let at = 0; at < 100; at++) assert.ok(spread.set(textOf(at), null).size <= 3)
})

test('Services that share an address but not their rivals are left to the election, until their rivals are the same again', () => {
  const spread = new EvenSpread()
  const [all, healthy] = [
    ['a', 'b', 'c'],
    ['a', 'b'],
  ]
  const owners = () => [spread.ownerOf('plain'), spread.ownerOf('checked')]
  for (const key of ['plain', 'checked']) spread.set(key, ticket('10.0.0.1', all))
  const before = owners()
  assert.ok(spread.set('checked', ticket('10.0.0.1', healthy)).has('plain'))
  assert.deepEqual(owners(), [undefined, undefined])
  assert.ok(spread.set('checked', ticket('10.0.0.1', all)).has('plain'))
  assert.deepEqual(owners(), before)
})
