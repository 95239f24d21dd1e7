// SPDX-License-Identifier: Apache-2.0
/** Tests, through the allocator, the handling of pool addresses that Services use without an allocation. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { asks, holds, pinned, pool, ports, service } from '../../test/ipam/objects.ts'
import type { Pool } from '../model/pool.ts'
import type { Service } from '../model/service.ts'
import { Allocator, type Applicant } from './allocator.ts'

const [A, B, C] = ['192.0.2.0', '192.0.2.1', '192.0.2.2']
const lan = (fields: Partial<Pool> = {}) => pool('lan', `${A}-${C}`, fields)
const ALLOWING = lan({ allowExternalIps: true })
const foreign = (name: string, ...ips: string[]) => service(name, { loadBalancerClass: 'other', ...holds(...ips) })
const external = (ips: readonly string[], fields: Partial<Service> = {}) =>
  service('gw', { externalIps: ips, ...fields })
const wants = (name: string, ip: string) => service(name, asks({ loadBalancerIPs: ip }))

/** A pool to configure, a Service to apply, or the name of a Service to delete. */
type Change = Pool | Service | string

/**
 * Applies the steps to an allocator. Returns, for each step, the addresses or error code of each reconciled Service and
 * the new warnings.
 */
function play(steps: readonly (readonly Change[])[], isHeldBack?: (service: Service) => boolean): string[][] {
  const applicants = new Map<string, Applicant>()
  const allocator = new Allocator(applicants, isHeldBack)
  const take = (change: Change) => {
    if (typeof change === 'string') {
      applicants.delete(`default/${change}`)
      allocator.gone(`default/${change}`)
    } else if ('blocks' in change) allocator.configure({ pools: [change], heldPools: [] }, '')
    else if (change.loadBalancerClass === null) {
      applicants.set(change.key, { service: change, readable: true, said: null })
      allocator.changed(change.key)
    } else allocator.foreign(change)
  }
  return steps.map((changes) => {
    for (const change of changes) take(change)
    const decided = [...allocator.work()].flatMap((one) => {
      return one ? `${one.service.name} ${one.verdict.lease?.ips.join() ?? one.verdict.refusal?.code ?? '-'}` : []
    })
    const warned = [...allocator.notices()].flatMap((one) => (one ? `${one.key.slice(8)} ${one.event.reason}` : []))
    return [...decided, ...warned, `${allocator.ledger.counters()[0]?.assignedIPv4} used`]
  })
}

const SHARES = asks({ 'allow-shared-ip': 'k' })
/** Scenarios: the test title, then each step with its expected output. */
const STORIES: readonly (readonly [string, ...(readonly [readonly Change[], readonly string[]])[]])[] = [
  [
    'Allocator skips and denies the address of a foreign-class Service until that Service releases it',
    [
      [foreign('ngf', A), lan(), service('web'), wants('x', A)],
      [`web ${B}`, 'x addressInUse', '2 used'],
    ],
    [[foreign('ngf', C)], [`x ${A}`, '3 used']],
    [['ngf'], ['2 used']],
  ],
  [
    'Allocator counts every pool address of foreign-class Services and frees a shared one with its last user',
    [
      [lan(), foreign('a', A, B, '203.0.113.1', 'nonsense', ''), foreign('b', A), wants('x', A)],
      ['x addressInUse', '2 used'],
    ],
    [['a'], ['x addressInUse', '1 used']],
    [['b'], [`x ${A}`, '1 used']],
  ],
  [
    'Allocator respects foreign-class addresses in a pool that is created later',
    [[pool('lan', `${C}/32`), foreign('ngf', A)], ['0 used']],
    [
      [lan(), service('web')],
      [`web ${B}`, '2 used'],
    ],
    [[lan({ avoidBuggyIps: true })], [`web ${B}`, '1 used']],
  ],
  [
    'Allocator keeps an address that a foreign-class Service duplicates, warns both once and gives it to no other Service',
    [
      [lan(), service('web', SHARES)],
      [`web ${A}`, '1 used'],
    ],
    [[foreign('ngf', A)], ['ngf addressUsedTwice', 'web addressUsedTwice', '1 used']],
    [
      [foreign('ngf', A), service('dns', { ...SHARES, ...ports('UDP/53') })],
      [`dns ${B}`, '2 used'],
    ],
    [
      ['web', wants('x', A)],
      ['x addressInUse', '2 used'],
    ],
  ],
  [
    'Allocator keeps an address that a foreign-class Service duplicates after a restart',
    [
      [foreign('ngf', A), lan(), service('web', holds(A))],
      [`web ${A}`, 'ngf addressUsedTwice', 'web addressUsedTwice', '1 used'],
    ],
  ],
  [
    'Allocator frees the address of a foreign-class Service that becomes a ClusterIP Service',
    [[lan(), foreign('gw', A)], ['1 used']],
    [[service('gw', { type: 'ClusterIP' })], ['gw -', '0 used']],
  ],
  [
    'Allocator ignores externalIPs without allowExternalIPs and warns both Services',
    [
      [lan(), external([B])],
      [`gw ${A}`, 'gw externalIPIgnored', '1 used'],
    ],
    [[service('web')], [`web ${B}`, 'web addressUsedTwice', '2 used']],
  ],
  [
    'Allocator warns the owner of an address that a later ClusterIP Service lists in externalIPs',
    [
      [ALLOWING, service('web')],
      [`web ${A}`, '1 used'],
    ],
    [[external([A], { type: 'ClusterIP' })], ['gw -', 'gw externalIPIgnored', 'web addressUsedTwice', '1 used']],
  ],
  [
    'Allocator moves a Service to its external IP when allowExternalIPs is enabled',
    [
      [lan(), external([C, '203.0.113.1'])],
      [`gw ${A}`, 'gw externalIPIgnored', '1 used'],
    ],
    [[ALLOWING], [`gw ${C}`, '1 used']],
    [[lan()], [`gw ${C}`, '1 used']],
  ],
  [
    'Allocator leaves an externalIPs request pending while another Service has the address',
    [
      [ALLOWING, service('web', holds(C)), external([C])],
      [`web ${C}`, 'gw addressInUse', 'web addressUsedTwice', '1 used'],
    ],
    [['web'], [`gw ${C}`, '1 used']],
  ],
  [
    'Allocator prefers the loadBalancerIPs annotation over externalIPs',
    [
      [ALLOWING, external([C], asks({ loadBalancerIPs: B }))],
      [`gw ${B}`, 'gw externalIPIgnored', '1 used'],
    ],
  ],
  [
    'Allocator rejects two externalIPs of the same family',
    [
      [ALLOWING, external([B, C])],
      ['gw invalidRequest', '0 used'],
    ],
  ],
  [
    'Allocator applies serviceAllocation to externalIPs requests',
    [
      [lan({ allowExternalIps: true, ...pinned({ namespaces: ['shop'] }) }), external([B])],
      ['gw poolNotForService', '0 used'],
    ],
  ],
]
for (const [name, ...steps] of STORIES) {
  test(name, () => {
    assert.deepEqual(
      play(steps.map(([changes]) => changes)),
      steps.map(([, expected]) => expected),
    )
  })
}

test("Allocator does not allocate an address that a competing controller wrote into a managed Service's status", () => {
  const steps = [[lan(), service('torn', holds(A, '203.0.113.1')), service('web')]]
  assert.deepEqual(
    play(steps, ({ name }) => name === 'torn'),
    [[`web ${B}`, '2 used']],
  )
})
