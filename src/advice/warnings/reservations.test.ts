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
  ['a reservation and its Service', [lan, door(), service('shop/web')], []],
  [
    'a reservation of a pool, whose address is not chosen yet',
    [lan, door({ addresses: [], pool: 'lan' }), service('shop/web')],
    [],
  ],
  [
    'a reserved address outside every pool, said once',
    [lan, door({ addresses: ['203.0.113.1'] }), service('shop/web')],
    [UNUSABLE],
  ],
  ['the same without pools among the files', [door({ addresses: ['203.0.113.1'] })], []],
  ['a pool that is not there', [lan, door({ addresses: [], pool: 'wan' })], [UNUSABLE]],
  ['an address of another pool', [lan, pool('wan', ['203.0.113.0/28']), door({ pool: 'wan' })], [UNUSABLE]],
  ['two reservations of one address', [lan, door(), reservation('back', { addresses: [IP] })], [UNUSABLE]],
  [
    'the one that exists already counts',
    [lan, door(), reservation('window', { addresses: [IP] }, { creationTimestamp: '2026-01-01T00:00:00Z' })],
    [UNUSABLE],
  ],
  [
    'two reservations for one Service',
    [lan, door({ service: 'shop/web' }), reservation('back', { pool: 'lan', service: 'shop/web' })],
    [UNUSABLE],
  ],
  [
    'no address',
    [lan, door({ addresses: ['x'] })],
    ['error AddressReservation/door spec.addresses invalidReservation'],
  ],
  ['a Service of another namespace', [lan, door(), service('bank/web')], [`Service/web ${BINDING} addressReserved`]],
  [
    'a Service of another namespace that asks for the address',
    [lan, door(), service('bank/web', { 'metallb.io/loadBalancerIPs': IP })],
    ['Service/web metadata.annotations["metallb.io/loadBalancerIPs"] addressReserved'],
  ],
  [
    'a misspelt name',
    [lan, door(), service('shop/web', { [BINDS]: 'dor' })],
    [`Service/web ${BINDING} unknownReservation`],
  ],
  ['a name without reservations among the files', [lan, service('shop/web')], []],
  [
    'two Services bind one name',
    [lan, door(), service('shop/a'), service('shop/b')],
    [`Service/b ${BINDING} addressAskedTwice`],
  ],
  [
    'two Services bind one name whose address is not chosen yet',
    [lan, door({ addresses: [], pool: 'lan' }), service('shop/a'), service('shop/b')],
    [`Service/b ${BINDING} addressAskedTwice`],
  ],
  [
    'a move from a Service that has the address',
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
