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

test('AnnounceLeaseClient sends no request to an issuer named by a tenant, and rejects its signature', async () => {
  const { clock, scene, permits } = open({ annotation: FORGED })
  assert.equal(permits.apply(createIssuerEvent(FORGED, 'default')), false)
  await clock.advance(2000)
  for (const question of scene.questions) permits.take(permitAnswer(question, 5000, OTHER.privateKey))
  assert.deepEqual([[...scene.addresses], permits.has(SHOP)], [['10.0.0.1'], false])
})

test('AnnounceLeaseClient stops sending requests when the issuer ConfigMap is deleted', async () => {
  const { clock, scene, permits } = open({ annotation: FORGED })
  permits.apply({ ...createIssuerEvent(textOf(OURS)), type: 'deleted' })
  await clock.advance(3000)
  assert.equal(scene.questions.length, 1)
})

test('AnnounceLeaseClient reads the issuer from the Service annotation with --manifests', () => {
  const { scene, permits, first } = open({ annotation: FORGED, trustsAnnotations: true })
  permits.take(permitAnswer(first, 5000, OTHER.privateKey))
  assert.deepEqual([[...scene.addresses], permits.has(SHOP)], [['10.0.0.2'], true])
})

test('AnnounceLeaseClient measures a lease from the time of the request and expires it without a message', async () => {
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

test('AnnounceLeaseClient counts the time in which the machine was suspended against a lease', async () => {
  const { clock, scene, permits, first } = open()
  permits.take(permitAnswer(first, SURE_MS, OURS.privateKey))
  scene.sleptMs = SURE_MS
  await clock.advance(1000)
  assert.deepEqual(scene.changes, [true, false])
})

test('AnnounceLeaseClient keeps a lease while a new fleet leader grants nothing yet, and then renews it', async () => {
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

test('AnnounceLeaseClient caps an announce lease at the renew deadline of the Kubernetes Lease', async () => {
  const { clock, scene, permits, first } = open()
  permits.take(permitAnswer(first, 3_600_000, OURS.privateKey))
  await clock.advance(SURE_MS)
  assert.deepEqual(scene.changes, [true, false])
})

const FORGERIES: Readonly<Record<string, (question: Buffer) => Buffer>> = {
  'a response signed with another key': (question) => permitAnswer(question, 5000, OTHER.privateKey),
  'a response for another Service': (question) =>
    permitAnswer(Buffer.from(question).fill('x', 20, 21), 5000, OURS.privateKey),
  'a response with a tampered duration': (question) => permitAnswer(question, 0, OURS.privateKey).fill(1, 18, 19),
  'a response to an old request': (question) =>
    permitAnswer(Buffer.from(question).fill(0, 0, 16), 5000, OURS.privateKey),
  'a truncated response': (question) => permitAnswer(question, 5000, OURS.privateKey).subarray(0, 40),
  noise: (question) => Buffer.concat([question.subarray(0, 16), randomBytes(68)]),
  nothing: () => Buffer.alloc(0),
}
for (const [name, forge] of Object.entries(FORGERIES)) {
  test(`AnnounceLeaseClient grants no lease for an invalid response: ${name}`, () => {
    const { permits, first } = open()
    permits.take(forge(first))
    assert.equal(permits.has(SHOP), false)
  })
}

test('AnnounceLeaseClient sends no request for an invalid issuer, and stops its timer when no Service needs a lease', async () => {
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
  test(`AnnounceLeaseClient rate-limits forged annotations in ${namespaces} namespaces without starving other Services`, async () => {
    const clock = new SimClock()
    const startMs = clock.monotonicMs()
    const sent: string[] = []
    const permits: Permits = new Permits({
      namespace: NAMESPACE,
      trustsAnnotations: false,
      send(question) {
        const service = serviceAskedFor(question) ?? ''
        // The issuer's receive buffer holds only the first ten requests of each later burst.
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
