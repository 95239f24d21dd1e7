// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { generateKeyPairSync, randomBytes } from 'node:crypto'
import { test } from 'node:test'
import { SimClock } from '../../test/framework/fake/clock.ts'
import { PERMIT_ISSUER_CONFIG_MAP } from '../daemon/permit-issuer-configmap.ts'
import type { ObjectWatchEvent } from '../lib/kube-object.ts'
import { createLog } from '../lib/log.ts'
import { getTenantOfKey } from '../lib/tenant-fair-share.ts'
import {
  decodePermitRequest,
  encodePermitResponse,
  formatPermitIssuer,
  LEASE_RENEW_DEADLINE_MS,
  parsePermitIssuer,
} from '../model/fleet/announce-permit-codec.ts'
import { FLEET_PERMIT_REQUIRED_ANNOTATION, getPermitAnnotation } from '../model/fleet/fleet-annotations.ts'
import { formatIp } from '../net/ip.ts'
import { AnnouncePermitClient, MAX_NAMESPACE_PERMIT_REQUESTS_PER_SECOND } from './announce-permit-client.ts'

const SHOP = 'default/shop'
const [TRUSTED, OTHER] = [generateKeyPairSync('ed25519'), generateKeyPairSync('ed25519')]
const formatIssuer = ({ publicKey: key }: typeof TRUSTED) =>
  formatPermitIssuer({ ip: { family: 'ipv4', bits: 0x0a00_0001n }, key })

const NAMESPACE = 'metallb-system'
const FORGED = formatPermitIssuer({ ip: { family: 'ipv4', bits: 0x0a00_0002n }, key: OTHER.publicKey })

function createIssuerEvent(issuer: string, namespace: string = NAMESPACE): ObjectWatchEvent {
  const metadata = { name: PERMIT_ISSUER_CONFIG_MAP, namespace, labels: {}, annotations: {} }
  return { type: 'applied', object: { apiVersion: 'v1', kind: 'ConfigMap', metadata, data: { issuer } } }
}

function createFixture({ annotation = 'required', trustsAnnotations = false } = {}) {
  const clock = new SimClock()
  const state = { sleptMs: 0, requests: [] as Buffer[], addresses: new Set<string>(), changes: [] as boolean[] }
  const client = new AnnouncePermitClient({
    namespace: NAMESPACE,
    trustsAnnotations,
    send(request, to) {
      state.requests.push(request)
      state.addresses.add(formatIp(to))
    },
    clock,
    bootMs: () => clock.monotonicMs() + state.sleptMs,
    log: { error() {}, warn() {}, info() {}, debug: undefined },
  })
  client.onChange((service) => state.changes.push(client.has(service)))
  client.apply(createIssuerEvent(formatIssuer(TRUSTED)))
  client.track(SHOP, annotation)
  const [firstRequest = Buffer.alloc(0)] = state.requests
  return { clock, state, client, firstRequest }
}

test("the speaker sends no single-active permit request to an issuer that a tenant names, and rejects that issuer's signature", async () => {
  const { clock, state, client } = createFixture({ annotation: FORGED })
  assert.equal(client.apply(createIssuerEvent(FORGED, 'default')), false)
  await clock.advance(2000)
  for (const request of state.requests) client.handleResponse(encodePermitResponse(request, 5000, OTHER.privateKey))
  assert.deepEqual([[...state.addresses], client.has(SHOP)], [['10.0.0.1'], false])
})

test('the speaker stops requesting single-active permits when the ConfigMap that names their issuer is deleted', async () => {
  const { clock, state, client } = createFixture({ annotation: FORGED })
  client.apply({ ...createIssuerEvent(formatIssuer(TRUSTED)), type: 'deleted' })
  await clock.advance(3000)
  assert.equal(state.requests.length, 1)
})

test("with --manifests, the speaker reads the issuer of single-active permits from the Service's annotation", () => {
  const { state, client, firstRequest } = createFixture({ annotation: FORGED, trustsAnnotations: true })
  client.handleResponse(encodePermitResponse(firstRequest, 5000, OTHER.privateKey))
  assert.deepEqual([[...state.addresses], client.has(SHOP)], [['10.0.0.2'], true])
})

test("the speaker counts a single-active permit's lifetime from the time of its request, and expires it without any message", async () => {
  const { clock, state, client, firstRequest } = createFixture()
  assert.equal(decodePermitRequest(firstRequest), SHOP)
  assert.equal(client.has(SHOP), false)
  await clock.advance(2500)
  client.handleResponse(encodePermitResponse(firstRequest, 5000, TRUSTED.privateKey))
  await clock.advance(2499)
  assert.equal(client.has(SHOP), true)
  await clock.advance(1)
  assert.deepEqual(state.changes, [true, false])
})

test('the speaker counts the time in which the machine was suspended against the lifetime of a single-active permit', async () => {
  const { clock, state, client, firstRequest } = createFixture()
  client.handleResponse(encodePermitResponse(firstRequest, LEASE_RENEW_DEADLINE_MS, TRUSTED.privateKey))
  state.sleptMs = LEASE_RENEW_DEADLINE_MS
  await clock.advance(1000)
  assert.deepEqual(state.changes, [true, false])
})

