// SPDX-License-Identifier: Apache-2.0
/**
 * Checks that the manifest parser enforces every CEL validation rule of the CRDs, so that validating files needs no CEL
 * interpreter. A rule that is added to a CRD must also be added here, with valid and invalid example objects.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { parseGlobalService } from '../../src/fleet/parse-global-service.ts'
import { validateStructure } from '../../src/manifests/schema.ts'
import { draftModel } from '../../src/model/load.ts'
import { readCrds } from '../../tools/crd.ts'
import { bgp, globalService, NAMESPACE, peer, pool } from '../model/objects.ts'
import { ROOT } from './tree.ts'

type Found = Readonly<{ place: string; rule: string }>

/**
 * All CEL rules of all CRD kinds and versions, each with its field path (`Kind field ...`) and its expression on one
 * line.
 */
const rules: readonly Found[] = readCrds(ROOT).flatMap(({ kind, schema }) => [...rulesIn(schema, kind)])

function* rulesIn(schema: unknown, place: string): Generator<Found> {
  if (typeof schema !== 'object' || schema === null) return
  for (const [word, value] of Object.entries(schema)) {
    if (word === 'x-kubernetes-validations') {
      const list: readonly { rule: string }[] = value
      for (const { rule } of list) yield { place, rule: rule.replaceAll(/\s+/g, ' ') }
    } else if (word === 'properties') {
      for (const [name, field] of Object.entries(value)) yield* rulesIn(field, `${place} ${name}`)
    } else yield* rulesIn(value, place)
  }
}

const someone = [{ matchLabels: { app: 'web' } }]
const connect = (connectTime: string) => peer('p', { connectTime })
const restart = (restartTime: string) => peer('p', { gracefulRestart: { enabled: true, restartTime } })
const aggregate = (spec: object) => bgp('b', spec)
const clusters = [{ name: 'a' }, { name: 'b' }]
const check = (fields: object) => globalService('g', { healthCheck: { tcp: {}, ...fields } })
const path = (text: string) => globalService('g', { healthCheck: { http: { path: text } } })
const host = (text: string) => globalService('g', { healthCheck: { http: { host: text } } })
const hostnames = (count: number) => Array.from({ length: count }, (_, index) => `n${index}.example.com`)
const failover = (fields: object) => globalService('g', { policy: 'failover', clusters, ...fields })
const failback = (text: string) => failover({ healthCheck: { tcp: {} }, failback: text })

