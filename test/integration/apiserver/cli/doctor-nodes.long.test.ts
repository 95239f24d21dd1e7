// SPDX-License-Identifier: Apache-2.0
/**
 * Provokes node problems that only speakers can detect. The speakers report them in their ConfigurationStates, and the
 * command in each message fixes the problem.
 */
import '../../../framework/netns/enter-sandbox.ts'
import assert from 'node:assert/strict'
import { type ChildProcess, execFileSync, spawn } from 'node:child_process'
import { once } from 'node:events'
import { after, before, test } from 'node:test'
import { getNestedList, getNestedString } from '../../../../src/lib/unstructured.ts'
import { applyManifests } from '../../../framework/apiserver/apply-manifests.ts'
import { buildMetallbObject, buildPool } from '../../../framework/apiserver/object-builders.ts'
import { MemberlistFixture, type NodeName } from '../../../framework/apiserver/speaker-memberlist-fixture.ts'
import { waitForObjects } from '../../../framework/apiserver/wait-for-objects.ts'
import { mention } from '../../../framework/mention.ts'

const STATES = '/apis/metallb.io/v1beta1/namespaces/metallb-system/configurationstates'
const BLOCK_GOSSIP_RULESET =
  'table ip wall { chain in { type filter hook input priority 0; tcp dport 7946 drop; udp dport 7946 drop; }; }'
let fixture: MemberlistFixture
let plugin: ChildProcess
/** Another process that occupies the speaker's metrics port. */
let exporter: ReturnType<typeof spawnScriptOnNode>

/** Runs a shell command on a node. */
function runShellOnNode(node: NodeName, command: string): void {
  execFileSync('ip', ['netns', 'exec', node, 'sh', '-c', command], { stdio: 'pipe' })
}

/** Starts a Node.js script on a node. */
function spawnScriptOnNode(node: NodeName, script: string) {
  return spawn('ip', ['netns', 'exec', node, process.execPath, '-e', script], { stdio: ['ignore', 'pipe', 'inherit'] })
}

/**
 * Waits until the node's speaker reports the condition or, if `isExpected` is false, no longer does. Returns its
 * message or ''.
 */
async function waitForNodeCondition(node: NodeName, code: string, isExpected: boolean): Promise<string> {
  const getConditionMessage = (state: unknown) => {
    const all = getNestedList(state, 'status', 'conditions')
    return getNestedString(
      all.find((one) => getNestedString(one, 'type') === `metallb.io/${code}`),
      'message',
    )
  }
  const name = `speaker-${node}`
  const found = await waitForObjects(fixture.server.client, STATES, {
    holds: (states) => (getConditionMessage(states.get(name)) !== '') === isExpected,
    what: `${node} ${isExpected ? 'says' : 'no longer reports'} ${code}`,
    deadlineMs: 60_000,
  })
  return getConditionMessage(found.get(name))
}

/** Runs the command at the end of each condition's message, and asserts that the conditions disappear. */
async function assertSuggestedFixesWork(node: NodeName, codes: readonly string[]): Promise<void> {
  for (const code of codes) {
    const message = await waitForNodeCondition(node, code, true)
    const [command] = /\b(?:sysctl|ip link) .*/.exec(message) ?? assert.fail(message)
    runShellOnNode(node, command)
  }
  for (const code of codes) await waitForNodeCondition(node, code, false)
}

before(async () => {
  fixture = await MemberlistFixture.create()
  await fixture.fixNodeAddresses()
  await applyManifests(fixture.server.client, [
    buildPool('routed', '192.168.1.240-192.168.1.250'),
    buildMetallbObject('L2Advertisement', 'lan', { ipAddressPools: ['lan'], interfaces: ['eth7'] }),
    buildMetallbObject('BGPAdvertisement', 'routed', { ipAddressPools: ['routed'] }),
    buildMetallbObject('BGPPeer', 'tor', { myASN: 64512, peerASN: 64512, peerAddress: '192.168.1.200' }, 'v1beta2'),
  ])
  runShellOnNode('node-1', 'ip link add eth1 type veth peer name far && ip address add 10.0.5.11/24 dev eth1')
  runShellOnNode('node-1', 'ip link set eth1 up && ip link set far up && ip route replace default via 192.168.1.200')
  runShellOnNode('node-1', 'sysctl -w net.ipv4.conf.eth1.rp_filter=1 && ip link set dev eth0 mtu 9000')
  plugin = spawnScriptOnNode('node-2', 'net.createServer().listen(179)')
  exporter = spawnScriptOnNode('node-2', 'net.createServer().listen(7472, () => console.log())')
  await once(exporter.stdout, 'data')
  await fixture.startSpeaker('node-1')
  await fixture.startSpeaker('node-2', ['--port=7472'])
  await fixture.waitForBfdMesh()
})
after(async () => {
  plugin.kill()
  exporter.kill()
  await fixture.close()
})

