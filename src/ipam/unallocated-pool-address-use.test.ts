// SPDX-License-Identifier: Apache-2.0
/** Tests, through the allocator, the handling of pool addresses that Services use without an allocation. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  buildPool,
  buildService,
  withIngressIps,
  withMetallbAnnotations,
  withPorts,
  withServiceAllocation,
} from '../../test/framework/builders/ipam/parsed-objects.ts'
import type { Pool } from '../model/pool/pool.ts'
import type { Service } from '../model/service/service.ts'
import { Allocator, type AllocatorServiceEntry } from './allocator.ts'

const [A, B, C] = ['192.0.2.0', '192.0.2.1', '192.0.2.2']
const buildLanPool = (fields: Partial<Pool> = {}) => buildPool('lan', `${A}-${C}`, fields)
const ALLOWING = buildLanPool({ allowExternalIps: true })
const buildForeignService = (name: string, ...ips: string[]) =>
  buildService(name, { loadBalancerClass: 'other', ...withIngressIps(...ips) })
const buildExternalIpService = (ips: readonly string[], fields: Partial<Service> = {}) =>
  buildService('gw', { externalIps: ips, ...fields })
const buildServiceRequesting = (name: string, ip: string) =>
  buildService(name, withMetallbAnnotations({ loadBalancerIPs: ip }))

/** A pool to configure, a Service to apply, or the name of a Service to delete. */
type Change = Pool | Service | string

/**
 * Applies the steps to an allocator. Returns, for each step, the addresses or error code of each reconciled Service and
 * the new warnings.
 */
function runSteps(steps: readonly (readonly Change[])[], isFrozen?: (service: Service) => boolean): string[][] {
  const entries = new Map<string, AllocatorServiceEntry>()
  const allocator = new Allocator(entries, isFrozen)
  const applyChange = (change: Change) => {
    if (typeof change === 'string') {
      entries.delete(`default/${change}`)
      allocator.onServiceDeleted(`default/${change}`)
    } else if ('blocks' in change) allocator.configure({ pools: [change], pendingPools: [] }, '')
    else if (change.loadBalancerClass === null) {
      entries.set(change.key, { service: change, readable: true, lastEvents: null })
      allocator.onServiceChanged(change.key)
    } else allocator.onForeignService(change)
  }
  return steps.map((changes) => {
    for (const change of changes) applyChange(change)
    const decided = [...allocator.reconcile()].flatMap((item) => {
      return item ? `${item.service.name} ${item.result.allocation?.ips.join() ?? item.result.error?.code ?? '-'}` : []
    })
    const warned = [...allocator.reportConflicts()].flatMap((item) =>
      item ? `${item.key.slice(8)} ${item.event.reason}` : [],
    )
    return [...decided, ...warned, `${allocator.table.getCounters()[0]?.assignedIPv4} used`]
  })
}

test('the warning about a duplicate address names the other Service', () => {
  const web = buildService('web', withIngressIps(A))
  const allocator = new Allocator(new Map([[web.key, { service: web, readable: true, lastEvents: null }]]))
  allocator.configure({ pools: [buildLanPool()], pendingPools: [] }, '')
  allocator.onServiceChanged(web.key)
  Array.from(allocator.reconcile())

  allocator.onForeignService(buildForeignService('ngf', A))
  Array.from(allocator.reconcile())

  const warning = [...allocator.reportConflicts()].find((item) => item?.key === web.key)
  assert.equal(
    warning?.event.message,
    `Traffic of this Service may go elsewhere, because default/ngf has ${A} in its status, too. Give one of the two another address.`,
  )
})

