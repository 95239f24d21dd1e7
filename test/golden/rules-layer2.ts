// SPDX-License-Identifier: Apache-2.0
/** Behaviour rules and mutants for the Layer 2 election and the choice of interfaces. */
import { defineRules } from './behavior-rule.ts'

const AREA = 'l2'

export const LAYER2_RULES = [
  ...defineRules(AREA, 'src/plan/l2.ts', [
    [
      'endpoint-needed',
      'a Service without a serving endpoint is not announced',
      'if (!endpoints.some(({ canServe }) => canServe) && !isAnnouncedWithoutEndpoints(service)) {',
      'if (false) {',
    ],
    [
      'service-selectors',
      'an L2Advertisement applies only to Services that match its serviceSelectors',
      'matchesAnySelector(ad.serviceSelectors, service.labels),',
      'true,',
    ],
    [
      'shared-with-selectors',
      'a Service with allow-shared-ip is not announced by an L2Advertisement with serviceSelectors',
      "if (selective && hasAnnotation(service, 'allow-shared-ip')) {",
      'if (false) {',
    ],
    [
      'shared-whatever-value',
      'allow-shared-ip conflicts with serviceSelectors under either annotation prefix and with any value',
      "hasAnnotation(service, 'allow-shared-ip')",
      "service.annotations['metallb.io/allow-shared-ip']",
    ],
    [
      'unselected-node',
      'a node that no L2Advertisement selects has a different skip reason from one that lost the election',
      "'notOwner' : 'noMatchingAdvertisement'",
      "'notOwner' : 'notOwner'",
    ],
    [
      'interfaces-all',
      'one L2Advertisement without interfaces enables all interfaces',
      "if (ads.some(({ interfaces }) => interfaces.length === 0)) return 'all'",
      '',
    ],
    [
      'interfaces-union',
      'the interfaces of several L2Advertisements are merged',
      'ads.flatMap(({ interfaces }) => interfaces)',
      '(ads[0]?.interfaces ?? [])',
    ],
    [
      'interfaces-of-own',
      'only L2Advertisements that select a node determine its interfaces',
      'mergeInterfaces(ads.filter(({ nodes }) => node !== null && nodes.has(node)))',
      'mergeInterfaces(ads)',
    ],
    [
      'all-addresses',
      'one node announces all addresses of a Service',
      '{ node, claims: ips.map(',
      '{ node, claims: ips.slice(0, 1).map(',
    ],
  ]),
  ...defineRules(AREA, 'src/plan/eligibility.ts', [
    [
      'network-unavailable',
      'a node with the condition NetworkUnavailable is not a candidate',
      'if (state?.networkUnavailable)',
      'if (false)',
    ],
    [
      'out-of-service',
      'a node that is not ready and has the out-of-service taint is not a candidate',
      'if (state?.outOfService && !clusterState.hasLegacySpeaker)',
      'if (false)',
    ],
    [
      'in-network',
      "a node outside the address's subnet is not a candidate if another node is inside it",
      'isInNetwork?.(node) === false',
      'false',
    ],
    [
      'none-in-network',
      "all nodes are candidates if none is in the address's subnet",
      'let minPenalty = Infinity',
      'let minPenalty = 0',
    ],
    [
      'excluded',
      'a node with the exclude-from-external-load-balancers label is not a candidate',
      'if (isNodeExcluded(state, clusterState.ignoreExcludeLabel)) {',
      'if (false) {',
    ],
    [
      'excluded-ignored',
      'a node with the exclude label is a candidate under --ignore-exclude-lb',
      'if (isNodeExcluded(state, clusterState.ignoreExcludeLabel)) {',
      'if (state?.excluded) {',
    ],
    [
      'local-node',
      'with externalTrafficPolicy Local, a node without an endpoint is not a candidate',
      "if (service.externalTrafficPolicy === 'Cluster')",
      'if (true)',
    ],
    [
      'local-can-serve',
      "with externalTrafficPolicy Local, a candidate's endpoint must be able to serve",
      'if (canServe && nodeName !== null)',
      'if (nodeName !== null)',
    ],
    [
      'ready-first',
      'with externalTrafficPolicy Local, nodes with a ready endpoint outrank those with only terminating ones',
      '(terminating.has(node) ? PENALTIES.terminating : 0)',
      '0',
    ],
    [
      'cluster-anywhere',
      'with externalTrafficPolicy Cluster, the location of endpoints does not affect the election',
      "if (service.externalTrafficPolicy === 'Cluster') return { ...common, serving: null, healthCheck }",
      '',
    ],
    [
      'first-address-elects',
      'the first address of a dual-stack Service determines the owner of both',
      'return { ok: true, ips, ip: first, pool }',
      'return { ok: true, ips, ip: [...ips.keys()].at(-1) ?? first, pool }',
    ],
    [
      'lacks-interfaces',
      'a node that is known to have none of the advertised interfaces is not a candidate',
      'if (!protocols.some((protocol) => canAnswer(node, protocol, input))) {',
      'if (false) {',
    ],
    [
      'interfaces-unknown',
      'a node whose interfaces are unknown is assumed to have the advertised ones',
      'known === undefined ||',
      'known !== undefined &&',
    ],
  ]),
  ...defineRules(AREA, 'src/cli/simulate/simulation.ts', [
    [
      'speaker-alive',
      'only a node whose speaker is alive is a candidate',
      'speakerNodes ? nodes.filter((node) => speakerNodes.includes(node)) : nodes',
      'nodes',
    ],
  ]),
  ...defineRules(AREA, 'src/plan/l2-election.ts', [
    ['score-first', 'preferred nodes outrank all other candidates', 'score += scores.get(node) ?? 0', 'score += 0'],
    [
      'scores-add-up',
      'the preference scores of several L2Advertisements are summed',
      'score += scores.get(node) ?? 0',
      'score = scores.get(node) ?? score',
    ],
    ['digest-words', 'ties are broken by the hash of "<node>#<address>"', '`${node}#${ip}`', '`${ip}#${node}`'],
    [
      'digest-ascending',
      'the candidate with the lowest hash wins the election',
      'if (digest < winner.digest)',
      'if (digest > winner.digest)',
    ],
  ]),
  ...defineRules(AREA, 'src/model/advertisement/parse-l2-advertisement.ts', [
    [
      'score-of-selected',
      'preferences apply only to nodes that the same L2Advertisement selects',
      'scores: scoreNodes(preferences, eligible, nodes),',
      'scores: scoreNodes(preferences, new Set(nodes.keys()), nodes),',
    ],
    [
      'weights-add-up',
      'the weights of several matching preferences are summed',
      'total + (matchesSelector(selector, labels) ? weight : 0)',
      'matchesSelector(selector, labels) ? weight : total',
    ],
  ]),
  ...defineRules(AREA, 'src/model/advertisement/advertisement.ts', [
    [
      'preferences-stack',
      'the preferences of two L2Advertisements that differ only in name are counted twice',
      'advertisement.scores.size > 0 ? advertisement.name : getEquivalenceKey(advertisement)',
      'getEquivalenceKey(advertisement)',
    ],
  ]),
  ...defineRules('endpoint', 'src/model/service/endpoint-slice.ts', [
    ['ready-unset', 'an endpoint without a ready condition can serve', "('ready') ?? true", "('ready') ?? false"],
    [
      'serving-unready',
      'an endpoint that is serving but not ready can serve',
      " || (conditions.getBoolean('serving') ?? false)",
      '',
    ],
    [
      'terminating-ready',
      'a terminating endpoint that is ready can serve',
      " || (conditions.getBoolean('serving') ?? false)",
      " && !(conditions.getBoolean('terminating') ?? false)",
    ],
  ]),
  ...defineRules('node', 'src/model/node/node.ts', [
    [
      'unavailable-is-true',
      'the condition NetworkUnavailable applies only if its status is True',
      "=== type && item.getString('status') === value",
      '=== type',
    ],
    [
      'excluded-any-value',
      'the exclude label applies regardless of its value',
      'excluded: Object.hasOwn(labels, EXCLUDE_FROM_LB_LABEL)',
      "excluded: labels[EXCLUDE_FROM_LB_LABEL] === 'true'",
    ],
  ]),
  ...defineRules('select', 'src/model/config/resolve-selectors.ts', [
    [
      'nodes',
      'an advertisement applies only to nodes that match its nodeSelectors',
      'if (matchesAnySelector(selectors, labels)) names.add(name)',
      'names.add(name)',
    ],
    ['pools-by-name', 'an advertisement selects pools by name', 'named.has(name) || (selectors', '(selectors'],
    [
      'pools-by-label',
      'an advertisement selects pools by label in addition to those that it names',
      'named.has(name) || (selectors.length > 0 && matchesAnySelector(selectors, labels))',
      'named.has(name)',
    ],
    [
      'pools-all',
      'an advertisement without pool names or selectors applies to all pools',
      'if (names.length === 0 && selectors.length === 0) return pools',
      '',
    ],
  ]),
  ...defineRules('selector', 'src/model/label-selector.ts', [
    [
      'all-requirements',
      'a selector matches only if all its requirements match',
      'selector.requirements.every(',
      'selector.requirements.some(',
    ],
    [
      'any-of-several',
      'a list of selectors matches if any of them matches',
      'selectors.some((selector)',
      'selectors.every((selector)',
    ],
    [
      'in',
      'the operator In requires one of the listed values',
      'value !== undefined && values.includes(value)',
      'value !== undefined',
    ],
    [
      'not-in-absent',
      'the operator NotIn matches an absent label',
      'return value === undefined || !values.includes(value)',
      'return value !== undefined && !values.includes(value)',
    ],
    ['not-in', 'the operator NotIn rejects the listed values', '|| !values.includes(value)', '|| values.length > 0'],
    [
      'exists',
      'the operator Exists matches a label with any value',
      "case 'Exists':\n      return value !== undefined",
      "case 'Exists':\n      return value === 'true'",
    ],
    [
      'does-not-exist',
      'the operator DoesNotExist matches only an absent label',
      "case 'DoesNotExist':\n      return value === undefined",
      "case 'DoesNotExist':\n      return value !== undefined",
    ],
  ]),
]
