// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { KubeObject } from '../lib/object.ts'
import { annotationProblem, endpointProblem, type FoundEndpoint, foundEndpoint, rivalsIn } from './dns-rivals.ts'

const [NEW, OLD] = ['external-dns.kubernetes.io/', 'external-dns.alpha.kubernetes.io/']
const GLOBAL = { key: 'default/shop', hostnames: ['shop.example.com'] }

function service(annotations: Readonly<Record<string, string>>): KubeObject {
  const metadata = { namespace: 'default', name: 'shop', labels: {}, annotations }
  return { apiVersion: 'v1', kind: 'Service', metadata }
}

/** The prefix that ExternalDNS reads, the annotations of the Service, and what is said. */
const ANNOTATIONS: readonly (readonly [string, string, Readonly<Record<string, string>>, RegExp | null])[] = [
  ['no annotation', NEW, {}, null],
  ['another name', NEW, { [`${NEW}hostname`]: 'www.example.com' }, null],
  [
    'the same name',
    NEW,
    { [`${NEW}hostname`]: 'www.example.com, Shop.example.com.' },
    /^the annotation external-dns\.k/,
  ],
  [
    'the same name, for an old version',
    OLD,
    { [`${OLD}hostname`]: 'shop.example.com' },
    /^the annotation external-dns\.a/,
  ],
  ['the same name, ignored', NEW, { [`${OLD}hostname`]: 'shop.example.com' }, null],
  [
    'another name, ignored',
    NEW,
    { [`${OLD}hostname`]: 'www.example.com' },
    /ignores external-dns\.alpha.+ www\.example/,
  ],
  ['another name, too new', OLD, { [`${NEW}hostname`]: 'www.example.com' }, /ignores external-dns\.kubernetes/],
]
for (const [name, prefix, annotations, expected] of ANNOTATIONS) {
  test(`the annotation of the Service has ${name}`, () => {
    const problem = annotationProblem(GLOBAL, service(annotations), prefix)
    if (expected === null) assert.equal(problem, null)
    else assert.match(problem?.message ?? '', expected)
  })
}

function endpoint(name: string, labels: object, dnsName: string): FoundEndpoint {
  return foundEndpoint({ metadata: { namespace: 'default', name, labels }, spec: { endpoints: [{ dnsName }] } })
}

test('a DNSEndpoint of somebody else with the same name is found', () => {
  const ours = endpoint('metallb-shop', { 'fleet.metallb.io/global-service': 'shop' }, 'shop.example.com')
  const other = endpoint('web', {}, 'www.example.com')
  assert.equal(endpointProblem(GLOBAL, rivalsIn([ours, other])), null)
  const rival = endpoint('old', {}, 'SHOP.example.com.')
  assert.match(endpointProblem(GLOBAL, rivalsIn([ours, other, rival]))?.message ?? '', /^DNSEndpoint default\/old has/)
})

test('endpointProblem: does not name the DNSEndpoint of another namespace', () => {
  const rival = { ...endpoint('secret', {}, 'shop.example.com'), namespace: 'secret' }
  assert.match(endpointProblem(GLOBAL, rivalsIn([rival]))?.message ?? '', /^a DNSEndpoint of another namespace has/)
})
