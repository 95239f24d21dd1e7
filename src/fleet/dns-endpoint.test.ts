// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { parseIp } from '../lib/ip.ts'
import { type DnsRecord, recordsOf } from './dns-endpoint.ts'
import type { FleetOutcome } from './outcome-types.ts'

type Scene = Readonly<{
  /** The clusters that can be reached, and our own, which is the last one. */
  heard: string
  members?: string
  hostnames?: readonly string[]
  /** By cluster: its addresses. Those of the first that `serving` names are published. */
  addresses?: Readonly<Record<string, string>>
  serving?: string
  isConnected?: boolean
  hasWitness?: boolean
}>

const BOTH = { a: '192.0.2.1 2001:db8::1', b: '192.0.2.2 2001:db8::2', c: '192.0.2.3 2001:db8::3' }

const SERVICE: FleetOutcome['service'] = {
  namespace: 'default',
  name: 'shop',
  createdMs: 0,
  address: null,
  hostnames: [],
  ttlSeconds: 10,
  clusters: null,
  policy: 'all',
  weights: new Map(),
  healthCheck: null,
  failbackMs: 0,
  isStrict: false,
}

function lineOf({ dnsName, recordTTL, recordType, targets }: DnsRecord): string {
  return `${dnsName} ${recordTTL} ${recordType} ${targets.join(',')}`
}

/** The records in one line; `null` if what is written stays. */
function written({ heard, members = 'a b c', hostnames = ['shop.example.com'], ...scene }: Scene): string | null {
  const { addresses = BOTH, serving = 'a', isConnected = true, hasWitness = false } = scene
  const report = {
    cluster: heard.split(' ').at(-1) ?? '',
    endpoints: 1,
    isDrained: false,
    rank: 0,
    isConnected,
    sightings: new Map(),
  }
  const service = { ...SERVICE, hostnames }
  const targets = Object.entries(addresses).map(([cluster, text]) => ({
    cluster,
    ips: text.split(' ').flatMap((ip) => parseIp(ip) ?? []),
    weight: 1,
    isServing: serving.split(' ').includes(cluster),
  }))
  const reports = new Map(heard.split(' ').map((name) => [name, report]))
  const records = recordsOf({ members: members.split(' '), reports, service, targets, status: { report } }, hasWitness)
  return records && records.map(lineOf).join('; ')
}

const A = 'shop.example.com 10 A 192.0.2.1; shop.example.com 10 AAAA 2001:db8::1'

const CASES: readonly (readonly [string, Scene, string | null])[] = [
  ['the first cluster writes', { heard: 'b c a' }, A],
  ['the others do not', { heard: 'a c b' }, ''],
  ['the next one writes when the first cannot be reached', { heard: 'c b' }, A],
  ['a cluster that is no member never writes', { heard: 'd', members: 'a b' }, ''],
  ['one of three that reaches nobody does not write', { heard: 'a', isConnected: false }, ''],
  ['one of two that reaches nobody writes', { heard: 'b', members: 'a b', isConnected: false }, A],
  ['nor the witness: it does not', { heard: 'b', members: 'a b', isConnected: false, hasWitness: true }, ''],
  ['a GlobalService without names', { heard: 'b a', hostnames: [] }, ''],
  ['no cluster holds the Leases of a strict GlobalService', { heard: 'b a', serving: '' }, null],
  ['no address is known', { heard: 'b a', addresses: {} }, null],
  [
    'several clusters serve several names',
    {
      heard: 'a',
      hostnames: ['x.example.com', 'y.example.com'],
      addresses: { b: '192.0.2.2', a: '192.0.2.1' },
      serving: 'a b',
    },
    'x.example.com 10 A 192.0.2.1,192.0.2.2; y.example.com 10 A 192.0.2.1,192.0.2.2',
  ],
  [
    'clusters with one address for all',
    { heard: 'a', addresses: { a: '192.0.2.1', b: '192.0.2.1' }, serving: 'a b' },
    'shop.example.com 10 A 192.0.2.1',
  ],
  [
    'only some clusters have IPv6',
    { heard: 'a', addresses: { a: '192.0.2.1 2001:db8::1', b: '192.0.2.2' } },
    'shop.example.com 10 A 192.0.2.1',
  ],
  [
    'clusters have nothing in common',
    { heard: 'a', addresses: { a: '192.0.2.1', b: '2001:db8::2' }, serving: 'b' },
    'shop.example.com 10 AAAA 2001:db8::2',
  ],
]
for (const [name, scene, expected] of CASES) {
  test(name, () => assert.equal(written(scene), expected))
}
