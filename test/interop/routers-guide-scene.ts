// SPDX-License-Identifier: Apache-2.0
/**
 * Fixture that runs docs/guides/routers.md: two nodes with the guide's objects, and FRR and BIRD with the guide's
 * configurations. Each router runs twice, once unchanged and once with per-node neighbors and IPv6.
 */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { parseAllDocuments } from 'yaml'
import { run } from '../../lab/command.ts'
import type { Program } from '../../lab/program.ts'
import { Bird } from '../../lab/routers/bird.ts'
import { Frr } from '../../lab/routers/frr.ts'
import { sandboxDirectory } from '../../lab/sandbox.ts'
import { fieldsOf, textAt } from '../../src/lib/unchecked.ts'
import { advertisement, type Manifest, node, peer, service } from './bgp-objects.ts'
import { BgpScene, eventually } from './bgp-scene.ts'

const ROOT = join(import.meta.dirname, '../..')
export const NODES = ['node-1', 'node-2'] as const
export const ROUTERS = ['frr', 'bird', 'frr-each', 'bird-each'] as const
export type RouterName = (typeof ROUTERS)[number]
/** Service addresses. The last one is in a pool that the guide's prefix list does not include. */
export const [INSIDE, EDGE, OUTSIDE] = ['198.51.100.7', '203.0.113.250', '192.0.2.1']
export const INSIDE_IPV6 = '2001:db8:1::'
const METALLB = join(ROOT, 'bin/metallb')
const GUIDE = readFileSync(join(ROOT, 'docs/guides/routers.md'), 'utf8')

/** Returns the guide's code block that starts with the comment `# title`. */
function printed(title: string): string {
  const blocks = [...GUIDE.matchAll(/^```\w*\n(.*?)^```$/gms)].map(([, text = '']) => text)
  const found = blocks.find((text) => text.startsWith(`# ${title}\n`))
  assert.ok(found, `the guide has no block # ${title}`)
  return found
}

export function replaced(text: string, before: RegExp, now: string): string {
  assert.match(text, before)
  return text.replace(before, now)
}

export const CONFIGURATIONS = { frr: printed('/etc/frr/frr.conf'), bird: printed('/etc/bird/bird.conf') }
const IPV6_POOL = { ...advertisement('ipv6', { addresses: [`${INSIDE_IPV6}/120`] }), kind: 'IPAddressPool' }

/** Returns the configuration with a copy of the matching section added for IPv6. */
function repeated(configuration: string, part: RegExp): string {
  const [found = ''] = part.exec(configuration) ?? []
  return replaced(configuration, part, `${found}${found.replaceAll('ipv4', 'ipv6')}`)
}

/** Returns the output of `metallb prefix-list` for the given router type. */
export async function prefixList(router: 'frr' | 'bird', path: string, input = ''): Promise<string> {
  return await run([METALLB, 'prefix-list', path, '-o', router], input)
}

/** Returns the guide's configurations with its instructions for per-node neighbors and for IPv6 applied. */
async function varied(): Promise<Readonly<Record<'frr-each' | 'bird-each', string>>> {
  const pool = JSON.stringify(IPV6_POOL)
  const frr = replaced(CONFIGURATIONS.frr, /^ bgp listen range .*\n/m, printed('frr: each node'))
  const bird = replaced(CONFIGURATIONS.bird, /^protocol bgp from nodes \{.*?^\}\n/ms, printed('bird: each node'))
  const both = repeated(frr, /^ address-family .*? exit-address-family\n/ms)
  const kernels = repeated(bird, /^protocol kernel \{.*?^\}\n/ms)
  return {
    'frr-each': `${await prefixList('frr', '-', pool)}${replaced(both, /^ address-family ipv6 .*\n/m, '$&  neighbor nodes activate\n')}`,
    'bird-each': `${await prefixList('bird', '-', pool)}${repeated(kernels, /^ {2}ipv4 \{\n.*?^ {2}\};\n/ms)}`,
  }
}

