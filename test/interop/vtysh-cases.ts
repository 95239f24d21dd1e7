// SPDX-License-Identifier: Apache-2.0
/**
 * Runs the same commands on FRR's vtysh and on the speaker's vtysh shim, at the two ends of one session and for a
 * session that stays down. Fields that scripts read from one must be present in the other. vtysh.test.ts runs this
 * file.
 */
import assert from 'node:assert/strict'
import { join } from 'node:path'
import { test } from 'node:test'
import { Frr } from '../../lab/routers/frr.ts'
import { sandboxDirectory } from '../../lab/sandbox.ts'
import { isUp, ourPeerIs } from './bfd-scene.ts'
import { advertisement, node, peer, pool, service } from './bgp-objects.ts'
import { BgpScene, eventually } from './bgp-scene.ts'

/** The working session is iBGP, so its routes have a local preference. The eBGP peer's address is unreachable. */
const [ASN, ANOTHER_ASN] = [64_500, 64_501]
const NOBODY = '192.168.1.99'
const METALLB = join(import.meta.dirname, '../../bin/metallb')

const scene = await BgpScene.build(['router', 'node'])
const [us, them] = [scene.ipv4('node'), scene.ipv4('router')]
const router = scene.router('frr', 'router', ['zebra', 'bfdd'])
assert(router instanceof Frr)

async function start(frr: Frr): Promise<void> {
  const families = ['ipv4' as const, 'ipv6' as const]
  const common = { localAddress: them, families, bfd: { intervalMs: 1000, multiplier: 5 } }
  await frr.start({
    asn: ASN,
    routerId: them,
    neighbors: [
      { ...common, address: us, remoteAs: ASN },
      { ...common, address: NOBODY, remoteAs: ANOTHER_ASN },
    ],
    extra: [
      ...[us, NOBODY].map((address) => ` neighbor ${address} description somebody`),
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
scene.write('all', [
  node('node', us),
  pool(),
  { ...peer('fast', timers), apiVersion: 'metallb.io/v1beta1', kind: 'BFDProfile' },
  peer('router', { ...session, peerASN: ASN, peerAddress: them }),
  peer('nobody', { ...session, peerASN: ANOTHER_ASN, peerAddress: NOBODY }),
  advertisement('all', { communities: ['64500:1', 'large:64500:1:2'], med: 5 }),
  ...service('web', ['198.51.100.7', 'fd11::7']),
])
await Promise.all([start(router), scene.speaker('node')])
const scripted = { host: 'node', name: 'router', says: () => router.describe() }
await ourPeerIs(scripted, isUp)
// FRR and the speaker only have the field `lastResetDueTo` after a reset.
await router.command('clear bgp *')
await ourPeerIs(scripted, (one) => isUp(one) && one.flaps > 0)
await eventually(
  async () => ((await router.routes()).length === 4 ? true : undefined),
  () => router.describe(),
)

/** Matches JSON keys that are data, such as addresses and prefixes. */
const DATA = /[.:]/

/**
 * Returns the path and type of each JSON value, such as `peers.*.state string`. Data keys and list indexes are
 * collapsed.
 */
function shapeOf(value: unknown, path = ''): string[] {
  if (typeof value !== 'object' || value === null) return [`${path} ${typeof value}`]
  if (Array.isArray(value)) return [`${path} list`, ...value.flatMap((item) => shapeOf(item, `${path}[]`))]
  const fields = Object.entries(value).flatMap(([name, field]) =>
    shapeOf(field, `${path}.${DATA.test(name) ? '*' : name}`),
  )
  return [`${path} object`, ...fields]
}

const askFrr = async (frr: Frr, text: string) =>
  shapeOf(JSON.parse(await (text.startsWith('show bfd') ? frr.ask('bfdd', text) : frr.command(text))))

function vtysh(text: string): Promise<string> {
  const place = ['--run-dir', join(sandboxDirectory() ?? '', 'run-node')]
  return scene.host('node').run([METALLB, 'vtysh', ...place, '-c', text])
}

const askUs = async (text: string) => shapeOf(JSON.parse(await vtysh(text)))

/**
 * Each entry is a command and the fields that MetalLB's tests and published scripts read from its output. `PEER` stands
 * for the remote address. FRR shows some fields only for the optional detail command.
 */
const QUESTIONS: readonly (readonly [text: string, read: readonly string[], details?: string])[] = [
  ['show bgp summary json', ['.ipv4Unicast.peers.*.state string', '.ipv4Unicast.peers.*.pfxSnt number']],
  ['show ip bgp summary json', ['.ipv4Unicast.peers.*.state string', '.ipv4Unicast.peers.*.peerUptime string']],
  ['show bgp ipv4 unicast summary json', ['.peers.*.state string', '.totalPeers number']],
  [
    'show bgp neighbors json',
    [
      ...['remoteAs', 'localAs', 'bgpVersion', 'portForeign', 'messageStats.totalRecv', 'messageStats.updatesSent'].map(
        (name) => `.*.${name} number`,
      ),
      ...['bgpState', 'remoteRouterId', 'peerBfdInfo.status', 'lastResetDueTo'].map((name) => `.*.${name} string`),
      '.*.addressFamilyInfo.ipv4Unicast.sentPrefixCounter number',
      '.*.addressFamilyInfo.ipv6Unicast.sentPrefixCounter number',
    ],
  ],
  ['show bgp neighbors PEER json', ['.*.bgpState string']],
  [
    'show ip bgp json',
    ['.routes.*[].valid boolean', '.routes.*[].locPrf number', '.routes.*[].nexthops[].ip string'],
    'show ip bgp json detail',
  ],
  ['show bgp ipv6 unicast json', ['.routes.*[].nexthops[].scope string'], 'show bgp ipv6 unicast json detail'],
  ['show ip bgp neighbors PEER advertised-routes json', ['.advertisedRoutes.*.network string']],
  ['show bgp ipv6 neighbors PEER advertised-routes json', ['.advertisedRoutes.*.network string']],
  [
    'show bfd peers json',
    [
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
  ],
  ['show bfd peers counters json', ['[].peer string', '[].control-packet-input number', '[].session-down number']],
]
for (const [text, read, details] of QUESTIONS) {
  test(`the vtysh shim's "${text}" has only FRR's fields and all that scripts read`, async () => {
    const theirs = new Set(await askFrr(router, text.replace('PEER', us)))
    for (const field of details === undefined ? [] : await askFrr(router, details)) theirs.add(field)
    const ours = new Set(await askUs(text.replace('PEER', them)))
    assert.deepEqual([...ours.difference(theirs)], [])
    assert.deepEqual(
      read.filter((field) => !ours.has(field) || !theirs.has(field)),
      [],
    )
  })
}

test("the vtysh shim's `debug bgp neighbor` toggles message logging in a running speaker", async () => {
  assert.match(await vtysh(`debug bgp neighbor ${them}`), /^messages of BGP peer router are in the log from now on/)
  assert.match(await vtysh(`no debug bgp neighbor ${them}`), /^messages of BGP peer router are no longer in the log/)
})
