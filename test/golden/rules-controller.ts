// SPDX-License-Identifier: Apache-2.0
/**
 * Behaviour rules and mutants for reconciling one Service: annotations, load balancer classes, and the rows of the
 * convergence table.
 */
import { defineRules } from './behavior-rule.ts'

const AREA = 'controller'

export const CONTROLLER_RULES = [
  ...defineRules(`${AREA}-annotation`, 'src/model/service/service-annotations.ts', [
    [
      'current-first',
      'a metallb.io annotation takes precedence over the same one with the legacy prefix',
      'getOwnProperty(annotations, ANNOTATION_PREFIX + name) ??\n    getOwnProperty(annotations, LEGACY_ANNOTATION_PREFIX + name)',
      'getOwnProperty(annotations, LEGACY_ANNOTATION_PREFIX + name) ?? getOwnProperty(annotations, ANNOTATION_PREFIX + name)',
    ],
    [
      'older-honoured',
      'an annotation with the legacy prefix applies if there is no metallb.io one',
      'getOwnProperty(annotations, ANNOTATION_PREFIX + name) ??\n    getOwnProperty(annotations, LEGACY_ANNOTATION_PREFIX + name)',
      'getOwnProperty(annotations, ANNOTATION_PREFIX + name)',
    ],
    [
      'empty-is-present',
      'an empty metallb.io annotation overrides a non-empty legacy one',
      'getOwnProperty(annotations, ANNOTATION_PREFIX + name) ??\n    getOwnProperty(',
      'getOwnProperty(annotations, ANNOTATION_PREFIX + name) || getOwnProperty(',
    ],
  ]),
  ...defineRules(`${AREA}-request`, 'src/ipam/allocation-request.ts', [
    ['blanks', 'whitespace around requested addresses is ignored', 'parseIp(text.trim())', 'parseIp(text)'],
    [
      'one-place',
      'setting both the loadBalancerIPs annotation and spec.loadBalancerIP is an invalid request',
      "if (annotated !== '' && loadBalancerIp !== '') {",
      'if (false) {',
    ],
    [
      'spec-has-one',
      'spec.loadBalancerIP must be a single address, not a list',
      'parseList([loadBalancerIp],',
      "parseList(loadBalancerIp.split(','),",
    ],
    [
      'two-families',
      'two requested addresses must be of different families',
      'if (toFamilySet(ips.map(({ family }) => family)) === null) {',
      'if (false) {',
    ],
  ]),
  ...defineRules(`${AREA}-class`, 'src/model/service/service.ts', [
    [
      'flag-excludes-none',
      'with --lb-class, a Service without a class is not handled',
      'return classes.includes(loadBalancerClass ?? NO_LB_CLASS)',
      'return loadBalancerClass === null || classes.includes(loadBalancerClass)',
    ],
    [
      'flag-must-equal',
      'with --lb-class, a Service of another class is not handled',
      'return classes.includes(loadBalancerClass ?? NO_LB_CLASS)',
      'return loadBalancerClass !== null',
    ],
    [
      'none-is-ours',
      'without --lb-class, a Service without a class is handled',
      'return loadBalancerClass === null || loadBalancerClass.startsWith(ANNOTATION_PREFIX)',
      'return loadBalancerClass !== null && loadBalancerClass.startsWith(ANNOTATION_PREFIX)',
    ],
  ]),
  ...defineRules(`${AREA}-row`, 'src/cli/simulate/allocation.ts', [
    [
      '2-no-pools',
      'a Service keeps its address, with an error, if there are no pools',
      'return this.#allocator.table.pools.length === 0 && ',
      'return false && ',
    ],
  ]),
  ...defineRules(`${AREA}-row`, 'src/ipam/validate-existing-addresses.ts', [
    [
      '1-other-type',
      'a Service that is no longer of type LoadBalancer releases its address',
      "if (service.type !== 'LoadBalancer') return CLEARED",
      '',
    ],
    ['5-require-dual', 'RequireDualStack requires two cluster IPs', 'clusterIPs < 2', 'clusterIPs < 1'],
    [
      '5-event',
      'RequireDualStack without two cluster IPs causes a dedicated Warning event',
      "events: [createWarningEvent('not enough clusterips', error.message)]",
      'events: []',
    ],
    [
      '6-nothing-held',
      'a Service without an address gets no events about its existing addresses',
      'if (!hasIngressIp(service)) return { kept: null, events: [] }',
      '',
    ],
    [
      '7-family-changed',
      'an address whose family does not match the cluster IPs is released',
      'familySet === null || service.clusterFamilies.includes(family)',
      'true',
    ],
    [
      '7-prefer-dual-keeps-one',
      'a dual-stack Service with PreferDualStack may keep a single address',
      'if (usable.length === 0) return',
      'if (usable.length < Math.max(1, service.clusterFamilies.length)) return',
    ],
    [
      '7-unreadable-status',
      'an invalid set of addresses in the status causes a Warning event',
      'if (!ips || !currentFamilySet) {',
      'if (false) {',
    ],
    [
      '7-headless-keeps',
      'a headless Service keeps its existing address',
      'return { kept, events, isFinal: true, error: createUnknownFamilyError(service.headless) }',
      'return { kept: null, events, isFinal: true, error: createUnknownFamilyError(service.headless) }',
    ],
    [
      '7-headless-warning',
      'a headless Service with an address causes a Warning event',
      "if (familySet === null)\n    events.push(createWarningEvent('noclusterIPsIPFamily', createUnknownFamilyError(service.headless).message))",
      '',
    ],
    [
      '8-revalidated',
      'a Service keeps its address only while the sharing rules allow it',
      'return validated.ok ? checkAddressConflicts(table, request, validated.candidate) : validated',
      'return validated',
    ],
    [
      '8-event',
      'releasing an address that is no longer allowed causes a ClearAssignment event',
      "events.push({ type: 'Normal', reason: 'ClearAssignment', ...wrapMessage(found.error, describe) })",
      '',
    ],
    [
      '8-other-family-stays',
      'a Service keeps and announces its address when that of the other family is no longer allowed',
      'usable.map((ip) => check([ip]))',
      '[found]',
    ],
    [
      '9-other-pool-asked',
      'a Service that requests another pool leaves its current pool',
      'table.poolNameMatches(pool, one.pool)',
      'true',
    ],
    [
      '10-invalid-request-keeps',
      'a Service with an invalid request keeps its address',
      'return { kept, events: [...events, event]',
      'return { kept: null, events: [...events, event]',
    ],
    ['10-event', 'an invalid request causes a Warning event', 'events: [...events, event], isFinal', 'events, isFinal'],
    [
      '10-event-without-address',
      'an invalid request of a Service without an address is reported as AllocationFailed, which alerts rely on',
      'const event = kept\n      ? ',
      'const event = true ? ',
    ],
    [
      '11-other-addresses-asked',
      'a Service that requests other addresses releases its current ones',
      'isUnaffected(held) || ',
      'true || ',
    ],
    [
      '11-as-a-set',
      'a Service keeps its addresses if it requests them in a different order',
      'requested.some((ip) => isSameIp(ip, held))',
      'requested[kept.ips.indexOf(held)]?.bits === held.bits',
    ],
  ]),
  ...defineRules(`${AREA}-row`, 'src/ipam/allocate.ts', [
    [
      '12-first-stays-first',
      'the existing address of PreferDualStack stays first when a second one is added',
      'isAppended ? [...kept.ips, second] : [second, ...kept.ips]',
      '[second, ...kept.ips]',
    ],
    [
      '12-same-pool',
      'the second address comes from the same pool as the first',
      'const first = table.findFirstUsable(kept.pool, family, kept.sharing)',
      'const first = table.pools.map(({ name }) => table.findFirstUsable(name, family, kept.sharing)).find((ip) => ip) ?? null',
    ],
  ]),
  ...defineRules(`${AREA}-row`, 'src/ipam/converge-service.ts', [
    [
      '12-second-address',
      'PreferDualStack with one address gets the second family when an address is free',
      'return isAutomatic && ',
      'return false && ',
    ],
    [
      '12-event-added',
      'adding a second address causes an event',
      '[event, ...buildExcludedAddressWarnings(table, request, added)]',
      '[]',
    ],
    [
      '12-event-failed',
      'failing to add a second address causes an event but no allocation error',
      "events: [createEvent('AdditionalAssignFailed', message)],",
      'events: [],',
    ],
    [
      '13-event-assigned',
      'assigning a new address causes an event',
      'return { events, error: null, waitsFor: listSecondAddressPools(table, request, found.candidate) }',
      'return { events: [], error: null, waitsFor: listSecondAddressPools(table, request, found.candidate) }',
    ],
    [
      '13-event-refused',
      'an allocation error causes a Warning event',
      'events: [createAllocationFailedEvent(key, error)], error',
      'events: [], error',
    ],
    [
      'deprecated-event',
      'an updated Service gets a Warning event for each legacy annotation',
      '.filter(isDeprecatedAnnotation)',
      '.filter(() => false)',
    ],
    [
      'deprecated-quiet',
      'an unchanged Service gets no events about its legacy annotations',
      'const isChanged = !isStatusUpToDate(service, allocation)',
      'const isChanged = true',
    ],
  ]),
]
