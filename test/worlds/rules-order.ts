// SPDX-License-Identifier: Apache-2.0
/** Who comes first where several Services want addresses, and who keeps which when pools change. */
import { rulesIn } from './rule.ts'

const AREA = 'allocation'

export const ORDER_RULES = [
  ...rulesIn(`${AREA}-order`, 'src/ipam/converge-all.ts', [
    [
      'keepers-first',
      'who keeps an address is never displaced by one who must move',
      '} else others.push(service)',
      '} else yield [service, converge(ledger, service)]',
    ],
    [
      'sharers-stay-together',
      'who share an address and change their key together keep it from one that moves',
      'const others = yield* keep(turn, leaving)',
      'const others = leaving',
    ],
    [
      'movers-before-new',
      'who must move chooses before who holds nothing',
      'b.count - a.count',
      'Number(b.count > 1) - Number(a.count > 1)',
    ],
    [
      'second-address-last',
      'nobody who keeps an address gets a second one before who waits for a first one',
      'if (found.kept && !awaitsChoice && !lacksSecond(request, found.kept)) {',
      'if (found.kept) {',
    ],
    [
      'last-changed-goes',
      'of two that hold one address and may not share it, the one that changed last has to go',
      '.toSorted((a, b) => compareVersions(a.version, b.version))',
      '',
    ],
    ['more-addresses-first', 'who holds more addresses comes first', 'b.count - a.count || ', ''],
    ['older-first', 'then the older one', 'a.service.createdMs - b.service.createdMs || ', ''],
    [
      'then-by-name',
      'then by namespace and name',
      '(a.service.key < b.service.key ? -1 : 1)',
      '(a.service.key < b.service.key ? 1 : -1)',
    ],
  ]),
  ...rulesIn(`${AREA}-order`, 'src/ipam/converge-all.ts', [
    [
      'first-addresses-first',
      'nobody gets two new addresses while somebody waits for one that the other could do without',
      'if (isRefused) isCrowded = true',
      '',
    ],
  ]),
  ...rulesIn(`${AREA}-change`, 'src/ipam/ledger.ts', [
    [
      'outside-dropped',
      'addresses outside the new pools are given up',
      'if (!pool || (pool.avoidBuggyIps && ips.some(isBuggy))) continue',
      '',
    ],
    [
      'renamed-pool',
      'an address whose pool got another name stays and belongs to that one',
      'lease: { pool: pool.name, ips: lease.ips } })',
      'lease })',
    ],
  ]),
  ...rulesIn(`${AREA}-change`, 'src/ipam/review.ts', [
    [
      'better-pool-moves-nobody',
      'a pool that turns manual or less preferred takes no address away',
      "const isElsewhere = pool !== '' && !ledger.means(pool, found.bid.pool) // row 9",
      "const isElsewhere = !ledger.pool(found.bid.pool)?.autoAssign || (pool !== '' && !ledger.means(pool, found.bid.pool))",
    ],
  ]),
]
