// SPDX-License-Identifier: Apache-2.0
/**
 * Tests BFD with BIRD from nodes whose prefix lengths disagree with their routes. bfd-on-link.long.test.ts runs this
 * file.
 */
import assert from 'node:assert/strict'
import { join } from 'node:path'
import { suite, test } from 'node:test'
import { sandboxDirectory } from '../../lab/sandbox.ts'
import { bfdProfile, nodeAt, OURS, THEIRS, theirs } from './bfd-objects.ts'
import { isUp, type OurPeer, ourPeerIs } from './bfd-scene.ts'
import { advertisement, node, peer, pool, service } from './bgp-objects.ts'
import { BgpScene, eventually } from './bgp-scene.ts'

const LAUNCHER = join(import.meta.dirname, '../../bin/metallb')
const scene = await BgpScene.build(['dhcp6', 'cloud', 'port'].flatMap((name) => [name, `${name}-r`]))

async function runIp(host: string, ...commands: readonly string[]): Promise<void> {
  for (const command of commands) await scene.host(host).run(['ip', ...command.split(' ')])
}

/** Starts a router that expects single-hop BFD, and a speaker. */
async function startPair(host: string, family: 'ipv4' | 'ipv6', spec: object = {}) {
  const [address, localAddress] = [scene[family](host), scene[family](`${host}-r`)]
  const router = scene.router('bird', `${host}-r`)
  const neighbors = [nodeAt({ address, localAddress }, { bfd: theirs(300), isPassive: true })]
  await router.start({ asn: THEIRS, routerId: scene.ipv4(`${host}-r`), neighbors })
  const tor = peer('tor', { myASN: OURS, peerASN: THEIRS, peerAddress: localAddress, bfdProfile: 'fast', ...spec })
  const manifests = scene.manifests(host)
  const shared = [pool(), advertisement('all'), bfdProfile('fast'), ...service('web', ['fd11::1'])]
  scene.write('all', [node(host, address), tor, ...shared], manifests)
  const speaker = await scene.speaker(host, { manifests })
  const waitFor = (isMet: (peer: OurPeer) => boolean) =>
    ourPeerIs({ host, name: 'tor', says: () => scene.logOf(speaker) }, isMet)
  return { router, waitFor }
}

await suite('BFD hop mode selection for on-link peers', { concurrency: true }, () => {
  test('a /128 address with an on-link route gets single-hop BFD and a link-local next hop', async () => {
    const own = scene.ipv6('dhcp6')
    await runIp('dhcp6', `address del ${own}/64 dev eth0`, `address add ${own}/128 dev eth0 nodad`)
    await runIp('dhcp6', 'route replace fd00::/64 dev eth0')
    const { router, waitFor } = await startPair('dhcp6', 'ipv6')
    assert.equal((await waitFor(isUp)).bfd?.link, 'eth0')
    const hasLinkLocal = async () => /next_hop: \S+ fe80:/.test(await router.command('show route all')) || undefined
    await eventually(hasLinkLocal, () => router.command('show route all'))
  })

  test("a peer in the node's subnet uses multihop BFD while it is routed via a gateway, and single-hop BFD afterwards", async () => {
    const route = `${scene.ipv4('cloud-r')} via 192.168.1.250`
    await runIp('cloud', `route add ${route}`)
    const { waitFor } = await startPair('cloud', 'ipv4')
    assert.equal((await waitFor(({ bfd }) => bfd !== null)).bfd?.link, null)
    await runIp('cloud', `route del ${route}`)
    assert.equal((await waitFor(isUp)).bfd?.link, 'eth0')
  })

  test('the peers command reports a router that sends single-hop BFD to a multihop session', async () => {
    const { waitFor } = await startPair('port', 'ipv4', { ebgpMultiHop: true })
    await waitFor(({ bfd }) => typeof bfd?.portMismatch === 'string')
    const runDirectory = join(sandboxDirectory() ?? '', 'run-port')
    for (const command of [['peers'], ['peers', 'tor']]) {
      const text = await scene
        .host('port')
        .run(['sh', '-c', '"$@" || :', 'sh', LAUNCHER, ...command, '--run-dir', runDirectory])
      assert.match(text, /sends single-hop BFD to port 3784, but this node expects multihop BFD on port 4784/)
    }
  })
})
