// SPDX-License-Identifier: Apache-2.0
/** Tests that every allocation failure reason produces a Warning event on the Service. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { MemoryApiServer } from '../../test/framework/fake/memory-api-server.ts'
import { Scrubber } from '../cli/bundle/scrubber.ts'
import { ALLOCATION_ERROR_CODES, type AllocationErrorCode } from '../ipam/allocation-error.ts'
import { parseServiceStatus } from '../ipam/service-status.ts'
import { systemClock } from '../lib/clock.ts'
import type { KubeObject } from '../lib/kube-object.ts'
import { createLog } from '../lib/log.ts'
import { Controller } from './controller.ts'

function buildPool(name: string, addresses: readonly string[], spec: object = {}): KubeObject {
  const metadata = { name, namespace: 'metallb-system', labels: {}, annotations: {} }
  return { apiVersion: 'metallb.io/v1beta1', kind: 'IPAddressPool', metadata, spec: { addresses, ...spec } }
}

type Annotations = Readonly<Record<string, string>>

function buildService(name: string, requested: Annotations = {}, spec: object = {}): KubeObject {
  const annotations = Object.fromEntries(Object.entries(requested).map(([key, value]) => [`metallb.io/${key}`, value]))
  const metadata = { name, namespace: 'default', labels: {}, annotations }
  const defaults = { type: 'LoadBalancer', ports: [{ port: 80 }], clusterIP: '10.0.0.1', clusterIPs: ['10.0.0.1'] }
  return { apiVersion: 'v1', kind: 'Service', metadata, spec: { ...defaults, ...spec } }
}

const VIP = '192.0.2.200'
const four = buildPool('four', ['192.0.2.0/31'])
const six = buildPool('six', ['2001:db8::/127'])
const single = buildPool('single', ['192.0.2.8/32'])
const dual = { clusterIPs: ['10.0.0.1', 'fd00::1'], ipFamilies: ['IPv4', 'IPv6'], ipFamilyPolicy: 'RequireDualStack' }
const buildOtherService = (requested: Annotations = {}) =>
  buildService('other', { loadBalancerIPs: '192.0.2.1', ...requested })
const buildRequester = (requested: Annotations, spec: object = {}) =>
  buildService('web', { loadBalancerIPs: '192.0.2.1', ...requested }, spec)
const shared = { 'allow-shared-ip': 'k' }

function buildReservation(name: string, sections: object): KubeObject {
  const metadata = { name, namespace: 'metallb-system', labels: {}, annotations: {} }
  return { apiVersion: 'ipam.metallb.io/v1alpha1', kind: 'AddressReservation', metadata, ...sections }
}

const retained = { addresses: ['192.0.2.1'], state: 'InUse', since: '2026-01-01T00:00:00Z', retainSeconds: 60 }
const binder = buildService('web')

/** A pool that is applied after the others and is invalid because it overlaps them. */
const overlapping = buildPool('late', ['192.0.2.0/30'])

