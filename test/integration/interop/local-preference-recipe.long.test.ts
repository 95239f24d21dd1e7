// SPDX-License-Identifier: Apache-2.0
/**
 * Follows the recipe for local preference in docs/guides/bgp.md, with FRR and with BIRD. The manifests and the changes
 * to the routers come from the recipe, and from the sections of the router guide that it links to.
 *
 * The nodes share a switch with a primary and a backup router. These peer with each other and with a core router, which
 * has no route to the nodes' subnet.
 */
import '../../framework/netns/enter-sandbox.ts'
import assert from 'node:assert/strict'
import { join } from 'node:path'
import { test } from 'node:test'
import { parseAllDocuments } from 'yaml'
import { asRecord, getNestedField, getNestedList } from '../../../src/lib/unstructured.ts'
import { replaceOrFail } from '../../framework/builders/replace-or-fail.ts'
import { BgpFixture } from '../../framework/interop/bgp-fixture.ts'
import { buildNode, buildServiceWithEndpoint, type Manifest } from '../../framework/interop/bgp-manifest-builders.ts'
import { parseCodeBlocks } from '../../framework/markdown-blocks.ts'
import { eventually } from '../../framework/netns/poll.ts'
import { getSandboxDirectory } from '../../framework/netns/sandbox.ts'
import { ROOT, readRepoFile } from '../../framework/repo-files.ts'
import { BirdRouter } from '../../framework/routers/bird.ts'
import { FrrRouter } from '../../framework/routers/frr.ts'
import { createVethPair } from './bgp-forwarding-fixture.ts'

const KINDS = ['frr', 'bird'] as const
const ROLES = ['primary', 'backup', 'core'] as const
type Kind = (typeof KINDS)[number]
type Role = (typeof ROLES)[number]

const NODES = ['node-1', 'node-2']
const SERVICE_ADDRESS = '198.51.100.1'
/** The point-to-point links between the routers, each with the address of both ends. */
const LINKS = [
  [
    { role: 'primary', address: '10.0.1.1' },
    { role: 'backup', address: '10.0.1.2' },
  ],
  [
    { role: 'primary', address: '10.0.2.1' },
    { role: 'core', address: '10.0.2.2' },
  ],
  [
    { role: 'backup', address: '10.0.3.1' },
    { role: 'core', address: '10.0.3.2' },
  ],
] as const

