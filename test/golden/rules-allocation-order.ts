// SPDX-License-Identifier: Apache-2.0
/**
 * Behaviour rules and mutants for the order in which Services are allocated, and for which addresses they keep when
 * pools change.
 */
import { defineRules } from './behavior-rule.ts'

const AREA = 'allocation'

export const ORDER_RULES = [
  ...defineRules(`${AREA}-order`, 'src/ipam/converge-service-batch.ts', [
    [
      'unchanged-first',
      'a Service that can keep its address is never displaced by one that must move',
      '} else others.push(service)',
      '} else yield [service, convergeService(table, service)]',
    ],
    [
      'sharers-stay-together',
      'Services that share an address and change their sharing key together are not displaced by one that moves',
      'const others = yield* keepExisting(pass, releasing, { isLastAttempt: true })',
      'const others = releasing',
    ],
    [
      'movers-before-new',
      'a Service that must move is allocated before one that has no address',
      'b.count - a.count',
      'Number(b.count > 1) - Number(a.count > 1)',
    ],
    [
      'second-address-last',
      'a Service that waits for its first address is served before one that adds a second',
      'if (found.kept && !isRetried && !awaitsChoice && !needsSecondIpFamilyAddress(request, found.kept)) {',
      'if (found.kept) {',
    ],
    [
      'last-changed-goes',
      'of two Services that cannot share their address, the one that changed last must move',
      '.toSorted((a, b) => compareResourceVersions(a.version, b.version))',
      '',
    ],
    ['more-addresses-first', 'a Service with more addresses is allocated first', 'b.count - a.count || ', ''],
    [
      'older-first',
      'among Services with equally many addresses, the older one is allocated first',
      'a.service.createdMs - b.service.createdMs || ',
      '',
    ],
    [
      'then-by-name',
      'Services of equal age are allocated in order of namespace and name',
      '(a.service.key < b.service.key ? -1 : 1)',
      '(a.service.key < b.service.key ? 1 : -1)',
    ],
  ]),
  ...defineRules(`${AREA}-order`, 'src/ipam/converge-service-batch.ts', [
    [
      'first-addresses-first',
      'no Service gets an optional second new address while another waits for its first',
      'if (hasFailed) isContended = true',
      '',
    ],
  ]),
  ...defineRules(`${AREA}-change`, 'src/ipam/allocation-table.ts', [
    [
      'outside-dropped',
      'addresses outside the new pools are released',
      'if (!pool || (pool.avoidBuggyIps && ips.some(isBuggyIp))) continue',
      '',
    ],
    [
      'renamed-pool',
      'an address is kept and attributed to the new pool when its pool is renamed',
      'allocation: { pool: pool.name, ips: allocation.ips } })',
      'allocation })',
    ],
  ]),
  ...defineRules(`${AREA}-change`, 'src/ipam/validate-existing-addresses.ts', [
    [
      'better-pool-moves-nobody',
      'a Service keeps its address when its pool loses autoAssign or priority',
      "valid.find((one) => pool === '' ||",
      "valid.filter((one) => table.pool(one.pool)?.autoAssign).find((one) => pool === '' ||",
    ],
  ]),
]
