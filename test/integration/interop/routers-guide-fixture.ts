// SPDX-License-Identifier: Apache-2.0
/**
 * Fixture that runs docs/guides/routers.md: two nodes with the guide's objects, and FRR and BIRD with the guide's
 * configurations. Each router runs twice, once unchanged and once with per-node neighbors and IPv6.
 */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { parseAllDocuments } from 'yaml'
import { asRecord, getNestedString } from '../../../src/lib/unstructured.ts'
import { replaceOrFail } from '../../framework/builders/replace-or-fail.ts'
import { BgpFixture } from '../../framework/interop/bgp-fixture.ts'
import {
  buildBgpAdvertisement,
  buildBgpPeerManifest,
  buildNode,
  buildServiceWithEndpoint,
  type Manifest,
} from '../../framework/interop/bgp-manifest-builders.ts'
import type { LoggedProcess } from '../../framework/netns/logged-process.ts'
import { pollUntil, SLOW_POLLING } from '../../framework/netns/poll.ts'
import { run } from '../../framework/netns/run-command.ts'
import { getSandboxDirectory } from '../../framework/netns/sandbox.ts'
import { BirdRouter } from '../../framework/routers/bird.ts'
import { FrrRouter } from '../../framework/routers/frr.ts'

const ROOT = join(import.meta.dirname, '../../..')
export const NODES = ['node-1', 'node-2'] as const
export const ROUTERS = ['frr', 'bird', 'frr-each', 'bird-each'] as const
export type RouterName = (typeof ROUTERS)[number]
/** Service addresses. The last one is in a pool that the guide's prefix list does not include. */
export const [POOL_ADDRESS, POOL_EDGE_ADDRESS, UNLISTED_ADDRESS] = ['198.51.100.7', '203.0.113.250', '192.0.2.1']
export const POOL_ADDRESS_IPV6 = '2001:db8:1::'
const METALLB = join(ROOT, 'bin/metallb')
const GUIDE = readFileSync(join(ROOT, 'docs/guides/routers.md'), 'utf8')

/** Returns the guide's code block that starts with the comment `# title`. */
function readGuideBlock(title: string): string {
  const blocks = [...GUIDE.matchAll(/^```\w*\n(.*?)^```$/gms)].map(([, text = '']) => text)
  const found = blocks.find((text) => text.startsWith(`# ${title}\n`))
  assert.ok(found, `the guide has no block # ${title}`)
  return found
}

export const GUIDE_ROUTER_CONFIGS = {
  frr: readGuideBlock('/etc/frr/frr.conf'),
  bird: readGuideBlock('/etc/bird/bird.conf'),
}
const IPV6_POOL = {
  ...buildBgpAdvertisement('ipv6', { addresses: [`${POOL_ADDRESS_IPV6}/120`] }),
  kind: 'IPAddressPool',
}

/** Returns the configuration with a copy of the matching section added for IPv6. */
function duplicateForIpv6(configuration: string, part: RegExp): string {
  const [found = ''] = part.exec(configuration) ?? []
  return replaceOrFail(configuration, part, `${found}${found.replaceAll('ipv4', 'ipv6')}`)
}

/** Returns the output of `metallb prefix-list` for the given router type. */
export async function runPrefixList(router: 'frr' | 'bird', path: string, input = ''): Promise<string> {
  return await run([METALLB, 'prefix-list', path, '-o', router], input)
}

/** Returns the guide's configurations with its instructions for per-node neighbors and for IPv6 applied. */
export async function buildPerNodeConfigs(): Promise<Readonly<Record<'frr-each' | 'bird-each', string>>> {
  const pool = JSON.stringify(IPV6_POOL)
  const frr = replaceOrFail(GUIDE_ROUTER_CONFIGS.frr, /^ bgp listen range .*\n/m, readGuideBlock('frr: each node'))
  const bird = replaceOrFail(
    GUIDE_ROUTER_CONFIGS.bird,
    /^protocol bgp from nodes \{.*?^\}\n/ms,
    readGuideBlock('bird: each node'),
  )
  const both = duplicateForIpv6(frr, /^ address-family .*? exit-address-family\n/ms)
  const kernels = duplicateForIpv6(bird, /^protocol kernel \{.*?^\}\n/ms)
  return {
    'frr-each': `${await runPrefixList('frr', '-', pool)}${replaceOrFail(both, /^ address-family ipv6 .*\n/m, '$&  neighbor nodes activate\n')}`,
    'bird-each': `${await runPrefixList('bird', '-', pool)}${duplicateForIpv6(kernels, /^ {2}ipv4 \{\n.*?^ {2}\};\n/ms)}`,
  }
}

