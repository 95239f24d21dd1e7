// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { RefCountedInterner } from './ref-counted-interner.ts'

test('RefCountedInterner keeps the first of equal values until its last reference is released', () => {
  const interner = new RefCountedInterner<{ key: string; from: number }>()
  const first = { key: 'a', from: 1 }
  assert.equal(interner.intern(first), first)
  assert.equal(interner.intern({ key: 'a', from: 2 }), first)
  assert.equal(interner.intern({ key: 'b', from: 3 }).from, 3)
  assert.equal(interner.size, 2)
  interner.release(first)
  assert.equal(interner.intern({ key: 'a', from: 4 }), first)
  interner.release(first)
  interner.release(first)
  assert.equal(interner.intern({ key: 'a', from: 5 }).from, 5)
})

test('RefCountedInterner.internByKey reuses an existing value and counts the reference', () => {
  const interner = new RefCountedInterner<{ key: string; from: number }>()
  const created: string[] = []
  const create = (key: string) => {
    created.push(key)
    return { key, from: created.length }
  }
  const first = interner.internByKey('a', create)
  assert.equal(interner.internByKey('a', create), first)
  assert.equal(interner.internByKey('b', create).from, 2)
  assert.deepEqual(created, ['a', 'b'])
  interner.release(first)
  assert.equal(interner.intern({ key: 'a', from: 9 }), first)
  interner.release(first)
  interner.release(first)
  assert.equal(interner.internByKey('a', create).from, 3)
})

test('RefCountedInterner throws when releasing a value that is not interned', () => {
  const interner = new RefCountedInterner<{ key: string }>()
  assert.throws(() => interner.release({ key: 'a' }), assert.AssertionError)
})
