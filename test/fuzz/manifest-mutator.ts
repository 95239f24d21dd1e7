// SPDX-License-Identifier: Apache-2.0
/** Provides a corpus of small manifest sets and a seeded mutator, for fuzzing commands that read untrusted files. */

const CORPUS: readonly string[] = [
  'apiVersion: v1\nkind: Service\nmetadata:\n  name: web\n  annotations:\n    metallb.universe.tf/loadBalancerIPs: 192.0.2.9\nspec:\n  type: LoadBalancer\n  loadBalancerIP: 192.0.2.7\n  healthCheckNodePort: 30000\n  ipFamilies: [IPv4, IPv6]\n  loadBalancerSourceRanges: [10.0.0.0/8]\n  ports:\n  - {name: a, port: 80, targetPort: 8080, nodePort: 30080}\n  - {name: b, port: 443, targetPort: https}\n',
  'apiVersion: metallb.io/v1beta1\nkind: IPAddressPool\nmetadata:\n  name: a\nspec:\n  addresses:\n  - 192.0.2.0/24\n  - 10.0.0.0/8\n  - "2001:db8::/64"\n  serviceAllocation: {namespaceSelectors: [{matchLabels: {a: b}}]}\n---\napiVersion: metallb.io/v1beta1\nkind: L2Advertisement\nmetadata: {name: l2}\nspec: {ipAddressPools: [a], nodeSelectors: [{matchLabels: {rack: "1"}}], preferredNodeSelectors: [{weight: 5, preference: {matchExpressions: [{key: k, operator: In, values: [v]}]}}]}\n---\napiVersion: v1\nkind: Node\nmetadata: {name: n1, labels: {rack: "2"}}\nstatus: {addresses: [{type: InternalIP, address: 192.0.2.1}]}\n',
  'apiVersion: metallb.io/v1beta1\nkind: BGPPeer\nmetadata:\n  name: peer\nspec:\n  myASN: 64500\n  peerASN: 64501\n  peerAddress: 10.0.0.1\n  bfdProfile: x\n  passwordSecret: {name: s}\n  nodeSelectors:\n  - matchLabels: &l {rack: "1"}\n---\napiVersion: metallb.io/v1beta1\nkind: BGPAdvertisement\nmetadata: {name: b}\nspec: {localPref: 7, communities: [gold], peers: [peer], ipAddressPoolSelectors: [{matchLabels: {a: b}}]}\n',
  'apiVersion: fleet.metallb.io/v1alpha1\nkind: GlobalService\nmetadata: {name: web}\nspec:\n  address: 192.0.2.9\n  clusters: [{name: a}, {name: b}]\n  policy: failover\n  healthCheck:\n    http: {path: /health, port: 80}\n    interval: 5s\n    failureThreshold: 3\n---\napiVersion: v1\nkind: Service\nmetadata: {name: web}\nspec: {type: LoadBalancer, ports: [{port: 80}]}\n---\napiVersion: metallb.io/v1beta1\nkind: IPAddressPool\nmetadata: {name: a, annotations: {fleet.metallb.io/shared: "true"}}\nspec: {addresses: [192.0.2.0/24]}\n',
]
const FRAGMENTS = [
  '- ',
  ': ',
  '{',
  '}',
  '[',
  ']',
  '"',
  "'",
  '\n',
  '\n---\n',
  '&a ',
  '*a',
  '<<: ',
  '|\n',
  '\t',
  '\r',
  '\u0000',
  '\u001b[31m',
  '\u009b',
  '\u202e',
  '👍',
  '%',
  '::',
  ',',
  '-1',
  '1e999',
  '0x7fffffff',
  '~',
  '__proto__: {polluted: 1}\n',
  'null',
  '/33',
  '::1',
  'x'.repeat(70),
]

/**
 * Returns a randomly mutated manifest from the corpus. Most mutations are small, because input that stays valid reaches
 * the most validation rules.
 */
export function generateMutatedManifest(random: () => number): Buffer {
  const randomBelow = (limit: number): number => Math.floor(random() * limit)
  let bytes = Buffer.from(CORPUS[randomBelow(CORPUS.length)] ?? '')
  for (let times = 1 + randomBelow(4); times > 0; times--) {
    const offset = randomBelow(bytes.length + 1)
    const end = Math.min(bytes.length, offset + randomBelow(random() < 0.2 ? bytes.length : 12))
    const piece = Buffer.from(FRAGMENTS[randomBelow(FRAGMENTS.length)] ?? '')
    const [head, middle, tail] = [bytes.subarray(0, offset), bytes.subarray(offset, end), bytes.subarray(end)]
    const choices = [
      [head, piece, tail],
      [head, piece, middle, tail],
      [head, tail],
      [head, middle, middle, tail],
      [bytes, Buffer.from('\n---\n'), Buffer.from(CORPUS[randomBelow(CORPUS.length)] ?? '')],
    ]
    bytes = Buffer.concat(choices[randomBelow(choices.length)] ?? [])
  }
  return bytes
}
