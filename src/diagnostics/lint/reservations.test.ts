// SPDX-License-Identifier: Apache-2.0
import { runWarningCases, type WarningCase } from '../../../test/framework/builders/check/warning-fixture.ts'
import {
  buildCoreObject,
  buildMetallbObject,
  buildPoolObject,
} from '../../../test/framework/builders/model/kube-objects.ts'
import { collectProblems } from '../../cli/check/collect-problems.ts'
import { RESERVATION_ANNOTATION } from '../../model/reservation.ts'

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
  ['accepts a reservation and the Service that binds it', [lan, buildDoorReservation(), buildService('shop/web')], []],
  [
    'accepts a pool reservation whose address is not chosen yet',
    [lan, buildDoorReservation({ addresses: [], pool: 'lan' }), buildService('shop/web')],
    [],
  ],
  [
    'reports a reserved address outside every pool only once',
    [lan, buildDoorReservation({ addresses: ['203.0.113.1'] }), buildService('shop/web')],
    [UNUSABLE],
  ],
  [
    'ignores a reserved address outside every pool if the input has no pools',
    [buildDoorReservation({ addresses: ['203.0.113.1'] })],
    [],
  ],
  [
    'warns about a reservation of an unknown pool',
    [lan, buildDoorReservation({ addresses: [], pool: 'wan' })],
    [UNUSABLE],
  ],
  [
    'warns about a reserved address that is not in the named pool',
    [lan, buildPoolObject('wan', ['203.0.113.0/28']), buildDoorReservation({ pool: 'wan' })],
    [UNUSABLE],
  ],
  [
    'warns about two reservations of one address',
    [lan, buildDoorReservation(), buildReservation('back', { addresses: [IP] })],
    [UNUSABLE],
  ],
  [
    'prefers an existing reservation to a new one for the same address',
    [
      lan,
      buildDoorReservation(),
      buildReservation('window', { addresses: [IP] }, { creationTimestamp: '2026-01-01T00:00:00Z' }),
    ],
    [UNUSABLE],
  ],
  [
    'warns about two reservations for one Service',
    [
      lan,
      buildDoorReservation({ service: 'shop/web' }),
      buildReservation('back', { pool: 'lan', service: 'shop/web' }),
    ],
    [UNUSABLE],
  ],
  [
    'rejects a reservation with a malformed address',
    [lan, buildDoorReservation({ addresses: ['x'] })],
    ['error AddressReservation/door spec.addresses invalidReservation'],
  ],
  [
    'warns about a Service that binds a reservation for another namespace',
    [lan, buildDoorReservation(), buildService('bank/web')],
    [`Service/web ${BINDING} addressReserved`],
  ],
  [
    'warns about a Service that requests an address reserved for another namespace',
    [lan, buildDoorReservation(), buildService('bank/web', { 'metallb.io/loadBalancerIPs': IP })],
    ['Service/web metadata.annotations["metallb.io/loadBalancerIPs"] addressReserved'],
  ],
  [
    'warns about a misspelled reservation name',
    [lan, buildDoorReservation(), buildService('shop/web', { [RESERVATION_ANNOTATION]: 'dor' })],
    [`Service/web ${BINDING} unknownReservation`],
  ],
  ['ignores an unknown reservation name if the input has no reservations', [lan, buildService('shop/web')], []],
  [
    'warns about two Services that bind one reservation',
    [lan, buildDoorReservation(), buildService('shop/a'), buildService('shop/b')],
    [`Service/b ${BINDING} duplicateAddressRequest`],
  ],
  [
    'warns about two Services that bind one reservation whose address is not chosen yet',
    [lan, buildDoorReservation({ addresses: [], pool: 'lan' }), buildService('shop/a'), buildService('shop/b')],
    [`Service/b ${BINDING} duplicateAddressRequest`],
  ],
  [
    'accepts a reservation that moves an address from the Service that has it',
    [
      lan,
      buildDoorReservation({ service: 'shop/new', takeFrom: 'shop/old' }),
      { ...buildService('shop/old', {}), status: { loadBalancer: { ingress: [{ ip: IP }] } } },
      buildService('shop/new', {}),
    ],
    [],
  ],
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
