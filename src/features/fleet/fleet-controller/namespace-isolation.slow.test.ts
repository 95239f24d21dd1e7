// SPDX-License-Identifier: Apache-2.0
/**
 * Property test of namespace isolation, like the one for the controller. Every string of another namespace contains
 * MARK. Nothing that two fleet controllers write to a tenant's GlobalServices and Services during a random history may
 * contain it.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as fc from 'fast-check'
import { SIM_DNS_ZONE, SimFleet, type SimFleetController } from '../../../../test/framework/fake/fleet-controllers.ts'
import { streamList } from '../../../../test/framework/fake/list-stream.ts'
import { KubeError } from '../../../kube/api.ts'
import type { StatusWrite } from '../../../lib/kube-object.ts'
import { createLog } from '../../../lib/log.ts'
import { BACKEND_GLOBAL_SERVICES_ANNOTATION } from '../../../model/fleet/fleet-annotations.ts'
import { DNS_ENDPOINT_OWNER_LABEL } from '../policy/external-dns-conflicts.ts'
import { ExternalDnsPublisher } from './publish/external-dns-publisher.ts'

const MARK = 'secret'
const TENANT = 'tenant'
const FOREIGN = `${MARK}-namespace`
const CLUSTERS = ['a', 'b']
/** A hostname that both namespaces claim. */
const SHARED_HOSTNAME = `www.${SIM_DNS_ZONE}`

type Fixture = { fleet: SimFleet; dnsEndpoints: readonly object[]; isListBroken: boolean; writes: StatusWrite[] }
type Step = (fixture: Fixture) => void

function addExternalDns(fixture: Fixture, { localCluster, fleet, publishers }: SimFleetController): void {
  // The API server's error message includes the name of the object that it cannot decode.
  const message = `cannot decode /registry/externaldns.k8s.io/dnsendpoints/${FOREIGN}/${MARK}`
  const stream = () => {
    if (fixture.isListBroken) throw new KubeError({ code: 'unavailable', status: 500, retryAfterMs: null }, message)
    return streamList(fixture.dnsEndpoints)
  }
  const api = { request: () => Promise.resolve({}), stream, close() {} }
  const common = { api, local: localCluster, clock: fixture.fleet.clock, log: createLog('none'), isLeader: () => true }
  const onChange = (key: string) => fleet.enqueue(key)
  publishers.push(new ExternalDnsPublisher({ ...common, annotationPrefix: '', onChange }))
}

function createFixture(): Fixture {
  const fixture: Fixture = { fleet: new SimFleet(CLUSTERS), dnsEndpoints: [], isListBroken: false, writes: [] }
  for (const controller of fixture.fleet.controllers.values()) {
    controller.onWrite = (write) => fixture.writes.push(write)
    addExternalDns(fixture, controller)
  }
  return fixture
}

/**
 * Generates steps that apply GlobalServices in a namespace. Every string in them contains `prefix`, except
 * SHARED_HOSTNAME and the tenant's guess in `BACKEND_GLOBAL_SERVICES_ANNOTATION`.
 */
function generateSteps(namespace: string, prefix: string): fc.Arbitrary<Step> {
  const choices = fc.record({
    clusters: fc.constantFrom(CLUSTERS, CLUSTERS, ['a'], ['b']),
    name: fc.constantFrom(`${prefix}-a`, `${prefix}-b`),
    hostnames: fc.subarray([SHARED_HOSTNAME, `${prefix}.${SIM_DNS_ZONE}`, `*.${prefix}.${SIM_DNS_ZONE}`], {
      minLength: 1,
    }),
    extra: fc.constantFrom({}, {}, {}, { address: '192.0.2.50' }, { policy: prefix }, null),
    annotations: fc.constantFrom(
      { [prefix]: prefix },
      { [BACKEND_GLOBAL_SERVICES_ANNOTATION]: `${FOREIGN}/${MARK}-a,${FOREIGN}/${MARK}-b` },
    ),
    endpoints: fc.constantFrom(0, 1),
  })
  return choices.map(({ clusters, name, hostnames, extra, ...options }) => ({ fleet }) => {
    const spec = extra && { hostnames, healthCheck: { http: { path: `/${prefix}` } }, ...extra }
    for (const cluster of clusters) fleet.get(cluster).apply(`${namespace}/${name}`, spec, options)
  })
}

