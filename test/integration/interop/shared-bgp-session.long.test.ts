// SPDX-License-Identifier: Apache-2.0
/**
 * Runs docs/guides/shared-bgp-session.md: on each node, the speaker peers with a BIRD or FRR that has the guide's
 * configuration, and that daemon peers with the router. The subtests of a daemon continue from each other.
 */
import '../../framework/netns/enter-sandbox.ts'
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { parseAllDocuments } from 'yaml'
import { asRecord } from '../../../src/lib/unstructured.ts'
import { replaceOrFail } from '../../framework/builders/replace-or-fail.ts'
import { waitForSpeakerPeer } from '../../framework/interop/bfd-fixture.ts'
import { BgpFixture } from '../../framework/interop/bgp-fixture.ts'
import { buildNode, buildServiceWithEndpoint, type Manifest } from '../../framework/interop/bgp-manifest-builders.ts'
import { mention } from '../../framework/mention.ts'
import { pollUntil, SLOW_POLLING, waitUntil } from '../../framework/netns/poll.ts'
import { run } from '../../framework/netns/run-command.ts'
import { getSandboxDirectory } from '../../framework/netns/sandbox.ts'
import { BirdRouter } from '../../framework/routers/bird.ts'
import { formatBirdProtocolName } from '../../framework/routers/bird-config.ts'
import { FrrRouter, supportsRestartInListenRange } from '../../framework/routers/frr.ts'
import type { ReceivedRoute } from '../../framework/routers/router.ts'

const ROOT = join(import.meta.dirname, '../../..')
const GUIDE = readFileSync(join(ROOT, 'docs/guides/shared-bgp-session.md'), 'utf8')
const [NODE_ASN, ROUTER_ASN, ROUTER_ADDRESS] = [64_500, 64_501, '192.168.1.1']
const WEB = ['198.51.100.1', '2001:db8:1::1']
const MAIL = ['198.51.100.2', '2001:db8:1::2']
/** Networks that the router announces. They show that a daemon does install other routes in the kernel. */
const [REMOTE_IPV4, REMOTE_IPV6] = ['192.0.2.0/24', '2001:db8:ffff::/48']

/** Returns the guide's code block that starts with the comment `# title`. */
function readGuideBlock(title: string): string {
  const blocks = [...GUIDE.matchAll(/^```\w*\n(.*?)^```$/gms)].map(([, text = '']) => text)
  return blocks.find((text) => text.startsWith(`# ${title}\n`)) ?? assert.fail(`the guide has no block # ${title}`)
}

function parseManifests(text: string): Manifest[] {
  return parseAllDocuments(text).map((document) => asRecord(document.toJS()))
}

/** Returns the guide's BGPPeer for FRR, without graceful restart if the guide rules it out for this version. */
async function readFrrPeer(): Promise<string> {
  const peer = readGuideBlock('frr-peer.yaml')
  return (await supportsRestartInListenRange()) ? peer : replaceOrFail(peer, /^ {2}enableGracefulRestart: .*\n/m, '')
}

const CASES = [
  {
    name: 'BIRD',
    node: 'bird',
    kind: 'bird',
    config: readGuideBlock('bird.conf'),
    peer: readGuideBlock('bird-peer.yaml'),
  },
  {
    name: 'FRR',
    node: 'frr',
    kind: 'frr',
    config: readGuideBlock('frr.conf: the speaker') + readGuideBlock('frr.conf: the router'),
    peer: await readFrrPeer(),
  },
  {
    name: 'BIRD and the sourceAddress 127.0.0.2',
    node: 'source',
    kind: 'bird',
    config: readGuideBlock('bird.conf').replace('neighbor 127.0.0.1', 'neighbor 127.0.0.2'),
    peer: `${readGuideBlock('bird-peer.yaml')}  sourceAddress: 127.0.0.2\n`,
  },
] as const

const fixture = await BgpFixture.build([...CASES.map(({ node }) => node), 'router'])
await fixture.host('router').run(['ip', 'address', 'add', `${ROUTER_ADDRESS}/24`, 'dev', 'eth0'])
const router = fixture.createRouter('bird', 'router')
await router.start({
  asn: ROUTER_ASN,
  routerId: ROUTER_ADDRESS,
  neighbors: CASES.map(({ node }) => ({
    address: fixture.ipv4(node),
    localAddress: ROUTER_ADDRESS,
    remoteAs: NODE_ASN,
    families: ['ipv4', 'ipv6'],
  })),
  extra: [
    `protocol static { ipv4; route ${REMOTE_IPV4} blackhole; }`,
    `protocol static { ipv6; route ${REMOTE_IPV6} blackhole; }`,
  ],
})

/** Waits until the router has routes from the node to exactly these addresses, and returns them in that order. */
async function waitForRoutes(node: string, addresses: readonly string[]): Promise<readonly ReceivedRoute[]> {
  let routes: readonly ReceivedRoute[] = []
  const probe = async () => {
    routes = (await router.listRoutes()).filter(({ peer }) => peer === fixture.ipv4(node))
    const found = addresses.flatMap((address) => routes.filter(({ prefix }) => prefix.startsWith(`${address}/`)))
    return found.length === addresses.length && routes.length === addresses.length ? found : undefined
  }
  const describe = () => `expected routes to [${addresses.join()}] from ${node}, got ${JSON.stringify(routes)}`
  return await pollUntil(probe, describe, SLOW_POLLING)
}

