// SPDX-License-Identifier: Apache-2.0
/**
 * Tests the roll call with real packets. The speakers use eth0, and the client reaches them through `lan`, which has no
 * address. test/simulation/failover-roll-call.test.ts has all cases.
 */
import '../../framework/netns/enter-sandbox.ts'
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { PARTITION_SWITCH } from '../../framework/netns/bridge-network.ts'
import { FAST_DETECTOR_FLAG, FailoverFixture } from '../../framework/netns/failover-fixture.ts'
import { runIpBatch } from '../../framework/netns/ip-batch.ts'
import { sleep } from '../../framework/netns/network-namespace.ts'
import { eventually } from '../../framework/netns/poll.ts'
import { run } from '../../framework/netns/run-command.ts'
import { getSandboxDirectory } from '../../framework/netns/sandbox.ts'
import { createSecretDirectory } from './failover-setup.ts'

const IPS = ['198.18.0.1', '2001:db8:1::1'] as const
const [OWNER, SECOND, THIRD] = ['node-1', 'node-2', 'node-3']
const TIMEOUT_MS = 30_000
/** The five rounds of an announcement take less time than this. */
const ANNOUNCEMENT_MS = 7000
const TCPDUMP = ['tcpdump', '-Z', 'root', '-lnv', '--immediate-mode', '-i', 'eth0']
/** A Node program that broadcasts each of the speakers' frames again, twice a second and for good. */
const REPLAYER = `
  const { createSocket } = process.getBuiltinModule('node:dgram')
  const sender = createSocket('udp4').bind(0, '198.18.0.200', () => sender.setBroadcast(true))
  createSocket('udp4').bind(7948).on('message', (frame, { address }) => {
    if (address === '0.0.0.0') setInterval(() => sender.send(frame, 7948, '255.255.255.255'), 500)
  })`

const getLanMac = (node: string) => `02:00:00:00:01:0${node.at(-1)}`

async function buildFixture(): Promise<FailoverFixture> {
  const directory = getSandboxDirectory() ?? assert.fail()
  const fixture = await FailoverFixture.build({ directory, addresses: IPS, preferred: OWNER, interfaces: ['lan'] })

  await fixture.partition(['client'])
  await runIpBatch('client', ['address add 198.18.0.200/24 dev eth0', 'address add 2001:db8:1::200/64 dev eth0 nodad'])
  for (const node of fixture.nodes) {
    const peer = `peer name lan address ${getLanMac(node)} netns ${node}`
    await run(['ip', '-batch', '-'], `link add lan-${node} up master ${PARTITION_SWITCH} type veth ${peer}`)
    await runIpBatch(node, ['link set lan up'])
  }

  // Some virtual switches pass only these three EtherTypes.
  await run(['nft', '-f', '-'], buildSwitchFilter('known', 'ether type != { arp, ip, ip6 } drop'))
  return fixture
}

function buildSwitchFilter(name: string, rule: string): string {
  return `table bridge ${name} {\nchain forward { type filter hook forward priority 0; ${rule}; }\n}`
}

function runOnClient(script: string): Promise<string> {
  return run(['ip', 'netns', 'exec', 'client', 'sh', '-c', script])
}

function findMacs(output: string): string[] {
  return [...new Set(output.toLowerCase().match(/(?:\w\w:){5}\w\w/g))]
}

/** Sends one request for each address, and returns the MAC addresses in the replies. */
async function listResponders(): Promise<string[][]> {
  // Without a reply, arping exits with 1 and ndisc6 with 2.
  const scripts = [`arping -r -c 1 -i eth0 ${IPS[0]}`, `ndisc6 -m -n -q -r 1 -w 500 ${IPS[1]} eth0`]
  const outputs = await Promise.all(scripts.map((script) => runOnClient(`${script}; [ $? -le 2 ]`)))
  return outputs.map(findMacs)
}

async function assertSoleResponder(node: string): Promise<void> {
  assert.deepEqual(await listResponders(), [[getLanMac(node)], [getLanMac(node)]])
}

/** Returns the MAC addresses in the client's neighbor cache. */
async function readCache(ips: readonly string[] = IPS): Promise<string[]> {
  return findMacs(await runOnClient(ips.map((ip) => `ip neigh show ${ip}`).join('; ')))
}

/** Enters the owner into that cache. Only announcements update the entries, because the client sends no traffic. */
async function primeCache(): Promise<void> {
  const entries = IPS.map((ip) => `neigh replace ${ip} lladdr ${getLanMac(OWNER)} dev eth0 nud stale`)
  await runIpBatch('client', entries)
}

/** Makes the cluster's switch drop a node's frames, or pass them again. The node keeps its carrier. */
async function setBlocked(node: string, isBlocked: boolean): Promise<void> {
  await run(['ip', 'link', 'set', node, ...(isBlocked ? ['nomaster'] : ['master', 'switch'])])
}

