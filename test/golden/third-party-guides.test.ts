// SPDX-License-Identifier: Apache-2.0
/**
 * Simulates the configurations found in third-party MetalLB guides, in consistent combinations: multi-cluster, high
 * availability, several routers, the basics and an enterprise setup. In a case, `+` joins files of guides/ and `>`
 * starts a second step.
 */
import assert from 'node:assert/strict'
import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { runCheck } from '../../src/cli/check/main.ts'
import { runSimulate } from './run-simulate.ts'

process.chdir(join(import.meta.dirname, 'guides'))

type ExpectedResult = Readonly<{
  /** Expected error codes. If there are none, the configuration must be in use. */
  errors?: readonly string[]
  /** Warning codes that must be among those reported. */
  warns?: readonly string[]
  /** Maps each Service to its address or to the code of its allocation error. */
  services: Readonly<Record<string, string>>
  /**
   * Maps a Service to its distinct routes as `peer prefix communities prepend`, with the number of nodes that advertise
   * each.
   */
  routes?: Readonly<Record<string, readonly string[]>>
  /** Maps a Service to the only node that may announce it on Layer 2. */
  l2Owners?: Readonly<Record<string, string>>
}>

const CASES: readonly Readonly<{ name: string; files: string; expected: ExpectedResult }>[] = [
  ...(['a', 'b', 'c'] as const).map((cluster, at) => {
    const [ip, asn] = [`192.168.100.${[1, 51, 101][at]}`, [64500, 64502, 64503][at]]
    const routes = { 'demo-app': [`router-1 ${ip}/32 ${asn}:100 from 3`, `router-2 ${ip}/32 ${asn}:100 from 3`] }
    const files = `nodes+cluster-${cluster}+demo-app-${cluster}`
    return {
      name: `multi-cluster guide: cluster ${cluster} advertises its Service to both routers`,
      files,
      expected: { warns: ['localPrefOnEbgp'], services: { 'demo-app': ip }, routes },
    } as const
  }),
  {
    name: "multi-cluster guide: a pool for the global address is valid together with the cluster's pool",
    files: 'nodes+cluster-a+global-pool',
    expected: { services: {} },
  },
  {
    name: 'multi-cluster guide: a global address that is in no pool is rejected',
    files: 'nodes+cluster-a+global-lb',
    expected: { services: { 'global-lb': 'addressInNoPool' } },
  },
  {
    name: 'multi-cluster guide: the global address is assigned when a pool contains it',
    files: 'nodes+cluster-a+global-pool+global-lb',
    expected: { services: { 'global-lb': '192.168.100.200' } },
  },

  {
    name: 'high availability guide: a Service gets an address from the Layer 2 pool',
    files: 'ha-nodes+ha-layer2+ha-service',
    expected: { services: { 'test-lb-service': '192.168.1.100' } },
  },
  {
    name: 'high availability guide: the BGP pool skips .0, and three nodes advertise to two routers',
    files: 'ha-nodes+ha-bgp+ha-plain',
    expected: {
      services: { plain: '10.0.100.1' },
      routes: { plain: ['router-1 10.0.100.1/32 64512:100 from 3', 'router-2 10.0.100.1/32 64512:100 from 3'] },
    },
  },
  {
    name: 'high availability guide: with Layer 2 and BGP pools, the first pool by name is used',
    files: 'ha-nodes+ha-layer2+ha-bgp+ha-plain',
    expected: { services: { plain: '10.0.100.1' } },
  },

  {
    name: 'routers guide: one advertisement reaches three routers',
    files: 'nodes+routers-pools+routers-peers+routers-production+routers-critical',
    expected: {
      services: { 'critical-service': '192.168.1.240' },
      routes: { 'critical-service': [1, 2, 3].map((at) => `router-${at} 192.168.1.240/32 64500:100 from 3`) },
    },
  },
  {
    name: 'routers guide: an aggregate that is wider than the pool is rejected',
    files: 'nodes+routers-pools+routers-peers+routers-development',
    expected: {
      errors: ['aggregationExceedsPool'],
      services: {},
    },
  },
  {
    name: 'routers guide: a /24 aggregate is advertised when the pool is a /24',
    files: 'nodes+routers-wide-pool+routers-peers+routers-development+routers-development-service',
    expected: {
      services: { dev: '192.168.2.0' },
      routes: { dev: ['router-1 192.168.2.0/24 64500:50 from 3', 'router-2 192.168.2.0/24 64500:50 from 3'] },
    },
  },
  {
    name: 'routers guide: each node advertises only to its own router',
    files: 'nodes+routers-pools+routers-node-peers+routers-production+routers-critical',
    expected: {
      services: { 'critical-service': '192.168.1.240' },
      routes: { 'critical-service': [1, 2, 3].map((at) => `node-${at}-router 192.168.1.240/32 64500:100 from 1`) },
    },
  },
  {
    name: 'routers guide: BGPPeers with the same address are rejected',
    files: 'nodes+routers-peers+routers-node-peers',
    expected: {
      errors: ['peersShareAddress', 'peersShareAddress', 'peersShareAddress'],
      services: {},
    },
  },
  {
    name: 'routers guide: a second ECMP advertisement with the same localPref does not conflict',
    files: 'nodes+routers-pools+routers-peers+routers-production+routers-ecmp+routers-critical',
    expected: {
      services: { 'critical-service': '192.168.1.240' },
      routes: { 'critical-service': [1, 2, 3].map((at) => `router-${at} 192.168.1.240/32 64500:100 from 3`) },
    },
  },
  {
    name: 'routers guide: the graceful restart peer is invalid without its BFDProfile',
    files: 'nodes+routers-pools+routers-graceful',
    expected: {
      errors: ['unknownBfdProfile'],
      services: {},
    },
  },
  {
    name: 'routers guide: the graceful restart peer is valid with its BFDProfile',
    files: 'nodes+routers-pools+routers-graceful+routers-default-profile+routers-production',
    expected: { services: {} },
  },
  {
    name: 'routers guide: a peer with BFD receives the route',
    files: 'nodes+routers-pools+routers-bfd+routers-production+routers-plain',
    expected: {
      services: { plain: '192.168.1.240' },
      routes: { plain: ['router-1-bfd 192.168.1.240/32 64500:100 from 3'] },
    },
  },
  {
    name: 'routers guide: the BFD peer is rejected together with another peer at the same address',
    files: 'nodes+routers-bfd+routers-peers',
    expected: { errors: ['peersShareAddress'], services: {} },
  },
  {
    name: 'routers guide: a filtered advertisement announces only the selected Service',
    files: 'nodes+routers-pools+routers-peers+routers-filtered+routers-critical+routers-plain',
    expected: {
      services: { 'critical-service': '192.168.1.240', plain: '192.168.1.241' },
      routes: {
        'critical-service': [1, 2].map((at) => `router-${at} 192.168.1.240/32 64500:100 from 3`),
        plain: [],
      },
    },
  },
  {
    name: 'routers guide: a filtered advertisement with a conflicting localPref is accepted, but its Service is not announced',
    files: 'nodes+routers-pools+routers-peers+routers-production+routers-filtered+routers-critical',
    expected: {
      services: { 'critical-service': '192.168.1.240' },
      routes: { 'critical-service': [] },
    },
  },
  {
    name: 'routers guide: a prepending advertisement with a conflicting localPref is rejected',
    files: 'nodes+routers-pools+routers-peers+routers-production+routers-prepend',
    expected: {
      errors: ['localPrefConflict'],
      services: {},
    },
  },
  {
    name: 'routers guide: a prepending advertisement on its own reaches only router-3',
    files: 'nodes+routers-pools+routers-peers+routers-prepend+routers-plain',
    expected: {
      services: { plain: '192.168.1.240' },
      routes: { plain: ['router-3 192.168.1.240/32 prepend 64500,64500 from 3'] },
    },
  },
  {
    name: 'routers guide: a Service pinned to one node is advertised only from that node',
    files: 'nodes+routers-pools+routers-peers+routers-production+routers-pinned',
    expected: {
      services: { 'pinned-service': '192.168.1.241' },
      routes: { 'pinned-service': [1, 2, 3].map((at) => `router-${at} 192.168.1.241/32 64500:100 from 1`) },
    },
  },

  {
    name: 'basics guide: a Service and an ingress get addresses from the Layer 2 pool',
    files: 'nodes+basics-layer2+basics-service+basics-ingress',
    expected: {
      services: { 'nginx-service': '192.168.1.240', 'nginx-ingress': '192.168.1.241' },
    },
  },
  {
    name: 'basics guide: a health check annotation does not change the address',
    files: 'nodes+basics-layer2+basics-health',
    expected: { services: { 'nginx-service': '192.168.1.240' } },
  },
  {
    name: "basics guide: hostnames in an advertisement's peers cause a warning and no routes",
    files: 'basics-bgp-hosts+basics-service',
    expected: {
      warns: ['unknownPeer'],
      services: { 'nginx-service': '203.0.113.0' },
      routes: { 'nginx-service': [] },
    },
  },
  {
    name: "basics guide: BGPPeer names in an advertisement's peers select the router",
    files: 'basics-bgp+basics-service',
    expected: {
      services: { 'nginx-service': '203.0.113.0' },
      routes: { 'nginx-service': ['router1 203.0.113.0/32 65000:100 from 1'] },
    },
  },
  {
    name: 'basics guide: two pools with the same range are rejected',
    files: 'basics-layer2+basics-interface',
    expected: { errors: ['poolOverlap'], services: {} },
  },
  {
    name: 'basics guide: a pool advertised on one interface assigns an address',
    files: 'basics-interface+basics-service',
    expected: { services: { 'nginx-service': '192.168.1.240' } },
  },

  {
    name: 'enterprise guide: the Layer 2 and BGP pools assign an address',
    files: 'enterprise-nodes+enterprise-pools+enterprise-secret+routers-plain',
    expected: {
      services: { plain: '10.0.3.200' },
    },
  },
  {
    name: 'enterprise guide: the configuration is invalid without its Secret and BFDProfile',
    files: 'enterprise-nodes+enterprise-pools',
    expected: { errors: ['unknownBfdProfile', 'unknownSecret'], services: {} },
  },
  {
    name: 'enterprise guide: the primary and the secondary router both receive the route',
    files: 'enterprise-nodes+enterprise-peers+enterprise-peer-secrets+enterprise-peer-pool+routers-plain',
    expected: {
      services: { plain: '10.0.3.200' },
      routes: {
        plain: [
          'core-router-primary 10.0.3.200/32 65000:100 from 1',
          'core-router-secondary 10.0.3.200/32 65000:100 from 1',
        ],
      },
    },
  },
  {
    name: 'enterprise guide: each Service gets an address from the pool of its zone',
    files: 'enterprise-nodes+enterprise-zones+enterprise-zone-services',
    expected: {
      services: { 'in-a': '10.0.3.100', 'in-b': '10.0.3.130', nowhere: 'noAvailablePool' },
    },
  },
  {
    name: 'enterprise guide: the zone pools overlap the other pools and are rejected',
    files: 'enterprise-nodes+enterprise-zones+enterprise-pools+enterprise-secret',
    expected: {
      errors: ['poolOverlap', 'poolOverlap'],
      services: {},
    },
  },
  {
    name: 'enterprise guide: Services get addresses by class, and the frontend is announced from its dedicated node',
    files: 'enterprise-nodes+enterprise-classes>enterprise-frontends',
    expected: {
      services: { 'api-gateway-lb': '10.0.3.101', 'internal-app': '10.0.3.100', 'web-frontend-lb': '192.168.1.100' },
      l2Owners: { 'web-frontend-lb': 'west' },
    },
  },
  {
    name: "enterprise guide: database Services without the pool's label get no address",
    files: 'enterprise-nodes+enterprise-classes+enterprise-databases',
    expected: {
      services: {
        'internal-app': '10.0.3.100',
        'postgresql-primary-lb': 'poolNotForService',
        'postgresql-readonly-lb': 'poolNotForService',
      },
    },
  },
  {
    name: "enterprise guide: database Services with the pool's label get their addresses",
    files: 'enterprise-nodes+enterprise-classes+enterprise-databases-labelled',
    expected: {
      services: {
        'internal-app': '10.0.3.100',
        'postgresql-primary-lb': '10.0.3.110',
        'postgresql-readonly-lb': '10.0.3.111',
      },
      l2Owners: { 'postgresql-primary-lb': 'east' },
    },
  },
]