/** Speaker options with a drain time long enough to inspect deprioritized routes, even on a loaded machine. */
export const DRAINING = { flags: ['--bgp-drain-time=30s'] }

export const scene = await BgpScene.build([...NODES, ...ROUTERS])

/** Returns the guide's objects, with its BGPPeer repeated for each test router's address. */
function guideObjects(): Manifest[] {
  const objects = parseAllDocuments(printed('cluster.yaml')).map((document) => fieldsOf(document.toJS()))
  return objects.flatMap((object) => {
    if (textAt(object, 'kind') !== 'BGPPeer') return [object]
    return ROUTERS.map((name) => {
      const here = { peerAddress: scene.ipv4(name), dualStackAddressFamily: name.endsWith('each') }
      return peer(name, { ...fieldsOf(object['spec']), ...here })
    })
  })
}

function otherPools(): Manifest[] {
  const pool = { ...advertisement('other', { addresses: [`${OUTSIDE}/32`] }), kind: 'IPAddressPool' }
  return [pool, IPV6_POOL, advertisement('other', { ipAddressPools: ['other', 'ipv6'] })]
}

const [frr, frrEach] = [
  scene.router('frr', 'frr', ['zebra', 'bfdd']),
  scene.router('frr', 'frr-each', ['zebra', 'bfdd']),
]
const [bird, birdEach] = [scene.router('bird', 'bird'), scene.router('bird', 'bird-each')]
assert.ok(frr instanceof Frr && frrEach instanceof Frr && bird instanceof Bird && birdEach instanceof Bird)
export const routers = { frr, bird, 'frr-each': frrEach, 'bird-each': birdEach }

/** Writes the Node manifests, optionally marking one node as drained. */
export function writeNodes(drained?: string): void {
  const nodes = NODES.map((name) => {
    const annotations = name === drained ? { 'metallb.io/drain': 'new kernel' } : {}
    return { ...node(name, scene.ipv4(name)), metadata: { name, annotations } }
  })
  scene.write('nodes', nodes)
}

/** Starts all routers and a speaker on each node, and returns the speakers. */
export async function start(): Promise<readonly Program[]> {
  writeNodes()
  const services = [INSIDE, EDGE, OUTSIDE, INSIDE_IPV6].flatMap((ip, index) => service(`web-${index}`, [ip]))
  scene.write('cluster', [...guideObjects(), ...otherPools(), ...services])
  const configurations = { ...CONFIGURATIONS, ...(await varied()) }
  await Promise.all(ROUTERS.map((name) => routers[name].startWith(configurations[name])))
  return await Promise.all(NODES.map((name) => scene.speaker(name, DRAINING)))
}

/** Returns the nodes to which a router's kernel forwards traffic for the address. */
export async function nodesAt(router: RouterName, address: string): Promise<readonly string[]> {
  const route = await scene.host(router).run(['ip', 'route', 'show', address])
  return NODES.filter((name) => route.includes(`via ${scene.ipv4(name)} `))
}

/** Waits until each of the routers forwards the address to exactly these nodes. */
export async function forwarding(
  names: readonly RouterName[],
  address: string,
  nodes: readonly string[],
): Promise<void> {
  for (const name of names) {
    let seen: readonly string[] = []
    const isSo = async () => {
      seen = await nodesAt(name, address)
      return seen.join() === nodes.join() ? true : undefined
    }
    await eventually(isSo, () => `${name} forwards ${address} to [${seen.join()}]. ${routers[name].describe()}`)
  }
}

/** One peer in the output of `metallb peers`, limited to the fields that the guide covers. */
export type SeenPeer = Readonly<{
  name: string
  state: string
  received: Readonly<{ announced: number }>
  bfd: Readonly<{ state: string }> | null
}>

export async function peersOf(name: string): Promise<readonly SeenPeer[]> {
  const place = ['--run-dir', join(sandboxDirectory() ?? '', `run-${name}`)]
  const answer = await scene.host(name).run([METALLB, 'peers', '-o', 'json', ...place])
  const { peers }: { peers: readonly SeenPeer[] } = JSON.parse(answer)
  return peers
}
