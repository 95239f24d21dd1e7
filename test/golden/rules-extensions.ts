// SPDX-License-Identifier: Apache-2.0
/** Behaviour rules and mutants for deliberate extensions of, and deviations from, MetalLB. */
import { defineRules } from './behavior-rule.ts'

const AREA = 'ext'

export const EXTENSION_RULES = [
  ...defineRules(AREA, 'src/model/service/service.ts', [
    [
      'class-prefix',
      'without --lb-class, every class with the prefix metallb.io/ is handled',
      'return loadBalancerClass === null || loadBalancerClass.startsWith(ANNOTATION_PREFIX)',
      'return loadBalancerClass === null',
    ],
    [
      'class-listed',
      'a Service of another class is announced only if its pool lists the class in announceClasses',
      'pool?.announceClasses.includes(service.loadBalancerClass ?? NO_LB_CLASS)',
      'pool !== undefined',
    ],
  ]),
  ...defineRules(AREA, 'src/ipam/allocator.ts', [
    [
      'reserved',
      'the address of a Service of another class is not assigned to any other Service',
      'this.table.setForeignAddresses(service.key, getStatusAddresses(service))',
      'this.table.setForeignAddresses(service.key, [])',
    ],
  ]),
  ...defineRules(AREA, 'src/ipam/allocation-request.ts', [
    [
      'external-allowed',
      'spec.externalIPs is treated as a request only if the pool allows it',
      '?.allowExternalIps',
      '',
    ],
  ]),
  ...defineRules(AREA, 'src/flags/flag-types.ts', [
    ['class-list', '--lb-class accepts a comma-separated list', ".split(',')", ".split(';')"],
  ]),
  ...defineRules(AREA, 'src/ipam/converge-service.ts', [
    [
      'no-flip-flop',
      'PreferDualStack with cluster IPs of one family gets no second address',
      "isAutomatic && familySet === 'dual' && ",
      'isAutomatic && ',
    ],
  ]),
  ...defineRules(AREA, 'src/ipam/allocation-table.ts', [
    [
      'ties-by-name',
      'pools of equal priority are used in order of name',
      'pools.toSorted((a, b) => (a.name < b.name ? -1 : 1))',
      'pools.toSorted((a, b) => (a.name < b.name ? 1 : -1))',
    ],
  ]),
]