type RouteRow = { node: string; peer: string; prefix: string; communities: string[]; prepend: number[] }
type SimulateOutput = {
  problems: { severity: string; code: string }[]
  configured: boolean
  services: { name: string; ips: string[]; error: { code: string } | null; l2: { node: string }[]; bgp: RouteRow[] }[]
}

function formatRoutes(rows: readonly RouteRow[]): string[] {
  const counts = new Map<string, number>()
  for (const { peer, prefix, communities, prepend } of rows) {
    const extras = [...communities, ...(prepend.length === 0 ? [] : ['prepend', prepend.join()])]
    const text = [peer, prefix, ...extras].join(' ')
    counts.set(text, (counts.get(text) ?? 0) + 1)
  }
  return [...counts].map(([text, count]) => `${text} from ${count}`).toSorted()
}

for (const {
  name,
  files,
  expected: { errors = [], warns = [], services, routes = {}, l2Owners = {} },
} of CASES) {
  test(name, async () => {
    const args = files
      .replaceAll(/[^+>]+/g, '$&.yaml')
      .replaceAll('+', ' ')
      .replaceAll('>', ' --then ')
    const { text } = await runSimulate(args)
    const found: SimulateOutput = JSON.parse(text)
    const listCodes = (severity: string) =>
      found.problems.filter((one) => one.severity === severity).map(({ code }) => code)
    assert.deepEqual(listCodes('error').toSorted(), errors)
    assert.equal(found.configured, errors.length === 0)
    for (const code of warns) assert.ok(listCodes('warning').includes(code), code)
    const assigned = found.services.map((one) => [one.name, one.error?.code ?? one.ips.join()])
    assert.deepEqual(Object.fromEntries(assigned), services)
    for (const one of found.services) {
      if (routes[one.name]) assert.deepEqual(formatRoutes(one.bgp), routes[one.name])
      const owner = l2Owners[one.name]
      if (owner) assert.deepEqual([...new Set(one.l2.map(({ node }) => node))], [owner])
    }
  })
}

