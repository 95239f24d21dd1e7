// SPDX-License-Identifier: Apache-2.0
/**
 * Runs the same commands on FRR's vtysh and on the speaker's vtysh shim, at the two ends of one session and for a
 * session that stays down. Fields that scripts read from one must be present in the other.
 */
import '../../framework/netns/enter-sandbox.ts'
import assert from 'node:assert/strict'
import { join } from 'node:path'
import { test } from 'node:test'
import { isBgpAndBfdUp, waitForSpeakerPeer } from '../../framework/interop/bfd-fixture.ts'
import { BgpFixture } from '../../framework/interop/bgp-fixture.ts'
import {
  buildAddressPool,
  buildBgpAdvertisement,
  buildBgpPeerManifest,
  buildNode,
  buildServiceWithEndpoint,
} from '../../framework/interop/bgp-manifest-builders.ts'
import { eventually, pollUntil, SLOW_POLLING } from '../../framework/netns/poll.ts'
import { getSandboxDirectory } from '../../framework/netns/sandbox.ts'
import { FrrRouter } from '../../framework/routers/frr.ts'

/** The working session is iBGP, so its routes have a local preference. The eBGP peer's address is unreachable. */
const [ASN, ANOTHER_ASN] = [64_500, 64_501]
const UNREACHABLE_PEER = '192.168.1.99'
const METALLB = join(import.meta.dirname, '../../../bin/metallb')

const fixture = await BgpFixture.build(['router', 'node'])
const [nodeAddress, routerAddress] = [fixture.ipv4('node'), fixture.ipv4('router')]
const router = fixture.createRouter('frr', 'router', ['zebra', 'bfdd'])
assert(router instanceof FrrRouter)

async function startRouter(frr: FrrRouter): Promise<void> {
  const families = ['ipv4' as const, 'ipv6' as const]
  const common = { localAddress: routerAddress, families, bfd: { intervalMs: 1000, multiplier: 5 } }
  await frr.start({
    asn: ASN,
    routerId: routerAddress,
    neighbors: [
      { ...common, address: nodeAddress, remoteAs: ASN },
      { ...common, address: UNREACHABLE_PEER, remoteAs: ANOTHER_ASN },
    ],
    extra: [
      ...[nodeAddress, UNREACHABLE_PEER].map((address) => ` neighbor ${address} description somebody`),
      ' no bgp network import-check',
      ' address-family ipv4 unicast',
      '  network 203.0.113.9/32',
      ' exit-address-family',
      ' address-family ipv6 unicast',
      '  network fd11::9/128',
      ' exit-address-family',
    ],
  })
}

const session = { myASN: ASN, dualStackAddressFamily: true, bfdProfile: 'fast' }
const timers = { transmitInterval: 1000, receiveInterval: 1000, detectMultiplier: 5 }
fixture.write('all', [
  buildNode('node', nodeAddress),
  buildAddressPool(),
  { ...buildBgpPeerManifest('fast', timers), apiVersion: 'metallb.io/v1beta1', kind: 'BFDProfile' },
  buildBgpPeerManifest('router', { ...session, peerASN: ASN, peerAddress: routerAddress }),
  buildBgpPeerManifest('nobody', { ...session, peerASN: ANOTHER_ASN, peerAddress: UNREACHABLE_PEER }),
  buildBgpAdvertisement('all', { communities: ['64500:1', 'large:64500:1:2'], med: 5 }),
  ...buildServiceWithEndpoint('web', ['198.51.100.7', 'fd11::7']),
])
await Promise.all([startRouter(router), fixture.startSpeaker('node')])
const peerQuery = { host: 'node', name: 'router', describeState: () => router.describe() }
await waitForSpeakerPeer(peerQuery, isBgpAndBfdUp)
// FRR and the speaker only have the field `lastResetDueTo` after a reset.
await router.runCommand('clear bgp *')
await waitForSpeakerPeer(peerQuery, (peerStatus) => isBgpAndBfdUp(peerStatus) && peerStatus.flaps > 0)
await pollUntil(
  async () => ((await router.listRoutes()).length === 4 ? true : undefined),
  () => router.describe(),
  SLOW_POLLING,
)
// FRR sends its own routes a moment later.
await eventually(async () => {
  for (const family of ['ipv4', 'ipv6']) {
    const text = await router.runCommand(`show bgp ${family} neighbors ${nodeAddress} advertised-routes json`)
    assert.notDeepEqual(JSON.parse(text).advertisedRoutes ?? {}, {})
  }
})

/** Matches JSON keys that are data, such as addresses and prefixes. */
const DATA_KEY_PATTERN = /[.:]/

/**
 * Returns the path and type of each JSON value, such as `peers.*.state string`. Data keys and list indexes are
 * collapsed.
 */
function describeShape(value: unknown, path = ''): string[] {
  if (typeof value !== 'object' || value === null) return [`${path} ${typeof value}`]
  if (Array.isArray(value)) return [`${path} list`, ...value.flatMap((item) => describeShape(item, `${path}[]`))]
  const fields = Object.entries(value).flatMap(([name, field]) =>
    describeShape(field, `${path}.${DATA_KEY_PATTERN.test(name) ? '*' : name}`),
  )
  return [`${path} object`, ...fields]
}

