// SPDX-License-Identifier: Apache-2.0
/**
 * Measures the CPU time for very large or crafted inputs, to catch an algorithm that has become quadratic. Each figure
 * is a ratio to the time that the YAML library needs for 1 MB of ordinary Services in the same run.
 */
import { Rib } from '../../src/bgp/rib.ts'
import { parseAdmissionReview } from '../../src/kube/admission-review.ts'
import { parseYamlDocument } from '../../src/manifests/parse-yaml.ts'
import { validateAgainstCrdSchema } from '../../src/manifests/validate-against-crd.ts'
import { parseService } from '../../src/model/service/service.ts'
import { findUnknownAnnotations } from '../../src/model/service/service-annotations.ts'
import { NativeResponderTable } from '../../src/os/native-responder-table.ts'
import { buildRoute, EGRESS } from '../framework/builders/bgp/rib-fixture.ts'
import {
  buildBgpAdvertisement,
  buildCoreObject,
  buildL2Advertisement,
  buildMetallbObject,
  buildNodeObject,
  buildPeerObject,
  buildPoolObject,
  loadTestConfig,
} from '../framework/builders/model/kube-objects.ts'
import { readNormalizedCpuMs } from '../framework/cpu-budget.ts'
import type { Measurement } from './measurement.ts'

const MANY = 100_000
const buildList = <T>(length: number, build: (at: number) => T) => Array.from({ length }, (_, at) => build(at))
const buildMap = (length: number, buildKey: (at: number) => string) =>
  Object.fromEntries(buildList(length, (at) => [buildKey(at), '']))

export async function bench(): Promise<readonly Measurement[]> {
  const unterminated = `"${'\\"'.repeat(1_500_000)}`
  const service = buildCoreObject('Service', 'web', {
    spec: { type: 'LoadBalancer', clusterIPs: ['10.96.0.1'], selector: { app: 'web' }, ports: [{ port: 80 }] },
  })
  return [
    measure('admission review with an unterminated string of 3 MB', 0.1, () => parseAdmissionReview(unterminated)),
    measure('YAML with 100,000 duplicate keys', 2, () => parseYamlDocument('key: value\n'.repeat(MANY))),
    measure('10,000 Services, parsed', 0.3, () =>
      buildList(10_000, () => parseService(service, { fillDefaults: false })),
    ),
    ...measureSchemaValidation(),
    ...measureLoadConfig(),
    measureLabels('many keys', (at) => `mlb/loadBalanxxxxxxxx${at}`),
    measureLabels('long prefixes', (at) => `m${'lb'.repeat(120)}0/a${at}`),
    measureRib(),
    measureResponderTable('IPv4', 4),
    measureResponderTable('IPv6', 16),
  ]
}

function measure(name: string, threshold: number, work: () => unknown): Measurement {
  const startMs = readNormalizedCpuMs()
  work()
  const value = (readNormalizedCpuMs() - startMs) / 1000
  return { name: `input: ${name}, against 1 MB of YAML`, value, unit: '', threshold }
}

function measureSchemaValidation(): Measurement[] {
  const advertisement = buildL2Advertisement('a')
  const withMetadata = (fields: object) => ({ ...advertisement, metadata: { ...advertisement.metadata, ...fields } })
  const condition = { type: `${'a.'.repeat(MANY)}!`, status: 'True', reason: 'A', message: '' }
  const objects = {
    '100,000 addresses': buildPoolObject(
      'a',
      buildList(MANY, () => '192.0.2.1/32'),
    ),
    '100,000 entries of the wrong type': buildMetallbObject('IPAddressPool', 'a', {
      addresses: buildList(MANY, Number),
    }),
    '100,000 invalid selectors': buildL2Advertisement('a', {
      nodeSelectors: buildList(MANY, () => ({ matchExpressions: [{ key: 1 }] })),
    }),
    '100,000 unknown fields': buildL2Advertisement(
      'a',
      buildMap(MANY, (at) => `field${at}`),
    ),
    '100,000 labels': withMetadata({ labels: buildMap(MANY, (at) => `l${at}`) }),
    'a 1 MB field name': buildL2Advertisement('a', { ['x'.repeat(1e6)]: 1 }),
    'a 1 MB object name': withMetadata({ name: `${'a'.repeat(1e6)}!` }),
    'a name crafted for backtracking': withMetadata({ name: `${'a.-'.repeat(MANY)}!` }),
    'a condition type crafted for backtracking': {
      ...buildMetallbObject('ConfigurationState', 'a', {}),
      status: { conditions: [{ ...condition, lastTransitionTime: '2026-01-31T12:00:00Z' }] },
    },
  }
  return Object.entries(objects).map(([name, object]) =>
    measure(`schema validation of ${name}`, 1, () => validateAgainstCrdSchema(object)),
  )
}