const FOREIGN_DNS_ENDPOINT = {
  metadata: { namespace: FOREIGN, name: MARK, labels: { [DNS_ENDPOINT_OWNER_LABEL]: MARK } },
  spec: { endpoints: [SHARED_HOSTNAME, `${MARK}.${SIM_DNS_ZONE}`].map((dnsName) => ({ dnsName, targets: [MARK] })) },
}
const steps = fc.oneof(
  { arbitrary: generateSteps(TENANT, 'own'), weight: 3 },
  { arbitrary: generateSteps(FOREIGN, MARK), weight: 3 },
  fc.boolean().map(
    (isCut): Step =>
      ({ fleet }) =>
        fleet.setPartitioned('a', 'b', isCut),
  ),
  fc.constantFrom<Step>(
    (fixture) => void (fixture.dnsEndpoints = [FOREIGN_DNS_ENDPOINT]),
    (fixture) => void (fixture.isListBroken = !fixture.isListBroken),
  ),
)

/**
 * Strings that the histories must produce, as a coverage check. The first three involve objects of the other namespace.
 */
const EXPECTED = [
  'HostnameConflict',
  'DuplicateDnsRecord',
  'DnsEndpointNotWritten',
  'specMismatch',
  'notApplied',
  'fleet.metallb.io/rank',
]

test("the fleet controller leaks no string of another namespace into a tenant's statuses or annotations", async () => {
  const missing = new Set(EXPECTED)
  const property = fc.property(fc.array(steps, { minLength: 15, maxLength: 20 }), async (history) => {
    const fixture = createFixture()
    for (const step of history) {
      step(fixture)
      await fixture.fleet.settle()
    }
    for (const write of fixture.writes.filter(({ object }) => object.namespace === TENANT)) {
      const text = JSON.stringify(write)
      assert.ok(!text.includes(MARK), text)
      for (const part of missing) if (text.includes(part)) missing.delete(part)
    }
  })
  await fc.assert(property, { numRuns: 30, seed: 1, endOnFailure: true })
  assert.deepEqual([...missing], [])
})

for (const { namespace, isRevealed } of [
  { namespace: TENANT, isRevealed: false },
  { namespace: FOREIGN, isRevealed: true },
  { namespace: 'metallb-system', isRevealed: true },
] as const) {
  test(`a balancer annotated with ${BACKEND_GLOBAL_SERVICES_ANNOTATION} in ${namespace} ${isRevealed ? 'shows' : 'hides'} the state of a GlobalService in ${FOREIGN}`, async () => {
    const { fleet, writes } = createFixture()
    const [key, spec] = [`${FOREIGN}/shop`, { hostnames: [SHARED_HOSTNAME] }]
    for (const cluster of CLUSTERS) fleet.get(cluster).apply(key, spec)
    fleet
      .get('a')
      .apply(
        `${namespace}/balancer`,
        { hostnames: [`lb.${SIM_DNS_ZONE}`] },
        { annotations: { [BACKEND_GLOBAL_SERVICES_ANNOTATION]: key } },
      )
    await fleet.settle()
    fleet.setPartitioned('a', 'b', true)
    fleet.get('a').apply(key, spec, { endpoints: 0 })
    await fleet.settle()
    const written = JSON.stringify(writes.filter(({ object }) => object.name === 'balancer'))
    assert.equal(written.includes(`reaches no cluster that serves ${key}`), isRevealed, written)
  })
}