test('the speaker keeps its single-active permit while a new fleet controller leader grants none yet, and then renews it', async () => {
  const { clock, state, client, firstRequest } = createFixture()
  client.handleResponse(encodePermitResponse(firstRequest, 5000, TRUSTED.privateKey))
  client.apply(createIssuerEvent(formatIssuer(OTHER)))
  for (const leftMs of [0, 0, 0, 5000]) {
    await clock.advance(1000)
    client.handleResponse(encodePermitResponse(state.requests.at(-1) ?? firstRequest, leftMs, OTHER.privateKey))
  }
  await clock.advance(4000)
  assert.deepEqual(state.changes, [true])
})

test('the speaker caps a single-active permit at the renew deadline of the Kubernetes Lease', async () => {
  const { clock, state, client, firstRequest } = createFixture()
  client.handleResponse(encodePermitResponse(firstRequest, 3_600_000, TRUSTED.privateKey))
  await clock.advance(LEASE_RENEW_DEADLINE_MS)
  assert.deepEqual(state.changes, [true, false])
})

const FORGERIES: Readonly<Record<string, (request: Buffer) => Buffer>> = {
  'a response signed with another key': (request) => encodePermitResponse(request, 5000, OTHER.privateKey),
  'a response for another Service': (request) =>
    encodePermitResponse(Buffer.from(request).fill('x', 20, 21), 5000, TRUSTED.privateKey),
  'a response with a tampered duration': (request) =>
    encodePermitResponse(request, 0, TRUSTED.privateKey).fill(1, 18, 19),
  'a response to an old request': (request) =>
    encodePermitResponse(Buffer.from(request).fill(0, 0, 16), 5000, TRUSTED.privateKey),
  'a truncated response': (request) => encodePermitResponse(request, 5000, TRUSTED.privateKey).subarray(0, 40),
  noise: (request) => Buffer.concat([request.subarray(0, 16), randomBytes(68)]),
  nothing: () => Buffer.alloc(0),
}
for (const [name, forge] of Object.entries(FORGERIES)) {
  test(`the speaker obtains no single-active permit from an invalid response: ${name}`, () => {
    const { client, firstRequest } = createFixture()
    client.handleResponse(forge(firstRequest))
    assert.equal(client.has(SHOP), false)
  })
}

test('the speaker requests no single-active permit from an invalid issuer, and stops its timer when no Service needs a permit', async () => {
  const { clock, state, client } = createFixture()
  for (const text of ['none', '10.0.0.1', `example.com ${'A'.repeat(43)}`]) {
    assert.equal(parsePermitIssuer(text), null)
    client.apply(createIssuerEvent(text))
    await clock.advance(1000)
  }
  client.track(SHOP, undefined)
  await clock.advance(1000)
  assert.deepEqual([state.requests.length, clock.pendingTimerCount], [1, 0])
})

test('the speaker ignores the single-active permit annotation of a Service that has no address', () => {
  const annotations = { [FLEET_PERMIT_REQUIRED_ANNOTATION]: 'x' }
  const issuers = [[], [{ ip: '' }], [{ ip: '192.0.2.1' }]].map((ingress) =>
    getPermitAnnotation({ annotations, ingress }),
  )
  assert.deepEqual(issuers, [undefined, undefined, 'x'])
})

for (const namespaces of [1, 3, 150]) {
  test(`the speaker rate-limits single-active permit requests caused by forged annotations in ${namespaces} namespaces, without starving other Services`, async () => {
    const clock = new SimClock()
    const startMs = clock.monotonicMs()
    const sent: string[] = []
    const client: AnnouncePermitClient = new AnnouncePermitClient({
      namespace: NAMESPACE,
      trustsAnnotations: false,
      send(request) {
        const service = decodePermitRequest(request) ?? ''
        // The issuer's receive buffer holds only the first ten requests of each later burst.
        const isDropped = sent.push(service) > 10 && clock.monotonicMs() > startMs
        if (isDropped || service !== SHOP) return
        queueMicrotask(() => client.handleResponse(encodePermitResponse(request, 3000, TRUSTED.privateKey)))
      },
      clock,
      bootMs: () => clock.monotonicMs(),
      log: createLog('none'),
    })
    const forge = (shift: number) => {
      for (let at = 0; at < 300; at++) {
        client.track(`t${at % namespaces}/s${at}`, `forged ${shift}`)
      }
    }
    client.apply(createIssuerEvent(formatIssuer(TRUSTED)))
    forge(0)
    client.track(SHOP, 'required')
    await new Promise(setImmediate)
    for (let second = 0; second < 6; second++) {
      forge(second)
      for (const requests of Map.groupBy(sent.splice(0), (service) => getTenantOfKey(service)).values()) {
        assert.ok(requests.length <= MAX_NAMESPACE_PERMIT_REQUESTS_PER_SECOND)
      }
      await clock.advance(1000)
      assert.equal(client.has(SHOP), true)
    }
  })
}
