// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { parseIp } from '../net/ip.ts'
import type { GlobalService } from './global-service.ts'
import { parseGlobalService } from './parse-global-service.ts'

const CREATED = '2026-01-02T03:04:05Z'
const META = { name: 'demo-app', namespace: 'default', creationTimestamp: CREATED, labels: {}, annotations: {} }
const parse = (spec: unknown) =>
  parseGlobalService({ apiVersion: 'fleet.metallb.io/v1alpha1', kind: 'GlobalService', metadata: META, spec })

const DEFAULTS: GlobalService = {
  namespace: 'default',
  name: 'demo-app',
  createdMs: Date.UTC(2026, 0, 2, 3, 4, 5),
  address: null,
  clusters: null,
  hostnames: [],
  ttlSeconds: 10,
  weights: new Map(),
  policy: 'all',
  healthCheck: null,
  failbackMs: 0,
  isStrict: false,
}
const CHECK = { intervalMs: 5000, timeoutMs: 1000, successThreshold: 2, failureThreshold: 3 }
const clusters = [{ name: 'a' }, { name: 'b' }]
const healthCheck = { tcp: {} }
const buildFailoverSpec = (failback: string) => ({ clusters, policy: 'failover', healthCheck, failback })
const ORDERED: Partial<GlobalService> = {
  clusters: ['a', 'b'],
  policy: 'failover',
  healthCheck: { ...CHECK, probe: { type: 'tcp', port: null } },
}

const VALID: readonly (readonly [name: string, spec: object, expected: Partial<GlobalService>])[] = [
  ['an empty spec', {}, {}],
  ['an IPv4 address', { address: '203.0.113.10' }, { address: parseIp('203.0.113.10') ?? null }],
  ['an IPv6 address', { address: '2001:db8::a' }, { address: parseIp('2001:db8::a') ?? null }],
  ['a list of clusters', { clusters }, { clusters: ['a', 'b'] }],
  ['an empty list of clusters, meaning all clusters', { clusters: [] }, {}],
  [
    'names',
    { hostnames: ['Shop.example.com', '*.shop.example.com'], ttl: '1m' },
    { hostnames: ['shop.example.com', '*.shop.example.com'], ttlSeconds: 60 },
  ],
  [
    'weights',
    { policy: 'weighted', clusters: [{ name: 'a', weight: 70 }, { name: 'b' }] },
    { policy: 'weighted', clusters: ['a', 'b'], weights: new Map([['a', 70]]) },
  ],
  [
    'the failover policy with ordered clusters',
    { clusters, policy: 'failover' },
    { clusters: ['a', 'b'], policy: 'failover' },
  ],
  [
    'an HTTP health check',
    { healthCheck: { http: {} } },
    { healthCheck: { ...CHECK, probe: { type: 'http', path: '/', host: null, port: null } } },
  ],
  [
    'an HTTPS health check with a host',
    { healthCheck: { http: { scheme: 'HTTPS', host: 'shop.example.com' } } },
    { healthCheck: { ...CHECK, probe: { type: 'https', path: '/', host: 'shop.example.com', port: null } } },
  ],
  [
    'a health check with all fields set',
    {
      healthCheck: {
        http: { path: '/health?a=1', port: 80 },
        interval: '1m30s',
        timeout: '.5s',
        successThreshold: 1,
        failureThreshold: 100,
      },
    },
    {
      healthCheck: {
        probe: { type: 'http', path: '/health?a=1', host: null, port: 80 },
        intervalMs: 90_000,
        timeoutMs: 500,
        successThreshold: 1,
        failureThreshold: 100,
      },
    },
  ],
  [
    'a TCP health check',
    { healthCheck: { tcp: { port: 5432 }, http: null } },
    { healthCheck: { ...CHECK, probe: { type: 'tcp', port: 5432 } } },
  ],
  ['immediate failback', buildFailoverSpec('immediate'), ORDERED],
  ['manual failback', buildFailoverSpec('manual'), { ...ORDERED, failbackMs: 'manual' }],
  ['a failback delay', buildFailoverSpec('5m'), { ...ORDERED, failbackMs: 300_000 }],
]
for (const [name, spec, expected] of VALID) {
  test(`parseGlobalService accepts ${name}`, () =>
    assert.deepEqual(parse(spec), { ok: true, service: { ...DEFAULTS, ...expected } }))
}

const formatSchemaError = (found: string, expected: string) =>
  `schema this is ${found}, expected ${expected}; correct it`
const formatStringError = (found: string, expected: string) => formatSchemaError(`the text "${found}"`, expected)
const ADDRESS = 'one IPv4 or IPv6 address, without a prefix length'
const NAME = 'a name of at most 63 letters and digits, with "-", "_" and "." between them'
const PATH = 'a path that starts with "/" and has no spaces'
const FAILBACK = 'immediate, manual, or a duration such as 5m'
const buildHttpSpec = (path: string) => ({ healthCheck: { http: { path } } })
const buildTcpSpec = (fields: object) => ({ healthCheck: { tcp: {}, ...fields } })

