// SPDX-License-Identifier: Apache-2.0
import { runWarningCases, type WarningCase } from '../../test/framework/builders/check/warning-fixture.ts'
import {
  buildCoreObject,
  buildMetallbObject,
  buildPoolObject,
} from '../../test/framework/builders/model/kube-objects.ts'
import { collectProblems } from '../cli/check/collect-problems.ts'
import { RESERVATION_ANNOTATION } from '../model/pool/reservation.ts'

const IP = '192.0.2.5'
const lan = buildPoolObject('lan', ['192.0.2.0/28'])
const buildReservation = (name: string, spec: object, meta = {}) => {
  return { ...buildMetallbObject('AddressReservation', name, spec, meta), apiVersion: 'ipam.metallb.io/v1alpha1' }
}
const buildDoorReservation = (spec: object = {}) =>
  buildReservation('door', { addresses: [IP], namespaces: ['shop'], ...spec })
const buildService = (
  key: string,
  annotations: Readonly<Record<string, string>> = { [RESERVATION_ANNOTATION]: 'door' },
) => {
  const [namespace = '', name = ''] = key.split('/')
  return buildCoreObject(
    'Service',
    name,
    { spec: { type: 'LoadBalancer', ports: [{ port: 80 }] } },
    { namespace, annotations },
  )
}
const UNUSABLE = 'AddressReservation/door spec invalidReservation'
const BINDING = `metadata.annotations["${RESERVATION_ANNOTATION}"]`

const CASES: readonly WarningCase[] = [
  {
    name: 'accepts a reservation and the Service that binds it',
    objects: [lan, buildDoorReservation(), buildService('shop/web')],
    expected: [],
  },
  {
    name: 'accepts a pool reservation whose address is not chosen yet',
    objects: [lan, buildDoorReservation({ addresses: [], pool: 'lan' }), buildService('shop/web')],
    expected: [],
  },
  {
    name: 'reports a reserved address outside every pool only once',
    objects: [lan, buildDoorReservation({ addresses: ['203.0.113.1'] }), buildService('shop/web')],
    expected: [UNUSABLE],
  },
  {
    name: 'ignores a reserved address outside every pool if the input has no pools',
    objects: [buildDoorReservation({ addresses: ['203.0.113.1'] })],
    expected: [],
  },
  {
    name: 'warns about a reservation of an unknown pool',
    objects: [lan, buildDoorReservation({ addresses: [], pool: 'wan' })],
    expected: [UNUSABLE],
  },
  {
    name: 'warns about a reserved address that is not in the named pool',
    objects: [lan, buildPoolObject('wan', ['203.0.113.0/28']), buildDoorReservation({ pool: 'wan' })],
    expected: [UNUSABLE],
  },
  {
    name: 'warns about two reservations of one address',
    objects: [lan, buildDoorReservation(), buildReservation('back', { addresses: [IP] })],
    expected: [UNUSABLE],
  },
  {
    name: 'prefers an existing reservation to a new one for the same address',
    objects: [
      lan,
      buildDoorReservation(),
      buildReservation('window', { addresses: [IP] }, { creationTimestamp: '2026-01-01T00:00:00Z' }),
    ],
    expected: [UNUSABLE],
  },
  {
    name: 'warns about two reservations for one Service',
    objects: [
      lan,
      buildDoorReservation({ service: 'shop/web' }),
      buildReservation('back', { pool: 'lan', service: 'shop/web' }),
    ],
    expected: [UNUSABLE],
  },
  {
    name: 'rejects a reservation with a malformed address',
    objects: [lan, buildDoorReservation({ addresses: ['x'] })],
    expected: ['error AddressReservation/door spec.addresses invalidReservation'],
  },
  {
    name: 'warns about a Service that binds a reservation for another namespace',
    objects: [lan, buildDoorReservation(), buildService('bank/web')],
    expected: [`Service/web ${BINDING} addressReserved`],
  },
  {
    name: 'warns about a Service that requests an address reserved for another namespace',
    objects: [lan, buildDoorReservation(), buildService('bank/web', { 'metallb.io/loadBalancerIPs': IP })],
    expected: ['Service/web metadata.annotations["metallb.io/loadBalancerIPs"] addressReserved'],
  },
  {
    name: 'warns about a misspelled reservation name',
    objects: [lan, buildDoorReservation(), buildService('shop/web', { [RESERVATION_ANNOTATION]: 'dor' })],
    expected: [`Service/web ${BINDING} unknownReservation`],
  },
  {
    name: 'ignores an unknown reservation name if the input has no reservations',
    objects: [lan, buildService('shop/web')],
    expected: [],
  },
  {
    name: 'warns about two Services that bind one reservation',
    objects: [lan, buildDoorReservation(), buildService('shop/a'), buildService('shop/b')],
    expected: [`Service/b ${BINDING} duplicateAddressRequest`],
  },
  {
    name: 'warns about two Services that bind one reservation whose address is not chosen yet',
    objects: [
      lan,
      buildDoorReservation({ addresses: [], pool: 'lan' }),
      buildService('shop/a'),
      buildService('shop/b'),
    ],
    expected: [`Service/b ${BINDING} duplicateAddressRequest`],
  },
  {
    name: 'accepts a reservation that moves an address from the Service that has it',
    objects: [
      lan,
      buildDoorReservation({ service: 'shop/new', takeFrom: 'shop/old' }),
      { ...buildService('shop/old', {}), status: { loadBalancer: { ingress: [{ ip: IP }] } } },
      buildService('shop/new', {}),
    ],
    expected: [],
  },
]
const CODES = [
  'invalidReservation',
  'unknownReservation',
  'addressReserved',
  'duplicateAddressRequest',
  'addressInUse',
  'duplicateAddress',
]
runWarningCases(collectProblems, CODES, { cases: CASES })
