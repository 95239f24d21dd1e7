// SPDX-License-Identifier: Apache-2.0
/**
 * Provokes node problems that only speakers can detect. The speakers report them in their ConfigurationStates, and the
 * command in each message fixes the problem. doctor.long.test.ts runs this file in network namespaces.
 */
import assert from 'node:assert/strict'
import { type ChildProcess, execFileSync, spawn } from 'node:child_process'
import { once } from 'node:events'
import { after, before, test } from 'node:test'
import { apply } from '../../lab/cluster/apply.ts'
import { metallb, pool } from '../../lab/cluster/objects.ts'
import { observedAll } from '../../lab/cluster/observe.ts'
import { listAt, textAt } from '../../src/lib/unchecked.ts'
import { type NodeName, RingScene } from './speaker-ring-scene.ts'

const STATES = '/apis/metallb.io/v1beta1/namespaces/metallb-system/configurationstates'
const WALL =
  'table ip wall { chain in { type filter hook input priority 0; tcp dport 7946 drop; udp dport 7946 drop; }; }'
let scene: RingScene
let plugin: ChildProcess
/** Another process that occupies the speaker's metrics port. */
let exporter: ReturnType<typeof runOnNode>

/** Runs a shell command on a node. */
function onNode(node: NodeName, command: string): void {
  execFileSync('ip', ['netns', 'exec', node, 'sh', '-c', command], { stdio: 'pipe' })
}

/** Starts a Node.js script on a node. */
function runOnNode(node: NodeName, script: string) {
  return spawn('ip', ['netns', 'exec', node, process.execPath, '-e', script], { stdio: ['ignore', 'pipe', 'inherit'] })
}

/**
 * Waits until the node's speaker reports the condition or, if `isExpected` is false, no longer does. Returns its
 * message or ''.
 */
async function said(node: NodeName, code: string, isExpected: boolean): Promise<string> {
  const sentenceIn = (state: unknown) => {
    const all = listAt(state, 'status', 'conditions')
    return textAt(
      all.find((one) => textAt(one, 'type') === `metallb.io/${code}`),
      'message',
    )
  }
  const name = `speaker-${node}`
  const found = await observedAll(scene.server.client, STATES, {
    holds: (states) => (sentenceIn(states.get(name)) !== '') === isExpected,
    what: `${node} ${isExpected ? 'says' : 'no longer reports'} ${code}`,
    deadlineMs: 60_000,
  })
  return sentenceIn(found.get(name))
}

/** Runs the command at the end of each condition's message, and asserts that the conditions disappear. */
async function commandsMend(node: NodeName, codes: readonly string[]): Promise<void> {
  for (const code of codes) {
    const sentence = await said(node, code, true)
    onNode(node, sentence.slice(sentence.lastIndexOf(': run ') + 6))
  }
  for (const code of codes) await said(node, code, false)
}

before(async () => {
  scene = await RingScene.open()
  await scene.correctNodes()
  await apply(scene.server.client, [
    pool('routed', '192.168.1.240-192.168.1.250'),
    metallb('L2Advertisement', 'lan', { ipAddressPools: ['lan'], interfaces: ['eth7'] }),
    metallb('BGPAdvertisement', 'routed', { ipAddressPools: ['routed'] }),
    metallb('BGPPeer', 'tor', { myASN: 64512, peerASN: 64512, peerAddress: '192.168.1.200' }, 'v1beta2'),
  ])
  onNode('node-1', 'ip link add eth1 type veth peer name far && ip address add 10.0.5.11/24 dev eth1')
  onNode('node-1', 'ip link set eth1 up && ip link set far up && ip route replace default via 192.168.1.200')
  onNode('node-1', 'sysctl -w net.ipv4.conf.eth1.rp_filter=1 && ip link set dev eth0 mtu 9000')
  plugin = runOnNode('node-2', 'net.createServer().listen(179)')
  exporter = runOnNode('node-2', 'net.createServer().listen(7472, () => console.log())')
  await once(exporter.stdout, 'data')
  await scene.start('node-1')
  await scene.start('node-2', ['--port=7472'])
  await scene.watching()
})
after(async () => {
  plugin.kill()
  exporter.kill()
  await scene.close()
})

test('the speaker reports a host port that is in use until the other process exits', async () => {
  assert.match(await said('node-2', 'hostPortInUse', true), /^port 7472\/TCP for metrics .* prometheus\.metricsPort/)
  exporter.kill()
  await said('node-2', 'hostPortInUse', false)
})

test('the speaker reports a strict reverse-path filter on a second interface and an MTU mismatch, and its commands fix both', async () => {
  await commandsMend('node-1', ['reversePathFilter', 'mtuDiffers'])
})

test("the speaker reports another process's connection to a BGP peer, but not its listener on port 179", async (context) => {
  const peerAddress = '192.168.1.11'
  const listener = runOnNode(
    'node-1',
    "net.createServer((c) => c.on('error', () => {})).listen(179, () => console.log())",
  )
  context.after(() => listener.kill())
  await once(listener.stdout, 'data')
  const client = runOnNode('node-2', `net.connect(179, '${peerAddress}', () => console.log())`)
  context.after(() => client.kill())
  await once(client.stdout, 'data')
  await apply(scene.server.client, [
    metallb('BGPPeer', 'core', { myASN: 64512, peerASN: 64512, peerAddress }, 'v1beta2'),
  ])
  assert.match(
    await said('node-2', 'bgpSessionConflict', true),
    /^BGPPeer core: another process .* spec\.sourceAddress/,
  )
  client.kill()
  // BGPPeer tor is still down, and the plugin still listens on port 179.
  await said('node-2', 'bgpSessionConflict', false)
})

test('the speaker reports a missing interface and pools that are in the wrong network for their protocol', async () => {
  assert.match(await said('node-2', 'interfaceMissing', true), /eth7, which this node lacks; it has eth0$/)
  assert.match(await said('node-2', 'poolOutsideNetworks', true), /^pool lan /)
  assert.match(await said('node-2', 'poolInsideNetwork', true), /^pool routed /)
  await apply(scene.server.client, [
    pool('lan', '192.168.1.230-192.168.1.239'),
    pool('routed', '203.0.113.0/28'),
    metallb('L2Advertisement', 'lan', { ipAddressPools: ['lan'], interfaces: ['eth0'] }),
  ])
  for (const code of ['interfaceMissing', 'poolOutsideNetworks', 'poolInsideNetwork']) await said('node-2', code, false)
})

test('the speaker reports a blocked BFD mesh port, and then a blocked memberlist port', async () => {
  onNode('node-2', `nft '${WALL.replaceAll('7946', '7947')}'`)
  assert.match(await said('node-2', 'speakerUnwatched', true), /from node-1, .* open port 7947\/UDP/)
  onNode('node-2', `nft '${WALL.replace('wall', 'second')}'`)
  assert.match(await said('node-1', 'speakerUnreached', true), /no speaker answers on node-2; .*, then open port 7946/)
  onNode('node-2', 'nft flush ruleset')
  await said('node-1', 'speakerUnreached', false)
  await said('node-2', 'speakerUnwatched', false)
})