/** Invalid specs with the expected field, relative to `spec.`, and the expected code and message. */
const INVALID: readonly (readonly [spec: unknown, field: string, problem: string])[] = [
  [{ address: '203.0.113.0/24' }, 'address', formatStringError('203.0.113.0/24', ADDRESS)],
  [{ address: '203.0.113.10,2001:db8::1' }, 'address', formatStringError('203.0.113.10,2001:db8::1', ADDRESS)],
  [{ address: '' }, 'address', formatStringError('', ADDRESS)],
  [{ address: 7 }, 'address', formatSchemaError('7', 'text')],
  [{ policy: 'fastest' }, 'policy', formatStringError('fastest', 'all or failover or weighted')],
  [
    { hostnames: ['shop.example.com', 'shop'] },
    'hostnames[1]',
    formatStringError('shop', 'a name such as shop.example.com'),
  ],
  [{ hostnames: [7] }, 'hostnames[0]', formatSchemaError('7', 'text')],
  [
    { hostnames: ['shop.example.com', 'Shop.example.com'] },
    'hostnames[1]',
    'duplicateEntry this name is the same as spec.hostnames[0]; remove one of the two',
  ],
  [{ ttl: '0s' }, 'ttl', formatStringError('0s', 'a duration from 1s to 24h')],
  [
    { clusters: [{ name: 'a', weight: 1 }] },
    'clusters',
    'invalidWeight a weight requires policy: weighted; the policy is all',
  ],
  [
    { policy: 'weighted', address: '203.0.113.10' },
    'address',
    'invalidWeight routers cannot share one address by weight; remove it, so that each cluster has its own, and set hostnames',
  ],
  [
    { policy: 'weighted', clusters: [{ name: 'a', weight: 1001 }] },
    'clusters[0].weight',
    formatSchemaError('1001', 'a whole number from 0 to 1000'),
  ],
  [
    { policy: 'failover' },
    'clusters',
    'missingClusters the policy failover needs the clusters in order of preference; list them here',
  ],
  [{ clusters: [{}] }, 'clusters[0].name', formatStringError('', NAME)],
  [{ clusters: [{ name: 'a,b' }] }, 'clusters[0].name', formatStringError('a,b', NAME)],
  [{ clusters: [{ name: 'a'.repeat(64) }] }, 'clusters[0].name', formatStringError(`${'a'.repeat(60)}…`, NAME)],
  [
    { clusters: [...clusters, { name: 'a' }] },
    'clusters[2]',
    'duplicateEntry this cluster is the same as spec.clusters[0]; remove one of the two',
  ],
  [
    { healthCheck: {} },
    'healthCheck',
    'invalidHealthCheck neither http nor tcp is set; add one of the two, such as http: {path: /health}',
  ],
  [buildTcpSpec({ http: {} }), 'healthCheck', 'invalidHealthCheck http and tcp are both set; remove one of the two'],
  [buildHttpSpec('health'), 'healthCheck.http.path', formatStringError('health', PATH)],
  ...['', 'shop.example.com:443', '*.example.com', 'https://shop', 'shop X'].map((host) => {
    const problem = formatStringError(host, 'a name such as shop.example.com, without a port')
    return [{ healthCheck: { http: { host } } }, 'healthCheck.http.host', problem] as const
  }),
  [buildHttpSpec('/a b'), 'healthCheck.http.path', formatStringError('/a b', PATH)],
  [buildTcpSpec({ tcp: { port: 0 } }), 'healthCheck.tcp.port', formatSchemaError('0', 'a port from 1 to 65535')],
  [buildTcpSpec({ interval: '5' }), 'healthCheck.interval', formatStringError('5', 'a duration from 1s to 1h')],
  [buildTcpSpec({ interval: '999ms' }), 'healthCheck.interval', formatStringError('999ms', 'a duration from 1s to 1h')],
  [buildTcpSpec({ timeout: '61s' }), 'healthCheck.timeout', formatStringError('61s', 'a duration from 100ms to 1m')],
  [
    buildTcpSpec({ successThreshold: 0 }),
    'healthCheck.successThreshold',
    formatSchemaError('0', 'a whole number from 1 to 100'),
  ],
  [
    buildTcpSpec({ failureThreshold: 1.5 }),
    'healthCheck.failureThreshold',
    formatSchemaError('1.5', 'a whole number from 1 to 100'),
  ],
  [buildFailoverSpec('soon'), 'failback', formatStringError('soon', FAILBACK)],
  [buildFailoverSpec('-5m'), 'failback', formatStringError('-5m', FAILBACK)],
  [
    { healthCheck, failback: 'manual' },
    'failback',
    'invalidFailback only immediate works without the policy failover; add that, or remove failback',
  ],
  [
    { clusters, policy: 'failover', failback: '5m' },
    'failback',
    'invalidFailback only immediate works without a healthCheck; add that, or remove failback',
  ],
]
for (const [spec, field, problem] of INVALID) {
  test(`parseGlobalService rejects ${JSON.stringify(spec).slice(0, 80)}`, () => {
    const parsed = parse(spec)
    const found = parsed.ok
      ? []
      : parsed.problems.map(({ code, message, ...rest }) => [rest.field, `${code} ${message}`])
    assert.deepEqual(found, [[`spec.${field}`, problem]])
  })
}

test('parseGlobalService reports all problems of an object at once', () => {
  const parsed = parse({ address: 'x', clusters: 'a', policy: 'failover', failback: 'manual', healthCheck: 'http' })
  const fields = parsed.ok ? [] : parsed.problems.map(({ field }) => field)
  assert.deepEqual(fields.toSorted(), [
    'spec.address',
    'spec.clusters',
    'spec.clusters',
    'spec.healthCheck',
    'spec.healthCheck',
  ])
})
