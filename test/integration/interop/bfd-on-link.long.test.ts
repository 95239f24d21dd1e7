// SPDX-License-Identifier: Apache-2.0
/** Tests BFD with BIRD from nodes whose prefix lengths disagree with their routes. */
import '../../framework/netns/enter-sandbox.ts'
import assert from 'node:assert/strict'
import { join } from 'node:path'
import { suite, test } from 'node:test'
import {
  buildBfdProfile,
  buildNodeNeighbor,
  buildRouterBfdConfig,
  NODE_ASN,
  ROUTER_ASN,
} from '../../framework/interop/bfd-config-builders.ts'
import { isBgpAndBfdUp, type SpeakerPeerStatus, waitForSpeakerPeer } from '../../framework/interop/bfd-fixture.ts'
import { BgpFixture } from '../../framework/interop/bgp-fixture.ts'
import {
  buildAddressPool,
  buildBgpAdvertisement,
  buildBgpPeerManifest,
  buildNode,
  buildServiceWithEndpoint,
} from '../../framework/interop/bgp-manifest-builders.ts'
import { mention } from '../../framework/mention.ts'
import { runIpBatch } from '../../framework/netns/ip-batch.ts'
import { pollUntil, SLOW_POLLING } from '../../framework/netns/poll.ts'
import { getSandboxDirectory } from '../../framework/netns/sandbox.ts'

const LAUNCHER = join(import.meta.dirname, '../../../bin/metallb')
const fixture = await BgpFixture.build(['dhcp6', 'cloud', 'port'].flatMap((name) => [name, `${name}-r`]))

/** Starts a router that expects single-hop BFD, and a speaker. */
async function startPair(host: string, family: 'ipv4' | 'ipv6', spec: object = {}) {
  const [address, localAddress] = [fixture[family](host), fixture[family](`${host}-r`)]
  const router = fixture.createRouter('bird', `${host}-r`)
  const neighbors = [buildNodeNeighbor({ address, localAddress }, { bfd: buildRouterBfdConfig(300), isPassive: true })]
  await router.start({ asn: ROUTER_ASN, routerId: fixture.ipv4(`${host}-r`), neighbors })
  const tor = buildBgpPeerManifest('tor', {
    myASN: NODE_ASN,
    peerASN: ROUTER_ASN,
    peerAddress: localAddress,
    bfdProfile: 'fast',
    ...spec,
  })
  const manifests = fixture.getManifestDirectory(host)
  const shared = [
    buildAddressPool(),
    buildBgpAdvertisement('all'),
    buildBfdProfile('fast'),
    ...buildServiceWithEndpoint('web', ['fd11::1']),
  ]
  fixture.write('all', [buildNode(host, address), tor, ...shared], manifests)
  const speaker = await fixture.startSpeaker(host, { manifests })
  const waitFor = (isMet: (peer: SpeakerPeerStatus) => boolean) =>
    waitForSpeakerPeer({ host, name: 'tor', describeState: () => fixture.readLog(speaker) }, isMet)
  return { router, waitFor }
}

await suite('the choice between single-hop and multihop BFD for on-link peers', { concurrency: true }, () => {
  test('a /128 address with an on-link route gets single-hop BFD and a link-local next hop', async () => {
    const nodeAddress = fixture.ipv6('dhcp6')
    await runIpBatch('dhcp6', [
      `address del ${nodeAddress}/64 dev eth0`,
      `address add ${nodeAddress}/128 dev eth0 nodad`,
    ])
    await runIpBatch('dhcp6', ['route replace fd00::/64 dev eth0'])
    const { router, waitFor } = await startPair('dhcp6', 'ipv6')
    assert.equal((await waitFor(isBgpAndBfdUp)).bfd?.link, 'eth0')
    const hasLinkLocal = async () => /next_hop: \S+ fe80:/.test(await router.runCommand('show route all')) || undefined
    await pollUntil(hasLinkLocal, () => router.runCommand('show route all'), SLOW_POLLING)
  })

  test("a peer in the node's subnet uses multihop BFD while it is routed via a gateway, and single-hop BFD afterwards", async () => {
    const route = `${fixture.ipv4('cloud-r')} via 192.168.1.250`
    await runIpBatch('cloud', [`route add ${route}`])
    const { waitFor } = await startPair('cloud', 'ipv4')
    assert.equal((await waitFor(({ bfd }) => bfd !== null)).bfd?.link, null)
    await runIpBatch('cloud', [`route del ${route}`])
    assert.equal((await waitFor(isBgpAndBfdUp)).bfd?.link, 'eth0')
  })

  test('the peers command reports a router that sends single-hop BFD to a multihop session', async () => {
    const { waitFor } = await startPair('port', 'ipv4', { ebgpMultiHop: true })
    await waitFor(({ bfd }) => typeof bfd?.portMismatch === 'string')
    const runDirectory = join(getSandboxDirectory() ?? '', 'run-port')
    for (const command of [['peers'], ['peers', 'tor']]) {
      const text = await fixture
        .host('port')
        .run(['sh', '-c', '"$@" || :', 'sh', LAUNCHER, ...command, '--run-dir', runDirectory])
      assert.match(text, mention('sends single-hop BFD', 'port 3784', 'expects multihop BFD', 'port 4784'))
    }
  })
})
