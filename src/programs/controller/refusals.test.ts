// SPDX-License-Identifier: Apache-2.0
/** Tests that every allocation failure reason produces a Warning event on the Service. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { MemoryObjects } from '../../../test/sim/memory-objects.ts'
import { REFUSAL_CODES, type RefusalCode } from '../../ipam/refusal.ts'
import { systemClock } from '../../lib/clock.ts'
import { createLog } from '../../lib/log.ts'
import type { KubeObject } from '../../lib/object.ts'
import { Controller } from './controller.ts'
import { holdingOf } from './holding.ts'

function pool(name: string, addresses: readonly string[], spec: object = {}): KubeObject {
  const metadata = { name, namespace: 'metallb-system', labels: {}, annotations: {} }
  return { apiVersion: 'metallb.io/v1beta1', kind: 'IPAddressPool', metadata, spec: { addresses, ...spec } }
}

type Asked = Readonly<Record<string, string>>

function service(name: string, asked: Asked = {}, spec: object = {}): KubeObject {
  const annotations = Object.fromEntries(Object.entries(asked).map(([key, value]) => [`metallb.io/${key}`, value]))
  const metadata = { name, namespace: 'default', labels: {}, annotations }
  const defaults = { type: 'LoadBalancer', ports: [{ port: 80 }], clusterIP: '10.0.0.1', clusterIPs: ['10.0.0.1'] }
  return { apiVersion: 'v1', kind: 'Service', metadata, spec: { ...defaults, ...spec } }
}

const four = pool('four', ['192.0.2.0/31'])
const six = pool('six', ['2001:db8::/127'])
const single = pool('single', ['192.0.2.8/32'])
const dual = { clusterIPs: ['10.0.0.1', 'fd00::1'], ipFamilies: ['IPv4', 'IPv6'], ipFamilyPolicy: 'RequireDualStack' }
const other = (asked: Asked = {}) => service('other', { loadBalancerIPs: '192.0.2.1', ...asked })
const wants = (asked: Asked, spec: object = {}) => service('web', { loadBalancerIPs: '192.0.2.1', ...asked }, spec)
const shared = { 'allow-shared-ip': 'k' }

function promise(name: string, sections: object): KubeObject {
  const metadata = { name, namespace: 'metallb-system', labels: {}, annotations: {} }
  return { apiVersion: 'ipam.metallb.io/v1alpha1', kind: 'AddressReservation', metadata, ...sections }
}

const kept = { addresses: ['192.0.2.1'], state: 'InUse', since: '2026-01-01T00:00:00Z', keepSeconds: 60 }
const binder = service('web')

/** A pool that is applied after the others and is invalid because it overlaps them. */
const overlapping = pool('late', ['192.0.2.0/30'])

/** For each error code, the objects that make allocation fail for the Service `web`. */
const SCENES: Readonly<Record<RefusalCode, readonly KubeObject[]>> = {
  notConfigured: [pool('bad', []), service('web')],
  noPools: [service('web')],
  noClusterIPs: [four, service('web', {}, { clusterIP: '', clusterIPs: [] })],
  notEnoughClusterIPs: [four, service('web', {}, { ipFamilyPolicy: 'RequireDualStack' })],
  unknownFamily: [four, service('web', {}, { clusterIP: 'None', clusterIPs: ['None'] })],
  conflictingRequest: [four, wants({}, { loadBalancerIP: '192.0.2.1' })],
  invalidRequest: [four, wants({ loadBalancerIPs: 'x' })],
  objectTooLarge: [four, { ...binder, metadata: { ...binder.metadata, truncated: ['metadata.labels'] } }],
  familyMismatch: [four, wants({ loadBalancerIPs: '2001:db8::1' })],
  unknownPool: [four, service('web', { 'address-pool': 'five' })],
  poolHeldBack: [four, service('web', { 'address-pool': 'late' })],
  poolMismatch: [four, six, wants({ 'address-pool': 'six' })],
  poolNotForService: [
    pool('far', ['192.0.2.0/31'], { serviceAllocation: { namespaces: ['far'] } }),
    service('web', { 'address-pool': 'far' }),
  ],
  poolLacksFamily: [six, service('web')],
  poolExhausted: [single, service('other'), service('web')],
  noAvailablePool: [pool('far', ['192.0.2.0/31'], { serviceAllocation: { namespaces: ['far'] } }), service('web')],
  autoAssignOff: [pool('manual', ['192.0.2.0/31'], { autoAssign: false }), service('web')],
  addressInNoPool: [four, wants({ loadBalancerIPs: '192.0.2.9' })],
  addressesInTwoPools: [four, six, wants({ loadBalancerIPs: '192.0.2.1,2001:db8::1' }, dual)],
  addressAvoided: [pool('a', ['192.0.2.0/31'], { avoidBuggyIPs: true }), wants({ loadBalancerIPs: '192.0.2.0' })],
  addressInUse: [four, other(), wants({})],
  sharingKeyMismatch: [four, other(shared), wants({ 'allow-shared-ip': 'm' })],
  trafficPolicyMismatch: [
    four,
    other(shared),
    wants(shared, { ports: [{ port: 81 }], externalTrafficPolicy: 'Local', selector: { app: 'x' } }),
  ],
  portInUse: [four, other(shared), wants(shared)],
  addressKept: [
    pool('a', ['192.0.2.0/31'], { keepFor: '1h' }),
    promise('service.far.web', { status: kept }),
    wants({}),
  ],
  addressReserved: [four, promise('door', { spec: { addresses: ['192.0.2.1'] } }), wants({})],
  unknownReservation: [
    four,
    { ...binder, metadata: { ...binder.metadata, annotations: { 'ipam.metallb.io/reservation': 'door' } } },
  ],
  invalidReservation: [four, promise('door', { spec: { pool: 'gone', service: 'default/web' } }), service('web')],
}

for (const code of REFUSAL_CODES) {
  test(`Controller sets the condition and records one Warning event when allocation fails with ${code}`, async () => {
    const api = new MemoryObjects()
    api.apply(...SCENES[code])
    const client = api.open()
    const log = createLog('none')
    const common = { log, clock: systemClock, namespace: 'metallb-system', classes: [], fillDefaults: false }
    const controller = new Controller({ source: client, sink: client, ...common })
    await controller.start()
    if (code === 'poolHeldBack') api.apply(overlapping)
    await controller.settled()
    const web = api.objects.get('Service/default/web')
    const condition = web && holdingOf(web).condition
    assert.deepEqual([condition?.reason, condition?.status], [code, 'False'])
    const why = condition?.message ?? ''
    const warnings = api.eventWrites.filter(({ type, object }) => type === 'Warning' && object.name === 'web')
    assert.equal(warnings.filter(({ message }) => message.includes(why)).length, 1)
    await controller.stop()
  })
}
