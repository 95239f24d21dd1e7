// SPDX-License-Identifier: Apache-2.0
/** Behaviour rules and mutants for the routes that each node advertises to each BGP peer. */
import { defineRules } from './behavior-rule.ts'

const AREA = 'bgp'

export const BGP_RULES = [
  ...defineRules(AREA, 'src/plan/bgp.ts', [
    [
      'node-selectors',
      'a node that no BGPAdvertisement of the pool selects advertises nothing',
      'poolAds.filter(({ nodes }) => nodes.has(context.node))',
      'poolAds',
    ],
    [
      'unselected-node',
      'an unselected node and an unselected Service have different skip reasons',
      "if (names === '')\n    return buildSkippedPlan('notOwner',",
      "if (names === '') return buildSkippedPlan('noMatchingAdvertisement',",
    ],
    [
      'service-selectors',
      'a BGPAdvertisement applies only to Services that match its serviceSelectors',
      'nodeAds.filter(({ serviceSelectors }) => matchesAnySelector(serviceSelectors, service.labels))',
      'nodeAds',
    ],
    [
      'conflicting',
      'a Service that matches two BGPAdvertisements with different localPref is not advertised',
      'checkLocalPrefConflict(ads, service, assigned) ??\n    checkNodeEligible(context, assigned)',
      'checkNodeEligible(context, assigned)',
    ],
    [
      'network-unavailable',
      'a node with the condition NetworkUnavailable advertises nothing',
      'if (state?.networkUnavailable) {',
      'if (false) {',
    ],
    [
      'excluded',
      'a node with the exclude-from-external-load-balancers label advertises nothing',
      'if (isNodeExcluded(state, clusterState.ignoreExcludeLabel)) {',
      'if (false) {',
    ],
    [
      'excluded-ignored',
      'a node with the exclude label advertises routes under --ignore-exclude-lb',
      'if (isNodeExcluded(state, clusterState.ignoreExcludeLabel)) {',
      'if (state?.excluded) {',
    ],
    [
      'leaving',
      'a leaving node does not advertise a Service that another node can',
      'if (penalty === 0) return null',
      'if (penalty >= 0) return null',
    ],
    [
      'leaving-last',
      'a leaving node keeps advertising a Service that no other node can',
      'if (better === undefined) return null',
      '',
    ],
    [
      'local-endpoints',
      'with externalTrafficPolicy Local, only nodes with an endpoint advertise',
      "if (service.externalTrafficPolicy === 'Local' && !serving.some(({ nodeName }) => nodeName === node)) {",
      'if (false) {',
    ],
    [
      'ready-first',
      'with externalTrafficPolicy Local, a node with only terminating endpoints yields to one with a ready endpoint',
      '(terminating.has(name) ? PENALTIES.terminating : 0)',
      '0',
    ],
    [
      'endpoint-needed',
      'a Service without a serving endpoint is not advertised',
      'return serving.length > 0 ||',
      'return serving.length >= 0 ||',
    ],
    ['endpoint-has-address', 'an endpoint without an address is ignored', 'canServe && addresses > 0)', 'canServe)'],
    [
      'peer-nodes',
      'a node has sessions only with the BGPPeers that select it',
      'context.clusterState.model.peers.filter(({ nodes }) => nodes.has(context.node))',
      'context.clusterState.model.peers',
    ],
    [
      'no-peer',
      'a node that has no session for a route reports noPeer',
      'return routes.length > 0 ? { announce: true, routes } : explainNoPeer(ads, peers, context)',
      'return { announce: true, routes }',
    ],
  ]),
  ...defineRules(AREA, 'src/plan/bgp-routes.ts', [
    [
      'peers-named',
      'a BGPAdvertisement that lists peers applies only to those',
      'if (!doesAdvertisementTargetPeer(ad, peer)) continue',
      '',
    ],
    [
      'peers-all',
      'a BGPAdvertisement that lists no peers applies to all',
      'return peers.size === 0 || peers.has(name)',
      'return peers.has(name)',
    ],
    [
      'family',
      'a session carries only the address family of its peer address',
      'if (!supportsFamily(peer, ip.family)) continue',
      '',
    ],
    [
      'family-dual',
      'a session with dualStackAddressFamily carries both families',
      'dualStackAddressFamily || address.family',
      'address.family',
    ],
    [
      'family-interface',
      'an unnumbered session carries both families',
      'return address === null || dualStackAddressFamily || address.family === family',
      'return address !== null && (dualStackAddressFamily || address.family === family)',
    ],
    [
      'aggregation-v4',
      'the prefix length of IPv4 routes is aggregationLength',
      "ip.family === 'ipv4' ? aggregationLength :",
      "ip.family === 'ipv4' ? 32 :",
    ],
    [
      'aggregation-v6',
      'the prefix length of IPv6 routes is aggregationLengthV6',
      '? aggregationLength : aggregationLengthV6',
      '? aggregationLength : 128',
    ],
    [
      'aggregation-masks',
      'the host bits of an aggregated prefix are zero',
      'first: maskIp(ip, prefixBits).bits',
      'first: ip.bits',
    ],
    [
      'local-pref',
      'a route has the localPref of its BGPAdvertisement',
      'localPref: ads[0]?.localPref ?? null',
      'localPref: null',
    ],
    [
      'communities-merged',
      'a route has the communities of all BGPAdvertisements that produce its prefix',
      'mergeCommunities(ads.flatMap(({ communities }) => communities))',
      'mergeCommunities(ads[0]?.communities ?? [])',
    ],
    [
      'communities-sorted',
      'standard communities are sorted numerically',
      '[...new Set(standard)].toSorted((a, b) => a - b)',
      '[...new Set(standard)]',
    ],
    [
      'large-sorted',
      'large communities are sorted numerically',
      'large.sort((a, b) => a.global - b.global || a.local1 - b.local1 || a.local2 - b.local2)',
      '',
    ],
  ]),
  ...defineRules(AREA, 'src/model/advertisement/parse-bgp-advertisement.ts', [
    [
      'local-pref-zero',
      'localPref 0 is treated as unset',
      'localPref: spec.localPref || null',
      'localPref: spec.localPref ?? null',
    ],
  ]),
  ...defineRules(AREA, 'src/model/advertisement/parse-community.ts', [
    [
      'alias-first',
      'a community is resolved as an alias before it is parsed as a number',
      'return alias === undefined ? parseCommunity(text) : alias',
      "return typeof parseCommunity(text) === 'string' ? (alias ?? 'format') : parseCommunity(text)",
    ],
  ]),
  ...defineRules('ext', 'src/plan/bgp-routes.ts', [
    [
      'med-lowest',
      'the lowest MED wins if several BGPAdvertisements produce one prefix',
      'Math.min(...meds)',
      'Math.max(...meds)',
    ],
    [
      'prepend-external',
      'asPrepend is not applied on iBGP sessions',
      'prepend: isIbgpPeer(peer) ? [] : selectAsPathPrepend(ads, peer)',
      'prepend: selectAsPathPrepend(ads, peer)',
    ],
    [
      'prepend-asn',
      'asPrepend.asn sets the prepended AS number',
      'asPrepend.asn ?? getEffectiveLocalAsn(peer)',
      'getEffectiveLocalAsn(peer)',
    ],
    [
      'prepend-own',
      'without asPrepend.asn, the local AS as seen by the peer is prepended',
      'return localAsn ?? myAsn',
      'return myAsn',
    ],
    [
      'prepend-longest',
      'the longest prepend wins if several BGPAdvertisements produce one prefix',
      'if (count > best.count ||',
      'if (best.count === 0 ||',
    ],
  ]),
  ...defineRules('ext', 'src/bgp/route.ts', [
    [
      'merge-communities',
      'a prefix shared by several Services has the communities of all',
      'for (const value of path.communities) communities.add(value)',
      '',
    ],
    [
      'merge-large',
      'a prefix shared by several Services has the large communities of all',
      'for (const value of path.largeCommunities) largeCommunities.add(value)',
      '',
    ],
    [
      'merge-local-pref',
      'a prefix shared by several Services has the highest localPref',
      'pickNonNull(localPref, path.localPref, Math.max)',
      'pickNonNull(localPref, path.localPref, Math.min)',
    ],
    [
      'merge-med',
      'a prefix shared by several Services has the lowest MED',
      'pickNonNull(med, path.med, Math.min)',
      'pickNonNull(med, path.med, Math.max)',
    ],
    [
      'merge-prepend',
      'a prefix shared by several Services has the longest prepend',
      'return a.length > b.length ? a : b',
      'return a.length > b.length ? b : a',
    ],
  ]),
]
