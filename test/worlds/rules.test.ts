// SPDX-License-Identifier: Apache-2.0
/** Checks that every behaviour rule has a golden case, and that this case fails for a mutant that breaks the rule. */
import assert from 'node:assert/strict'
import { after, before, describe, test } from 'node:test'
import { Arena, mutate } from './mutants.ts'
import type { Mutant } from './rule.ts'
import { outcomeOf, partOf } from './rule-outcome.ts'
import { readWorld, worldNames } from './rule-worlds.ts'
import { RULES } from './rules.ts'
import { ELSEWHERE } from './rules-elsewhere.ts'

const WORLDS = worldNames().map(readWorld)
const worldsOf = (id: string) => WORLDS.filter(({ rules }) => rules.includes(id)).map(({ name }) => name)
/** Number of mutants tested in parallel, equal to the number of CPU cores that can be assumed. */
const HUNTERS = 2

test('every behaviour rule has a unique ID', () => {
  const ids = RULES.map(({ id }) => id)
  assert.deepEqual(
    ids.filter((id, at) => ids.indexOf(id) !== at),
    [],
  )
})

test('every rule that cannot be simulated has a description, a reason and a unique ID', () => {
  const elsewhere = ELSEWHERE.map(({ id }) => id)
  const shown = new Set(RULES.map(({ id }) => id))
  assert.deepEqual(
    elsewhere.filter((id, at) => shown.has(id) || elsewhere.indexOf(id) !== at),
    [],
  )
  assert.deepEqual(
    ELSEWHERE.filter(({ says, why }) => says === '' || why === ''),
    [],
  )
})

test('every behaviour rule has a golden case', () => {
  assert.deepEqual(
    RULES.map(({ id }) => id).filter((id) => worldsOf(id).length === 0),
    [],
  )
})

test('every golden case refers to at least one rule, and only to existing ones', () => {
  const ids = new Set(RULES.map(({ id }) => id))
  const unknown = WORLDS.flatMap(({ name, rules }) => rules.filter((id) => !ids.has(id)).map((id) => `${name}: ${id}`))
  assert.deepEqual(unknown, [])
  assert.deepEqual(
    WORLDS.filter(({ rules }) => rules.length === 0),
    [],
  )
})

describe('simulate produces the expected output for the golden case', () => {
  for (const world of WORLDS) {
    test(world.name, async () => {
      assert.deepEqual(partOf(await outcomeOf(world), world.expected), world.expected)
    })
  }
})

test('applyMutant requires the search text to occur exactly once', () => {
  const mutant = { file: 'a.ts', find: 'one', replace: 'two' }
  assert.equal(mutate('this one', mutant), 'this two')
  assert.throws(() => mutate('none at all, none', mutant), /2 times, not once/)
  assert.throws(() => mutate('nothing', mutant), /0 times, not once/)
})

describe('MutationSandbox', () => {
  const mutant = { file: 'src/ipam/room.ts', find: 'export class Room {', replace: 'export class Room {' }

  test('reports a mutant that changes nothing as surviving', async () => {
    assert.equal(await hunted(mutant), null)
  })

  test('reports a mutant that triggers an assertion as caught', async () => {
    assert.equal(await hunted({ ...mutant, find: 'this.#free.take(position)', replace: 'void position' }), 'deleted')
  })

  test('rejects a mutant with a syntax error instead of reporting it as caught', async () => {
    await assert.rejects(hunted({ ...mutant, replace: 'export class {' }), /SyntaxError/)
  })
})

describe('a golden case catches the mutant that breaks the rule', { concurrency: HUNTERS }, () => {
  const idle: Arena[] = []
  before(async () => {
    for (let opened = 0; opened < HUNTERS; opened++) idle.push(await Arena.open())
  })
  after(() => Promise.all(idle.map((arena) => arena.close())))

  for (const { id, says, mutant } of RULES) {
    test(`${id}: ${says}`, async () => {
      const arena = idle.pop()
      assert(arena, 'each concurrent test must have a sandbox')
      try {
        assert.notEqual(
          await arena.hunt(mutant, worldsOf(id)),
          null,
          `the mutant survived the golden cases ${worldsOf(id).join(', ')}`,
        )
      } finally {
        idle.push(arena)
      }
    })
  }
})

async function hunted(prey: Mutant): Promise<string | null> {
  const arena = await Arena.open()
  try {
    return await arena.hunt(prey, ['deleted'])
  } finally {
    await arena.close()
  }
}
