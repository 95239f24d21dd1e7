// SPDX-License-Identifier: Apache-2.0
/** Tests the speaker against all routers of router-quirks-table.ts at once. router-quirks.test.ts runs this file. */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { run } from '../../lab/command.ts'
import type { Router } from '../../lab/routers/router.ts'
import { sandboxDirectory } from '../../lab/sandbox.ts'
import { advertisement, node, peer, pool, service } from './bgp-objects.ts'
import { BgpScene, eventually } from './bgp-scene.ts'
import { FIRST_PORT, OURS, PASSWORD, REPLAYED, THEIRS, WITH_FRR } from './router-habits-rows.ts'

const ROOT = join(import.meta.dirname, '../..')
const NEW_ADDRESS = '192.168.1.211'
const REAL = [
  ...WITH_FRR,
  { name: 'no-policy', lines: [' bgp ebgp-requires-policy'] },
  {
    name: 'range',
    lines: [
      ' neighbor nodes peer-group',
      ` neighbor nodes remote-as ${OURS}`,
      ` neighbor nodes password ${PASSWORD}`,
      ' bgp listen range 192.168.1.0/24 peer-group nodes',
      ' address-family ipv4 unicast',
      '  neighbor nodes activate',
    ],
  },
]

const scene = await BgpScene.build(['node', 'replayed', ...REAL.map(({ name }) => name)])
const us = scene.ipv4('node')
const session = { myASN: OURS, peerASN: THEIRS, password: PASSWORD, enableGracefulRestart: true }
const both = { ...session, peerAddress: scene.ipv4('replayed'), dualStackAddressFamily: true, holdTime: '240s' }
scene.write('base', [
  node('node', us),
  pool(),
  advertisement('all', { communities: ['64500:1'] }),
  ...service('web', ['198.51.100.1', 'fd11::1']),
  ...REPLAYED.map(({ name }, index) => peer(name, { ...both, peerPort: FIRST_PORT + index })),
  ...REAL.map(({ name }) => peer(name, { ...session, peerAddress: scene.ipv4(name) })),
])
const replayed = scene.start('replayed', 'replayed', [
  process.execPath,
  join(import.meta.dirname, 'router-habits-peer.ts'),
  us,
])
const routers = new Map(await Promise.all(REAL.map(startFrr)))
await replayed.said('ready', 20_000)
const speaker = await scene.speaker('node')

async function startFrr({ name, lines }: (typeof REAL)[number]): Promise<[string, Router]> {
  const [router, localAddress] = [scene.router('frr', name), scene.ipv4(name)]
  const neighbor = { address: us, localAddress, remoteAs: OURS, password: PASSWORD, families: ['ipv4' as const] }
  await router.start({
    asn: THEIRS,
    routerId: localAddress,
    neighbors: name === 'range' ? [] : [neighbor],
    extra: lines,
  })
  return [name, router]
}

function frr(name: string): Router {
  return routers.get(name) ?? assert.fail(`there is no router ${name}`)
}

function peers(...words: readonly string[]): Promise<string> {
  return run([join(ROOT, 'bin/metallb'), 'peers', ...words, '--run-dir', join(sandboxDirectory() ?? '', 'run-node')])
}

/** Returns the lines that the emulated router has printed and that start with the prefix. */
function heardBy(name: string, word: string): string[] {
  const lines = scene.logOf(replayed).split('\n')
  return lines.filter((line) => line.startsWith(`${name} ${word}`)).map((line) => line.slice(name.length + 1))
}

/** Waits until the router's only route has the given next hop. */
async function routesVia(router: Router, nextHop: string): Promise<void> {
  const shown = async () =>
    (await router.routes()).map((one) => `${one.prefix} ${one.nextHops.join()} ${one.communities.join()}`).join()
  await eventually(
    async () => ((await shown()) === `198.51.100.1/32 ${nextHop} 64500:1` ? true : undefined),
    async () => `${await shown()} ${router.describe()} ${speaker.describe()}`,
  )
}

for (const { name, title, lacking = [] } of REPLAYED) {
  test(`an emulated ${title} (${name}) receives its routes without a protocol error`, async () => {
    const ipv6 = lacking.includes('IPv6') ? [] : [`route fd11::1/128 ${scene.ipv6('node')} ${OURS} 64500:1`]
    const expected = [`route 198.51.100.1/32 ${us} ${OURS} 64500:1`, ...ipv6]
    const isThere = async () => (heardBy(name, 'route').length >= expected.length ? true : undefined)
    await eventually(isThere, () => `${scene.logOf(replayed)} ${speaker.describe()}`)
    assert.deepEqual(heardBy(name, 'route').toSorted(), expected)
    assert.deepEqual([heardBy(name, 'up'), heardBy(name, 'complaint')], [['up'], []])
  })
}

type Shown = Readonly<{
  name: string
  timers: { holdMs: number }
  capabilities: { leftOut: string[]; lacking: string[] }
}>

test("`peers` shows each router's hold time and the omitted and missing capabilities", async () => {
  const [json, table, one] = await Promise.all([peers('-o', 'json'), peers(), peers('ios-names')])
  const document: { peers: readonly Shown[] } = JSON.parse(json)
  for (const { name, habits, leftOut = [], lacking = [] } of REPLAYED) {
    const { timers, capabilities } = document.peers.find((shown) => shown.name === name) ?? assert.fail(name)
    assert.deepEqual(
      [name, timers.holdMs, capabilities.leftOut, capabilities.lacking],
      [name, habits.holdS * 1000, leftOut, lacking],
    )
  }
  assert.match(
    table,
    /^ios-closes: the router refused our OPEN, so we left out extended message, graceful restart, hostname;/m,
  )
  assert.match(one, /^ {2}left out +extended message\n {2}lacking +graceful restart$/m)
})

for (const { name, title } of WITH_FRR)
  test(`FRR configured like ${title} receives its route`, () => routesVia(frr(name), us))

test('FRR with its default settings establishes the session but accepts no routes without a policy', async () => {
  const router = frr('no-policy')
  const isComplete = async () => ((await router.session(us)).endOfRib.length > 0 ? true : undefined)
  await eventually(isComplete, () => router.describe())
  assert.deepEqual(await router.routes(), [])
  assert.match(await router.command('show bgp summary'), /\(Policy\)/)
})

test("when the node's address changes, the router drops the old next hop long before its hold time expires", async () => {
  await routesVia(frr('range'), us)
  await scene
    .host('node')
    .run(['sh', '-ec', `ip address del ${us}/24 dev eth0; ip address add ${NEW_ADDRESS}/24 dev eth0`])
  await routesVia(frr('range'), NEW_ADDRESS)
  assert.match(scene.logOf(speaker), new RegExp(`session down: this node no longer has the address ${us}`))
})

test('docs/dev/routers-tested.md has a row for each tested router', () => {
  const guide = readFileSync(join(ROOT, 'docs/dev/routers-tested.md'), 'utf8')
  for (const { title } of [...REPLAYED, ...WITH_FRR]) assert.ok(guide.includes(`\n| ${title} |`), title)
})