test('speakers that have lost each other settle on the link to the clients who answers', async (t) => {
  const fixture = await buildFixture()
  t.after(() => fixture.tearDown())
  await fixture.startAll({ secret: createSecretDirectory('a key'), flags: [FAST_DETECTOR_FLAG] })
  await sleep(ANNOUNCEMENT_MS)

  await primeCache()
  const capture = fixture.startProcess('client', 'frames', [...TCPDUMP, 'udp port 7948'])
  await capture.waitForLog('listening on')

  await t.test('a healthy cluster sends nothing', async () => {
    await eventually(() => assertSoleResponder(OWNER), TIMEOUT_MS)
    await sleep(2500)

    assert.deepEqual(capture.log.match(/\.7948/g), null)
  })

  await t.test('a node whose cluster port is blocked takes nothing, and both sides report the split', async () => {
    await setBlocked(THIRD, true)
    for (const node of [THIRD, OWNER]) await fixture.speaker(node).waitForLog('"code":"clusterSplit"', TIMEOUT_MS)

    await assertSoleResponder(OWNER)
    assert.deepEqual(await readCache(), [getLanMac(OWNER)])
    assert.match(capture.log, /ttl 1, .* length \d+\)\s+0\.0\.0\.0\.7948 > 255\.255\.255\.255\.7948/)
  })

  await t.test('the owner outlasts the announcements of a node that receives nothing', async () => {
    const claims = `arp and ether src ${getLanMac(THIRD)} and arp src host ${IPS[0]}`
    const deaf = fixture.startProcess('client', 'claims', [...TCPDUMP, claims])
    await deaf.waitForLog('listening on')

    await run(['nft', '-f', '-'], buildSwitchFilter('deaf', `oifname "lan-${THIRD}" drop`))
    await deaf.waitForLog(`tell ${IPS[0]}`, TIMEOUT_MS)
    await sleep(ANNOUNCEMENT_MS)

    assert.deepEqual(await readCache(), [getLanMac(OWNER)])

    await run(['nft', 'delete table bridge deaf'])
    await eventually(() => assertSoleResponder(OWNER), TIMEOUT_MS)
  })

  await t.test('even halves keep what they have', async () => {
    fixture.speaker(THIRD).signal('SIGKILL')
    await setBlocked(SECOND, true)
    await fixture.speaker(SECOND).waitForLog('Each side keeps', TIMEOUT_MS)

    await assertSoleResponder(OWNER)
    assert.deepEqual(await readCache(), [getLanMac(OWNER)])
  })

  await t.test(
    'the other half takes the addresses of a speaker that stops, although its frames are replayed',
    async () => {
      fixture.startProcess('client', 'replayer', [process.execPath, '--eval', REPLAYER])
      await capture.waitForLog(/198\.18\.0\.200\.\d+ > 255\.255\.255\.255\.7948/)
      fixture.speaker(OWNER).signal('SIGSTOP')

      await eventually(() => assertSoleResponder(SECOND), TIMEOUT_MS)
      assert.deepEqual(await readCache(), [getLanMac(SECOND)])
    },
  )
})

test('the larger group takes the addresses of an owner whose cluster port is blocked, and gives them back', async (t) => {
  const fixture = await buildFixture()
  t.after(() => fixture.tearDown())
  await fixture.startAll({ flags: [FAST_DETECTOR_FLAG] })
  await eventually(() => assertSoleResponder(OWNER), TIMEOUT_MS)

  await setBlocked(OWNER, true)
  await eventually(async () => {
    const responders = await listResponders()
    assert.ok(responders.every((macs) => macs.length === 1 && macs[0] !== getLanMac(OWNER)))
  }, TIMEOUT_MS)

  await setBlocked(OWNER, false)
  await eventually(() => assertSoleResponder(OWNER), TIMEOUT_MS)
})

test('the survivor of two nodes asks without ARP, so a switch that answers for the dead node delays nothing', async (t) => {
  const fixture = await buildFixture()
  t.after(() => fixture.tearDown())
  for (const node of [OWNER, SECOND]) await fixture.start(node, { flags: [FAST_DETECTOR_FLAG] })
  await eventually(() => assertSoleResponder(OWNER), TIMEOUT_MS)
  await sleep(ANNOUNCEMENT_MS)
  await primeCache()

  const capture = fixture.startProcess('client', 'questions', [...TCPDUMP, 'udp port 7948 or (arp and arp[14:4] = 0)'])
  await capture.waitForLog('listening on')

  // The owner's kernel then answers with its MAC address, as a switch with ARP suppression does.
  fixture.speaker(OWNER).signal('SIGKILL')
  await runIpBatch(OWNER, [`address add ${IPS[0]}/24 dev lan`, `address add ${IPS[1]}/64 dev lan nodad`])

  await eventually(async () => assert.deepEqual(await readCache(), [getLanMac(SECOND)]), TIMEOUT_MS)
  await capture.waitForLog('.7948')
  assert.doesNotMatch(capture.log, /ARP/)
})

test("one node answers each request after the cluster's switch has failed and all speakers have restarted", async (t) => {
  const fixture = await buildFixture()
  t.after(() => fixture.tearDown())
  const options = { secret: createSecretDirectory('a key'), flags: [FAST_DETECTOR_FLAG] }
  await fixture.startAll(options)
  await eventually(() => assertSoleResponder(OWNER), TIMEOUT_MS)
  await primeCache()

  for (const node of fixture.nodes) await fixture.setLinkState(node, 'down')
  for (const node of fixture.nodes) {
    await fixture.speaker(node).waitForLog('"event":"carrierLost"')
    fixture.speaker(node).signal('SIGKILL')
    await fixture.speaker(node).waitForExit()
  }
  await fixture.startAll(options)
  await sleep(ANNOUNCEMENT_MS)

  // Passive nodes would all ignore the first request, and all answer the second.
  for (let request = 0; request < 2; request++) {
    const responders = await listResponders()
    assert.deepEqual(responders, await Promise.all(IPS.map((ip) => readCache([ip]))))
  }
})
