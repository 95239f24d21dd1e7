// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { formatHealthCheckKey, type NodeHealthCheck, parseServiceHealthCheck } from './health-check.ts'

const CASES: Readonly<{
  name: string
  annotations: Record<string, string>
  healthCheckNodePort: number | null
  expected: NodeHealthCheck | null
}>[] = [
  { name: 'returns null without the annotation', annotations: {}, healthCheckNodePort: null, expected: null },
  {
    name: 'returns the annotated port',
    annotations: { 'metallb.io/healthCheckNodePort': '8080' },
    healthCheckNodePort: null,
    expected: { port: 8080, path: '/' },
  },
  {
    name: 'accepts MetalLB’s legacy annotation prefix',
    annotations: { 'metallb.universe.tf/healthCheckNodePort': '8080' },
    healthCheckNodePort: null,
    expected: { port: 8080, path: '/' },
  },
  {
    name: 'uses /healthz for kube-proxy’s health check port',
    annotations: { 'metallb.io/healthCheckNodePort': '32100' },
    healthCheckNodePort: 32_100,
    expected: { port: 32_100, path: '/healthz' },
  },
  {
    name: 'uses / for a port other than kube-proxy’s',
    annotations: { 'metallb.io/healthCheckNodePort': '8080' },
    healthCheckNodePort: 32_100,
    expected: { port: 8080, path: '/' },
  },
  {
    name: 'ignores spec.healthCheckNodePort without the annotation',
    annotations: {},
    healthCheckNodePort: 32_100,
    expected: null,
  },
  {
    name: 'accepts the highest port',
    annotations: { 'metallb.io/healthCheckNodePort': '65535' },
    healthCheckNodePort: null,
    expected: { port: 65_535, path: '/' },
  },
  ...['0', '65536', '080', '-1', '8080 ', 'http', '', '1e3', '99999'].map(
    (
      value,
    ): Readonly<{
      name: string
      annotations: Record<string, string>
      healthCheckNodePort: number | null
      expected: NodeHealthCheck | null
    }> => ({
      name: `rejects the invalid port "${value}"`,
      annotations: { 'metallb.io/healthCheckNodePort': value },
      healthCheckNodePort: null,
      expected: null,
    }),
  ),
]
for (const { name, annotations, healthCheckNodePort, expected } of CASES) {
  test(`when parsing the health check annotation of a Service, parseServiceHealthCheck ${name}`, () =>
    assert.deepEqual(parseServiceHealthCheck({ annotations, healthCheckNodePort }), expected))
}

test('formatHealthCheckKey builds the key of a health check from its port and its HTTP path', () => {
  assert.equal(formatHealthCheckKey({ port: 8080, path: '/' }), '8080/')
  assert.equal(formatHealthCheckKey({ port: 32_100, path: '/healthz' }), '32100/healthz')
})