/** Returns the nodes that announce the Service on Layer 2 when each is the only live speaker. */
async function listL2Candidates(service: string, interfaces = ''): Promise<string[]> {
  const files = `ha-nodes.yaml ha-layer2.yaml ${service}.yaml`
  const nodes = ['infra-1', 'worker-1', 'worker-2', 'worker-3', 'worker-4']
  const perSpeaker = nodes.map(async (node) => {
    const { text } = await runSimulate(`${files} --speakers ${node} ${interfaces}`)
    const { services }: SimulateOutput = JSON.parse(text)
    return services.flatMap(({ l2 }) => l2.map((owner) => owner.node))
  })
  return (await Promise.all(perSpeaker)).flat()
}

test('high availability guide: a Layer 2 candidate must match one of the nodeSelectors and have one of the interfaces', async () => {
  const all = ['infra-1', 'worker-1', 'worker-2', 'worker-3']
  assert.deepEqual(
    await listL2Candidates('ha-service'),
    all,
    'worker-4 must not be a candidate: it is excluded and matches no other selector',
  )
  const interfaces = '--interfaces infra-1=wlan0 --interfaces worker-1=eth0 --interfaces worker-2=ens192,wlan0'
  assert.deepEqual(await listL2Candidates('ha-service', interfaces), ['worker-1', 'worker-2', 'worker-3'])
  assert.deepEqual(await listL2Candidates('ha-secondary', interfaces), ['infra-1', 'worker-1', 'worker-2'])
})

