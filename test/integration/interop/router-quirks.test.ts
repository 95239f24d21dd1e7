// SPDX-License-Identifier: Apache-2.0
/** Tests the speaker against all routers of router-quirks-table.ts at once. */
import '../../framework/netns/enter-sandbox.ts'
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { BgpFixture } from '../../framework/interop/bgp-fixture.ts'
import {
  buildAddressPool,
  buildBgpAdvertisement,
  buildBgpPeerManifest,
  buildNode,
  buildServiceWithEndpoint,
} from '../../framework/interop/bgp-manifest-builders.ts'
import { pollUntil, SLOW_POLLING } from '../../framework/netns/poll.ts'
import { run } from '../../framework/netns/run-command.ts'
import { getSandboxDirectory } from '../../framework/netns/sandbox.ts'
import type { TestRouter } from '../../framework/routers/router.ts'
import {
  EMULATED_ROUTERS,
  FIRST_PORT,
  FRR_BASED_ROUTERS,
  NODE_ASN,
  PASSWORD,
  ROUTER_ASN,
} from './router-quirks-table.ts'

const ROOT = join(import.meta.dirname, '../../..')
const NEW_ADDRESS = '192.168.1.211'
const FRR_ROUTERS = [
  ...FRR_BASED_ROUTERS,
  { name: 'no-policy', lines: [' bgp ebgp-requires-policy'] },
  {
    name: 'range',
    lines: [
      ' neighbor nodes peer-group',
      ` neighbor nodes remote-as ${NODE_ASN}`,
      ` neighbor nodes password ${PASSWORD}`,
      ' bgp listen range 192.168.1.0/24 peer-group nodes',
      ' address-family ipv4 unicast',
      '  neighbor nodes activate',
    ],
  },
]

const fixture = await BgpFixture.build(['node', 'replayed', ...FRR_ROUTERS.map(({ name }) => name)])
const nodeAddress = fixture.ipv4('node')
const session = { myASN: NODE_ASN, peerASN: ROUTER_ASN, password: PASSWORD, enableGracefulRestart: true }
const dualStackSession = {
  ...session,
  peerAddress: fixture.ipv4('replayed'),
  dualStackAddressFamily: true,
  holdTime: '240s',
}
fixture.write('base', [
  buildNode('node', nodeAddress),
  buildAddressPool(),
  buildBgpAdvertisement('all', { communities: ['64500:1'] }),
  ...buildServiceWithEndpoint('web', ['198.51.100.1', 'fd11::1']),
  ...EMULATED_ROUTERS.map(({ name }, index) =>
    buildBgpPeerManifest(name, { ...dualStackSession, peerPort: FIRST_PORT + index }),
  ),
  ...FRR_ROUTERS.map(({ name }) => buildBgpPeerManifest(name, { ...session, peerAddress: fixture.ipv4(name) })),
])
const emulator = fixture.start('replayed', 'replayed', [
  process.execPath,
  join(import.meta.dirname, 'router-quirks-peer-process.ts'),
  nodeAddress,
])
const routers = new Map(await Promise.all(FRR_ROUTERS.map(startFrr)))
await emulator.waitForLog('ready', 20_000)
const speaker = await fixture.startSpeaker('node')

async function startFrr({ name, lines }: (typeof FRR_ROUTERS)[number]): Promise<[string, TestRouter]> {
  const [router, localAddress] = [fixture.createRouter('frr', name), fixture.ipv4(name)]
  const neighbor = {
    address: nodeAddress,
    localAddress,
    remoteAs: NODE_ASN,
    password: PASSWORD,
    families: ['ipv4' as const],
  }
  await router.start({
    asn: ROUTER_ASN,
    routerId: localAddress,
    neighbors: name === 'range' ? [] : [neighbor],
    extra: lines,
  })
  return [name, router]
}

function getFrr(name: string): TestRouter {
  return routers.get(name) ?? assert.fail(`there is no router ${name}`)
}

function runPeersCommand(...args: readonly string[]): Promise<string> {
  return run([join(ROOT, 'bin/metallb'), 'peers', ...args, '--run-dir', join(getSandboxDirectory() ?? '', 'run-node')])
}

/** Returns the lines that the emulated router has printed and that start with the prefix. */
function readEmulatorLines(name: string, prefix: string): string[] {
  const lines = fixture.readLog(emulator).split('\n')
  return lines.filter((line) => line.startsWith(`${name} ${prefix}`)).map((line) => line.slice(name.length + 1))
}