/** Speaker options with a drain time long enough to inspect deprioritized routes, even on a loaded machine. */
export const LONG_DRAIN_OPTIONS = { flags: ['--bgp-drain-time=30s'] }

export const fixture = await BgpFixture.build([...NODES, ...ROUTERS])

/** Returns the guide's objects, with its BGPPeer repeated for each test router's address. */
export function loadGuideObjects(): Manifest[] {
  const objects = parseAllDocuments(readGuideBlock('cluster.yaml')).map((document) => asRecord(document.toJS()))
  return objects.flatMap((object) => {
    if (getNestedString(object, 'kind') !== 'BGPPeer') return [object]
    return ROUTERS.map((name) => {
      const overrides = { peerAddress: fixture.ipv4(name), dualStackAddressFamily: name.endsWith('each') }
      return buildBgpPeerManifest(name, { ...asRecord(object['spec']), ...overrides })
    })
  })
}

function buildOtherPools(): Manifest[] {
  const pool = { ...buildBgpAdvertisement('other', { addresses: [`${UNLISTED_ADDRESS}/32`] }), kind: 'IPAddressPool' }
  return [pool, IPV6_POOL, buildBgpAdvertisement('other', { ipAddressPools: ['other', 'ipv6'] })]
}

const [frr, frrEach] = [
  fixture.createRouter('frr', 'frr', ['zebra', 'bfdd']),
  fixture.createRouter('frr', 'frr-each', ['zebra', 'bfdd']),
]
const [bird, birdEach] = [fixture.createRouter('bird', 'bird'), fixture.createRouter('bird', 'bird-each')]
assert.ok(
  frr instanceof FrrRouter &&
    frrEach instanceof FrrRouter &&
    bird instanceof BirdRouter &&
    birdEach instanceof BirdRouter,
)
export const routers = { frr, bird, 'frr-each': frrEach, 'bird-each': birdEach }

/** Writes the Node manifests, optionally marking one node as drained. */
export function writeNodes(drained?: string): void {
  const nodes = NODES.map((name) => {
    const annotations = name === drained ? { 'metallb.io/drain': 'new kernel' } : {}
    return { ...buildNode(name, fixture.ipv4(name)), metadata: { name, annotations } }
  })
  fixture.write('nodes', nodes)
}

/** Starts all routers and a speaker on each node, and returns the speakers. */
export async function startRoutersAndSpeakers(): Promise<readonly LoggedProcess[]> {
  writeNodes()
  const services = [POOL_ADDRESS, POOL_EDGE_ADDRESS, UNLISTED_ADDRESS, POOL_ADDRESS_IPV6].flatMap((ip, index) =>
    buildServiceWithEndpoint(`web-${index}`, [ip]),
  )
  fixture.write('cluster', [...loadGuideObjects(), ...buildOtherPools(), ...services])
  const configurations = { ...GUIDE_ROUTER_CONFIGS, ...(await buildPerNodeConfigs()) }
  await Promise.all(ROUTERS.map((name) => routers[name].startWithConfigText(configurations[name])))
  return await Promise.all(NODES.map((name) => fixture.startSpeaker(name, LONG_DRAIN_OPTIONS)))
}

/** Returns the nodes to which a router's kernel forwards traffic for the address. */
export async function listNextHopNodes(router: RouterName, address: string): Promise<readonly string[]> {
  const route = await fixture.host(router).run(['ip', 'route', 'show', address])
  return NODES.filter((name) => route.includes(`via ${fixture.ipv4(name)} `))
}

/** Waits until each of the routers forwards the address to exactly these nodes. */
export async function waitForForwarding(
  names: readonly RouterName[],
  address: string,
  nodes: readonly string[],
): Promise<void> {
  for (const name of names) {
    let seen: readonly string[] = []
    const check = async () => {
      seen = await listNextHopNodes(name, address)
      return seen.join() === nodes.join() ? true : undefined
    }
    await pollUntil(
      check,
      () => `${name} forwards ${address} to [${seen.join()}]. ${routers[name].describe()}`,
      SLOW_POLLING,
    )
  }
}

/** One peer in the output of `metallb peers`, limited to the fields that the guide covers. */
export type GuidePeerStatus = Readonly<{
  name: string
  state: string
  received: Readonly<{ announced: number }>
  bfd: Readonly<{ state: string }> | null
}>

export async function fetchPeers(name: string): Promise<readonly GuidePeerStatus[]> {
  const flags = ['--run-dir', join(getSandboxDirectory() ?? '', `run-${name}`)]
  const output = await fixture.host(name).run([METALLB, 'peers', '-o', 'json', ...flags])
  const { peers }: { peers: readonly GuidePeerStatus[] } = JSON.parse(output)
  return peers
}
