// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { generateKeyPairSync, randomBytes } from 'node:crypto'
import { test } from 'node:test'
import { SimClock } from '../../../test/sim/clock.ts'
import { issuerText, parseIssuer, permitAnswer, serviceAskedFor } from '../../fleet/permit.ts'
import { SURE_MS } from '../../fleet/quorum.ts'
import { getTenant } from '../../lib/fair-share.ts'
import { createLog } from '../../lib/log.ts'
import { FLEET_PERMITS, getPermitIssuer } from '../../model/fleet.ts'
import { MAX_ISSUERS_PER_NAMESPACE, MAX_REQUESTS_PER_NAMESPACE, Permits } from './permits.ts'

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

test('getPermitIssuer ignores the annotation of a Service without an address', () => {
  const annotations = { [FLEET_PERMITS]: 'x' }
  const issuers = [[], [{ ip: '' }], [{ ip: '192.0.2.1' }]].map((ingress) => getPermitIssuer({ annotations, ingress }))
  assert.deepEqual(issuers, [undefined, undefined, 'x'])
})

for (const [namespaces, addresses] of [
  [1, 1],
  [1, 200],
  [3, 7],
  [150, 1],
] as const) {
  test(`Permits: forged annotations in ${namespaces} namespaces that name ${addresses} addresses stay within the limits`, async () => {
    const clock = new SimClock()
    const startMs = clock.monotonicMs()
    const sent: Readonly<{ service: string; to: bigint }>[] = []
    const permits: Permits = new Permits({
      send(question, { bits }) {
        const service = serviceAskedFor(question) ?? ''
        // The issuer's receive buffer takes only the first ten requests of each later burst.
        const isDropped = sent.push({ service, to: bits }) > 10 && clock.monotonicMs() > startMs
        if (isDropped || service !== SHOP) return
        queueMicrotask(() => permits.take(permitAnswer(question, 3000, OURS.privateKey)))
      },
      clock,
      bootMs: () => clock.monotonicMs(),
      log: createLog('none'),
    })
    const forge = (shift: number) => {
      for (let at = 0; at < 300; at++) {
        permits.follow(`t${at % namespaces}/s${at}`, `10.0.0.${1 + ((at + shift) % addresses)} ${'A'.repeat(43)}`)
      }
    }
    forge(0)
    permits.follow(SHOP, textOf(OURS))
    await new Promise(setImmediate)
    for (let second = 0; second < 6; second++) {
      forge(second)
      for (const requests of Map.groupBy(sent.splice(0), ({ service }) => getTenant(service)).values()) {
        assert.ok(requests.length <= MAX_REQUESTS_PER_NAMESPACE)
        assert.ok(new Set(requests.map(({ to }) => to)).size <= MAX_ISSUERS_PER_NAMESPACE)
      }
      await clock.advance(1000)
      assert.equal(permits.has(SHOP), true)
    }
  })
}

test('Permits: stale annotations in its own namespace do not keep a Service from being asked for', async () => {
  const { clock, scene, permits } = open()
  for (let at = 0; at < 20; at++) permits.follow(`default/stale-${at}`, `10.0.1.${at} ${'A'.repeat(43)}`)
  permits.follow('default/new', textOf(OTHER).replace('10.0.0.1', '10.0.2.1'))
  await clock.advance(6000)
  assert.ok(scene.questions.map(serviceAskedFor).includes('default/new'))
})
