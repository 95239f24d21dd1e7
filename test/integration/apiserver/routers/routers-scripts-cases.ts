// SPDX-License-Identifier: Apache-2.0
/** Runs the scripts and commands of the third-party multi-router guide unchanged. */
import assert from 'node:assert/strict'
import { delimiter, join } from 'node:path'
import { test } from 'node:test'
import { createScratchDirectory } from '../../../framework/apiserver/scratch-directory.ts'
import { SLOW_POLLING, waitUntil } from '../../../framework/netns/poll.ts'
import { createFakeSleep } from '../guides/guide-fake-sleep.ts'
import { readGuideBlock } from '../guides/guide-text.ts'
import { getBgpSessionId, kubectlOrFail, waitForBgpSessions, waitForRoutes } from './routers-assertions.ts'
import type { HostName } from './routers-fixture.ts'
import * as guideSetup from './routers-guide-setup.ts'
import { runGuideScript } from './routers-kubectl-wrapper.ts'
import { fixture } from './routers-shared-fixture.ts'

const { cluster } = fixture
const { forAllRouters, SERVICE_ROUTE, NAMESPACE_ARGS } = guideSetup
const SCRIPTS = join(import.meta.dirname, '../guides/blocks')
const WEB_SERVER_SCRIPT =
  "require('node:http').createServer((_, answer) => answer.end('page')).listen(80, '192.168.1.240')"
/** The client's network is behind router-1, on the same link. */
const [CLIENT, GATEWAY] = ['10.9.9.9/24', '10.9.9.1']
const expectedRoutes = forAllRouters([`${SERVICE_ROUTE} node-1 [64500] 64500:100`])
const splitLines = (text: string) => text.trimEnd().split('\n')

test("2.16, 0.24: in a third-party guide's setup, vtysh shows the BGP sessions in a speaker Pod and the planned routes in the controller Pod", async () => {
  await guideSetup.applyBgpScenario(readGuideBlock('2.6-peers.yaml'))
  await waitForRoutes(fixture, expectedRoutes)
  const summary = await fixture.execInPod('node-1', 'vtysh', '-c', 'show bgp summary')
  assert.deepEqual([summary.status, summary.stderr], [0, ''])
  for (const at of [1, 2, 3]) assert.match(summary.stdout, new RegExp(`^192\\.168\\.1\\.${at} +4 +64501 .*`, 'm'))
  const planned = await fixture.execInPod('controller', 'vtysh', '-c', 'show ip bgp')
  assert.deepEqual([planned.status, planned.stderr], [0, ''])
  for (const word of ['192.168.1.240/32', 'plan', 'node-1']) assert.ok(planned.stdout.includes(word), planned.stdout)
  await fixture.speaker('node-1').waitForLog(({ msg }) => msg.includes('announcing'))
  const { stdout } = await cluster.kubectl('describe', 'bgppeer', ...NAMESPACE_ARGS, 'router-1')
  assert.match(stdout, /^Events:\n(?:.*\n)*.*BGPSessionUp/m)
})

test("2.16, 0.24: third-party guides' kubectl logs and exec commands succeed as written", async () => {
  const commands = [
    'kubectl logs -n metallb-system -l component=controller | grep -i "bgp"',
    'kubectl exec -n metallb-system deploy/controller -- vtysh -c "show ip bgp"',
    'kubectl logs -n metallb-system -l component=speaker | grep "announcing"',
    'kubectl logs -n metallb-system -l component=speaker | grep -i "bgp"',
    'kubectl exec -n metallb-system ds/speaker -- vtysh -c "show bgp summary"',
  ]
  for (const text of commands) {
    const { status, stdout, stderr } = await runGuideScript(fixture, { host: 'client', text })
    assert.equal(status, 0, `${text}: ${stderr}`)
    assert.notEqual(stdout, '')
  }
})

test("2.15: a third-party guide's monitoring script shows the BGP session events", async () => {
  const { status, stdout } = await cluster.run(['bash', join(SCRIPTS, '2.15-monitor.sh')])
  assert.equal(status, 0)
  const [, events = ''] = stdout.split('Recent BGP Events:\n')
  assert.match(events, /\bBGPSessionUp\b.*bgppeer\/router-\d/)
  for (const at of [1, 2, 3]) assert.match(stdout, new RegExp(`^router-${at} +64500 +192\\.168\\.1\\.${at}$`, 'm'))
  assert.match(stdout, /^default +critical-service +192\.168\.1\.240$/m)
  assert.match(stdout, /addresses:\n *- 192\.168\.1\.240-192\.168\.1\.250$/m)
})

const runIpBatch = async (name: HostName, commands: readonly string[]) =>
  await fixture.host(name).run(['ip', '-batch', '-'], `${commands.join('\n')}\n`)

/**
 * Gives the node the Service address as kube-proxy would, and routes the client through router-1, which falls back to
 * router-2.
 */
