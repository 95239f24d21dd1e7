// SPDX-License-Identifier: Apache-2.0
import { type Case, testCases } from '../../../test/check/warnings.ts'
import { core, metallb, pool } from '../../../test/model/objects.ts'
import { BINDS } from '../../model/reservation.ts'
import { collectProblems } from '../../programs/cli/check/collect.ts'

const IP = '192.0.2.5'
const lan = pool('lan', ['192.0.2.0/28'])
const reservation = (name: string, spec: object, meta = {}) => {
  return { ...metallb('AddressReservation', name, spec, meta), apiVersion: 'ipam.metallb.io/v1alpha1' }
}
const door = (spec: object = {}) => reservation('door', { addresses: [IP], namespaces: ['shop'], ...spec })
const service = (key: string, annotations: Readonly<Record<string, string>> = { [BINDS]: 'door' }) => {
  const [namespace = '', name = ''] = key.split('/')
  return core('Service', name, { spec: { type: 'LoadBalancer', ports: [{ port: 80 }] } }, { namespace, annotations })
}
const UNUSABLE = 'AddressReservation/door spec invalidReservation'
const BINDING = `metadata.annotations["${BINDS}"]`

const CASES: readonly Case[] = [
  ['accepts a reservation and the Service that binds it', [lan, door(), service('shop/web')], []],
  [
    'accepts a pool reservation whose address is not chosen yet',
    [lan, door({ addresses: [], pool: 'lan' }), service('shop/web')],
    [],
  ],
  [
    'reports a reserved address outside every pool only once',
    [lan, door({ addresses: ['203.0.113.1'] }), service('shop/web')],
    [UNUSABLE],
  ],
  [
    'ignores a reserved address outside every pool if the input has no pools',
    [door({ addresses: ['203.0.113.1'] })],
    [],
  ],
  ['warns about a reservation of an unknown pool', [lan, door({ addresses: [], pool: 'wan' })], [UNUSABLE]],
  [
    'warns about a reserved address that is not in the named pool',
    [lan, pool('wan', ['203.0.113.0/28']), door({ pool: 'wan' })],
    [UNUSABLE],
  ],
  ['warns about two reservations of one address', [lan, door(), reservation('back', { addresses: [IP] })], [UNUSABLE]],
  [
    'prefers an existing reservation to a new one for the same address',
    [lan, door(), reservation('window', { addresses: [IP] }, { creationTimestamp: '2026-01-01T00:00:00Z' })],
    [UNUSABLE],
  ],
  [
    'warns about two reservations for one Service',
    [lan, door({ service: 'shop/web' }), reservation('back', { pool: 'lan', service: 'shop/web' })],
    [UNUSABLE],
  ],
  [
    'rejects a reservation with a malformed address',
    [lan, door({ addresses: ['x'] })],
    ['error AddressReservation/door spec.addresses invalidReservation'],
  ],
  [
    'warns about a Service that binds a reservation for another namespace',
    [lan, door(), service('bank/web')],
    [`Service/web ${BINDING} addressReserved`],
  ],
  [
    'warns about a Service that requests an address reserved for another namespace',
    [lan, door(), service('bank/web', { 'metallb.io/loadBalancerIPs': IP })],
    ['Service/web metadata.annotations["metallb.io/loadBalancerIPs"] addressReserved'],
  ],
  [
    'warns about a misspelled reservation name',
    [lan, door(), service('shop/web', { [BINDS]: 'dor' })],
    [`Service/web ${BINDING} unknownReservation`],
  ],
  ['ignores an unknown reservation name if the input has no reservations', [lan, service('shop/web')], []],
  [
    'warns about two Services that bind one reservation',
    [lan, door(), service('shop/a'), service('shop/b')],
    [`Service/b ${BINDING} addressAskedTwice`],
  ],
  [
    'warns about two Services that bind one reservation whose address is not chosen yet',
    [lan, door({ addresses: [], pool: 'lan' }), service('shop/a'), service('shop/b')],
    [`Service/b ${BINDING} addressAskedTwice`],
  ],
  [
    'accepts a reservation that moves an address from the Service that has it',
    [
      lan,
      door({ service: 'shop/new', takeFrom: 'shop/old' }),
      { ...service('shop/old', {}), status: { loadBalancer: { ingress: [{ ip: IP }] } } },
      service('shop/new', {}),
    ],
    [],
  ],
]
const CODES = [
  'invalidReservation',
  'unknownReservation',
  'addressReserved',
  'addressAskedTwice',
  'addressInUse',
  'addressUsedTwice',
]
testCases(collectProblems, CODES, { cases: CASES })