/** For each error code, the objects that make allocation fail for the Service `web`. */
const FIXTURES: Readonly<Record<AllocationErrorCode, readonly KubeObject[]>> = {
  notConfigured: [buildPool('bad', []), buildService('web')],
  noPools: [buildService('web')],
  noClusterIPs: [four, buildService('web', {}, { clusterIP: '', clusterIPs: [] })],
  notEnoughClusterIPs: [four, buildService('web', {}, { ipFamilyPolicy: 'RequireDualStack' })],
  unknownFamily: [four, buildService('web', {}, { clusterIP: 'None', clusterIPs: ['None'] })],
  conflictingRequest: [four, buildRequester({}, { loadBalancerIP: '192.0.2.1' })],
  invalidRequest: [four, buildRequester({ loadBalancerIPs: 'x' })],
  objectTooLarge: [four, { ...binder, metadata: { ...binder.metadata, truncated: ['metadata.labels'] } }],
  familyMismatch: [four, buildRequester({ loadBalancerIPs: '2001:db8::1' })],
  unknownPool: [four, buildService('web', { 'address-pool': 'five' })],
  poolConfigStale: [four, buildService('web', { 'address-pool': 'late' })],
  poolMismatch: [four, six, buildRequester({ 'address-pool': 'six' })],
  poolNotForService: [
    buildPool('far', ['192.0.2.0/31'], { serviceAllocation: { namespaces: ['far'] } }),
    buildService('web', { 'address-pool': 'far' }),
  ],
  poolLacksFamily: [six, buildService('web')],
  poolExhausted: [single, buildService('other'), buildService('web')],
  noAvailablePool: [
    buildPool('far', ['192.0.2.0/31'], { serviceAllocation: { namespaces: ['far'] } }),
    buildService('web'),
  ],
  autoAssignOff: [buildPool('manual', ['192.0.2.0/31'], { autoAssign: false }), buildService('web')],
  addressInNoPool: [four, buildRequester({ loadBalancerIPs: '192.0.2.9' })],
  addressesInTwoPools: [four, six, buildRequester({ loadBalancerIPs: '192.0.2.1,2001:db8::1' }, dual)],
  addressAvoided: [
    buildPool('a', ['192.0.2.0/31'], { avoidBuggyIPs: true }),
    buildRequester({ loadBalancerIPs: '192.0.2.0' }),
  ],
  controlPlaneAddress: [four, buildRequester({ loadBalancerIPs: VIP })],
  addressInUse: [four, buildOtherService(), buildRequester({})],
  sharingKeyMismatch: [four, buildOtherService(shared), buildRequester({ 'allow-shared-ip': 'm' })],
  trafficPolicyMismatch: [
    four,
    buildOtherService(shared),
    buildRequester(shared, { ports: [{ port: 81 }], externalTrafficPolicy: 'Local', selector: { app: 'x' } }),
  ],
  portInUse: [four, buildOtherService(shared), buildRequester(shared)],
  addressRetained: [
    buildPool('a', ['192.0.2.0/31'], { retainFor: '1h' }),
    buildReservation('service.far.web', { status: retained }),
    buildRequester({}),
  ],
  addressReserved: [four, buildReservation('door', { spec: { addresses: ['192.0.2.1'] } }), buildRequester({})],
  unknownReservation: [
    four,
    { ...binder, metadata: { ...binder.metadata, annotations: { 'ipam.metallb.io/reservation': 'door' } } },
  ],
  invalidReservation: [
    four,
    buildReservation('door', { spec: { pool: 'gone', service: 'default/web' } }),
    buildService('web'),
  ],
}

for (const code of ALLOCATION_ERROR_CODES) {
  test(`Controller sets the condition and records one Warning event when allocation fails with ${code}`, async () => {
    const api = new MemoryApiServer()
    api.apply(...FIXTURES[code])
    const client = api.createClient()
    const lines: string[] = []
    const log = createLog('info', (line) => lines.push(line))
    const common = { log, clock: systemClock, namespace: 'metallb-system', classes: [], fillDefaults: false }
    const controller = new Controller({ source: client, sink: client, controlPlaneAddress: VIP, ...common })

    await controller.start()
    if (code === 'poolConfigStale') api.apply(overlapping)
    await controller.idle()

    const web = api.objects.get('Service/default/web')
    const condition = web && parseServiceStatus(web).condition
    assert.deepEqual([condition?.reason, condition?.status], [code, 'False'])
    const conditionMessage = condition?.message ?? ''
    const warnings = api.eventWrites.filter(({ type, object }) => type === 'Warning' && object.name === 'web')
    assert.equal(warnings.filter(({ message }) => message.includes(conditionMessage)).length, 1)
    if (code === 'noPools') assert.equal(conditionMessage, 'No IPAddressPool is configured. Create one.')
    if (code === 'sharingKeyMismatch') {
      assert.match(lines.join(), /under the key <redacted>, not <redacted>/)
      assert.match(new Scrubber().scrubText(conditionMessage), /key "<sharing-key-1>", not "<sharing-key-2>"/)
    }
    await controller.stop()
  })
}
