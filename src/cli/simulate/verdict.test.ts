// SPDX-License-Identifier: Apache-2.0
/** Tests `metallb simulate` as a gate: --fail-on, --allow, --prune and -o markdown. */
import assert from 'node:assert/strict'
import { mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, test } from 'node:test'
import {
  formatAssignedServiceYaml,
  formatBgpAdYaml,
  formatEndpointSliceYaml,
  formatL2AdYaml,
  formatNodeYaml,
  formatPeerYaml,
  formatPoolYaml,
  formatServiceYaml,
} from '../../../test/framework/builders/manifest-builders.ts'
import { parseSimulateArgs } from '../../../test/framework/run-simulate.ts'
import { runSimulate } from './main.ts'

const root = mkdtempSync(join(tmpdir(), 'metallb-gate-'))
after(() => rmSync(root, { recursive: true }))

const withMetadata = (yaml: string, fields: string) => yaml.replace('metadata: { ', `metadata: { ${fields}, `)
const lan = (more = '', name = 'lan') => formatPoolYaml(name, '192.0.2.16/28', more)
const peer = (fields = '') => formatPeerYaml('r1', `peerAddress: 10.0.0.1, ${fields}`)
const bgp = (fields = '') => formatBgpAdYaml(`ipAddressPools: [routed], ${fields}`)
const RACK_1 = 'nodeSelectors: [{ matchLabels: { rack: one } }]'
const ONLY_API = 'serviceSelectors: [{ matchLabels: { app: api } }]'

/** The manifests in Git, which the cluster has too. */
const GIT = {
  lan: lan(),
  routed: formatPoolYaml('routed', '198.51.100.0/28', ', autoAssign: false'),
  l2: formatL2AdYaml('ipAddressPools: [lan]'),
  bgp: bgp(),
  r1: peer(),
  r2: formatPeerYaml('r2', 'peerAddress: 10.0.0.2'),
}
/** The objects that only the cluster has. */
const RUNNING = {
  nodes: formatNodeYaml('a', 'rack: one') + formatNodeYaml('b'),
  web: formatAssignedServiceYaml('web', ['192.0.2.20']),
  api: withMetadata(formatAssignedServiceYaml('api', ['198.51.100.1']), 'labels: { app: api }'),
  db: formatAssignedServiceYaml('db', ['198.51.100.2']),
  slices: ['web', 'api', 'db'].map((name) => formatEndpointSliceYaml(name, 'b')).join(''),
}

/** `cluster` and `git` replace or add files, and '' removes one. `both` does so before and after the change. */
type Files = Readonly<Record<string, string>>
type Change = Readonly<{ both?: Files; cluster?: Files; git?: Files; flags?: readonly string[] }>

function writeFiles({ both, cluster, git }: Change): Readonly<{ start: string; manifests: string }> {
  const directory = mkdtempSync(join(root, 'case-'))
  const [start, manifests] = [join(directory, 'cluster.yaml'), join(directory, 'manifests')]
  writeFileSync(start, Object.values({ ...GIT, ...RUNNING, ...both, ...cluster }).join(''))

  mkdirSync(manifests)
  for (const [name, text] of Object.entries({ ...GIT, ...both, ...git })) {
    if (text !== '') writeFileSync(join(manifests, `${name}.yaml`), text)
  }
  return { start, manifests }
}

async function runGate(change: Change, output = 'json') {
  const { start, manifests } = writeFiles(change)
  const args = [start, '--then', manifests, '--prune', '--fail-on', 'disruption', ...(change.flags ?? [])]
  const { chunks, status } = await runSimulate(parseSimulateArgs([...args, '-o', output]))
  return { status, text: [...chunks].join('') }
}

