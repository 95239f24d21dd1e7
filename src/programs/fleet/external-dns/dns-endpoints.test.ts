// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { SimClock } from '../../../../test/sim/clock.ts'
import { streamList } from '../../../../test/sim/list-stream.ts'
import type { FleetOutcome } from '../../../fleet/outcome-types.ts'
import { type KubeApi, KubeFault, type KubeFaultKind, type KubeRequest } from '../../../kube/api.ts'
import { parseIp } from '../../../lib/ip.ts'
import { createLog } from '../../../lib/log.ts'
import type { KubeObject } from '../../../lib/object.ts'
import { fieldAt } from '../../../lib/unchecked.ts'
import { DnsEndpoints } from './dns-endpoints.ts'

const KEY = 'default/shop'
const METADATA = { namespace: 'default', name: 'shop', labels: {}, annotations: {}, uid: '1' }

function globalService(name: string): KubeObject {
  return { apiVersion: 'fleet.metallb.io/v1alpha1', kind: 'GlobalService', metadata: { ...METADATA, name } }
}

/** Returns the evaluation in cluster `self` when it reaches no other cluster. */
function outcomeOf(self: string): FleetOutcome {
  const report = { cluster: self, endpoints: 1, isDrained: false, rank: 0, isConnected: true, sightings: new Map() }
  return {
    service: {
      namespace: 'default',
      name: 'shop',
      createdMs: 0,
      address: null,
      hostnames: ['shop.example.com'],
      ttlSeconds: 10,
      clusters: null,
      policy: 'all',
      weights: new Map(),
      healthCheck: null,
      failbackMs: 0,
      isStrict: false,
    },
    members: ['a', 'b'],
    memory: null,
    isServed: true,
    isUninformed: false,
    warnings: [],
    hasService: true,
    route: { announces: true, rank: 0 },
    status: { report, serving: [self], message: '', probeAt: [], addresses: new Map(), problems: new Map() },
    choices: [],
    targets: [{ cluster: self, ips: [parseIp('192.0.2.1') ?? assert.fail()], weight: 1, isServing: true }],
    reports: new Map([[self, report]]),
  }
}

/**
 * Creates a publisher with a fake API server that stores one DNSEndpoint, which ExternalDNS never processes. If
 * `writeError` is set, writes to the DNSEndpoint of `shop` fail with it.
 */
function scene(refusal?: Pick<KubeFaultKind, 'code' | 'status'>, foreign: readonly unknown[] = []) {
  const clock = new SimClock()
  const writes: string[] = []
  let kept: unknown
  const request = ({ method, path, body }: KubeRequest): Promise<unknown> => {
    if (refusal && path.endsWith('/metallb-shop')) {
      return Promise.reject(new KubeFault({ ...refusal, retryAfterMs: null }, 'the quota is used up'))
    }
    writes.push(method)
    const metadata = { ...Object(fieldAt(body, 'metadata')), generation: writes.length }
    kept = method === 'DELETE' ? undefined : { ...Object(body), metadata }
    return Promise.resolve({})
  }
  const stream = () => streamList(kept === undefined ? foreign : [kept, ...foreign])
  const api: KubeApi = { request, stream, close: () => {} }
  const changes: string[] = []
  const endpoints = new DnsEndpoints({
    api,
    own: {
      globalServices: new Map(['shop', 'new'].map((name) => [`default/${name}`, globalService(name)])),
      service: () => null,
    },
    annotationPrefix: 'external-dns.kubernetes.io/',
    hasWitness: false,
    leads: () => true,
    clock,
    log: createLog('none'),
    onChange: (key) => changes.push(key),
  })
  return { clock, writes, changes, endpoints }
}

/** Waits for several event loop iterations, which a list may need. */
async function settled(): Promise<void> {
  for (let turn = 0; turn < 10; turn++) await new Promise(setImmediate)
}

test('ExternalDnsPublisher writes immediately in the first member cluster and skips unchanged records', async () => {
  const { endpoints, writes } = scene()
  endpoints.take(KEY, outcomeOf('a'))
  endpoints.take(KEY, outcomeOf('a'))
  await settled()
  assert.deepEqual(writes, ['PATCH'])
  endpoints.close()
})

test('ExternalDnsPublisher waits 5 s before the second cluster takes over as the writer', async () => {
  const { endpoints, writes, clock, changes } = scene()
  endpoints.take(KEY, outcomeOf('b'))
  await settled()
  assert.deepEqual(writes, [])
  await clock.advance(5000)
  assert.deepEqual(changes, [KEY])
  endpoints.take(KEY, outcomeOf('b'))
  await settled()
  assert.deepEqual(writes, ['PATCH'])
  endpoints.close()
})

test('ExternalDnsPublisher gives a conflicting hostname to the older GlobalService', async () => {
  const { endpoints, writes } = scene()
  const { service, ...outcome } = outcomeOf('a')
  endpoints.take(KEY, { ...outcome, service })
  endpoints.take('default/new', { ...outcome, service: { ...service, createdMs: 1 } })
  await settled()
  assert.deepEqual(writes, ['PATCH'])
  assert.equal(endpoints.problemOf(KEY), null)
  assert.match(
    endpoints.problemOf('default/new')?.message ?? '',
    /^GlobalService default\/shop is older and has shop\./,
  )
  endpoints.close()
})

test('ExternalDnsPublisher writes the other DNSEndpoints when the API server rejects one', async () => {
  const { endpoints, writes } = scene({ code: 'forbidden', status: 403 })
  const { service, ...outcome } = outcomeOf('a')
  endpoints.take(KEY, { ...outcome, service })
  endpoints.take('default/new', { ...outcome, service: { ...service, hostnames: ['new.example.com'] } })
  await settled()
  assert.deepEqual(writes, ['PATCH'])
  assert.match(endpoints.problemOf(KEY)?.message ?? '', /the quota is used up$/)
  assert.equal(endpoints.problemOf('default/new'), null)
  endpoints.close()
})

test('ExternalDnsPublisher reports a DNSEndpoint that ExternalDNS has not processed for several minutes', async () => {
  const { endpoints, clock } = scene()
  endpoints.take(KEY, outcomeOf('a'))
  const codes: (string | undefined)[] = []
  for (let minute = 0; minute < 5; minute++) {
    await settled()
    codes.push(endpoints.problemOf(KEY)?.code)
    await clock.advance(60_000)
  }
  assert.deepEqual(codes, [undefined, undefined, undefined, undefined, 'dnsEndpointNotRead'])
  endpoints.close()
})

test('ExternalDnsPublisher reports a conflicting DNSEndpoint in another namespace even if it has the fleet label', async () => {
  const metadata = { namespace: 'tenant', name: 'metallb-x', labels: { 'fleet.metallb.io/global-service': 'x' } }
  const { endpoints } = scene(undefined, [{ metadata, spec: { endpoints: [{ dnsName: 'shop.example.com' }] } }])
  endpoints.take(KEY, outcomeOf('a'))
  await settled()
  assert.equal(endpoints.problemOf(KEY)?.code, 'hostnameWrittenTwice')
  endpoints.close()
})