const SHARES = withMetallbAnnotations({ 'allow-shared-ip': 'k' })
/** Scenarios: the test title, then each step with its expected output. */
const SCENARIOS: readonly Readonly<{ name: string; steps: (readonly [readonly Change[], readonly string[]])[] }>[] = [
  {
    name: 'Allocator skips and denies the address of a foreign-class Service until that Service releases it',
    steps: [
      [
        [buildForeignService('ngf', A), buildLanPool(), buildService('web'), buildServiceRequesting('x', A)],
        ['x addressInUse', `web ${B}`, '2 used'],
      ],
      [[buildForeignService('ngf', C)], [`x ${A}`, '3 used']],
      [['ngf'], ['2 used']],
    ],
  },
  {
    name: 'Allocator warns once about a pending Service with the class metallb, and not about other classes',
    steps: [
      [
        [
          buildLanPool(),
          ...['metallb', 'example.org/metallb'].map((name, at) => buildService(`s${at}`, { loadBalancerClass: name })),
        ],
        ['s0 otherClass', '0 used'],
      ],
      [[buildService('s0', { loadBalancerClass: 'metallb' })], ['0 used']],
    ],
  },
  {
    name: 'Allocator counts every pool address of foreign-class Services and frees a shared one with its last user',
    steps: [
      [
        [
          buildLanPool(),
          buildForeignService('a', A, B, '203.0.113.1', 'nonsense', ''),
          buildForeignService('b', A),
          buildServiceRequesting('x', A),
        ],
        ['x addressInUse', '2 used'],
      ],
      [['a'], ['x addressInUse', '1 used']],
      [['b'], [`x ${A}`, '1 used']],
    ],
  },
  {
    name: 'Allocator respects foreign-class addresses in a pool that is created later',
    steps: [
      [[buildPool('lan', `${C}/32`), buildForeignService('ngf', A)], ['0 used']],
      [
        [buildLanPool(), buildService('web')],
        [`web ${B}`, '2 used'],
      ],
      [[buildLanPool({ avoidBuggyIps: true })], [`web ${B}`, '1 used']],
    ],
  },
  {
    name: 'Allocator keeps an address that a foreign-class Service duplicates, warns both once and gives it to no other Service',
    steps: [
      [
        [buildLanPool(), buildService('web', SHARES)],
        [`web ${A}`, '1 used'],
      ],
      [[buildForeignService('ngf', A)], ['ngf duplicateAddress', 'web duplicateAddress', '1 used']],
      [
        [buildForeignService('ngf', A), buildService('dns', { ...SHARES, ...withPorts('UDP/53') })],
        [`dns ${B}`, '2 used'],
      ],
      [
        ['web', buildServiceRequesting('x', A)],
        ['x addressInUse', '2 used'],
      ],
    ],
  },
  {
    name: 'Allocator keeps an address that a foreign-class Service duplicates after a restart',
    steps: [
      [
        [buildForeignService('ngf', A), buildLanPool(), buildService('web', withIngressIps(A))],
        [`web ${A}`, 'ngf duplicateAddress', 'web duplicateAddress', '1 used'],
      ],
    ],
  },
  {
    name: 'Allocator frees the address of a foreign-class Service that becomes a ClusterIP Service',
    steps: [
      [[buildLanPool(), buildForeignService('gw', A)], ['1 used']],
      [[buildService('gw', { type: 'ClusterIP' })], ['gw -', '0 used']],
    ],
  },
  {
    name: 'Allocator ignores externalIPs without allowExternalIPs and warns both Services',
    steps: [
      [
        [buildLanPool(), buildExternalIpService([B])],
        [`gw ${A}`, 'gw externalIPIgnored', '1 used'],
      ],
      [[buildService('web')], [`web ${B}`, 'web duplicateAddress', '2 used']],
    ],
  },
  {
    name: 'Allocator warns the owner of an address that a later ClusterIP Service lists in externalIPs',
    steps: [
      [
        [ALLOWING, buildService('web')],
        [`web ${A}`, '1 used'],
      ],
      [
        [buildExternalIpService([A], { type: 'ClusterIP' })],
        ['gw -', 'gw externalIPIgnored', 'web duplicateAddress', '1 used'],
      ],
    ],
  },
  {
    name: 'Allocator moves a Service to its external IP when allowExternalIPs is enabled',
    steps: [
      [
        [buildLanPool(), buildExternalIpService([C, '203.0.113.1'])],
        [`gw ${A}`, 'gw externalIPIgnored', '1 used'],
      ],
      [[ALLOWING], [`gw ${C}`, '1 used']],
      [[buildLanPool()], [`gw ${C}`, '1 used']],
    ],
  },
  {
    name: 'Allocator leaves an externalIPs request pending while another Service has the address',
    steps: [
      [
        [ALLOWING, buildService('web', withIngressIps(C)), buildExternalIpService([C])],
        [`web ${C}`, 'gw addressInUse', 'web duplicateAddress', '1 used'],
      ],
      [['web'], [`gw ${C}`, '1 used']],
    ],
  },
  {
    name: 'Allocator prefers the loadBalancerIPs annotation over externalIPs',
    steps: [
      [
        [ALLOWING, buildExternalIpService([C], withMetallbAnnotations({ loadBalancerIPs: B }))],
        [`gw ${B}`, 'gw externalIPIgnored', '1 used'],
      ],
    ],
  },
  {
    name: 'Allocator rejects two externalIPs of the same family',
    steps: [
      [
        [ALLOWING, buildExternalIpService([B, C])],
        ['gw invalidRequest', '0 used'],
      ],
    ],
  },
  {
    name: 'Allocator applies serviceAllocation to externalIPs requests',
    steps: [
      [
        [
          buildLanPool({ allowExternalIps: true, ...withServiceAllocation({ namespaces: ['shop'] }) }),
          buildExternalIpService([B]),
        ],
        ['gw poolNotForService', '0 used'],
      ],
    ],
  },
]
for (const { name, steps } of SCENARIOS) {
  test(name, () => {
    assert.deepEqual(
      runSteps(steps.map(([changes]) => changes)),
      steps.map(([, expected]) => expected),
    )
  })
}

test("Allocator does not allocate an address that a competing controller wrote into a managed Service's status", () => {
  const steps = [[buildLanPool(), buildService('split', withIngressIps(A, '203.0.113.1')), buildService('web')]]
  assert.deepEqual(
    runSteps(steps, ({ name }) => name === 'split'),
    [[`web ${B}`, '2 used']],
  )
})

test('the warning about a pool address in spec.externalIPs says how the Service can get it', () => {
  const service = buildExternalIpService([B])
  const allocator = new Allocator(new Map([[service.key, { service, readable: true, lastEvents: null }]]))
  allocator.configure({ pools: [buildLanPool()], pendingPools: [] }, '')
  allocator.onServiceChanged(service.key)
  Array.from(allocator.reconcile())

  const messages = [...allocator.reportConflicts()].flatMap((item) => item?.event.message ?? [])

  assert.equal(
    messages.join('\n'),
    '192.0.2.1 in spec.externalIPs belongs to pool lan, but the Service has not been given this address. To have it allocated and announced, set spec.allowExternalIPs: true in IPAddressPool lan.',
  )
})
