// SPDX-License-Identifier: Apache-2.0
/**
 * Property test of namespace isolation, like the one for the controller. Every string of another namespace contains
 * MARK. Nothing that two fleet controllers write to a tenant's GlobalServices and Services during a random history may
 * contain it.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as fc from 'fast-check'
import { type SimController, SimFleet, ZONE } from '../../../test/sim/fleet-controllers.ts'
import { streamList } from '../../../test/sim/list-stream.ts'
import { GLOBAL_SERVICE_LABEL } from '../../fleet/dns-rivals.ts'
import { KubeFault } from '../../kube/api.ts'
import { createLog } from '../../lib/log.ts'
import type { StatusWrite } from '../../lib/object.ts'
import { LEADS_TO } from '../../model/fleet.ts'
import { DnsEndpoints } from './external-dns/dns-endpoints.ts'

const MARK = 'secret'
const TENANT = 'tenant'
const FOREIGN = `${MARK}-namespace`
const CLUSTERS = ['a', 'b']
/** A hostname that both namespaces claim. */
const CONTESTED = `www.${ZONE}`

type World = { fleet: SimFleet; dnsEndpoints: readonly object[]; isListBroken: boolean; writes: StatusWrite[] }
type Step = (world: World) => void

function addExternalDns(world: World, { own, fleet, publishers }: SimController): void {
  // The API server's error message includes the name of the object that it cannot decode.
  const message = `cannot decode /registry/externaldns.k8s.io/dnsendpoints/${FOREIGN}/${MARK}`
  const stream = () => {
    if (world.isListBroken) throw new KubeFault({ code: 'unavailable', status: 500, retryAfterMs: null }, message)
    return streamList(world.dnsEndpoints)
  }
  const api = { request: () => Promise.resolve({}), stream, close() {} }
  const common = { api, own, clock: world.fleet.clock, log: createLog('none'), leads: () => true }
  const onChange = (key: string) => fleet.change(key)
  publishers.push(new DnsEndpoints({ ...common, annotationPrefix: '', hasWitness: false, onChange }))
}

function createWorld(): World {
  const world: World = { fleet: new SimFleet(CLUSTERS), dnsEndpoints: [], isListBroken: false, writes: [] }
  for (const controller of world.fleet.controllers.values()) {
    controller.onWrite = (write) => world.writes.push(write)
    addExternalDns(world, controller)
  }
  return world
}

/**
 * Generates steps that apply GlobalServices in a namespace. Every string in them contains `prefix`, except
 * SHARED_HOSTNAME and the tenant's guess in `LEADS_TO`.
 */
function generateSteps(namespace: string, prefix: string): fc.Arbitrary<Step> {
  const choices = fc.record({
    clusters: fc.constantFrom(CLUSTERS, CLUSTERS, ['a'], ['b']),
    name: fc.constantFrom(`${prefix}-a`, `${prefix}-b`),
    hostnames: fc.subarray([CONTESTED, `${prefix}.${ZONE}`, `*.${prefix}.${ZONE}`], { minLength: 1 }),
    extra: fc.constantFrom({}, {}, {}, { address: '192.0.2.50' }, { policy: prefix }, null),
    annotations: fc.constantFrom({ [prefix]: prefix }, { [LEADS_TO]: `${FOREIGN}/${MARK}-a,${FOREIGN}/${MARK}-b` }),
    endpoints: fc.constantFrom(0, 1),
  })
  return choices.map(({ clusters, name, hostnames, extra, ...options }) => ({ fleet }) => {
    const spec = extra && { hostnames, healthCheck: { http: { path: `/${prefix}` } }, ...extra }
    for (const cluster of clusters) fleet.get(cluster).apply(`${namespace}/${name}`, spec, options)
  })
}

const RIVAL = {
  metadata: { namespace: FOREIGN, name: MARK, labels: { [GLOBAL_SERVICE_LABEL]: MARK } },
  spec: { endpoints: [CONTESTED, `${MARK}.${ZONE}`].map((dnsName) => ({ dnsName, targets: [MARK] })) },
}
const steps = fc.oneof(
  { arbitrary: generateSteps(TENANT, 'own'), weight: 3 },
  { arbitrary: generateSteps(FOREIGN, MARK), weight: 3 },
  fc.boolean().map(
    (isCut): Step =>
      ({ fleet }) =>
        fleet.setCut('a', 'b', isCut),
  ),
  fc.constantFrom<Step>(
    (world) => void (world.dnsEndpoints = [RIVAL]),
    (world) => void (world.isListBroken = !world.isListBroken),
  ),
)

/**
 * Strings that the histories must produce, as a coverage check. The first three involve objects of the other namespace.
 */
const EXPECTED = [
  'hostnameTaken',
  'hostnameWrittenTwice',
  'dnsEndpointNotWritten',
  'specsDiffer',
  'notApplied',
  'fleet.metallb.io/rank',
]

test("the fleet controller leaks no string of another namespace into a tenant's statuses or annotations", async () => {
  const missing = new Set(EXPECTED)
  const property = fc.asyncProperty(fc.array(steps, { minLength: 15, maxLength: 20 }), async (history) => {
    const world = createWorld()
    for (const step of history) {
      step(world)
      await world.fleet.settle()
    }
    for (const write of world.writes.filter(({ object }) => object.namespace === TENANT)) {
      const text = JSON.stringify(write)
      assert.ok(!text.includes(MARK), text)
      for (const part of missing) if (text.includes(part)) missing.delete(part)
    }
  })
  await fc.assert(property, { numRuns: 30, seed: 1, endOnFailure: true })
  assert.deepEqual([...missing], [])
})

for (const [namespace, isTold] of [
  [TENANT, false],
  [FOREIGN, true],
  ['metallb-system', true],
] as const) {
  test(`a balancer annotated with ${LEADS_TO} in ${namespace} ${isTold ? 'shows' : 'hides'} the state of a GlobalService in ${FOREIGN}`, async () => {
    const { fleet, writes } = createWorld()
    const [key, spec] = [`${FOREIGN}/shop`, { hostnames: [CONTESTED] }]
    for (const cluster of CLUSTERS) fleet.get(cluster).apply(key, spec)
    fleet.get('a').apply(`${namespace}/balancer`, { hostnames: [`lb.${ZONE}`] }, { annotations: { [LEADS_TO]: key } })
    await fleet.settle()
    fleet.setCut('a', 'b', true)
    fleet.get('a').apply(key, spec, { endpoints: 0 })
    await fleet.settle()
    const written = JSON.stringify(writes.filter(({ object }) => object.name === 'balancer'))
    assert.equal(written.includes(`reaches no cluster that serves ${key}`), isTold, written)
  })
}
