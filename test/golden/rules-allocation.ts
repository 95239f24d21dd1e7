// SPDX-License-Identifier: Apache-2.0
/** Behaviour rules and mutants for address allocation and address sharing. */
import { defineRules } from './behavior-rule.ts'

const AREA = 'allocation'

export const ALLOCATION_RULES = [
  ...defineRules(`${AREA}-family`, 'src/ipam/ip-family.ts', [
    [
      'two-of-one',
      'a Service with two cluster IPs of the same family has no valid IP family',
      "return first === second ? null : 'dual'",
      "return first === second ? first : 'dual'",
    ],
    [
      'order',
      'dual-stack addresses are assigned in the order IPv4, IPv6',
      "['ipv4', 'ipv6'] : [familySet]",
      "['ipv6', 'ipv4'] : [familySet]",
    ],
  ]),
  ...defineRules(`${AREA}-request`, 'src/ipam/allocation-request.ts', [
    [
      'three',
      'a Service may request at most two addresses',
      'if (ips.length > 2) {',
      'if (ips.length > 2) return { ok: true, ips }\n  if (false) {',
    ],
    [
      'one-family',
      'two requested addresses must be of different families',
      'if (toFamilySet(ips.map(({ family }) => family)) === null) {',
      'if (false) {',
    ],
  ]),
  ...defineRules(`${AREA}-requested`, 'src/ipam/allocate-requested.ts', [
    [
      'family',
      'requested addresses must match the families of the cluster IPs',
      'if (familySet !== null && toFamilySet(ips.map(({ family }) => family)) !== familySet)',
      'if (false)',
    ],
    [
      'pool-agrees',
      'requested addresses must belong to the requested pool',
      "if (pool !== '' && !table.poolNameMatches(pool, candidate.pool))",
      'if (false)',
    ],
  ]),
  ...defineRules(AREA, 'src/ipam/allocate.ts', [
    [
      'exactly-requested',
      'a Service that requests addresses gets exactly those',
      'if (requested.ips.length > 0) return allocateRequested(table, request, requested.ips)',
      '',
    ],
    [
      'unknown-pool',
      'a request for an unknown pool does not fall back to another pool',
      'if (!pool) return createAllocateFailure(createUnknownPoolError(request.pool, getNames(table.pools)))',
      'if (!pool) return allocateAutomatically(table, request)',
    ],
    [
      'pool-by-name-pinned',
      "a requested pool's serviceAllocation must match the Service",
      'if (mismatch !== null) return createAllocateFailure(createPoolExcludesServiceError(pool.name, mismatch))',
      '',
    ],
    [
      'pool-by-name-manual',
      'a pool with autoAssign false can be requested by name',
      'if (mismatch !== null) return createAllocateFailure(createPoolExcludesServiceError(pool.name, mismatch))',
      'if (mismatch !== null || !pool.autoAssign) return createAllocateFailure(createPoolExcludesServiceError(pool.name, "is manual"))',
    ],
    [
      'pool-by-name-full',
      'a request for an exhausted pool does not fall back to another pool',
      '?? explainNoFreeAddress(table, request, pools)',
      '?? allocateAutomatically(table, request)',
    ],
    [
      'dual-from-one-pool',
      'RequireDualStack gets both addresses from one pool, or none',
      "(fallback && service.ipFamilyPolicy === 'PreferDualStack' ?",
      '(fallback ?',
    ],
    [
      'single-stack-with-two',
      'SingleStack with cluster IPs of both families is rejected',
      "if (familySet === 'dual' && service.ipFamilyPolicy === 'SingleStack')\n    return createAllocateFailure(createSingleStackMismatchError())",
      '',
    ],
    [
      'prefer-both',
      'PreferDualStack prefers a dual-stack pool over an earlier single-family pool',
      'if (ips.length === families.length) {',
      'if (ips.length > 0) {',
    ],
    [
      'prefer-primary',
      'PreferDualStack gets the primary family if no pool has both',
      'const primary = getPrimaryFamily(service.ipFamilies)',
      'const primary = getPrimaryFamily([])',
    ],
    [
      'prefer-secondary',
      'PreferDualStack gets the secondary family if the primary is unavailable',
      'if (ips.length > 0 && better)',
      'if (ips[0]?.family === primary && better)',
    ],
    [
      'prefer-with-one-family',
      'PreferDualStack with cluster IPs of one family gets only that family',
      'familySet === null ? [] : listFamilies(familySet)\n  const primary',
      "listFamilies(service.ipFamilyPolicy === 'PreferDualStack' ? 'dual' : (familySet ?? 'ipv4'))\n  const primary",
    ],
    [
      'pinned-searched-first',
      'a single-family pool with a matching serviceAllocation is preferred over an unrestricted dual-stack pool',
      'const groups = listAutoAssignPoolGroups(table.pools, request.service)',
      'const groups = [listAutoAssignPoolGroups(table.pools, request.service).flat()]',
    ],
  ]),
  ...defineRules(AREA, 'src/ipam/allocation-failure-reason.ts', [
    [
      'pool-lacks-family',
      'a pool without the required family is reported differently from an exhausted pool',
      'if (suitable.length === 0) return createAllocateFailure(createPoolLacksFamilyError(getNames(pools), familySet))',
      '',
    ],
  ]),
  ...defineRules(`${AREA}-pools`, 'src/ipam/pool-selection.ts', [
    [
      'manual-skipped',
      'a pool with autoAssign false is not used automatically',
      'autoAssign && !allocation)]',
      '!allocation)]',
    ],
    [
      'manual-pinned-skipped',
      'a pool with autoAssign false is not used automatically even if its serviceAllocation matches',
      'if (!autoAssign || !allocation) return false',
      'if (!allocation) return false',
    ],
    [
      'pinned-to-others-skipped',
      'a pool whose serviceAllocation does not match the Service is not used',
      'autoAssign && !allocation)]',
      'autoAssign)]',
    ],
    [
      'pinned-first',
      'pools with a matching serviceAllocation are preferred over unrestricted pools, regardless of name',
      'return [pinned, pools.filter(({ autoAssign, allocation }) => autoAssign && !allocation)]',
      'return [pools.filter(({ autoAssign, allocation }) => autoAssign && !allocation), pinned]',
    ],
    [
      'priority-ascending',
      'a pool with a lower priority number is preferred',
      'getSortPriority(a) - getSortPriority(b)',
      'getSortPriority(b) - getSortPriority(a)',
    ],
    [
      'priority-zero-last',
      'a pool with priority 0 is used last',
      'return priority > 0 ? priority : Number.MAX_SAFE_INTEGER',
      'return priority',
    ],
    [
      'namespaces',
      'serviceAllocation.namespaces excludes Services of other namespaces',
      'if (namespaces.size > 0 && !namespaces.has(service.namespace)) {',
      'if (false) {',
    ],
    [
      'selectors',
      'serviceAllocation.serviceSelectors excludes non-matching Services, even in an allowed namespace',
      'if (serviceSelectors.length === 0) return null',
      'if (serviceSelectors.length >= 0) return null',
    ],
    [
      'one-selector-is-enough',
      "a Service needs to match only one of a pool's serviceSelectors",
      'if (serviceSelectors.some(',
      'if (serviceSelectors.every(',
    ],
    [
      'no-labels-needed',
      'a pool without serviceSelectors matches a Service by namespace alone',
      'if (serviceSelectors.length === 0) return null',
      '',
    ],
    [
      'selects-nothing',
      'a pool whose serviceAllocation selects nothing is not used automatically',
      '(allocation.namespaces.size > 0 || allocation.serviceSelectors.length > 0) &&\n    checkServiceAllocation',
      'checkServiceAllocation',
    ],
  ]),
  ...defineRules(`${AREA}-pools`, 'src/model/pool/parse-pool.ts', [
    [
      'namespace-labels',
      "a pool's namespaceSelectors allow the namespaces that they match",
      '[...names, ...selected.map(([name]) => name)]',
      'names',
    ],
    [
      'namespace-names',
      "a pool's namespaces apply in addition to its namespaceSelectors",
      '[...names, ...selected.map(([name]) => name)]',
      'selected.map(([name]) => name)',
    ],
    [
      'priority-only',
      'a serviceAllocation with only a priority matches every Service and precedes unrestricted pools',
      'unconditional ? [MATCH_ALL_SELECTOR] : serviceSelectors',
      'serviceSelectors',
    ],
  ]),
  ...defineRules(`${AREA}-scan`, 'src/ipam/free-ranges.ts', [
    [
      'order-of-spec',
      'the address ranges of a pool are used in the order of its spec',
      '.filter((range) => range.family === family))',
      '.filter((range) => range.family === family).toSorted((a, b) => (a.first < b.first ? -1 : 1)))',
    ],
    [
      'network-address-used',
      'the first and the last address of a prefix are assignable',
      "this.#skipsBuggy = pool.avoidBuggyIps && family === 'ipv4'",
      "this.#skipsBuggy = family === 'ipv4'",
    ],
    [
      'buggy-skipped',
      'avoidBuggyIPs skips addresses that end in .0 and .255',
      "this.#skipsBuggy = pool.avoidBuggyIps && family === 'ipv4'",
      'this.#skipsBuggy = false',
    ],
    [
      'buggy-is-ipv4',
      'avoidBuggyIPs applies only to IPv4',
      "return family === 'ipv4' && (octet === 0n || octet === 255n)",
      'return octet === 0n || octet === 255n',
    ],
    [
      'capacity-without-buggy',
      'addresses that avoidBuggyIPs skips are not counted as available',
      'return high - low + 1n - zeros - broadcasts',
      'return high - low + 1n',
    ],
    [
      'capacity-unbounded',
      'an IPv6 prefix with 62 or more host bits has unbounded capacity',
      'return widest >= UNBOUNDED_HOST_BITS ? UNBOUNDED_CAPACITY : high - low + 1n',
      'return high - low + 1n',
    ],
    [
      'capacity-fits-counter',
      'the capacity of several unbounded prefixes is capped at the unbounded value',
      'return sum < UNBOUNDED_CAPACITY ? sum : UNBOUNDED_CAPACITY',
      'return sum',
    ],
  ]),
  ...defineRules(AREA, 'src/ipam/allocate-requested.ts', [
    ['all-in-pool', 'every requested address must be in a pool', 'if (!pool || outsidePools.length > 0)', 'if (!pool)'],
    [
      'all-in-one-pool',
      'all requested addresses must be in the same pool',
      'if (pools.some((other) => other !== pool)) {',
      'if (false) {',
    ],
    [
      'buggy-not-given',
      'an address that avoidBuggyIPs skips is not assigned even on request',
      'pool.avoidBuggyIps ? ips.find(isBuggyIp) : undefined',
      'undefined',
    ],
    [
      'requested-from-pinned',
      'a requested address must be in a pool whose serviceAllocation matches the Service',
      'const mismatch = checkServiceAllocation(pool, service, isHolder)',
      'const mismatch = null',
    ],
    [
      'requested-from-manual',
      'a requested address may be in a pool with autoAssign false',
      'const mismatch = checkServiceAllocation(pool, service, isHolder)',
      "const mismatch = pool.autoAssign ? checkServiceAllocation(pool, service) : 'is manual'",
    ],
  ]),
  ...defineRules(`${AREA}-sharing`, 'src/ipam/ip-sharing.ts', [
    [
      'same-key',
      'two Services share an address only if they have the same sharing key',
      "if (a.sharingKey !== b.sharingKey) return 'key'",
      'if (a.sharingKey !== b.sharingKey) return null',
    ],
    [
      'empty-key',
      'a Service with an empty sharing key does not share its address',
      "if (a.sharingKey === '' || b.sharingKey === '')",
      'if (false)',
    ],
    [
      'local-same-pods',
      'Services with externalTrafficPolicy Local share an address only if they select the same Pods',
      "service.externalTrafficPolicy === 'Local' ? formatSelector(service.podSelector) : ''",
      "''",
    ],
    [
      'cluster-any-pods',
      'Services with externalTrafficPolicy Cluster may share an address while selecting different Pods',
      "service.externalTrafficPolicy === 'Local' ? formatSelector(service.podSelector) : ''",
      'formatSelector(service.podSelector)',
    ],
    [
      'local-without-selector',
      'a Cluster Service can share an address with a Local Service that has no selector',
      "'Local' ? formatSelector(service.podSelector) : ''",
      "'Local' ? `local ${formatSelector(service.podSelector)}` : ''",
    ],
    [
      'selector-order',
      'the order of labels in a Pod selector does not affect address sharing',
      '.toSorted()\n    .map((key)',
      '.map((key)',
    ],
    [
      'port-free',
      'Services that share an address must not use the same port',
      'if (user !== undefined && !ignored.includes(user))',
      'if (false)',
    ],
    [
      'protocol-apart',
      'the same port number with different protocols does not prevent address sharing',
      '`${protocol}/${port}`',
      'String(port)',
    ],
    [
      'across-namespaces',
      'Services in different namespaces may share an address',
      '!allowsNamespace(a, b.namespace) || !allowsNamespace(b, a.namespace)',
      'a.namespace !== b.namespace',
    ],
  ]),
  ...defineRules(`${AREA}-sharing`, 'src/ipam/allocation-table.ts', [
    [
      'own-key-changes',
      'the only Service on an address may change its sharing key and then shares under the new key',
      '[ips, sharing], [candidate.ips, candidate.sharing]',
      '[ips, sharing.ports], [candidate.ips, candidate.sharing.ports]',
    ],
  ]),
  ...defineRules(`${AREA}-sharing`, 'src/ipam/pool-usage.ts', [
    [
      'first-shared',
      'a Service with a sharing key gets the first address that is either shareable or free',
      'shared !== null && (free === null || shared < free || sharing.otherNamespaces) ? shared : (free ??',
      '(free ?? shared ??',
    ],
    [
      'counted-once',
      "a shared address is counted once in the pool's usage",
      'return this.#assigned',
      'return BigInt([...this.#users.values()].reduce((sum, { users }) => sum + users, 0))',
    ],
    [
      'deleted-frees',
      'the address of a deleted Service is assigned to a waiting Service',
      'this.#free.markFree(position)',
      'void bits',
    ],
  ]),
]
