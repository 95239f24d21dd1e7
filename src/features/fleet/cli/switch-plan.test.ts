// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  buildGlobalService,
  buildMembers,
  type GlobalServiceChanges,
} from '../../../../test/framework/fake/cli-fleet.ts'
import { parseGlobalServiceCopy } from './global-services.ts'
import { planSwitch, type SwitchRequest } from './switch-plan.ts'

const ALL = ['a', 'b', 'c']
/** A GlobalService with the deviations of single clusters in `in`. Null means that the cluster's copy was not read. */
type Service = GlobalServiceChanges & Readonly<{ in?: Readonly<Record<string, GlobalServiceChanges | null>> }>

function plan(services: readonly Service[], request: Partial<SwitchRequest> = {}) {
  const listCopies = (cluster: string) =>
    services.flatMap((service) => {
      const own = service.in?.[cluster]
      return own === null ? [] : parseGlobalServiceCopy(buildGlobalService(cluster, { ...service, ...own }))
    })
  const fleet = new Map(ALL.map((cluster) => [cluster, listCopies(cluster)]))
  return planSwitch(fleet, { to: 'b', keys: [], without: [], ...request })
}

const SWITCHED_TO_B: Service = { switchedTo: 'b', status: { traffic: 'b' }, in: { b: { switchedTo: '' } } }
const seenByC = (b: object): Service => ({ in: { c: { status: { members: buildMembers(ALL, { b }) } } } })
const MOVE = 'move: from a to b'

const CASES: readonly Readonly<{
  name: string
  service: Service
  request?: Partial<SwitchRequest>
  expected: string
}>[] = [
  { name: 'moves a GlobalService to the target cluster', service: {}, expected: MOVE },
  {
    name: 'warns that connections to a shared address break',
    service: { spec: { address: '192.0.2.1' } },
    expected: `${MOVE}; open connections to its address will break`,
  },
  {
    name: 'skips a GlobalService that is already switched to the target',
    service: SWITCHED_TO_B,
    expected: 'skip: b already serves it',
  },
  {
    name: 'pins a GlobalService that has already failed over to the target',
    service: { status: { traffic: 'b' } },
    expected: 'move: b already serves it; the switch will be recorded so that it stays there',
  },
  {
    name: 'moves back to the first cluster',
    service: SWITCHED_TO_B,
    request: { to: null },
    expected: 'move: from b to a',
  },
  {
    name: 'moves a weighted GlobalService back to all clusters',
    service: { ...SWITCHED_TO_B, spec: { policy: 'weighted' } },
    request: { to: null },
    expected: 'move: from b to all of its clusters',
  },
  {
    name: 'does not move back a GlobalService that is not switched',
    service: {},
    request: { to: null },
    expected: 'skip: it is not switched',
  },
  {
    name: 'skips a GlobalService whose switch-order is never',
    service: { order: 'never' },
    expected: 'skip: its switch-order is never',
  },
  {
    name: 'moves a GlobalService whose switch-order is never if it is named',
    service: { order: 'never' },
    request: { keys: ['d/shop'] },
    expected: MOVE,
  },
  {
    name: 'rejects a switch-order that is not a number',
    service: { order: 'first' },
    expected: 'blocked: its switch-order must be an integer or never',
  },
  {
    name: 'skips a GlobalService of which the target is not a member',
    service: { status: { members: buildMembers(['a', 'c']) } },
    expected: 'skip: b is not one of its clusters',
  },
  {
    name: 'rejects a named GlobalService of which the target is not a member',
    service: { status: { members: buildMembers(['a']) } },
    request: { keys: ['d/shop'] },
    expected: 'blocked: b is not one of its clusters',
  },
  {
    name: 'rejects an unknown GlobalService',
    service: {},
    request: { keys: ['d/shoe'] },
    expected: 'blocked: no cluster has this GlobalService',
  },
  {
    name: 'rejects a GlobalService without a status',
    service: { status: { cluster: '' } },
    expected: 'blocked: it has no status; check the fleet controller of b',
  },
  {
    name: 'rejects a drained target',
    service: { in: { b: { drain: 'true' } } },
    expected: 'blocked: b is drained; run fleet undrain b first',
  },
  {
    name: 'rejects a target without endpoints',
    service: { in: { b: { status: { endpoints: 0 } } } },
    expected: 'blocked: b has no endpoints',
  },
  {
    name: 'rejects a target whose health check fails from one cluster',
    service: seenByC({ health: 'Down' }),
    expected: 'blocked: c reports that b fails the health check',
  },
  {
    name: 'rejects a target whose state is unknown to one cluster',
    service: seenByC({ health: 'Unknown' }),
    expected: 'blocked: c does not know whether b is healthy',
  },
  {
    name: 'rejects a target that has the address in no pool',
    service: seenByC({ code: 'addressInNoPool' }),
    expected: 'blocked: c reports addressInNoPool for b',
  },
  {
    name: 'rejects a target with a problem that only a newer version knows',
    service: seenByC({ code: 'somethingNew' }),
    expected: 'blocked: c reports somethingNew for b',
  },
  {
    name: 'accepts a target that cannot reach one of three Leases',
    service: seenByC({ code: 'clockSkew' }),
    expected: MOVE,
  },
  {
    name: 'rejects a target without quorum',
    service: seenByC({ code: 'memberMissing' }),
    expected: 'blocked: c reports memberMissing for b',
  },
  { name: 'accepts a target with clock skew', service: seenByC({ code: 'clockSkew' }), expected: MOVE },
  {
    name: 'accepts a GlobalService that is not applied in a third cluster',
    service: { status: { members: buildMembers(ALL, { c: { health: 'Down', code: 'notApplied' } }) }, in: { c: null } },
    expected: MOVE,
  },
  {
    name: 'rejects a GlobalService that is not applied in the target',
    service: { status: { members: buildMembers(ALL, { b: { health: 'Down', code: 'notApplied' } }) }, in: { b: null } },
    expected: 'blocked: it does not exist in cluster b',
  },
  {
    name: 'rejects the switch if a cluster was not read',
    service: { in: { c: null } },
    expected: 'blocked: cannot read it in cluster c; name all contexts with --contexts, or add --without c',
  },
  {
    name: 'ignores an unread cluster that is excluded',
    service: { in: { c: null } },
    request: { without: ['c'] },
    expected: MOVE,
  },
]
for (const { name, service, request, expected } of CASES) {
  test(`planSwitch ${name}`, () => {
    assert.deepEqual(
      plan([service], request).map(({ action, reason }) => `${action}: ${reason}`),
      [expected],
    )
  })
}

test('planSwitch sorts by switch-order numerically, and then by name', () => {
  const services = [
    { name: 'app', order: '10' },
    { name: 'db', order: '-1' },
    { order: '9' },
    { name: 'cart', order: '9' },
  ]
  assert.deepEqual(
    plan(services).map(({ key }) => key),
    ['d/db', 'd/cart', 'd/shop', 'd/app'],
  )
})