const WEB_ADDRESS = 'address Service/default/web'
const WEB_LAYER_2 = 'announcement Service/default/web'
const [API_ROUTE, DB_ROUTE] = ['route Service/default/api', 'route Service/default/db']
const LOCAL_DB = formatAssignedServiceYaml('db', ['198.51.100.2'], ', externalTrafficPolicy: Local')
const requesting = (name: string, ip: string) => formatServiceYaml(name, `, loadBalancerIP: ${ip}`)
const secret = (password: string) =>
  `---\n{ apiVersion: v1, kind: Secret, metadata: { name: s, namespace: metallb-system }, stringData: { password: ${password} } }\n`
const profile = (ms: number) =>
  `---\n{ apiVersion: metallb.io/v1beta1, kind: BFDProfile, metadata: { name: f }, spec: { receiveInterval: ${ms} } }\n`
const kustomization = (more = '', names = Object.keys(GIT)) =>
  `resources: [${names.map((name) => `${name}.yaml`).join(', ')}]\n${more}\n`
const ownedLan = (metadata: string) => ({ cluster: { lan: withMetadata(lan(), metadata) }, git: { lan: '' } })
const SHARING = 'annotations: { metallb.io/allow-shared-ip: key }'
const HELM_LABELS = 'labels: { app.kubernetes.io/managed-by: Helm, app.kubernetes.io/instance: net }'
const fromFlux = (name: string) =>
  `labels: { kustomize.toolkit.fluxcd.io/name: ${name}, kustomize.toolkit.fluxcd.io/namespace: flux-system }`
const fromArgo = (object: string) => `annotations: { argocd.argoproj.io/tracking-id: "net:${object}" }`
const FLUX_LAN = withMetadata(lan(), fromFlux('net'))
const FLUX_WEB = withMetadata(RUNNING.web, fromFlux('net'))
const namespace = (name: string, metadata: string) =>
  `---\n{ apiVersion: v1, kind: Namespace, metadata: { name: ${name}, ${metadata} } }\n`
const SHOP = withMetadata(formatAssignedServiceYaml('shop', ['192.0.2.21']), `namespace: team, ${fromFlux('shop')}`)
const WITH_PASSWORD = { r1: peer('passwordSecret: { name: s }') }
const RENAMED_SECRET = secret('old').replace('name: s,', 'name: s-5f7k2,')