function measureLoadConfig(): Measurement[] {
  const wide = buildPoolObject(
    'a',
    buildList(2000, () => '::1-ffff:ffff:ffff:ffff:ffff:ffff:ffff:fffe'),
  )
  const large = [
    buildPoolObject(
      'a',
      buildList(MANY, () => '192.0.2.0/24'),
    ),
    buildPoolObject(
      'a',
      buildList(MANY, (at) => `${at >> 16}.${(at >> 8) & 255}.${at & 255}.0/24`),
    ),
  ]
  const conflicting = buildList(500, (at) => [
    buildPoolObject(`p${at}`, [`10.0.${at >> 8}.${at & 255}/32`]),
    buildBgpAdvertisement(`a${at}`, { localPref: at + 1, aggregationLength: 31 }),
  ]).flat()
  const ordinary = [
    buildPoolObject('a', ['10.0.0.0/16']),
    ...buildList(100, (at) => buildNodeObject(`n${at}`)),
    ...buildList(20, (at) => buildBgpAdvertisement(`b${at}`)),
    ...buildList(20, (at) => buildL2Advertisement(`l${at}`)),
    ...buildList(20, (at) => buildPeerObject(`p${at}`, { peerAddress: `192.0.2.${at}` })),
  ]
  return [
    measure('2,000 ranges that span many prefixes', 1, () => loadTestConfig(wide)),
    measure('100,000 identical and disjoint pool entries', 1.5, () => large.map((pool) => loadTestConfig(pool))),
    measure('500 conflicting advertisements', 1, () => loadTestConfig(...conflicting)),
    measure('100 nodes, 40 advertisements and 20 peers, 10 times', 0.2, () =>
      buildList(10, () => loadTestConfig(...ordinary)),
    ),
  ]
}

function measureLabels(name: string, buildKey: (at: number) => string): Measurement {
  const labels = buildMap(3000, buildKey)
  return measure(`3,000 crafted labels with ${name}`, 0.05, () => findUnknownAnnotations({ annotations: {}, labels }))
}

function measureRib(): Measurement {
  const rib = new Rib()
  for (let at = 0; at < MANY; at++) {
    const prefix = { family: 'ipv4', first: 0x0a00_0000n + BigInt(at), prefixBits: 32 } as const
    rib.set(`s${at}`, [{ peer: 'p', route: { ...buildRoute('0.0.0.0/0', { communities: [at % 10] }), prefix } }])
  }
  rib.establish('p', EGRESS)
  return measure('BGP UPDATEs for 100,000 prefixes', 0.3, () => [...rib.generateUpdates('p')])
}

function measureResponderTable(family: string, widthBytes: number): Measurement {
  const buildKey = (number: number) => {
    const key = new Uint8Array(widthBytes)
    new DataView(key.buffer).setUint32(widthBytes - 4, number)
    return key
  }
  const readNumber = (key: Uint8Array) => new DataView(key.buffer, key.byteOffset).getUint32(widthBytes - 4)
  const table = new NativeResponderTable(widthBytes, readNumber)
  for (let at = 0; at < 10_000; at++) table.set(buildKey(at * 3), 'all')
  return measure(`200 changes among 10,000 ${family} addresses of the responder`, 0.1, () => {
    for (let at = 0; at < 200; at++) {
      table.set(buildKey(at * 150 + 1), 'all')
      table.getArrays()
    }
  })
}
