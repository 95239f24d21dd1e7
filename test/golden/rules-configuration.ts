// SPDX-License-Identifier: Apache-2.0
/** Behaviour rules and mutants for the validation of pools, communities and advertisements. */
import { defineRules } from './behavior-rule.ts'

export const CONFIGURATION_RULES = [
  ...defineRules('pool', 'src/model/pool/parse-pool.ts', [
    ['empty', 'a pool must have at least one address', 'if (addresses.length === 0) {', 'if (false) {'],
    [
      'unreadable',
      'each entry of a pool must be a CIDR or a range',
      "if ('code' in block) reporter.error(block.code, `spec.addresses[${index}]`, block.message)",
      "if ('code' in block) continue",
    ],
    [
      'reversed-range',
      'an address range must not end before its start',
      'if (first.bits > last.bits) {',
      'if (false) {',
    ],
    [
      'namespace-twice',
      'a pool must not list a namespace twice',
      "reportDuplicateListEntries(names, `${path}.namespaces`, { reporter, what: 'this namespace' })",
      '',
    ],
  ]),
  ...defineRules('ext-pool', 'src/model/pool/parse-pool.ts', [
    ['mixed-range', 'an address range must not mix IPv4 and IPv6', 'if (family !== last.family) {', 'if (false) {'],
  ]),
  ...defineRules('pool', 'src/model/config/load-config.ts', [
    [
      'overlap',
      'address ranges must not overlap, within a pool or across pools',
      'other.range.last < entry.range.first) continue',
      'other.range.last < entry.range.first || true) continue',
    ],
    [
      'overlap-blame',
      'an overlap of two pools is reported on the later one by name',
      'other.order < entry.order ? [other, entry] : [entry, other]',
      'other.order < entry.order ? [entry, other] : [other, entry]',
    ],
  ]),
  ...defineRules('community', 'src/model/advertisement/parse-community.ts', [
    ['readable', 'a community value must be well-formed', "if (typeof community === 'string') {", 'if (false) {'],
    [
      'alias-twice',
      'a community alias must not be defined twice, in one object or across objects',
      'if (first !== undefined) {',
      'if (false) {',
    ],
    [
      'standard-16-bits',
      'each half of a standard community must fit in 16 bits',
      'const MAX_16 = 0xffff',
      'const MAX_16 = 0xffff_ffff',
    ],
    [
      'large-32-bits',
      'each part of a large community must fit in 32 bits',
      'const MAX_32 = 0xffff_ffff',
      'const MAX_32 = 2 ** 53',
    ],
    ['large-marker', 'a community with four fields must start with "large"', "fields[0] !== 'large' || ", ''],
  ]),
  ...defineRules('selection', 'src/model/config/resolve-selectors.ts', [
    [
      'name-twice',
      'an advertisement must not list a pool or a peer twice',
      "reportDuplicateListEntries(names, field, { reporter, what: 'this name' })",
      '',
    ],
    [
      'name-unknown',
      'an unknown pool or peer name in an advertisement is only a warning',
      'if (names.every((name) => known.has(name))) return',
      'return',
    ],
  ]),
  ...defineRules('selection', 'src/model/config/parse-selector.ts', [
    [
      'selector-twice',
      'a selector must not be listed twice',
      "reportDuplicateListEntries(all.map(getSelectorKey), field, { reporter, what: 'this selector' })",
      '',
    ],
    [
      'expression-twice',
      'a selector must not contain the same expression twice',
      "reportDuplicateListEntries(matchExpressions.map(getExpressionKey), field, { reporter, what: 'this expression' })",
      '',
    ],
    [
      'value-twice',
      'a selector expression must not contain the same value twice',
      "reportDuplicateListEntries(values, `${field}[${index}].values`, { reporter, what: 'this value' })",
      '',
    ],
    [
      'value-order',
      'selectors that differ only in the order of their values are duplicates',
      'JSON.stringify([key, operator, values.toSorted()])',
      'JSON.stringify([key, operator, values])',
    ],
    [
      'values-needed',
      'the operators In and NotIn require values',
      'if (takesValues && values.length === 0)',
      'if (false)',
    ],
    [
      'values-refused',
      'the operators Exists and DoesNotExist must not have values',
      'if (!takesValues && values.length > 0)',
      'if (false)',
    ],
    [
      'label-key',
      'a selector key must be a valid label key',
      'if (validPrefix && NAME.test(key.slice(slash + 1))) return null',
      'return null',
    ],
  ]),
  ...defineRules('advertisement', 'src/model/advertisement/parse-bgp-advertisement.ts', [
    [
      'community-twice',
      'a BGPAdvertisement must not list a community twice',
      "reportDuplicateListEntries(texts, 'spec.communities', { reporter, what: 'this community' })",
      '',
    ],
    [
      'community-unknown',
      'a community that is neither a known alias nor numeric is an error',
      "reporter.transient('unknownCommunity', field, describeUnknownCommunity(text, names))",
      '',
    ],
    [
      'community-value',
      'a community with out-of-range numbers is an error',
      "else if (community === 'value')\n      reporter.error('invalidCommunity', field, `${quoteUserString(text)}: ${BGP_COMMUNITY_ERROR_HINTS.value}`)",
      "else if (community === 'value') continue",
    ],
    [
      'selectors-and-aggregation',
      'serviceSelectors cannot be combined with route aggregation',
      '(spec.serviceSelectors ?? []).length > 0',
      'false',
    ],
  ]),
  ...defineRules('advertisement', 'src/model/advertisement/parse-l2-advertisement.ts', [
    [
      'service-selector-twice-l2',
      'an L2Advertisement must not list a service selector twice',
      'parseLabelSelectors(spec.serviceSelectors, ',
      'parseLabelSelectors(spec.serviceSelectors?.slice(1), ',
    ],
  ]),
  ...defineRules('advertisement', 'src/model/advertisement/parse-bgp-advertisement.ts', [
    [
      'service-selector-twice-bgp',
      'a BGPAdvertisement must not list a service selector twice',
      'parseLabelSelectors(spec.serviceSelectors, ',
      'parseLabelSelectors(spec.serviceSelectors?.slice(1), ',
    ],
    [
      'aggregation-length',
      'aggregationLength must be at most 32',
      "for (const key of ['aggregationLength', 'aggregationLengthV6'] as const) {",
      "for (const key of ['aggregationLengthV6'] as const) {",
    ],
    [
      'aggregation-length-v6',
      'aggregationLengthV6 must be at most 128',
      "for (const key of ['aggregationLength', 'aggregationLengthV6'] as const) {",
      "for (const key of ['aggregationLength'] as const) {",
    ],
  ]),
  ...defineRules('advertisement', 'src/model/advertisement/bgp-advertisement-conflicts.ts', [
    [
      'wider-than-pool',
      "an aggregated route must not be wider than the pool's prefix",
      'if (!narrowest || length >= narrowest.bits) return null',
      'return null',
    ],
    [
      'every-entry',
      'every entry of a pool must be wide enough for the aggregation length',
      'worst.bits >= at.bits',
      'worst.bits <= at.bits',
    ],
    [
      'range-has-one',
      'an address range allows an aggregation length if one of its prefixes is wide enough',
      'bits: findWidestPrefixLength(range)',
      'bits: 128',
    ],
  ]),
  ...defineRules('advertisement', 'src/model/advertisement/local-pref-conflicts.ts', [
    [
      'local-pref-conflict',
      'two BGPAdvertisements must not set different localPrefs for one prefix',
      'if (pools.length === 0) continue',
      'continue',
    ],
    [
      'local-pref-aggregation',
      'different localPrefs are allowed with different aggregation lengths',
      ' && !haveDistinctAggregates(a, b, pool)',
      '',
    ],
    [
      'local-pref-both-families',
      'different localPrefs on a dual-stack pool require both aggregation lengths to differ',
      'return blocks.every(({ range })',
      'return blocks.some(({ range })',
    ],
    [
      'local-pref-peers',
      'different localPrefs are allowed for disjoint peers',
      'a.peers.size === 0 || b.peers.size === 0 || !a.peers.isDisjointFrom(b.peers)',
      'true',
    ],
    [
      'local-pref-all-peers',
      'a BGPAdvertisement for all peers conflicts in localPref with one for any peer',
      'a.peers.size === 0 || b.peers.size === 0 || !a',
      '!a',
    ],
    [
      'local-pref-nodes',
      'different localPrefs are allowed on disjoint nodes',
      '!haveCommonNode(a, b, nodes)) continue',
      'false) continue',
    ],
    [
      'local-pref-selectors',
      'with serviceSelectors, a localPref conflict is checked only per Service',
      'attachments.filter(({ advertisement }) => advertisement.serviceSelectors.length === 0)',
      'attachments',
    ],
    ['local-pref-pools', 'different localPrefs are allowed for different pools', 'laterPools.has(pool) && ', ''],
  ]),
  ...defineRules('advertisement', 'src/model/advertisement/bgp-advertisement-conflicts.ts', [
    [
      'echo-ipv6',
      'an IPv6 pool must not be advertised to a peer with BFD echo mode',
      'if (!pool || peers.length === 0) return',
      'return',
    ],
  ]),
  ...defineRules('ext-advertisement', 'src/model/advertisement/bgp-advertisement-conflicts.ts', [
    [
      'local-pref-external',
      'localPref causes a warning if all peers are eBGP',
      'if (localPref === null || peers.length === 0 || peers.some(isIbgpPeer)) return',
      'return',
    ],
    [
      'local-pref-some-internal',
      'localPref causes no warning if at least one peer is iBGP',
      ' || peers.some(isIbgpPeer)) return',
      ') return',
    ],
    [
      'prepends-peer',
      'the AS of an eBGP peer must not be prepended',
      'if (!asn || loopingPeers.length === 0) return',
      'return',
    ],
    [
      'prepends-internal',
      'the AS of an iBGP peer may be prepended, because iBGP sessions ignore asPrepend',
      '!isIbgpPeer(peer) && peer.remoteAs === asn',
      'peer.remoteAs === asn',
    ],
  ]),
  ...defineRules('ext-bgpextras', 'src/model/config/load-config.ts', [
    [
      'refused',
      'raw FRR configuration in bgpextras is rejected instead of ignored',
      "if (extras === undefined || extras === null || extras === '') return",
      'return',
    ],
    ['empty', 'an empty bgpextras is accepted', " || extras === '') return", ') return'],
  ]),
  ...defineRules('configuration', 'src/model/config/merge-last-good.ts', [
    [
      'part-stays',
      'an invalid part of the configuration keeps its last valid state',
      'listInvalidInPart(part).length > 0 ? lastGood[part] : ',
      '',
    ],
    [
      'others-follow',
      'an error in the pools, Layer 2 or BGP configuration does not block updates of the other parts',
      '(getConfigPart(object) ?? part) === part',
      'true',
    ],
  ]),
  ...defineRules('configuration', 'src/model/config/merge-last-good-bgp.ts', [
    [
      'bgp-nodes',
      'a BGP configuration error affects only the nodes that the invalid object selects',
      'invalidObjects.flatMap((object) => [...getNodesMatchingObjectSelectors(object, nodes)])',
      'invalidObjects.length > 0 ? nodes.keys() : []',
    ],
    [
      'bgp-stays',
      'nodes affected by a BGP configuration error keep the last valid BGP configuration',
      'configs.push(restrictToNodes(evaluation.config, unresolved.intersection(evaluation.nodes)))',
      '',
    ],
  ]),
]
