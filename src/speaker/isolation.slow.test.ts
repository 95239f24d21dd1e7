// SPDX-License-Identifier: Apache-2.0
/**
 * Property test for namespace isolation, like controller/namespace-isolation.slow.test.ts. Every string from the other
 * namespace contains MARK. It must not appear in any Event that a speaker writes about a tenant's Service, or in any
 * reason of the `metallb.io/Announced` condition.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as fc from 'fast-check'
import {
  buildBgpAdvertisement,
  buildCoreObject,
  buildL2Advertisement,
  buildNodeObject,
  buildPoolObject,
} from '../../test/framework/builders/model/kube-objects.ts'
import { SimClock } from '../../test/framework/fake/clock.ts'
import { MemoryApiServer } from '../../test/framework/fake/memory-api-server.ts'
import { SimNeighborFastPath } from '../../test/framework/fake/neighbor-fast-path.ts'
import { SimLinks } from '../../test/framework/fake/network-links.ts'
import { L2Responder } from '../l2/responder.ts'
import type { EventWrite } from '../lib/kube-object.ts'
import { createLog } from '../lib/log.ts'
import { AddressConflictReporter } from './layer2/address-conflict-reporter.ts'
import { Speaker } from './reconciler.ts'
import { L2AnnouncementReporter } from './status/l2-announcement-reporter.ts'

const MARK = 'secret'
const TENANT = 'tenant'
const FOREIGN = `${MARK}-namespace`
const NODE = 'node-1'
const ADDRESSES = ['192.0.2.1', '192.0.2.2']
const FOREIGN_ONLY = { serviceSelectors: [{ matchLabels: { [`${MARK}-label`]: `${MARK}-value` } }] }

type Step = (api: MemoryApiServer) => void

/**
 * Generates steps that create or delete Services. Every string of a Service contains `prefix`, except for the sharing
 * key `agreed`, which both namespaces use.
 */
function generateServiceSteps(namespace: string, prefix: string): fc.Arbitrary<Step> {
  const choices = fc.record({
    name: fc.constantFrom(`${prefix}-a`, `${prefix}-b`),
    isDeleted: fc.constantFrom(false, false, false, false, true),
    ip: fc.constantFrom(...ADDRESSES),
    key: fc.constantFrom(null, `${prefix}-key`, 'agreed'),
    externalTrafficPolicy: fc.constantFrom('Cluster', 'Cluster', 'Local'),
    nodeName: fc.constantFrom(NODE, NODE, `${prefix}-node`),
  })
  return choices.map(({ name, isDeleted, ip, key, externalTrafficPolicy, nodeName }) => (api) => {
    if (isDeleted) return api.delete('Service', namespace, name)
    const labels = { [`${prefix}-label`]: `${prefix}-value` }
    const annotations = { [prefix]: prefix, ...(key !== null && { 'metallb.io/allow-shared-ip': key }) }
    const spec = { type: 'LoadBalancer', ports: [{ name: prefix, port: 80 }], selector: labels, externalTrafficPolicy }
    const status = { loadBalancer: { ingress: [{ ip }] } }
    const endpoints = [{ addresses: ['10.0.0.1'], nodeName, conditions: { ready: true } }]
    const slice = buildCoreObject(
      'EndpointSlice',
      name,
      { endpoints },
      { namespace, labels: { 'kubernetes.io/service-name': name } },
    )
    api.put(buildCoreObject('Service', name, { spec, status }, { namespace, labels, annotations }))
    api.put({ ...slice, apiVersion: 'discovery.k8s.io/v1' })
  })
}

const ADVERTISEMENTS = [
  buildL2Advertisement('lan'),
  buildL2Advertisement('lan', { interfaces: ['eth9'] }),
  buildL2Advertisement('lan', FOREIGN_ONLY),
  buildBgpAdvertisement('routed'),
  buildBgpAdvertisement('routed', FOREIGN_ONLY),
]
const steps = fc.oneof(
  { arbitrary: generateServiceSteps(TENANT, 'own'), weight: 2 },
  { arbitrary: generateServiceSteps(FOREIGN, MARK), weight: 2 },
  {
    arbitrary: fc.constantFrom(...ADVERTISEMENTS).map(
      (advertisement): Step =>
        (api) =>
          api.apply(advertisement),
    ),
    weight: 1,
  },
)

/**
 * Runs the steps and returns the Events and skip reasons of all namespaces. After each step, an external host claims
 * every address.
 */
async function runHistory(history: readonly Step[]) {
  const api = new MemoryApiServer()
  api.apply(buildPoolObject('open', ['192.0.2.0/24']), buildNodeObject(NODE), buildL2Advertisement('lan'))
  const clock = new SimClock()
  const common = { node: NODE, clock, log: createLog('none') }
  const events: EventWrite[] = []
  const skipReasons: Readonly<{ key: string; text: string }>[] = []
  const conflicts = new AddressConflictReporter({ ...common, isMember: () => false })
  conflicts.onEvent((event) => events.push(event))
  const speaker = new Speaker({
    ...common,
    source: api.createClient(),
    responder: new L2Responder({
      ...common,
      fastPath: new SimNeighborFastPath(),
      links: new SimLinks([]),
      excludeInterfaces: [],
    }),
    conflicts,
    namespace: 'metallb-system',
    classes: [],
    ignoreExcludeLabel: false,
    drainOnCordon: false,
  })
  const links = { interfaces: new Set(['eth0']), arpInterfaces: ['eth0'] }
  const reports: L2AnnouncementReporter = new L2AnnouncementReporter({
    ...common,
    localInterfaces: () => links.interfaces,
    answeringInterfaces: () => links.arpInterfaces,
    event: (event) => events.push(event),
    setStatus: (key, answer) => {
      if (answer) queueMicrotask(() => reports.onAnnouncementStart(key))
    },
  })
  const keys = new Set<string>()
  speaker.observe({
    onPlanned(planned) {
      keys.add(planned.key)
      reports.onServicePlanned(planned)
    },
  })
  await speaker.start()
  try {
    for (const step of history) {
      step(api)
      await clock.advance(3000)
      await speaker.waitUntilIdle()
      for (const ip of ADDRESSES) conflicts.recordConflict({ ip, mac: '02:00:00:00:00:ff', link: 'eth0' })
      for (const key of keys) {
        skipReasons.push({ key, text: JSON.stringify(speaker.view.findNotAnnouncedReason(key, links)) })
      }
    }
  } finally {
    await speaker.stop()
  }
  return { events, skipReasons }
}

test("Speaker never leaks a string from another namespace into an Event or skip reason of a tenant's Service", async () => {
  const seen = new Set<string>()
  const property = fc.property(fc.array(steps, { minLength: 20, maxLength: 30 }), async (history) => {
    const { events, skipReasons } = await runHistory(history)
    const readable = [
      ...events.filter(({ object }) => object.namespace === TENANT).map((event) => JSON.stringify(event)),
      ...skipReasons.filter(({ key }) => key.startsWith(`${TENANT}/`)).map(({ text }) => text),
    ]
    for (const text of readable) {
      assert.ok(!text.includes(MARK), text)
      seen.add(text)
    }
  })
  await fc.assert(property, { numRuns: 40, seed: 1, endOnFailure: true })
  const expected = ['nodeAssigned', 'announceFailed', 'addressConflict', 'externalTrafficPolicy Local']
  const missing = expected.filter((part) => !seen.values().some((text) => text.includes(part)))
  assert.deepEqual(missing, [], [...seen].join('\n'))
})