/** Waits until the router's only route has the given next hop. */
async function waitForNextHop(router: TestRouter, nextHop: string): Promise<void> {
  const formatRoutes = async () =>
    (await router.listRoutes())
      .map((entry) => `${entry.prefix} ${entry.nextHops.join()} ${entry.communities.join()}`)
      .join()
  await pollUntil(
    async () => ((await formatRoutes()) === `198.51.100.1/32 ${nextHop} 64500:1` ? true : undefined),
    async () => `${await formatRoutes()} ${router.describe()} ${speaker.describe()}`,
    SLOW_POLLING,
  )
}

for (const { name, title, missing = [] } of EMULATED_ROUTERS) {
  test(`an emulated ${title} router (${name}) receives its BGP routes without a protocol error`, async () => {
    const ipv6 = missing.includes('IPv6') ? [] : [`route fd11::1/128 ${fixture.ipv6('node')} ${NODE_ASN} 64500:1`]
    const expected = [`route 198.51.100.1/32 ${nodeAddress} ${NODE_ASN} 64500:1`, ...ipv6]
    const hasRoutes = async () => (readEmulatorLines(name, 'route').length >= expected.length ? true : undefined)
    await pollUntil(hasRoutes, () => `${fixture.readLog(emulator)} ${speaker.describe()}`, SLOW_POLLING)
    assert.deepEqual(readEmulatorLines(name, 'route').toSorted(), expected)
    assert.deepEqual([readEmulatorLines(name, 'up'), readEmulatorLines(name, 'error')], [['up'], []])
  })
}

type PeerStatus = Readonly<{
  name: string
  timers: { holdMs: number }
  capabilities: { omitted: string[]; missing: string[] }
}>

test("`peers` shows each router's hold time and the omitted and missing capabilities", async () => {
  const [json, table, entry] = await Promise.all([
    runPeersCommand('-o', 'json'),
    runPeersCommand(),
    runPeersCommand('ios-names'),
  ])
  const response: { peers: readonly PeerStatus[] } = JSON.parse(json)
  for (const { name, quirks, omitted = [], missing = [] } of EMULATED_ROUTERS) {
    const { timers, capabilities } = response.peers.find((shown) => shown.name === name) ?? assert.fail(name)
    assert.deepEqual(
      [name, timers.holdMs, capabilities.omitted, capabilities.missing],
      [name, quirks.holdS * 1000, omitted, missing],
    )
  }
  assert.match(
    table,
    /^ios-closes: the peer closed an earlier connection, so the speaker no longer offers extended message, graceful restart, hostname;/m,
  )
  assert.match(entry, /^ {2}omitted +extended message\n {2}missing +graceful restart$/m)
})

for (const { name, title } of FRR_BASED_ROUTERS) {
  test(`an FRR router that is configured like ${title} receives the speaker's route`, () =>
    waitForNextHop(getFrr(name), nodeAddress))
}

test('FRR with its default settings establishes the session but accepts no routes without a policy', async () => {
  const router = getFrr('no-policy')
  const isComplete = async () => ((await router.getSession(nodeAddress)).endOfRib.length > 0 ? true : undefined)
  await pollUntil(isComplete, () => router.describe(), SLOW_POLLING)
  assert.deepEqual(await router.listRoutes(), [])
  assert.match(await router.runCommand('show bgp summary'), /\(Policy\)/)
})

test("when the node's address changes, the router drops the old next hop long before its hold time expires", async () => {
  await waitForNextHop(getFrr('range'), nodeAddress)
  await fixture
    .host('node')
    .run(['sh', '-ec', `ip address del ${nodeAddress}/24 dev eth0; ip address add ${NEW_ADDRESS}/24 dev eth0`])
  await waitForNextHop(getFrr('range'), NEW_ADDRESS)
  assert.match(fixture.readLog(speaker), new RegExp(`session down: this node no longer has the address ${nodeAddress}`))
})

test('docs/dev/routers-tested.md has a row for each tested router', () => {
  const guide = readFileSync(join(ROOT, 'docs/dev/routers-tested.md'), 'utf8')
  for (const { title } of [...EMULATED_ROUTERS, ...FRR_BASED_ROUTERS]) {
    assert.ok(guide.includes(`\n| ${title} |`), title)
  }
})
