// SPDX-License-Identifier: Apache-2.0
/** Lists the guarantees of `metallb simulate`, each with the ID by which golden cases declare that they cover it. */

/**
 * Guarantees covered by a hand-derived golden case, whose expected result comes from the guarantee and not from the
 * implementation.
 */
export const SIMULATE_GUARANTEES: Readonly<Record<string, string>> = {
  'metallb-namespace':
    'a metallb.io object without a namespace defaults to --namespace, and any other object to "default"',
  ignored: 'unsupported kinds are ignored and counted',
  'live-state': 'addresses in status.loadBalancer.ingress are treated as already assigned',
  replaces: 'an object in a --then step replaces the one with the same kind, namespace and name',
  'carries-over': 'addresses carry over from the previous step',
  'own-status': 'a status in the new manifest overrides the carried-over addresses',
  'deletes-node': '--delete accepts KIND/NAME for cluster-scoped kinds',
  'changes-against': 'changes are relative to the previous step',
  'speakers-all': 'every Node runs a speaker by default',
  'speakers-named': '--speakers names the live speakers, and only they appear in notAnnounced',
  'node-1': 'if no Node is given, a ready Node node-1 without labels is assumed',
  'configuration-first': 'configuration is applied first, then deletions, then Services',
  'older-first': 'older Services are allocated first, and a missing creationTimestamp is the oldest',
  'families-given':
    'IP families come from ipFamilies, then from clusterIPs, and default to IPv4 unless the Service needs others',
  'families-both': 'RequireDualStack gets both families',
  headless: 'a Service with clusterIP None is treated as headless',
  'schema-refuses': 'a violation of the CRD schema or a CEL rule has the code schema',
  'wrong-namespace': 'a metallb.io object outside --namespace has the code wrongNamespace',
  'object-twice': 'a duplicate object in one step has the code duplicateObject, and the later one is used',
  'error-exits-1': 'the exit status is 1 for an error or a failed allocation',
  'configured-false': 'an error in any metallb.io object or referenced Secret makes configured false',
  'keeps-held':
    'without a valid configuration in the first step, Services keep their addresses and nothing is announced',
  'gives-nothing': 'without a valid configuration in the first step, no address is allocated',
  'last-valid': 'an invalid part of the configuration keeps its last valid state',
  'reach-pools': 'an error in an IPAddressPool blocks only updates of the pools',
  'reach-layer2': 'an error in an L2Advertisement blocks updates of the Layer 2 configuration',
  'reach-bgp':
    'an error in a BGPPeer, BFDProfile, Community, BGPAdvertisement or password blocks updates of the BGP configuration',
  'reach-nodes': 'a BGP error affects only the nodes that the object selects',
  'reach-first': 'an error in the first step leaves no last valid state, so the affected protocol announces nothing',
  handled: 'handled is false for another loadBalancerClass',
  'pool-null': 'pool is null for a Service without an address or with one outside every pool',
  'other-class-counted': 'the address of a Service of another class is counted as assigned and is not allocated again',
  'error-invalid': 'error is also set if the request is invalid and the address is kept',
  'events-last-step': 'events come from the last step only',
  'events-once': 'each event reason appears once per Service',
  'l2-by-ip': 'l2 is sorted by ip',
  'bgp-sorted': 'bgp is sorted by node, peer, prefix',
  'not-announced': 'notAnnounced has an entry for every live node and protocol that does not announce',
  'no-peer': 'noPeer is reported if the node has no peer, the peer is not listed, or the family is not enabled',
  communities: 'communities are sorted numerically, and large communities are listed separately without the prefix',
  'local-pref': 'localPref is null if unset',
  prepend: 'prepend lists the ASNs that follow the local AS',
  'changes-null': 'before is null for an added Service, and after is null for a deleted one',
  'changes-attributes': 'a change of a route attribute is reported as a routes change',
  'changes-beside': 'l2Node and routes changes are listed in addition to an address change',
  'changes-none': 'changes is [] without --then',
  interfaces: 'a node that has none of the advertised interfaces is not a candidate',
  references:
    'a reference to a missing BFDProfile or community alias is an error, and to a Secret only if it is deleted',
  unbounded: 'an unbounded counter is the integer 9223372036854775807 minus the assigned addresses',
  'ignore-exclude': '--ignore-exclude-lb also announces from excluded nodes',
  'lb-class': '--lb-class names the classes that are handled',
  line: 'a problem has the line number of the invalid field',
}

/** Guarantees covered by other tests, each with the test's file and a fragment of its title. */
export const GUARANTEES_TESTED_ELSEWHERE: Readonly<Record<string, readonly [file: string, words: string]>> = {
  'PATH may be a file, a directory or -': ['src/cli/load-manifests.test.ts', 'reads a directory recursively'],
  'every served API version is read': ['test/golden/contract.test.ts', 'reads every served API version'],
  'keys are always present and lists are sorted': ['test/golden/contract.test.ts', 'canonical JSON'],
  'a usage error exits with 2 and writes only to stderr': [
    'src/cli/simulate/main.test.ts',
    'exits with 2 and writes only to stderr',
  ],
  'Services that keep their address come first, then those that move, then the rest': [
    'test/golden/contract.test.ts',
    'keep their address, then to those that must move',
  ],
  'the routes of several Services are merged': ['test/golden/contract.test.ts', 'merges the routes of all Services'],
  'a running controller allocates in the same order': [
    'test/golden/simulate-vs-controller.test.ts',
    'random Services, changed pools and deletions',
  ],
  'unknown names are rejected': ['src/cli/simulate/main.test.ts', 'an unknown node in --speakers'],
  'the table output lists changes first': [
    'src/cli/simulate/render-table.test.ts',
    'starts with the changes made by a --then step',
  ],
  'the order of files does not affect the result': ['test/golden/properties.test.ts', 'order of objects'],
}