/** When a file is checked alone, a reference to an object in another file must be only a warning. */
const GUIDE_FILES = readdirSync('.').filter((name) => name.endsWith('.yaml'))
const CHECK_FLAGS = {
  output: 'json',
  strict: false,
  namespace: 'metallb-system',
  lbClass: [],
  podNetwork: [],
  serviceNetwork: [],
} as const
for (const file of GUIDE_FILES) {
  test(`metallb check reports no errors for ${file} on its own`, async () => {
    const { text, status } = await runCheck([file], CHECK_FLAGS)
    const { problems }: { problems: { severity: string; code: string }[] } = JSON.parse(text)
    const errors = problems.filter(({ severity }) => severity === 'error')
    assert.deepEqual(errors, [])
    assert.equal(status, 0)
  })
}

test('metallb check reports the line and suggests a missing --- for two objects in one YAML document', async () => {
  const whole = readFileSync('enterprise-pools.yaml', 'utf8')
  const [pool = '', advertisement = '', other = ''] = whole.split('---\n')
  const directory = mkdtempSync(join(tmpdir(), 'metallb-guides-'))
  try {
    const file = join(directory, 'a.yaml')
    writeFileSync(file, `${pool}---\n${advertisement}${other}`)
    const { text } = await runCheck([file], CHECK_FLAGS)
    const { problems }: { problems: { code: string; line: number; message: string }[] } = JSON.parse(text)
    const duplicates = problems.filter(({ code }) => code === 'duplicateKey')
    assert.deepEqual(
      duplicates.map(({ line }) => line),
      [`${pool}---\n${advertisement}`.split('\n').length],
    )
    assert.match(
      duplicates[0]?.message ?? '',
      /apiVersion, kind, metadata, spec appear more than once.*is `---` missing\?/,
    )
    const simulation = await runSimulate(file)
    const { pools }: { pools: { name: string }[] } = JSON.parse(simulation.text)
    assert.deepEqual(
      pools.map(({ name }) => name),
      ['bgp-pool-production', 'layer2-pool'],
    )
    assert.ok(
      problems.some(({ code }) => code === 'unadvertisedPool'),
      'the overwritten L2Advertisement must leave a pool unadvertised',
    )
  } finally {
    rmSync(directory, { recursive: true })
  }
})
