// SPDX-License-Identifier: Apache-2.0
/** Behaviour rules and mutants for deliberate extensions of, and deviations from, MetalLB. */
import { rulesIn } from './rule.ts'

const AREA = 'ext'

export const EXTENSION_RULES = [
  ...rulesIn(AREA, 'src/model/service.ts', [
    [
      'class-prefix',
      'without --lb-class, every class with the prefix metallb.io/ is handled',
      'return loadBalancerClass === null || loadBalancerClass.startsWith(PREFIX)',
      'return loadBalancerClass === null',
    ],
    [
      'class-listed',
      'a Service of another class is announced only if its pool lists the class in announceClasses',
      'pool?.announceClasses.includes(service.loadBalancerClass ?? NO_CLASS)',
      'pool !== undefined',
    ],
  ]),
  ...rulesIn(AREA, 'src/ipam/allocator.ts', [
    [
      'reserved',
      'the address of a Service of another class is not assigned to any other Service',
      'this.ledger.reserveForeign(service.key, addressesOf(service))',
      'this.ledger.reserveForeign(service.key, [])',
    ],
  ]),
  ...rulesIn(AREA, 'src/ipam/request.ts', [
    [
      'external-allowed',
      'spec.externalIPs is treated as a request only if the pool allows it',
      '?.allowExternalIps',
      '',
    ],
  ]),
  ...rulesIn(AREA, 'src/programs/flags/flag.ts', [
    ['class-list', '--lb-class accepts a comma-separated list', ".split(',')", ".split(';')"],
  ]),
  ...rulesIn(AREA, 'src/ipam/converge.ts', [
    [
      'no-flip-flop',
      'PreferDualStack with cluster IPs of one family gets no second address',
      "isFree && stack === 'dual' && ",
      'isFree && ',
    ],
  ]),
  ...rulesIn(AREA, 'src/ipam/ledger.ts', [
    [
      'ties-by-name',
      'pools of equal priority are used in order of name',
      'pools.toSorted((a, b) => (a.name < b.name ? -1 : 1))',
      'pools.toSorted((a, b) => (a.name < b.name ? 1 : -1))',
    ],
  ]),
]