/** `expected` has the disruptions that are not allowed, as `TYPE OBJECT`. */
const CASES: readonly (Change & Readonly<{ name: string; expected: readonly string[]; assumes?: string }>)[] = [
  { name: 'unchanged manifests', expected: [] },
  { name: 'a deleted pool', git: { lan: '' }, expected: [WEB_ADDRESS] },
  {
    name: 'a deleted pool that is not in use',
    cluster: { spare: formatPoolYaml('spare', '203.0.113.0/28') },
    expected: [],
  },
  {
    name: 'the deletion of all pools, after which Services keep their addresses',
    git: { lan: '', routed: '' },
    expected: [WEB_LAYER_2, API_ROUTE, API_ROUTE, DB_ROUTE, DB_ROUTE],
  },
  { name: 'a pool that shrinks by free addresses', git: { lan: formatPoolYaml('lan', '192.0.2.20/32') }, expected: [] },
  {
    name: 'a misspelt namespace',
    git: { lan: lan(', serviceAllocation: { namespaces: [defualt] }') },
    expected: [WEB_ADDRESS],
  },
  {
    name: 'a renamed pool that no advertisement names',
    git: { lan: withMetadata(lan('', 'new'), 'annotations: { metallb.io/replaces: lan }') },
    expected: [WEB_LAYER_2],
  },
  {
    name: 'a pool that is renamed with metallb.io/replaces',
    git: {
      lan: withMetadata(lan('', 'new'), 'annotations: { metallb.io/replaces: lan }'),
      l2: formatL2AdYaml('ipAddressPools: [new]'),
    },
    expected: [],
  },
  {
    name: 'a renamed pool that the webhook would refuse, while its advertisement is admitted',
    git: { lan: lan('', 'new'), l2: formatL2AdYaml('ipAddressPools: [new]') },
    expected: ['announcement IPAddressPool/lan'],
  },
  {
    name: 'a renamed pool on whose name nothing depends',
    both: { l2: formatL2AdYaml() },
    git: { lan: lan('', 'new') },
    expected: [],
    assumes: 'order',
  },
  { name: 'a deleted L2Advertisement', git: { l2: '' }, expected: [WEB_LAYER_2] },
  {
    name: 'a deleted L2Advertisement, if the endpoints are unknown',
    cluster: { slices: '' },
    git: { l2: '' },
    expected: [WEB_LAYER_2],
    assumes: 'endpoints',
  },
  {
    name: 'an address that moves to another node',
    both: { l2: formatL2AdYaml('nodeSelectors: [{ matchExpressions: [{ key: rack, operator: DoesNotExist }] }]') },
    git: { l2: formatL2AdYaml(RACK_1) },
    expected: [],
  },
  {
    name: 'an interface that is dropped',
    both: { l2: formatL2AdYaml('ipAddressPools: [lan], interfaces: [eth0, eth1]') },
    git: { l2: formatL2AdYaml('ipAddressPools: [lan], interfaces: [eth0]') },
    expected: [WEB_LAYER_2],
  },
  {
    name: 'a router that an advertisement no longer names',
    git: { bgp: bgp('peers: [r1]') },
    expected: [API_ROUTE, DB_ROUTE],
  },
  { name: 'routes from fewer nodes', git: { bgp: bgp(RACK_1) }, expected: [] },
  {
    name: 'routes only from nodes without the Pods of a Local Service',
    cluster: { db: LOCAL_DB },
    git: { bgp: bgp(RACK_1) },
    expected: [DB_ROUTE, DB_ROUTE],
  },
  {
    name: 'routes only from a node without a speaker',
    git: { bgp: bgp(RACK_1) },
    flags: ['--speakers', 'b'],
    expected: [API_ROUTE, API_ROUTE, DB_ROUTE, DB_ROUTE],
  },
  { name: 'a Service that is no longer selected', git: { bgp: bgp(ONLY_API) }, expected: [DB_ROUTE, DB_ROUTE] },
  {
    name: 'aggregation and a community',
    git: { bgp: bgp('aggregationLength: 28, communities: ["65000:1"]') },
    expected: [],
  },
  {
    name: 'a Service that is no longer selected, but shares its address with one that is',
    cluster: {
      api: withMetadata(RUNNING.api, SHARING),
      db: withMetadata(formatAssignedServiceYaml('db', ['198.51.100.1']).replace('80', '81'), SHARING),
    },
    git: { bgp: bgp(ONLY_API) },
    expected: [],
  },
  {
    name: "a Local Service that only another one's aggregate covers",
    cluster: { db: LOCAL_DB },
    git: { bgp: bgp(`aggregationLength: 28, ${RACK_1}`) },
    expected: [DB_ROUTE, DB_ROUTE],
  },
  {
    name: 'a field that resets sessions',
    git: { r1: peer('dualStackAddressFamily: true') },
    expected: ['session BGPPeer/r1'],
  },
  { name: 'a deleted peer', git: { r1: '' }, expected: [API_ROUTE, DB_ROUTE, 'session BGPPeer/r1'] },
  {
    name: 'a changed Secret',
    both: { r1: peer('passwordSecret: { name: s }'), s: secret('old') },
    git: { s: secret('new') },
    expected: ['session BGPPeer/r1'],
  },
  {
    name: 'a Secret that only Git has',
    both: { r1: peer('passwordSecret: { name: s }') },
    git: { s: secret('new') },
    expected: [],
    assumes: 'passwords',
  },
  {
    name: 'a Secret that is encrypted with SOPS',
    both: { r1: peer('passwordSecret: { name: s }'), s: secret('old') },
    git: { s: secret('"ENC[AES256_GCM,data:abc=,iv:def=,tag:ghi=,type:str]"') },
    expected: [],
    assumes: 'passwords',
  },
  {
    name: 'a changed BFDProfile',
    both: { r1: peer('bfdProfile: f'), f: profile(300) },
    git: { f: profile(500) },
    expected: [],
  },
  {
    name: 'a deleted BFDProfile in use',
    both: { r1: peer('bfdProfile: f'), f: profile(300) },
    git: { f: '' },
    expected: ['invalid BGPPeer/r1'],
  },
  {
    name: 'the removal of BFD',
    cluster: { r1: peer('bfdProfile: f'), f: profile(300) },
    expected: ['session BGPPeer/r1'],
    assumes: 'bfd',
  },
  { name: 'a new Service', git: { shop: formatServiceYaml('shop') }, expected: [] },
  {
    name: 'a new Service that requests an address in use',
    git: { shop: requesting('shop', '192.0.2.20') },
    expected: ['pending Service/default/shop'],
  },
  { name: 'a Service that was pending before', both: { shop: requesting('shop', '192.0.2.20') }, expected: [] },
  {
    name: 'a Service that requests another address',
    git: { web: requesting('web', '192.0.2.21') },
    expected: [WEB_ADDRESS],
  },
  {
    name: 'a Service that is no longer a LoadBalancer',
    git: { web: formatServiceYaml('web').replace('LoadBalancer', 'ClusterIP') },
    expected: [WEB_ADDRESS],
  },
  {
    name: 'the empty status that kubectl create writes',
    git: { web: `${formatServiceYaml('web')}status: { loadBalancer: {} }\n` },
    expected: [],
  },
  {
    name: 'another Pod selector',
    git: { web: formatServiceYaml('web', ', selector: { app: green }') },
    expected: [],
    assumes: 'podSelectors',
  },
  {
    name: 'a new error',
    git: { lan: formatPoolYaml('lan', '192.0.2.300/32') },
    expected: ['invalid IPAddressPool/lan'],
  },
  {
    name: 'a manifest that violates the schema, which is not pruned',
    git: { lan: lan(', autoAssign: 7') },
    expected: ['invalid IPAddressPool/lan'],
  },
  {
    name: 'a new Service beside an old error',
    both: { r2: formatPeerYaml('r2', 'peerAddress: x') },
    git: { shop: formatServiceYaml('shop') },
    expected: [],
  },
  {
    name: 'an edit whose effect an old error hides',
    both: { r2: formatPeerYaml('r2', 'peerAddress: x') },
    git: { bgp: '' },
    expected: ['unknown BGPPeer/r2'],
  },
  {
    name: 'a stray pool in another namespace of the cluster',
    cluster: { stray: withMetadata(lan('', 'stray'), 'namespace: default') },
    git: { l2: '' },
    expected: [WEB_LAYER_2],
  },
  {
    name: 'node selectors without Nodes',
    cluster: { nodes: '', l2: formatL2AdYaml(RACK_1) },
    git: { l2: '' },
    expected: ['unknown Nodes'],
  },
  {
    name: 'namespace selectors without Namespaces',
    git: { lan: lan(', serviceAllocation: { namespaceSelectors: [{ matchLabels: { a: b } }] }') },
    expected: ['unknown Namespaces'],
  },
  {
    name: 'a Local Service without EndpointSlices',
    cluster: { db: LOCAL_DB, slices: '' },
    git: { bgp: bgp(RACK_1) },
    expected: ['unknown EndpointSlices'],
  },
  {
    name: 'a Service whose namespace is left to the deploying tool',
    cluster: { shop: withMetadata(formatAssignedServiceYaml('shop', ['192.0.2.21']), 'namespace: team') },
    git: { shop: requesting('shop', '192.0.2.22') },
    expected: ['unknown Service/default/shop'],
  },
  {
    name: 'a new Service that has the name of one in another namespace',
    cluster: { shop: withMetadata(formatAssignedServiceYaml('shop', ['192.0.2.21']), 'namespace: team') },
    git: { shop: withMetadata(formatServiceYaml('shop'), 'namespace: default') },
    expected: [],
  },
  {
    name: 'a kustomization that only lists the files',
    git: { kustomization: kustomization('namespace: metallb-system') },
    expected: [],
  },
  {
    name: "the controller's pool",
    ...ownedLan('labels: { app.kubernetes.io/managed-by: metallb-controller }'),
    expected: [],
  },
  { name: "Helm's pool", ...ownedLan(HELM_LABELS), expected: [] },
  {
    name: 'a pool that the rendered chart no longer has',
    ...ownedLan(HELM_LABELS),
    git: { lan: '', l2: withMetadata(GIT.l2, HELM_LABELS) },
    expected: [WEB_ADDRESS],
  },
  {
    name: 'a pool that Argo CD does not prune',
    ...ownedLan('annotations: { argocd.argoproj.io/sync-options: "Delete=false,Prune=false" }'),
    expected: [],
  },
  {
    name: 'a pool that Flux does not prune',
    ...ownedLan('labels: { kustomize.toolkit.fluxcd.io/prune: disabled }'),
    expected: [],
  },
  ...['from=git', 'from!=hand', '!from', 'from in (git, flux)', 'from notin (hand,x),from', 'other'].map(
    (selector) => ({
      name: `a pool outside the selector ${selector}`,
      ...ownedLan('labels: { from: hand }'),
      flags: ['-l', selector],
      expected: [],
    }),
  ),
  {
    name: 'a pool inside the selector',
    ...ownedLan('labels: { from: git }'),
    flags: ['-l', 'from==git, !other'],
    expected: [WEB_ADDRESS],
  },
  { name: 'a Service that Flux would delete', cluster: { lan: FLUX_LAN, web: FLUX_WEB }, expected: [WEB_ADDRESS] },
  {
    name: 'a renamed Service, whose old name Argo CD would delete',
    cluster: {
      lan: withMetadata(lan(), fromArgo('metallb.io/IPAddressPool:metallb-system/lan')),
      web: withMetadata(RUNNING.web, fromArgo('/Service:default/web')),
    },
    git: { shop: formatServiceYaml('shop') },
    expected: [WEB_ADDRESS],
  },
  {
    name: 'a Service that the rendered chart no longer has',
    both: { lan: withMetadata(lan(), HELM_LABELS) },
    cluster: { web: withMetadata(RUNNING.web, HELM_LABELS) },
    expected: [WEB_ADDRESS],
  },
  {
    name: 'a Service that Flux applies from these files',
    cluster: { lan: FLUX_LAN, web: FLUX_WEB },
    git: { web: formatServiceYaml('web') },
    expected: [],
  },
  {
    name: 'a Service that Flux applies from other files',
    cluster: { lan: FLUX_LAN, web: withMetadata(RUNNING.web, fromFlux('shop')) },
    expected: [],
    assumes: 'omitted',
  },
  {
    name: "a Service to which an operator has copied Flux's labels",
    cluster: { lan: FLUX_LAN, web: withMetadata(FLUX_WEB, 'ownerReferences: [{ kind: Gateway, name: web }]') },
    expected: [],
  },
  {
    name: 'a Service that Flux does not prune',
    cluster: {
      lan: FLUX_LAN,
      web: withMetadata(FLUX_WEB, 'annotations: { kustomize.toolkit.fluxcd.io/prune: disabled }'),
    },
    expected: [],
  },
  {
    name: "a Namespace that Flux would delete, with another source's Service",
    cluster: { lan: FLUX_LAN, team: namespace('team', fromFlux('net')), shop: SHOP },
    expected: ['address Service/team/shop'],
  },
  {
    name: 'a Namespace that Flux would delete, while the files keep its Service',
    both: { shop: SHOP },
    cluster: { lan: FLUX_LAN, team: namespace('team', fromFlux('net')) },
    expected: ['address Service/team/shop'],
  },
  {
    name: "the installation's Namespace, which Flux would delete",
    cluster: { lan: FLUX_LAN, own: namespace('metallb-system', fromFlux('net')) },
    expected: ['announcement Service/default/api', 'announcement Service/default/db', WEB_LAYER_2],
  },
  {
    name: 'a Namespace that Flux applies from other files',
    cluster: { lan: FLUX_LAN, team: namespace('team', fromFlux('shop')), shop: SHOP },
    expected: [],
  },
  { name: 'a Service of unknown origin that the files lack', expected: [], assumes: 'omitted' },
  {
    name: 'a Secret in use that Flux would delete',
    both: WITH_PASSWORD,
    cluster: { lan: FLUX_LAN, s: withMetadata(secret('old'), fromFlux('net')) },
    expected: ['secret Secret/s'],
  },
  {
    name: 'a Secret that Flux would delete, and that no BGPPeer names',
    cluster: { lan: FLUX_LAN, s: withMetadata(secret('old'), fromFlux('net')) },
    expected: [],
  },
  {
    name: 'a Secret that is kept out of Git',
    both: WITH_PASSWORD,
    cluster: { lan: FLUX_LAN, s: secret('old') },
    git: { other: RENAMED_SECRET.replace('password', 'token') },
    expected: [],
    assumes: 'omitted',
  },
  {
    name: 'a renamed Secret whose old name a BGPPeer still has',
    both: WITH_PASSWORD,
    git: { s: RENAMED_SECRET },
    expected: ['unknown Secret/s'],
  },
  {
    name: 'an allowed Secret',
    both: WITH_PASSWORD,
    git: { s: RENAMED_SECRET },
    flags: ['--allow', 'Secret/s'],
    expected: [],
  },
  {
    name: 'an address that is in no pool even before the change',
    cluster: { web: formatAssignedServiceYaml('web', ['203.0.113.1']) },
    expected: [],
    assumes: 'staleAddresses',
  },
  {
    name: 'unknown interfaces, if the endpoints are unknown too',
    cluster: { slices: '' },
    git: { l2: formatL2AdYaml('ipAddressPools: [lan], interfaces: [eht0]') },
    expected: [],
    assumes: 'interfaces',
  },
  { name: 'an allowed Service', git: { lan: '' }, flags: ['--allow', 'Service/default/web'], expected: [] },
  { name: 'an allowed pool', git: { lan: '' }, flags: ['--allow', 'IPAddressPool/metallb-system/lan'], expected: [] },
  {
    name: 'an allowed peer, with its routes',
    git: { r1: '', l2: '' },
    flags: ['--allow', 'BGPPeer/r9\r\nBGPPeer/r1'],
    expected: [WEB_LAYER_2],
  },
  {
    name: 'an allowance for something else',
    git: { lan: '' },
    flags: ['--allow', 'Service/shop/web', '--allow', ''],
    expected: [WEB_ADDRESS],
  },
  {
    name: 'an error, which cannot be allowed',
    git: { lan: lan(', autoAssign: 7') },
    flags: ['--allow', 'IPAddressPool/lan'],
    expected: ['invalid IPAddressPool/lan'],
  },
  {
    name: 'a disruption in an earlier step',
    git: { lan: '' },
    flags: ['--then', '--delete', 'Node/a', '--allow', 'BGPPeer/r1,BGPPeer/r2'],
    expected: [WEB_ADDRESS],
  },
]