/** Returns the number of withdrawals that the router has received in its current session with a neighbor. */
async function countWithdrawals(neighborIndex: number): Promise<number> {
  const text = await router.runCommand(`show protocols all ${formatBirdProtocolName(neighborIndex)}`)
  return [...text.matchAll(/Import withdraws: +(\d+)/g)].reduce((sum, [, count]) => sum + Number(count), 0)
}

function listKernelRoutes(node: string): Promise<string> {
  return fixture.host(node).run(['ip', 'route', 'show', 'table', 'all'])
}

function runPeers(node: string, ...flags: readonly string[]): Promise<string> {
  const runDirectory = join(getSandboxDirectory() ?? '', `run-${node}`)
  return run([join(ROOT, 'bin/metallb'), 'peers', '--run-dir', runDirectory, ...flags])
}

/** Returns why the speaker's last attempt failed, if it got as far as a TCP connection. */
async function findRejection(node: string): Promise<string | undefined> {
  const { peers } = JSON.parse(await runPeers(node, '-o', 'json'))
  const { source, reason } = peers[0].lastError ?? {}
  return source === undefined ? undefined : String(reason)
}

for (const [index, { name, node, kind, config, peer }] of CASES.entries()) {
  test(`the speaker shares the node's BGP session with ${name}`, async (context) => {
    const manifests = fixture.getManifestDirectory(node)
    const objects = [...parseManifests(readGuideBlock('pool.yaml')), ...parseManifests(peer)]
    fixture.write('config', [buildNode(node, fixture.ipv4(node)), ...objects], manifests)
    fixture.write('web', buildServiceWithEndpoint('web', WEB), manifests)
    const daemon = fixture.createRouter(kind, node, ['mgmtd', 'zebra'])
    assert.ok(daemon instanceof BirdRouter || daemon instanceof FrrRouter)
    await daemon.startWithConfigText(config)
    let speaker = await fixture.startSpeaker(node, { manifests })

    await context.test("the router gets both families with the node's next hop and AS, and the community", async () => {
      const routes = await waitForRoutes(node, WEB)
      assert.deepEqual(
        routes.map(({ nextHops, asPath, communities }) => ({ nextHop: nextHops[0], asPath, communities })),
        [fixture.ipv4(node), fixture.ipv6(node)].map((nextHop) => ({
          nextHop,
          asPath: [NODE_ASN],
          communities: ['64500:100'],
        })),
      )
    })

    await context.test("the node's kernel gets the router's routes, but none to the Service", async () => {
      const hasRemoteRoutes = async () => {
        const table = await listKernelRoutes(node)
        return table.includes(REMOTE_IPV4) && table.includes(REMOTE_IPV6)
      }
      await waitUntil(hasRemoteRoutes, "the router's networks are in the kernel", SLOW_POLLING)
      const table = await listKernelRoutes(node)
      for (const address of WEB) assert.ok(!table.includes(address), table)
    })

    await context.test('a withdrawal and an announcement reach the router', async () => {
      const before = await countWithdrawals(index)
      fixture.remove('web', manifests)
      await waitForRoutes(node, [])
      assert.ok((await countWithdrawals(index)) >= before + WEB.length)
      fixture.write('web', buildServiceWithEndpoint('web', WEB), manifests)
      await waitForRoutes(node, WEB)
    })

    const isGraceful = peer.includes('enableGracefulRestart')
    const outcome = isGraceful ? 'no route is withdrawn' : 'the routes return'
    await context.test(`${outcome} when the speaker is killed and restarted`, async () => {
      const before = await countWithdrawals(index)
      assert.doesNotMatch(fixture.readLog(speaker), /bgpSessionConflict/)
      speaker.signal('SIGKILL')
      await speaker.waitForExit()
      speaker = await fixture.startSpeaker(node, { manifests })
      const target = { host: node, name: 'local', describeState: () => fixture.readLog(speaker) }
      await waitForSpeakerPeer(target, ({ state }) => state === 'Established')
      // A withdrawal that the restart caused would reach the router before these routes.
      fixture.write('mail', buildServiceWithEndpoint('mail', MAIL), manifests)
      await waitForRoutes(node, [...WEB, ...MAIL])
      if (isGraceful) assert.equal(await countWithdrawals(index), before)
      assert.doesNotMatch(fixture.readLog(speaker), /bgpSessionConflict/)
    })

    await context.test('peers says that the uplink is not checked', async () => {
      assert.match(await runPeers(node), mention('Established', 'local', 'routers', 'not checked'))
    })

    await context.test('a session that the daemon rejects is not blamed on its source address', async () => {
      await daemon.stop()
      const reject = "require('node:net').createServer((socket) => socket.end()).listen(179, '0.0.0.0')"
      // FRR removes its addresses when it stops.
      for (const address of ['169.254.179.1/29', '169.254.179.2/32']) {
        await fixture.host(node).run(['ip', 'address', 'replace', address, 'dev', 'lo'])
      }
      const server = fixture.start(node, `reject-${node}`, [process.execPath, '-e', reject])
      const reason = await pollUntil(
        () => findRejection(node),
        () => fixture.readLog(speaker),
        SLOW_POLLING,
      )
      assert.doesNotMatch(reason, /spec\.sourceAddress/)
      for (const child of [speaker, server]) child.signal('SIGKILL')
    })
  })
}
