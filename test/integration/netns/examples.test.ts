// SPDX-License-Identifier: Apache-2.0
/** Checks that every directory in examples/ has its documented result, and what common mistakes in them cause. */
import assert from 'node:assert/strict'
import { globSync, readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { replaceOrFail } from '../../framework/builders/replace-or-fail.ts'
import { evaluateManifests, type ManifestEvaluation, summarizeProblems } from './evaluate-manifests.ts'

const EXAMPLES = join(import.meta.dirname, '../../../examples')

function readExampleFile(path: string): string {
  return readFileSync(join(EXAMPLES, path), 'utf8')
}

const covered = new Set<string>()

/** Returns all manifests of an example directory, ordered by file name. */
function readExample(directory: string): string[] {
  covered.add(directory)
  const names = globSync('*.yaml', { cwd: join(EXAMPLES, directory) }).toSorted()
  assert.notEqual(names.length, 0, directory)
  return names.map((name) => readExampleFile(`${directory}/${name}`))
}

const BASICS_WITHOUT_POOL = ['deployment', 'machines', 'service'].map((name) => readExampleFile(`basics/${name}.yaml`))
const BASICS_WITHOUT_SERVICE = ['deployment', 'machines', 'pool'].map((name) => readExampleFile(`basics/${name}.yaml`))
const BGP = readExample('basics-bgp').join('---\n')
const BGP_DEPRECATED = replaceOrFail(BGP, 'metallb.io/v1beta2', 'metallb.io/v1beta1')
const BGP_WITH_HOST_NAMES = replaceOrFail(BGP, '[gateway]', '[gateway.example.net, core.example.net]')
/** The SHA-256 of "node-3#192.168.1.240" is the lowest of the three nodes. */
const OWNER = 'node-3'

type Expected = Readonly<{
  problems: readonly string[]
  addresses: ManifestEvaluation['addresses']
  answers: ManifestEvaluation['announcements']
  routes: readonly string[]
}>
const WHOAMI_AT_240: Expected = {
  problems: [],
  addresses: { 'default/whoami': '192.168.1.240' },
  answers: { 'default/whoami': [`${OWNER} 192.168.1.240 all`] },
  routes: [],
}
const LOCAL_PREF = 'warning localPrefOnEbgp BGPAdvertisement/routed spec.localPref'

const CASES: Readonly<{ name: string; files: string[]; expected: Expected }>[] = [
  {
    name: "example basics assigns the pool's first address and announces it from one node",
    files: readExample('basics'),
    expected: WHOAMI_AT_240,
  },
  {
    name: 'example basics-interface announces the address on eth0 only',
    files: [...readExample('basics-interface'), ...BASICS_WITHOUT_POOL],
    expected: { ...WHOAMI_AT_240, answers: { 'default/whoami': [`${OWNER} 192.168.1.240 eth0`] } },
  },
  {
    name: 'examples basics and basics-interface are rejected together because their pools overlap',
    files: [...readExample('basics'), ...readExample('basics-interface')],
    expected: {
      problems: ['error poolOverlap IPAddressPool/office spec.addresses[0]'],
      addresses: {},
      answers: {},
      routes: [],
    },
  },
  {
    name: 'example basics-gateway adds a pool that leaves the Service of basics unchanged',
    files: [...readExample('basics'), ...readExample('basics-gateway')],
    expected: WHOAMI_AT_240,
  },
  {
    name: 'example basics-health keeps the address and owner of basics',
    files: [...BASICS_WITHOUT_SERVICE, ...readExample('basics-health')],
    expected: WHOAMI_AT_240,
  },
  {
    name: 'example basics-ingress gets the address that it requests, and its Ingress is ignored',
    files: [...readExample('basics'), ...readExample('basics-ingress')],
    expected: {
      ...WHOAMI_AT_240,
      addresses: { ...WHOAMI_AT_240.addresses, 'edge/proxy': '192.168.1.241' },
      answers: { ...WHOAMI_AT_240.answers, 'edge/proxy': [] }, // It has no Pods here.
    },
  },
  {
    name: 'example basics-bgp assigns the .0 address and advertises it with its community',
    files: readExample('basics-bgp'),
    expected: {
      problems: [],
      addresses: { 'default/whoami': '198.51.100.0' },
      answers: { 'default/whoami': [] },
      routes: ['node-1 → gateway: 198.51.100.0/32 65535:65281'],
    },
  },
  {
    name: 'example basics-bgp with an eBGP localPref and the deprecated BGPPeer version works with a warning',
    files: [replaceOrFail(BGP_DEPRECATED, '  communities:', '  localPref: 200\n  communities:')],
    expected: {
      problems: [LOCAL_PREF],
      addresses: { 'default/whoami': '198.51.100.0' },
      answers: { 'default/whoami': [] },
      routes: ['node-1 → gateway: 198.51.100.0/32 65535:65281'],
    },
  },
  {
    name: 'example basics-bgp with host names in peers advertises no route and warns about each name',
    files: [BGP_WITH_HOST_NAMES],
    expected: {
      problems: [0, 1].map((index) => `warning unknownPeer BGPAdvertisement/routed spec.peers[${index}]`),
      addresses: { 'default/whoami': '198.51.100.0' },
      answers: { 'default/whoami': [] },
      routes: [],
    },
  },
  {
    name: 'example bgp-multi-router advertises the first address from every node to every router',
    files: readExample('bgp-multi-router'),
    expected: {
      problems: [],
      addresses: { 'default/downloads': '198.51.100.240' },
      answers: { 'default/downloads': [] },
      routes: ['node-1', 'node-2', 'node-3'].flatMap((node) =>
        ['router-1', 'router-2', 'router-3'].map((router) => `${node} → ${router}: 198.51.100.240/32 64500:7`),
      ),
    },
  },
  {
    name: 'example zones announces each address from a node in its zone',
    files: readExample('zones'),
    expected: {
      problems: [],
      addresses: { 'default/shop': '192.168.1.240', 'default/blog': '192.168.1.245' },
      answers: { 'default/shop': ['node-2 192.168.1.240 all'], 'default/blog': ['node-3 192.168.1.245 all'] },
      routes: [],
    },
  },
  {
    name: "example zones-bgp advertises from each zone's nodes to that zone's router",
    files: readExample('zones-bgp'),
    expected: {
      problems: [],
      addresses: { 'default/shop': '198.51.100.0' },
      answers: { 'default/shop': [] },
      routes: ['node-1 → router-a', 'node-2 → router-a', 'node-3 → router-b', 'node-4 → router-b'].map(
        (session) => `${session}: 198.51.100.0/32 `,
      ),
    },
  },
  {
    name: "example several-clusters assigns the GlobalService's address and advertises it by BGP only",
    files: readExample('several-clusters'),
    expected: {
      problems: [],
      addresses: { 'default/shop': '203.0.113.10' },
      answers: { 'default/shop': [] },
      routes: ['node-1 → router: 203.0.113.10/32 '],
    },
  },
  {
    name: 'examples basics and basics-bgp can be combined because their pools do not overlap',
    files: [...readExample('basics'), readExampleFile('basics-bgp/bgp.yaml')],
    expected: WHOAMI_AT_240,
  },
]
for (const { name, files, expected } of CASES) {
  test(name, () => {
    const outcome = evaluateManifests(...files)
    const { addresses, announcements, routes } = outcome
    assert.deepEqual({ problems: summarizeProblems(outcome), addresses, answers: announcements, routes }, expected)
  })
}

test('example bgp-multi-router prepends the AS path for the second router and sets localPref for the iBGP router', () => {
  const advertisements = evaluateManifests(...readExample('bgp-multi-router')).model?.bgpByPool.get('routed') ?? []
  const seen = advertisements.map(({ peers, asPrepend, med, localPref }) => [
    [...peers].join(' '),
    { longerBy: asPrepend?.count ?? 0, med, localPref },
  ])
  assert.deepEqual(Object.fromEntries(seen), {
    'router-1': { longerBy: 0, med: null, localPref: null },
    'router-2': { longerBy: 2, med: 50, localPref: null },
    'router-3': { longerBy: 0, med: null, localPref: 150 },
  })
})

test('every example directory is covered by a test', () => {
  const directories = readdirSync(EXAMPLES, { withFileTypes: true }).filter((entry) => entry.isDirectory())
  covered.add('helm') // test/packaging/chart.test.ts renders these values and installations.
  covered.add('istio') // test/golden/guide-outputs.test.ts compares its weights.
  covered.add('monitoring') // manifests.test.ts and promtool.test.ts of the API server tests use it.
  covered.add('failover-test') // test/integration/apiserver/cli/live-api.long.test.ts runs it.
  covered.add('high-availability').add('production') // The tests in test/integration/apiserver/guides apply them.
  assert.deepEqual([...covered].toSorted(), directories.map(({ name }) => name).toSorted())
})

test("a pool overlap is reported with the other pool's name and the shared address", () => {
  const [problem] = evaluateManifests(...readExample('basics'), ...readExample('basics-interface')).problems
  assert.match(problem?.message ?? '', /pool lan/)
  assert.match(problem?.message ?? '', /192\.168\.1\.240/)
})

test('the error for a reference to an unknown BGPPeer lists the names of the existing peers', () => {
  const [problem] = evaluateManifests(BGP_WITH_HOST_NAMES).problems
  assert.match(problem?.message ?? '', /gateway\.example\.net/)
  assert.match(problem?.message ?? '', /available BGPPeers: gateway\.$/)
})

test('the deprecated BGPPeer version is parsed with its timers and router ID', () => {
  const text = replaceOrFail(BGP_DEPRECATED, '  holdTime:', '  routerID: 192.0.2.11\n  keepaliveTime: 2s\n  holdTime:')
  const [peer] = evaluateManifests(text).model?.peers ?? []
  assert.deepEqual([peer?.myAsn, peer?.remoteAs, peer?.holdMs, peer?.keepaliveMs], [64500, 64496, 9000, 2000])
  assert.deepEqual(peer?.routerId, { family: 'ipv4', bits: 0xc000020bn })
})