type Output = { disruptions: { type: string; object: string; allowed: boolean }[]; assumptions: { code: string }[] }

for (const { name, expected, assumes, ...change } of CASES) {
  const expectedStatus = expected.some((line) => !line.startsWith('unknown')) ? 1 : expected.length > 0 ? 2 : 0

  test(`simulate --fail-on disruption exits with ${expectedStatus} for ${name}`, async () => {
    const { status, text } = await runGate(change)

    const { disruptions, assumptions }: Output = JSON.parse(text)
    const open = disruptions.filter(({ allowed }) => !allowed).map(({ type, object }) => `${type} ${object}`)
    assert.deepEqual([open, status], [expected, expectedStatus])
    if (assumes) assert.ok(assumptions.some(({ code }) => code === assumes))
  })
}

const removeAll = (files: Files) => Object.fromEntries(Object.keys(files).map((name) => [name, '']))
const RENDER_FIRST = /kustomization\.yaml changes the objects or their list\. Pass the output of "kubectl kustomize /

const REFUSALS: readonly (Change & Readonly<{ name: string; expected: RegExp }>)[] = [
  {
    name: 'an empty directory',
    git: removeAll(GIT),
    expected: /^found no Services or MetalLB objects in \S+manifests\./,
  },
  {
    name: 'an empty export',
    cluster: removeAll({ ...GIT, ...RUNNING }),
    expected: /^found no .* in \S+cluster\.yaml\./,
  },
  {
    name: 'a syntax error',
    git: { lan: `${lan()}  x: [` },
    expected: /^cannot tell what would be applied: \S+lan\.yaml:\d/,
  },
  {
    name: 'a template',
    git: { lan: formatPoolYaml('lan', '"{{ range }}"') },
    expected: /^cannot tell .*\[unrendered\]/,
  },
  {
    name: 'a namespace that kustomize sets',
    git: {
      web: formatServiceYaml('web'),
      kustomization: kustomization('namespace: metallb-system', [...Object.keys(GIT), 'web']),
    },
    expected: RENDER_FIRST,
  },
  { name: 'a patch', git: { kustomization: kustomization('patches: [{ path: patch.yaml }]') }, expected: RENDER_FIRST },
  {
    name: 'a file that the kustomization no longer lists',
    git: { kustomization: kustomization('', Object.keys(GIT).slice(1)) },
    expected: RENDER_FIRST,
  },
  {
    name: 'a base elsewhere',
    git: { kustomization: kustomization('', [...Object.keys(GIT), '../base']) },
    expected: RENDER_FIRST,
  },
  { name: 'an invalid selector', flags: ['-l', 'a=b,'], expected: /^--selector a=b,: expected a label selector/ },
  { name: 'an empty selector', flags: ['-l', ''], expected: /^--selector : expected a label selector/ },
  { name: 'an allowance without a kind', flags: ['--allow', 'web'], expected: /^--allow web: expected Service\// },
]

for (const { name, expected, ...change } of REFUSALS) {
  test(`simulate --prune --fail-on disruption refuses ${name}`, async () => {
    await assert.rejects(runGate(change), { message: expected })
  })
}

test('simulate --prune refuses a directory with an unreadable file', async () => {
  const { start, manifests } = writeFiles({ git: { lan: '' } })
  symlinkSync('nowhere', join(manifests, 'lan.yaml'))

  await assert.rejects(runSimulate(parseSimulateArgs([start, '--prune', '--then', manifests])), /\[unreadable\]/)
})

test('simulate deletes nothing without --prune, and lists a session reset among the changes', async () => {
  const { start, manifests } = writeFiles({ git: { lan: '', r1: peer('holdTime: 30s') } })

  const { chunks, status } = await runSimulate(parseSimulateArgs([start, '--then', manifests, '-o', 'json']))

  const nodes = ['a', 'b']
  assert.equal(status, 0)
  assert.deepEqual(JSON.parse([...chunks].join('')).changes, [
    { namespace: 'metallb-system', name: 'r1', what: 'session', before: nodes, after: nodes, fields: ['holdTime'] },
  ])
})

for (const { name, git, expected } of [
  {
    name: 'does not advise a Service to request an address if its pool is deleted',
    git: { lan: '' },
    expected: /^It loses 192\.0\.2\.20, and then has no address\. .*no pool contains 192\.0\.2\.20\.$/,
  },
  {
    name: 'advises a Service whose own request fails',
    git: { web: requesting('web', '203.0.113.1') },
    expected: /no pool contains 203\.0\.113\.1\. Request an address from a pool\.$/,
  },
]) {
  test(`simulate --fail-on disruption ${name}`, async () => {
    const { text } = await runGate({ git })

    assert.match(JSON.parse(text).disruptions[0].message, expected)
  })
}

const TWO_DISRUPTIONS = { git: { l2: '', r1: peer('holdTime: 30s') }, flags: ['--allow', 'BGPPeer/r1'] }

test('simulate --fail-on disruption -o table ends with the disruptions and the verdict', async () => {
  const { text } = await runGate(TWO_DISRUPTIONS, 'table')

  assert.match(text, /^CHANGES\n {2}OBJECT .*\n {2}BGPPeer r1 +sessions +a, b +reset by holdTime\n/)
  assert.equal(
    text.slice(text.indexOf('DISRUPTIONS')),
    `DISRUPTIONS
  Service/default/web is no longer announced
    No node answers ARP or NDP requests for 192.0.2.20 any more.
    If that is intended, pass --allow Service/default/web or IPAddressPool/lan.
  BGPPeer/r1 loses BGP sessions (allowed)
    The change of holdTime resets the sessions of nodes a and b.

The change causes 1 disruption.
`,
  )
})

test('simulate -o markdown lists the worst first', async () => {
  const { text } = await runGate(TWO_DISRUPTIONS, 'markdown')

  assert.deepEqual(text.split('\n').slice(0, 12), [
    '## Load balancer',
    '',
    '**The change causes 1 disruption.**',
    '',
    '### Disruptions',
    '',
    '- `Service/default/web` **is no longer announced**: `No node answers ARP or NDP requests for 192.0.2.20 any more.`',
    '- `BGPPeer/r1` loses BGP sessions (allowed): `The change of holdTime resets the sessions of nodes a and b.`',
    '',
    '### Changes',
    '',
    '- `BGPPeer r1`, sessions: `a, b` → `reset by holdTime`',
  ])
})

test("simulate -o markdown keeps users' text inside code spans", async () => {
  const hostile = JSON.stringify('`` @evil\n# ` <img src=x> | [a](b)\u001b')
  const { text } = await runGate({ git: { lan: formatPoolYaml('lan', hostile) } }, 'markdown')

  const outsideCode = text.replaceAll(/(?<!`)(`+)(?!`).*?(?<!`)\1(?!`)/g, '')
  assert.match(text, /@evil/)
  assert.doesNotMatch(outsideCode, /[@<>[|`]|^# /m)
  assert.ok(!text.includes('\u001b'))
})

test('simulate -o markdown fits into a comment on GitHub, and counts what it omits', async () => {
  const names = Array.from({ length: 400 }, (_, index) => `${'long-'.repeat(10)}${index}`)
  const { text } = await runGate({ git: { many: names.map((name) => formatServiceYaml(name)).join('') } }, 'markdown')

  assert.ok(text.length < 65_536)
  assert.match(text, /^- and \d+ more, /m)
})

test('simulate reports a route that one node no longer sends to its default gateway, and names its assumption', async () => {
  const both = { r1: formatPeerYaml('r1', 'dynamicAddress: IPv4DefaultGateway'), r2: '' }

  const unchanged = await runGate({ both })
  const { status, text } = await runGate({ both, git: { bgp: bgp(RACK_1) } })

  assert.deepEqual([unchanged.status, status === 0], [0, false])
  assert.match(unchanged.text, /The gateways of BGPPeer r1 are unknown/)
  assert.match(text, /The router of BGPPeer r1 has no route to 198\.51\.100\.1 any more/)
})
