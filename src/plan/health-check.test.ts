// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { formatHealthCheckKey, type NodeHealthCheck, parseServiceHealthCheck } from './health-check.ts'

const CASES: [string, Record<string, string>, number | null, NodeHealthCheck | null][] = [
  ['returns null without the annotation', {}, null, null],
  ['returns the annotated port', { 'metallb.io/healthCheckNodePort': '8080' }, null, { port: 8080, path: '/' }],
  [
    'accepts MetalLB’s legacy annotation prefix',
    { 'metallb.universe.tf/healthCheckNodePort': '8080' },
    null,
    { port: 8080, path: '/' },
  ],
  [
    'uses /healthz for kube-proxy’s health check port',
    { 'metallb.io/healthCheckNodePort': '32100' },
    32_100,
    { port: 32_100, path: '/healthz' },
  ],
  [
    'uses / for a port other than kube-proxy’s',
    { 'metallb.io/healthCheckNodePort': '8080' },
    32_100,
    { port: 8080, path: '/' },
  ],
  ['ignores spec.healthCheckNodePort without the annotation', {}, 32_100, null],
  ['accepts the highest port', { 'metallb.io/healthCheckNodePort': '65535' }, null, { port: 65_535, path: '/' }],
  ...['0', '65536', '080', '-1', '8080 ', 'http', '', '1e3', '99999'].map(
    (value): [string, Record<string, string>, number | null, NodeHealthCheck | null] => [
      `rejects the invalid port "${value}"`,
      { 'metallb.io/healthCheckNodePort': value },
      null,
      null,
    ],
  ),
]
for (const [name, annotations, healthCheckNodePort, expected] of CASES) {
  test(`parseServiceHealthCheck ${name}`, () =>
    assert.deepEqual(parseServiceHealthCheck({ annotations, healthCheckNodePort }), expected))
}

test('formatHealthCheckKey joins the port and the path', () => {
  assert.equal(formatHealthCheckKey({ port: 8080, path: '/' }), '8080/')
  assert.equal(formatHealthCheckKey({ port: 32_100, path: '/healthz' }), '32100/healthz')
})