async function wireClient(): Promise<void> {
  await fixture.host('node-1').run(['sh', '-c', 'echo 1 > /proc/sys/net/ipv4/conf/all/arp_ignore'])
  await runIpBatch('node-1', ['address add 192.168.1.240/32 dev lo', `route add 10.9.9.0/24 via 192.168.1.1`])
  await runIpBatch('router-1', [`address add ${GATEWAY}/24 dev eth0`, 'route add 192.168.1.240/29 via 192.168.1.2'])
  await runIpBatch('router-2', ['route add 10.9.9.0/24 via 192.168.1.1'])
  await runIpBatch('client', [`address add ${CLIENT} dev eth0`, `route add 192.168.1.0/24 via ${GATEWAY}`])
}

const getNextHop = async () => await fixture.host('router-1').run(['ip', 'route', 'get', '192.168.1.240'])

test("2.22: the client is served while a third-party guide's failover script points a BGPPeer to a wrong address and back", async () => {
  await wireClient()
  const server = fixture.host('node-1').spawn([process.execPath, '-e', WEB_SERVER_SCRIPT], 'pipe')
  try {
    const curl = ['curl', '-s', '--max-time', '2', 'http://192.168.1.240/']
    const isServed = async () =>
      (await fixture
        .host('client')
        .run(curl)
        .catch(() => '')) === 'page'
    await waitUntil(isServed, 'the client is served', SLOW_POLLING)
    const [others, first] = [await getOtherSessionIds(), await getBgpSessionId(fixture, 'router-1', 'node-1')]
    const sleep = createFakeSleep(createScratchDirectory('sleep'))
    const script = `PATH=$0${delimiter}$PATH exec bash "$1"`
    const byClient = ['ip', 'netns', 'exec', 'client', 'bash', '-c', script, sleep.directory]
    const running = cluster.run([...byClient, join(SCRIPTS, '2.22-failover.sh')])
    await waitUntil(
      async () => sleep.hasLongSleepStarted(1),
      'the script has changed the address of router-1',
      SLOW_POLLING,
    )
    await waitForBgpSessions(fixture, { 'router-1': [], 'router-2': ['node-1'] })
    await waitUntil(async () => (await getNextHop()).includes('via 192.168.1.2 '), 'router-1 falls back', SLOW_POLLING)
    assert.ok(await isServed())
    const sleepsBefore = sleep.countShortSleeps()
    await waitUntil(
      async () => sleep.countShortSleeps() >= sleepsBefore + 2,
      'the script has sent requests over the fallback path',
      SLOW_POLLING,
    )
    const downLine = fixture
      .speaker('node-1')
      .lines.findLast(({ event, bgpPeer }) => event === 'sessionDown' && bgpPeer === 'router-1')
    assert.match(String(downLine?.msg), /^session down: /)
    assert.match(
      fixture.router('router-1').readLog(),
      /NOTIFICATION: received from neighbor 192\.168\.1\.10 6\/\d+ \(Cease/,
    )
    sleep.endLongSleep(1)
    await waitUntil(async () => sleep.hasLongSleepStarted(2), 'the script has restored the address', SLOW_POLLING)
    await waitForBgpSessions(fixture, { 'router-1': ['node-1'] })
    await waitUntil(
      async () => (await getNextHop()).includes('via 192.168.1.10 '),
      'router-1 has its own route',
      SLOW_POLLING,
    )
    sleep.endLongSleep(2)
    const { status, stdout } = await running
    assert.equal(status, 0)
    assert.equal(splitLines(stdout).at(-1), 'Failover test complete')
    assert.equal(splitLines(stdout).filter((line) => line === 'bgppeer.metallb.io/router-1 patched').length, 2)
    assert.doesNotMatch(stdout, /Service UNREACHABLE/)
    assert.ok(splitLines(stdout).filter((line) => line.endsWith('Service reachable')).length >= 2, stdout)
    assert.deepEqual(await getOtherSessionIds(), others)
    assert.notEqual(await getBgpSessionId(fixture, 'router-1', 'node-1'), first)
  } finally {
    server.kill('SIGKILL')
    await runIpBatch('node-1', ['address delete 192.168.1.240/32 dev lo'])
    await runIpBatch('router-1', ['route delete 192.168.1.240/29 via 192.168.1.2'])
  }
})

const getOtherSessionIds = async () =>
  await Promise.all(
    (['router-2', 'router-3'] as const).map(async (name) => await getBgpSessionId(fixture, name, 'node-1')),
  )

test("2.15: in a third-party guide's setup, a BGPSessionDown event names the peer whose address was changed", async () => {
  const events = await kubectlOrFail(fixture, 'get', 'events', ...NAMESPACE_ARGS)
  assert.match(events, /\bBGPSessionDown\b.*bgppeer\/router-1\b/)
})
