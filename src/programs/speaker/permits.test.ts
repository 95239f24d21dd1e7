// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { generateKeyPairSync, randomBytes } from 'node:crypto'
import { test } from 'node:test'
import { SimClock } from '../../../test/sim/clock.ts'
import { issuerText, parseIssuer, permitAnswer, serviceAskedFor } from '../../fleet/permit.ts'
import { SURE_MS } from '../../fleet/quorum.ts'
import { Permits } from './permits.ts'

const SHOP = 'default/shop'
const [OURS, OTHER] = [generateKeyPairSync('ed25519'), generateKeyPairSync('ed25519')]
const textOf = ({ publicKey: key }: typeof OURS) => issuerText({ ip: { family: 'ipv4', bits: 0x0a00_0001n }, key })

function open() {
  const clock = new SimClock()
  const scene = { sleptMs: 0, questions: [] as Buffer[], changes: [] as boolean[] }
  const permits = new Permits({
    send: (question) => scene.questions.push(question),
    clock,
    bootMs: () => clock.monotonicMs() + scene.sleptMs,
    log: { error() {}, warn() {}, info() {}, debug: undefined },
  })
  permits.onChange((service) => scene.changes.push(permits.has(service)))
  permits.follow(SHOP, textOf(OURS))
  const [first = Buffer.alloc(0)] = scene.questions
  return { clock, scene, permits, first }
}

test('a permit counts from the question, and ends without any message', async () => {
  const { clock, scene, permits, first } = open()
  assert.equal(serviceAskedFor(first), SHOP)
  assert.equal(permits.has(SHOP), false)
  await clock.advance(2500)
  permits.take(permitAnswer(first, 5000, OURS.privateKey))
  await clock.advance(2499)
  assert.equal(permits.has(SHOP), true)
  await clock.advance(1)
  assert.deepEqual(scene.changes, [true, false])
})

test('the time in which the machine slept counts', async () => {
  const { clock, scene, permits, first } = open()
  permits.take(permitAnswer(first, SURE_MS, OURS.privateKey))
  scene.sleptMs = SURE_MS
  await clock.advance(1000)
  assert.deepEqual(scene.changes, [true, false])
})

test('a new leader that knows nothing yet takes no permit away', async () => {
  const { clock, scene, permits, first } = open()
  permits.take(permitAnswer(first, 5000, OURS.privateKey))
  permits.follow(SHOP, textOf(OTHER))
  permits.take(permitAnswer(scene.questions[1] ?? first, 0, OTHER.privateKey))
  await clock.advance(4000)
  assert.deepEqual(scene.changes, [true])
})

test('no permit is longer than a Lease allows', async () => {
  const { clock, scene, permits, first } = open()
  permits.take(permitAnswer(first, 3_600_000, OURS.privateKey))
  await clock.advance(SURE_MS)
  assert.deepEqual(scene.changes, [true, false])
})

const FORGERIES: Readonly<Record<string, (question: Buffer) => Buffer>> = {
  'another key': (question) => permitAnswer(question, 5000, OTHER.privateKey),
  'another Service': (question) => permitAnswer(Buffer.from(question).fill('x', 20, 21), 5000, OURS.privateKey),
  'more time than was signed': (question) => permitAnswer(question, 0, OURS.privateKey).fill(1, 18, 19),
  'an answer to an old question': (question) =>
    permitAnswer(Buffer.from(question).fill(0, 0, 16), 5000, OURS.privateKey),
  'half an answer': (question) => permitAnswer(question, 5000, OURS.privateKey).subarray(0, 40),
  noise: (question) => Buffer.concat([question.subarray(0, 16), randomBytes(68)]),
  nothing: () => Buffer.alloc(0),
}
for (const [name, forge] of Object.entries(FORGERIES)) {
  test(`no permit: ${name}`, () => {
    const { permits, first } = open()
    permits.take(forge(first))
    assert.equal(permits.has(SHOP), false)
  })
}

test('an annotation that names nobody causes no question, and a Service without one no timer', async () => {
  const { clock, scene, permits } = open()
  for (const text of ['none', '10.0.0.1', `example.com ${'A'.repeat(43)}`]) {
    assert.equal(parseIssuer(text), null)
    permits.follow(SHOP, text)
  }
  permits.follow(SHOP, undefined)
  await clock.advance(1000)
  assert.deepEqual([scene.questions.length, clock.waiting], [1, 0])
})