const queryFrrShape = async (frr: FrrRouter, text: string) =>
  describeShape(
    JSON.parse(await (text.startsWith('show bfd') ? frr.runDaemonCommand('bfdd', text) : frr.runCommand(text))),
  )

function runVtyshShim(text: string): Promise<string> {
  const flags = ['--run-dir', join(getSandboxDirectory() ?? '', 'run-node')]
  return fixture.host('node').run([METALLB, 'vtysh', ...flags, '-c', text])
}

const queryShimShape = async (text: string) => describeShape(JSON.parse(await runVtyshShim(text)))

/**
 * Each entry is a command and the fields that MetalLB's tests and published scripts read from its output. `PEER` stands
 * for the remote address. FRR shows some fields only for the optional detail command.
 */
const COMMANDS: readonly Readonly<{ text: string; requiredFields: readonly string[]; details?: string }>[] = [
  {
    text: 'show bgp summary json',
    requiredFields: ['.ipv4Unicast.peers.*.state string', '.ipv4Unicast.peers.*.pfxSnt number'],
  },
  {
    text: 'show ip bgp summary json',
    requiredFields: ['.ipv4Unicast.peers.*.state string', '.ipv4Unicast.peers.*.peerUptime string'],
  },
  { text: 'show bgp ipv4 unicast summary json', requiredFields: ['.peers.*.state string', '.totalPeers number'] },
  {
    text: 'show bgp neighbors json',
    requiredFields: [
      ...['remoteAs', 'localAs', 'bgpVersion', 'portForeign', 'messageStats.totalRecv', 'messageStats.updatesSent'].map(
        (name) => `.*.${name} number`,
      ),
      ...['bgpState', 'remoteRouterId', 'peerBfdInfo.status', 'lastResetDueTo'].map((name) => `.*.${name} string`),
      '.*.addressFamilyInfo.ipv4Unicast.sentPrefixCounter number',
      '.*.addressFamilyInfo.ipv6Unicast.sentPrefixCounter number',
    ],
  },
  { text: 'show bgp neighbors PEER json', requiredFields: ['.*.bgpState string'] },
  {
    text: 'show ip bgp json',
    requiredFields: ['.routes.*[].valid boolean', '.routes.*[].locPrf number', '.routes.*[].nexthops[].ip string'],
    details: 'show ip bgp json detail',
  },
  {
    text: 'show bgp ipv6 unicast json',
    requiredFields: ['.routes.*[].nexthops[].scope string'],
    details: 'show bgp ipv6 unicast json detail',
  },
  { text: 'show ip bgp neighbors PEER advertised-routes json', requiredFields: ['.advertisedRoutes.*.network string'] },
  {
    text: 'show bgp ipv6 neighbors PEER advertised-routes json',
    requiredFields: ['.advertisedRoutes.*.network string'],
  },
  {
    text: 'show bfd peers json',
    requiredFields: [
      ...['peer', 'local', 'vrf', 'interface', 'status', 'diagnostic', 'remote-diagnostic'].map(
        (name) => `[].${name} string`,
      ),
      ...['id', 'remote-id', 'uptime', 'receive-interval', 'transmit-interval', 'echo-receive-interval'].map(
        (name) => `[].${name} number`,
      ),
      ...['echo-transmit-interval', 'detect-multiplier', 'remote-receive-interval', 'remote-transmit-interval'].map(
        (name) => `[].${name} number`,
      ),
      ...['multihop', 'passive-mode'].map((name) => `[].${name} boolean`),
    ],
  },
  {
    text: 'show bfd peers counters json',
    requiredFields: ['[].peer string', '[].control-packet-input number', '[].session-down number'],
  },
]
/** The shim keeps these fields of FRR 8 for existing scripts, although FRR 10 has dropped them. */
const RETIRED_FIELDS = new Set(['.advertisedRoutes.*.bgpOriginCode string'])

for (const { text, requiredFields, details } of COMMANDS) {
  test(`the output of the vtysh shim's "${text}" has only fields that FRR has, including all that scripts read`, async () => {
    const frrFields = new Set(await queryFrrShape(router, text.replace('PEER', nodeAddress)))
    const detailFields = details === undefined ? [] : await queryFrrShape(router, details)
    // In the details, FRR 10 nests the list of paths one level deeper than FRR 8.
    for (const field of detailFields) frrFields.add(field.replace('.routes.*.paths[]', '.routes.*[]'))

    const shimFields = new Set(await queryShimShape(text.replace('PEER', routerAddress)))
    assert.deepEqual([...shimFields.difference(frrFields).difference(RETIRED_FIELDS)], [])
    assert.deepEqual(
      requiredFields.filter((field) => !shimFields.has(field) || !frrFields.has(field)),
      [],
    )
  })
}

test("the vtysh shim's `debug bgp neighbor` toggles message logging in a running speaker", async () => {
  assert.match(
    await runVtyshShim(`debug bgp neighbor ${routerAddress}`),
    /^debug logging for BGP peer router is now enabled/,
  )
  assert.match(
    await runVtyshShim(`no debug bgp neighbor ${routerAddress}`),
    /^debug logging for BGP peer router is now disabled/,
  )
})
