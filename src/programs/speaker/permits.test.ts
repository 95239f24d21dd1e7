// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { generateKeyPairSync, randomBytes } from 'node:crypto'
import { test } from 'node:test'
import { SimClock } from '../../../test/sim/clock.ts'
import { issuerText, parseIssuer, permitAnswer, serviceAskedFor } from '../../fleet/permit.ts'
import { SURE_MS } from '../../fleet/quorum.ts'
import { getTenant } from '../../lib/fair-share.ts'
import { formatIp } from '../../lib/ip.ts'
import { createLog } from '../../lib/log.ts'
import type { ObjectEvent } from '../../lib/object.ts'
import { FLEET_PERMITS, getPermitAnnotation } from '../../model/fleet.ts'
import { ISSUER_CONFIG_MAP } from '../daemon/permit-issuer.ts'
import { MAX_REQUESTS_PER_NAMESPACE, Permits } from './permits.ts'

const SHOP = 'default/shop'
const [OURS, OTHER] = [generateKeyPairSync('ed25519'), generateKeyPairSync('ed25519')]
const textOf = ({ publicKey: key }: typeof OURS) => issuerText({ ip: { family: 'ipv4', bits: 0x0a00_0001n }, key })

const NAMESPACE = 'metallb-system'
const FORGED = issuerText({ ip: { family: 'ipv4', bits: 0x0a00_0002n }, key: OTHER.publicKey })

function createIssuerEvent(issuer: string, namespace: string = NAMESPACE): ObjectEvent {
  const metadata = { name: ISSUER_CONFIG_MAP, namespace, labels: {}, annotations: {} }
  return { type: 'applied', object: { apiVersion: 'v1', kind: 'ConfigMap', metadata, data: { issuer } } }
}

function open({ annotation = 'required', trustsAnnotations = false } = {}) {
  const clock = new SimClock()
  const scene = { sleptMs: 0, questions: [] as Buffer[], addresses: new Set<string>(), changes: [] as boolean[] }
  const permits = new Permits({
    namespace: NAMESPACE,
    trustsAnnotations,
    send(question, to) {
      scene.questions.push(question)
      scene.addresses.add(formatIp(to))
    },
    clock,
    bootMs: () => clock.monotonicMs() + scene.sleptMs,
    log: { error() {}, warn() {}, info() {}, debug: undefined },
  })
  permits.onChange((service) => scene.changes.push(permits.has(service)))
  permits.apply(createIssuerEvent(textOf(OURS)))
  permits.follow(SHOP, annotation)
  const [first = Buffer.alloc(0)] = scene.questions
  return { clock, scene, permits, first }
}

test('Permits: an issuer that a tenant names gets no request, and its signature grants nothing', async () => {
  const { clock, scene, permits } = open({ annotation: FORGED })
  assert.equal(permits.apply(createIssuerEvent(FORGED, 'default')), false)
  await clock.advance(2000)
  for (const question of scene.questions) permits.take(permitAnswer(question, 5000, OTHER.privateKey))
  assert.deepEqual([[...scene.addresses], permits.has(SHOP)], [['10.0.0.1'], false])
})

test('Permits: without the ConfigMap nobody is asked', async () => {
  const { clock, scene, permits } = open({ annotation: FORGED })
  permits.apply({ ...createIssuerEvent(textOf(OURS)), type: 'deleted' })
  await clock.advance(3000)
  assert.equal(scene.questions.length, 1)
})

test('Permits: with --manifests the annotation names the issuer', () => {
  const { scene, permits, first } = open({ annotation: FORGED, trustsAnnotations: true })
  permits.take(permitAnswer(first, 5000, OTHER.privateKey))
  assert.deepEqual([[...scene.addresses], permits.has(SHOP)], [['10.0.0.2'], true])
})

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

test('Permits: a new leader that knows nothing yet takes no permit away, and then renews it', async () => {
  const { clock, scene, permits, first } = open()
  permits.take(permitAnswer(first, 5000, OURS.privateKey))
  permits.apply(createIssuerEvent(textOf(OTHER)))
  for (const leftMs of [0, 0, 0, 5000]) {
    await clock.advance(1000)
    permits.take(permitAnswer(scene.questions.at(-1) ?? first, leftMs, OTHER.privateKey))
  }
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

test('a ConfigMap that names nobody causes no question, and a Service without the annotation no timer', async () => {
  const { clock, scene, permits } = open()
  for (const text of ['none', '10.0.0.1', `example.com ${'A'.repeat(43)}`]) {
    assert.equal(parseIssuer(text), null)
    permits.apply(createIssuerEvent(text))
    await clock.advance(1000)
  }
  permits.follow(SHOP, undefined)
  await clock.advance(1000)
  assert.deepEqual([scene.questions.length, clock.waiting], [1, 0])
})

test('getPermitAnnotation ignores the annotation of a Service without an address', () => {
  const annotations = { [FLEET_PERMITS]: 'x' }
  const issuers = [[], [{ ip: '' }], [{ ip: '192.0.2.1' }]].map((ingress) =>
    getPermitAnnotation({ annotations, ingress }),
  )
  assert.deepEqual(issuers, [undefined, undefined, 'x'])
})

for (const namespaces of [1, 3, 150]) {
  test(`Permits: forged annotations in ${namespaces} namespaces stay within the limit and starve no other Service`, async () => {
    const clock = new SimClock()
    const startMs = clock.monotonicMs()
    const sent: string[] = []
    const permits: Permits = new Permits({
      namespace: NAMESPACE,
      trustsAnnotations: false,
      send(question) {
        const service = serviceAskedFor(question) ?? ''
        // The issuer's receive buffer takes only the first ten requests of each later burst.
        const isDropped = sent.push(service) > 10 && clock.monotonicMs() > startMs
        if (isDropped || service !== SHOP) return
        queueMicrotask(() => permits.take(permitAnswer(question, 3000, OURS.privateKey)))
      },
      clock,
      bootMs: () => clock.monotonicMs(),
      log: createLog('none'),
    })
    const forge = (shift: number) => {
      for (let at = 0; at < 300; at++) {
        permits.follow(`t${at % namespaces}/s${at}`, `forged ${shift}`)
      }
    }
    permits.apply(createIssuerEvent(textOf(OURS)))
    forge(0)
    permits.follow(SHOP, 'required')
    await new Promise(setImmediate)
    for (let second = 0; second < 6; second++) {
      forge(second)
      for (const requests of Map.groupBy(sent.splice(0), (service) => getTenant(service)).values()) {
        assert.ok(requests.length <= MAX_REQUESTS_PER_NAMESPACE)
      }
      await clock.advance(1000)
      assert.equal(permits.has(SHOP), true)
    }
  })
}