const ROUTER_GUIDE = readRepoFile('docs/guides/routers.md')
const RECIPE = findSection(readRepoFile('docs/guides/bgp.md'), 'primary-and-backup-by-local-preference')
const LINKED_SECTIONS = [...RECIPE.matchAll(/\(routers\.md#([\w-]+)\)/g)].map(([, anchor = '']) =>
  findSection(ROUTER_GUIDE, anchor),
)

/** Returns the section whose heading has this anchor, without its subsections. */
function findSection(page: string, anchor: string): string {
  const sections = page.split(/^##+ /m)
  const section = sections.find((text) => text.toLowerCase().replaceAll(' ', '-').startsWith(`${anchor}\n`))
  return section ?? assert.fail(`there is no section #${anchor}`)
}

/** Returns the code block that starts with the comment `# title`, or '' if there is none. */
function findBlock(markdown: string, title: string): string {
  return parseCodeBlocks(markdown).find(({ text }) => text.startsWith(`# ${title}\n`))?.text ?? ''
}

const findRouterChange = (title: string) => findBlock([RECIPE, ...LINKED_SECTIONS].join('\n'), title)
const parseManifests = (yaml: string) => parseAllDocuments(yaml).map((document) => asRecord(document.toJS()))

/** Returns the addresses of the routers with which this one has a link. */
function listNeighbors(role: Role): string[] {
  const links = LINKS.filter((ends) => ends.some((end) => end.role === role))
  return links.flatMap((ends) => ends.filter((end) => end.role !== role).map(({ address }) => address))
}

/** Returns the router guide's configuration, with the routers' AS for the nodes, as the recipe says in its text. */
function readGuideConfig(file: string): string {
  return replaceOrFail(findBlock(ROUTER_GUIDE, file), 'as 64500', 'as 64501')
}

function buildFrrConfig(role: Role): string {
  const neighbors = listNeighbors(role).map((address) => ` neighbor ${address} peer-group routers`)
  // These sessions exist before the recipe, and would pass on the routes of nodes in another AS.
  const sessions = `router bgp 64501
 neighbor routers peer-group
 neighbor routers remote-as 64501
 neighbor routers timers connect 1
${neighbors.join('\n')}
 address-family ipv4 unicast
  neighbor routers next-hop-self
 exit-address-family
exit
`
  if (role === 'core') return sessions

  return `${readGuideConfig('/etc/frr/frr.conf')}${sessions}${findRouterChange('frr: iBGP')}`
}

function buildBirdConfig(role: Role): string {
  const channelChange = role === 'core' ? '' : findRouterChange('bird: in the ipv4 block of each other router')
  // Apart from that change, these sessions are the equivalent of those of FRR.
  const sessions = listNeighbors(role).map(
    (address) => `protocol bgp {
  local as 64501; neighbor ${address} as 64501; direct; connect delay time 1; connect retry time 1;
  ipv4 { import all; export all; next hop self ebgp; ${channelChange} };
}`,
  )
  if (role === 'core') {
    return ['protocol device { }', 'protocol kernel { ipv4 { export all; }; }', ...sessions].join('\n')
  }

  const templateChange = findRouterChange('bird: in the template nodes')
  const config = replaceOrFail(readGuideConfig('/etc/bird/bird.conf'), 'template bgp nodes {', `$&\n${templateChange}`)
  return [config, ...sessions].join('\n')
}

const fixture = await BgpFixture.build([...NODES, ...KINDS.flatMap((kind) => ROLES.map((role) => `${kind}-${role}`))])

async function startRouters(kind: Kind): Promise<void> {
  await fixture.host(`${kind}-core`).run(['ip', 'link', 'delete', 'eth0'])
  for (const [near, far] of LINKS) {
    await createVethPair(
      fixture,
      { host: `${kind}-${near.role}`, link: `to-${far.role}`, address: `${near.address}/30` },
      { host: `${kind}-${far.role}`, link: `to-${near.role}`, address: `${far.address}/30` },
    )
  }

  for (const role of ROLES) {
    const router = fixture.createRouter(kind, `${kind}-${role}`, ['zebra', 'bfdd'])
    assert.ok(router instanceof FrrRouter || router instanceof BirdRouter)
    await router.startWithConfigText(kind === 'frr' ? buildFrrConfig(role) : buildBirdConfig(role))
  }
}

/** Returns the recipe's manifests, with the addresses of these routers, and the password and BFD that they expect. */
function buildRecipeManifests(kind: Kind): Manifest[] {
  const yaml = parseCodeBlocks(RECIPE).find(({ language }) => language === 'yaml')?.text ?? ''
  const withPrimary = replaceOrFail(yaml, '192.0.2.1,', `${fixture.ipv4(`${kind}-primary`)},`)
  const withBoth = replaceOrFail(withPrimary, '192.0.2.254,', `${fixture.ipv4(`${kind}-backup`)},`)

  return parseManifests(withBoth).map((manifest) => {
    if (manifest['kind'] !== 'BGPPeer') return manifest
    const spec = { ...asRecord(manifest['spec']), passwordSecret: { name: 'router' }, bfdProfile: 'router' }
    return { ...manifest, spec }
  })
}

/** Returns, for each router, the hosts to which its kernel forwards traffic for the Service. */
async function listNextHops(kind: Kind): Promise<Record<string, string[]>> {
  const hosts = [...NODES.map((node) => ({ role: node, address: fixture.ipv4(node) })), ...LINKS.flat()]
  const nextHops: Record<string, string[]> = {}

  for (const router of ROLES) {
    const route = await fixture.host(`${kind}-${router}`).run(['ip', 'route', 'show', SERVICE_ADDRESS])
    nextHops[router] = hosts.filter(({ address }) => route.includes(`via ${address} `)).map(({ role }) => role)
  }
  return nextHops
}

/** Returns how many routes the node has received from each of its peers. */
async function countReceivedRoutes(node: string): Promise<unknown[]> {
  const runDirectory = join(getSandboxDirectory() ?? '', `run-${node}`)
  const command = [join(ROOT, 'bin/metallb'), 'peers', '-o', 'json', '--run-dir', runDirectory]
  const peers = getNestedList(JSON.parse(await fixture.host(node).run(command)), 'peers')
  return peers.map((peer) => getNestedField(peer, 'received', 'announced'))
}

const poolAndCredentials = parseManifests(findBlock(ROUTER_GUIDE, 'cluster.yaml')).filter(
  ({ kind }) => kind !== 'BGPPeer' && kind !== 'BGPAdvertisement',
)
fixture.write('cluster', [
  ...poolAndCredentials,
  ...NODES.map((node) => buildNode(node, fixture.ipv4(node))),
  ...buildServiceWithEndpoint('web', [SERVICE_ADDRESS]),
])
await Promise.all(NODES.map((node) => fixture.startSpeaker(node)))

for (const kind of KINDS) {
  test(`the recipe for local preference makes ${kind} routers use the primary, and the backup without it`, async () => {
    await startRouters(kind)
    const manifests = buildRecipeManifests(kind)
    fixture.write('recipe', manifests)

    const viaPrimary = { primary: NODES, backup: ['primary'], core: ['primary'] }
    await eventually(async () => assert.deepEqual(await listNextHops(kind), viaPrimary))

    // The nodes close their sessions with the primary router.
    const withoutPrimary = manifests.filter((manifest) => getNestedField(manifest, 'metadata', 'name') !== 'router')
    fixture.write('recipe', withoutPrimary)

    const viaBackup = { primary: ['backup'], backup: NODES, core: ['backup'] }
    await eventually(async () => assert.deepEqual(await listNextHops(kind), viaBackup))

    // The sessions return.
    fixture.write('recipe', manifests)
    await eventually(async () => assert.deepEqual(await listNextHops(kind), viaPrimary))

    // Without an export filter, a route reflector would have sent routes to its clients by now.
    for (const node of NODES) assert.deepEqual(await countReceivedRoutes(node), [0, 0], node)
  })
}