test('the speaker reports a host port that is in use until the other process exits', async () => {
  assert.match(
    await waitForNodeCondition('node-2', 'hostPortInUse', true),
    mention('7472/TCP', 'metrics', 'prometheus.metricsPort'),
  )
  exporter.kill()
  await waitForNodeCondition('node-2', 'hostPortInUse', false)
})

test('the speaker reports that another process has the BFD port until that process exits', async (context) => {
  const bfdd = spawnScriptOnNode('node-2', "dgram.createSocket('udp4').bind(3784, () => console.log())")
  context.after(() => bfdd.kill())
  await once(bfdd.stdout, 'data')

  const peer = { myASN: 64512, peerASN: 64512, peerAddress: '192.168.1.201', bfdProfile: 'fast' }
  await applyManifests(fixture.server.client, [
    buildMetallbObject('BFDProfile', 'fast', {}),
    buildMetallbObject('BGPPeer', 'with-bfd', peer, 'v1beta2'),
  ])
  assert.match(await waitForNodeCondition('node-2', 'bfdNotOpened', true), mention('3784', 'another process'))

  bfdd.kill()
  await waitForNodeCondition('node-2', 'bfdNotOpened', false)
})

test('the speaker reports a strict reverse-path filter on a second interface and an MTU mismatch, and its commands fix both', async () => {
  await assertSuggestedFixesWork('node-1', ['reversePathFilter', 'mtuMismatch'])
})

test("the speaker reports another process's connection to a BGP peer, but not its listener on port 179", async (context) => {
  const peerAddress = '192.168.1.11'
  const listener = spawnScriptOnNode(
    'node-1',
    "net.createServer((c) => c.on('error', () => {})).listen(179, () => console.log())",
  )
  context.after(() => listener.kill())
  await once(listener.stdout, 'data')
  const client = spawnScriptOnNode('node-2', `net.connect(179, '${peerAddress}', () => console.log())`)
  context.after(() => client.kill())
  await once(client.stdout, 'data')

  await applyManifests(fixture.server.client, [
    buildMetallbObject('BGPPeer', 'core', { myASN: 64512, peerASN: 64512, peerAddress }, 'v1beta2'),
  ])
  assert.match(
    await waitForNodeCondition('node-2', 'bgpSessionConflict', true),
    mention('BGPPeer core', 'another process', 'spec.sourceAddress'),
  )

  client.kill()
  // BGPPeer tor is still down, and the plugin still listens on port 179.
  await waitForNodeCondition('node-2', 'bgpSessionConflict', false)
})

test('the speaker reports a missing interface and pools that are in the wrong network for their protocol', async () => {
  assert.match(await waitForNodeCondition('node-2', 'interfaceMissing', true), mention('eth7', 'eth0'))
  assert.match(await waitForNodeCondition('node-2', 'poolOutsideNetworks', true), mention('lan'))
  assert.match(await waitForNodeCondition('node-2', 'poolInsideNetwork', true), mention('pool routed'))
  await applyManifests(fixture.server.client, [
    buildPool('lan', '192.168.1.230-192.168.1.239'),
    buildPool('routed', '203.0.113.0/28'),
    buildMetallbObject('L2Advertisement', 'lan', { ipAddressPools: ['lan'], interfaces: ['eth0'] }),
  ])
  for (const code of ['interfaceMissing', 'poolOutsideNetworks', 'poolInsideNetwork']) {
    await waitForNodeCondition('node-2', code, false)
  }
})

test('the speaker reports a blocked BFD mesh port, and then a blocked memberlist port', async () => {
  runShellOnNode('node-2', `nft '${BLOCK_GOSSIP_RULESET.replaceAll('7946', '7947')}'`)
  assert.match(await waitForNodeCondition('node-2', 'speakerBfdDown', true), mention('node-1', '7947/UDP'))
  runShellOnNode('node-2', `nft '${BLOCK_GOSSIP_RULESET.replace('wall', 'second')}'`)
  assert.match(
    await waitForNodeCondition('node-1', 'speakerUnreachable', true),
    mention('no speaker answers', 'node-2', 'port 7946'),
  )
  runShellOnNode('node-2', 'nft flush ruleset')
  await waitForNodeCondition('node-1', 'speakerUnreachable', false)
  await waitForNodeCondition('node-2', 'speakerBfdDown', false)
})