type Row = Readonly<{
  place: string
  rule: string
  code: string
  refused: readonly ReturnType<typeof peer>[]
  taken: readonly ReturnType<typeof peer>[]
}>
const ENFORCED: readonly Row[] = [
  {
    place: 'BGPPeer spec connectTime',
    rule: 'duration(self).getSeconds() >= 1 && duration(self).getSeconds() <= 65535',
    code: 'invalidConnectTime',
    refused: [connect('0s'), connect('999ms'), connect('65536s'), connect('-1s')],
    taken: [connect('1s'), connect('65535s'), connect('1h')],
  },
  {
    place: 'BGPPeer spec connectTime',
    rule: 'duration(self).getMilliseconds() % 1000 == 0',
    code: 'invalidConnectTime',
    refused: [connect('1001ms'), connect('1.5s')],
    taken: [connect('2000ms')],
  },
  {
    place: 'BGPPeer spec gracefulRestart restartTime',
    rule: "duration(self) >= duration('1s') && duration(self) <= duration('4095s')",
    code: 'invalidRestartTime',
    refused: [restart('999ms'), restart('4095001ms'), restart('0s')],
    taken: [restart('1s'), restart('1500ms'), restart('4095s')],
  },
  {
    place: 'BGPAdvertisement spec',
    rule: '!has(self.serviceSelectors) || size(self.serviceSelectors) == 0 || ((!has(self.aggregationLength) || self.aggregationLength == 32) && (!has(self.aggregationLengthV6) || self.aggregationLengthV6 == 128))',
    code: 'selectorsWithAggregation',
    refused: [
      aggregate({ serviceSelectors: someone, aggregationLength: 31 }),
      aggregate({ serviceSelectors: someone, aggregationLengthV6: 127 }),
    ],
    taken: [
      aggregate({ serviceSelectors: someone, aggregationLength: 32, aggregationLengthV6: 128 }),
      aggregate({ serviceSelectors: [], aggregationLength: 31 }),
      aggregate({ aggregationLength: 24, aggregationLengthV6: 64 }),
    ],
  },
  {
    place: 'GlobalService spec',
    rule: "!has(self.policy) || self.policy != 'failover' || (has(self.clusters) && size(self.clusters) > 0)",
    code: 'missingClusters',
    refused: [failover({ clusters: [] }), globalService('g', { policy: 'failover' })],
    taken: [failover({}), globalService('g', { policy: 'all' }), globalService('g')],
  },
  {
    place: 'GlobalService spec',
    rule: "!has(self.failback) || self.failback == 'immediate' || (has(self.policy) && self.policy == 'failover' && has(self.healthCheck))",
    code: 'invalidFailback',
    refused: [check({}), failover({})].map((object) => {
      return { ...object, spec: { ...Object(object.spec), failback: 'manual' } }
    }),
    taken: [failback('manual'), globalService('g', { failback: 'immediate' })],
  },
  {
    place: 'GlobalService spec',
    rule: "!has(self.address) || !has(self.policy) || self.policy != 'weighted'",
    code: 'invalidWeight',
    refused: [globalService('g', { policy: 'weighted', address: '203.0.113.10' })],
    taken: [globalService('g', { policy: 'weighted' }), globalService('g', { policy: 'all', address: '203.0.113.10' })],
  },
  {
    place: 'GlobalService spec',
    rule: "!has(self.strict) || !self.strict || (has(self.policy) && self.policy == 'failover')",
    code: 'invalidStrict',
    refused: [globalService('g', { strict: true }), globalService('g', { policy: 'all', strict: true })],
    taken: [failover({ strict: true }), globalService('g', { strict: false })],
  },
  {
    place: 'GlobalService spec hostnames',
    rule: 'size(self) <= 100',
    code: 'schema',
    refused: [globalService('g', { hostnames: hostnames(101) })],
    taken: [globalService('g', { hostnames: hostnames(100) })],
  },
  {
    place: 'GlobalService spec ttl',
    rule: "duration(self) >= duration('1s') && duration(self) <= duration('24h')",
    code: 'schema',
    refused: [
      globalService('g', { ttl: '999ms' }),
      globalService('g', { ttl: '25h' }),
      globalService('g', { ttl: '' }),
    ],
    taken: [globalService('g', { ttl: '1s' }), globalService('g', { ttl: '24h' })],
  },
  {
    place: 'GlobalService spec failback',
    rule: "self == 'immediate' || self == 'manual' || duration(self) > duration('0s')",
    code: 'schema',
    refused: [failback('never'), failback('0s'), failback('-5m'), failback('')],
    taken: [failback('immediate'), failback('manual'), failback('5m')],
  },
  {
    place: 'GlobalService spec healthCheck',
    rule: 'has(self.http) != has(self.tcp)',
    code: 'invalidHealthCheck',
    refused: [check({ http: {} }), check({ tcp: null })],
    taken: [check({}), path('/')],
  },
  {
    place: 'GlobalService spec healthCheck http host',
    rule: "self.matches('^[a-zA-Z0-9][-.a-zA-Z0-9]*$')",
    code: 'schema',
    refused: [host(''), host('shop:443'), host('*.example.com'), host('shop\r\nCookie: a')],
    taken: [host('shop'), host('Shop.example.com'), host('192.0.2.1')],
  },
  {
    place: 'GlobalService spec healthCheck http path',
    rule: "self.matches('^/[!-~]*$')",
    code: 'schema',
    refused: [path(''), path('health'), path('/a b'), path('/\n')],
    taken: [path('/'), path('/health?full=1')],
  },
  {
    place: 'GlobalService spec healthCheck interval',
    rule: "duration(self) >= duration('1s') && duration(self) <= duration('1h')",
    code: 'schema',
    refused: [check({ interval: '999ms' }), check({ interval: '1h1s' }), check({ interval: '5' })],
    taken: [check({ interval: '1s' }), check({ interval: '60m' })],
  },
  {
    place: 'GlobalService spec healthCheck timeout',
    rule: "duration(self) >= duration('100ms') && duration(self) <= duration('1m')",
    code: 'schema',
    refused: [check({ timeout: '99ms' }), check({ timeout: '61s' }), check({ timeout: '' })],
    taken: [check({ timeout: '0.1s' }), check({ timeout: '60s' })],
  },
]

/**
 * Reports whether a CEL rule is a transition rule (`oldSelf`), which makes a field immutable. The parser skips these: a
 * file has no previous version, and only speakers write objects of the affected kinds.
 */
const isTransition = ({ rule }: Found): boolean => rule === 'self == oldSelf'
const WRITTEN_BY_US = /^(?:ServiceBGPStatus|ServiceL2Status) status /

test('the table of test cases covers exactly the CEL rules of the CRDs', () => {
  const enforced = rules.filter((found) => !isTransition(found)).map(({ place, rule }) => `${place}: ${rule}`)
  assert.deepEqual(enforced.toSorted(), ENFORCED.map(({ place, rule }) => `${place}: ${rule}`).toSorted())
  for (const found of rules.filter(isTransition)) assert.match(found.place, WRITTEN_BY_US)
})

/** Returns the error codes from validating a manifest object together with a pool that covers all test addresses. */
function errorsOf(object: ReturnType<typeof peer>): readonly string[] {
  const structure = validateStructure(object)
  const objects = structure.ok ? [structure.object, pool('all', ['10.0.0.0/8', '2001:db8::/32'])] : []
  const parsed = object.kind === 'GlobalService' ? parseGlobalService(object) : null
  const ofSpec = parsed?.ok === false ? parsed.problems : []
  const problems = [...structure.problems, ...ofSpec, ...draftModel(objects, { namespace: NAMESPACE }).problems]
  return problems.filter(({ severity }) => severity === 'error').map(({ code }) => code)
}

for (const { place, rule, code, refused, taken } of ENFORCED) {
  test(`manifest validation enforces the CEL rule on ${place}: ${rule.slice(0, 60)}`, () => {
    for (const object of refused) assert.deepEqual(errorsOf(object), [code], JSON.stringify(object.spec))
    for (const object of taken) assert.deepEqual(errorsOf(object), [], JSON.stringify(object.spec))
  })
}
