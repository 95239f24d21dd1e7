// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { KubeObject } from '../../../lib/kube-object.ts'
import {
  checkDnsEndpointConflict,
  checkHostnameAnnotations,
  type DnsEndpointSummary,
  indexUnmanagedDnsEndpoints,
  parseDnsEndpoint,
} from './external-dns-conflicts.ts'

const [NEW, OLD] = ['external-dns.kubernetes.io/', 'external-dns.alpha.kubernetes.io/']
const GLOBAL = { key: 'default/shop', hostnames: ['shop.example.com'] }

function buildService(annotations: Readonly<Record<string, string>>): KubeObject {
  const metadata = { namespace: 'default', name: 'shop', labels: {}, annotations }
  return { apiVersion: 'v1', kind: 'Service', metadata }
}

/**
 * Each case has a name, the prefix that ExternalDNS reads, the annotations of the Service, and the expected message.
 */
const ANNOTATIONS: readonly Readonly<{
  name: string
  prefix: string
  annotations: Readonly<Record<string, string>>
  expected: RegExp | null
}>[] = [
  { name: 'accepts a Service without annotations', prefix: NEW, annotations: {}, expected: null },
  {
    name: 'accepts an annotation with a different hostname',
    prefix: NEW,
    annotations: { [`${NEW}hostname`]: 'www.example.com' },
    expected: null,
  },
  {
    name: 'reports an annotation that duplicates a hostname',
    prefix: NEW,
    annotations: { [`${NEW}hostname`]: 'www.example.com, Shop.example.com.' },
    expected:
      /^Annotation external-dns\.kubernetes\.io\/hostname of Service default\/shop also lists the hostname shop\.example\.com, so ExternalDNS in each cluster publishes different addresses for it\. Remove the annotation\.$/,
  },
  {
    name: 'reports a duplicate hostname under the legacy prefix if ExternalDNS reads that prefix',
    prefix: OLD,
    annotations: { [`${OLD}hostname`]: 'shop.example.com' },
    expected: /^Annotation external-dns\.a/,
  },
  {
    name: 'accepts a duplicate hostname in an annotation that ExternalDNS ignores',
    prefix: NEW,
    annotations: { [`${OLD}hostname`]: 'shop.example.com' },
    expected: null,
  },
  {
    name: 'reports a hostname that is lost because ExternalDNS ignores the legacy prefix',
    prefix: NEW,
    annotations: { [`${OLD}hostname`]: 'www.example.com' },
    expected:
      /^ExternalDNS reads the annotation external-dns\.kubernetes\.io\/hostname and ignores external-dns\.alpha\.kubernetes\.io\/hostname of Service default\/shop, so the hostname www\.example\.com is not published\. Add it to spec\.hostnames, and remove the annotation\.$/,
  },
  {
    name: 'reports a hostname that is lost because an old ExternalDNS ignores the new prefix',
    prefix: OLD,
    annotations: { [`${NEW}hostname`]: 'www.example.com' },
    expected: /ignores external-dns\.kubernetes/,
  },
]
for (const { name, prefix, annotations, expected } of ANNOTATIONS) {
  test(`the check of a Service's ExternalDNS hostname annotations ${name}`, () => {
    const problem = checkHostnameAnnotations(GLOBAL, buildService(annotations), prefix)
    if (expected === null) assert.equal(problem, null)
    else assert.match(problem?.message ?? '', expected)
  })
}

function buildEndpoint(name: string, labels: object, dnsName: string): DnsEndpointSummary {
  return parseDnsEndpoint({ metadata: { namespace: 'default', name, labels }, spec: { endpoints: [{ dnsName }] } })
}

test('checkDnsEndpointConflict reports an unmanaged DNSEndpoint with the same hostname', () => {
  const managed = buildEndpoint('metallb-shop', { 'fleet.metallb.io/global-service': 'shop' }, 'shop.example.com')
  const other = buildEndpoint('web', {}, 'www.example.com')
  assert.equal(checkDnsEndpointConflict(GLOBAL, indexUnmanagedDnsEndpoints([managed, other])), null)
  const conflicting = buildEndpoint('old', {}, 'SHOP.example.com.')
  assert.match(
    checkDnsEndpointConflict(GLOBAL, indexUnmanagedDnsEndpoints([managed, other, conflicting]))?.message ?? '',
    /^DNSEndpoint default\/old has/,
  )
})

test('checkDnsEndpointConflict does not reveal the name of a DNSEndpoint in another namespace', () => {
  const conflicting = { ...buildEndpoint('secret', {}, 'shop.example.com'), namespace: 'secret' }
  assert.match(
    checkDnsEndpointConflict(GLOBAL, indexUnmanagedDnsEndpoints([conflicting]))?.message ?? '',
    /^a DNSEndpoint of another namespace has/,
  )
})
