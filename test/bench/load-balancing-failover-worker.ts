// SPDX-License-Identifier: Apache-2.0
/**
 * Worker process of load-balancing-failover.bench.ts, which runs in a sandbox. Three speakers have connection forwarding
 * and 200 `Local` Services. The one that announces them all is killed repeatedly, with and without spec.loadBalancing. The
 * argument is the path of the launcher, and the output is `BalancedFailover[]` as JSON.
 */
import assert from 'node:assert/strict'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { buildPoolObject } from '../framework/builders/model/kube-objects.ts'
import { buildLocalService } from '../framework/builders/speaker/connection-forwarding-fixture.ts'
import { monotonicMs } from '../framework/netns/arp-claim-log.ts'
import { FailoverFixture } from '../framework/netns/failover-fixture.ts'
import { applyManifestFile } from '../framework/netns/manifest-directory.ts'
import { SLOW_POLLING, waitUntil } from '../framework/netns/poll.ts'
import { getSandboxDirectory, initSandbox } from '../framework/netns/sandbox.ts'
import { ArpProber } from '../integration/netns/arp-prober.ts'
import { OWNER_NODE } from './failover-testbed.ts'
import { AGENT_PATH } from './isolated-agent.ts'

/** `lastMs` is the time from the crash until other nodes have sent a gratuitous ARP for every address. */
export type BalancedFailover = Readonly<{ isBalanced: boolean; lastMs: number }>

const ADDRESSES = Array.from({ length: 200 }, (_, index) => `172.16.0.${index + 1}`)
/** Whether each series of crashes is balanced. This order cancels out a drift of the machine's speed. */
const SERIES = [false, true, true, false]
const CRASHES_PER_SERIES = 5
/** After this time a started speaker has its BFD sessions. */
const QUIET_MS = 1500

const directory = getSandboxDirectory() ?? assert.fail('this script must run in a sandbox')
initSandbox()
const launcher = process.argv.slice(2)
const fixture = await FailoverFixture.build({ directory, addresses: [], preferred: OWNER_NODE, launcher })
const ownerMac = fixture.getMac(OWNER_NODE)
const prober = new ArpProber(fixture.host('client'), ADDRESSES.slice(0, 1), 50_000)

function applyObjects(file: string, items: readonly object[]): void {
  writeFileSync(join(directory, file), JSON.stringify({ apiVersion: 'v1', kind: 'List', items }))
  applyManifestFile(join(directory, file), fixture.manifests)
}

function applyPool(isBalanced: boolean): void {
  const loadBalancing = isBalanced ? 'DirectServerReturn' : 'None'
  applyObjects('pool.json', [buildPoolObject('local', ['172.16.0.0/24'], { loadBalancing })])
}

/** Each node has one to six Pods. No two Services have the same numbers, with which they would share their buckets. */
function buildService(ip: string, index: number): object[] {
  const digits = index.toString(6).padStart(3, '0').split('')
  const nodes = digits.flatMap((digit, at) => Array.from({ length: Number(digit) + 1 }, () => at + 1))
  const [service, slice] = buildLocalService(index, nodes)
  return [
    { ...service, status: { loadBalancer: { ingress: [{ ip }] } } },
    { ...slice, addressType: 'IPv4' },
  ]
}

async function startSpeaker(node: string): Promise<void> {
  await fixture.start(node, { flags: ['--connection-forwarding', `--nftables-agent-socket=${directory}/${node}.sock`] })
}

/** Waits until the owner has announced all addresses since `startedMs`, and the rules of all nodes are at rest. */
async function waitUntilStable(isBalanced: boolean, startedMs: number): Promise<void> {
  const isOwned = (ip: string) => {
    const claims = prober.record.listClaims(ip, startedMs)
    const takeover = claims[claims.findLastIndex(({ mac }) => mac !== ownerMac) + 1]
    return takeover !== undefined && takeover.atMs < monotonicMs() - QUIET_MS
  }
  await waitUntil(() => ADDRESSES.every(isOwned), `${OWNER_NODE} announces all addresses`, SLOW_POLLING)
  for (const node of fixture.nodes) {
    for (const [set, size] of Object.entries({ balanced: isBalanced ? ADDRESSES.length : 0, hold: 0 })) {
      const hasSize = async () =>
        (await fixture.host(node).run(['nft', `list set ip metallb ${set}`])).split('172.16.').length - 1 === size
      await waitUntil(hasSize, `the set ${set} of ${node} has ${size} addresses`, SLOW_POLLING)
    }
  }
}

async function measureCrash(): Promise<number> {
  const killedMs = monotonicMs()
  fixture.speaker(OWNER_NODE).signal('SIGKILL')
  const findAnnouncement = (ip: string) =>
    prober.record.listClaims(ip, killedMs).find(({ kind, mac }) => kind === 'gratuitous' && mac !== ownerMac)
  await waitUntil(() => ADDRESSES.every(findAnnouncement), 'other nodes announce all addresses', SLOW_POLLING)
  return Math.max(...ADDRESSES.map((ip) => findAnnouncement(ip)?.atMs ?? Number.NaN)) - killedMs
}

applyPool(false)
applyObjects('services.json', ADDRESSES.flatMap(buildService))
await prober.waitUntilReady()
for (const node of fixture.nodes)
  fixture.startProcess(node, `agent-${node}`, [AGENT_PATH, `--socket=${directory}/${node}.sock`])
await Promise.all(fixture.nodes.filter((node) => node !== OWNER_NODE).map(startSpeaker))
const failovers: BalancedFailover[] = []
for (const isBalanced of SERIES) {
  applyPool(isBalanced)
  for (let crash = 0; crash < CRASHES_PER_SERIES; crash++) {
    const startedMs = monotonicMs()
    await startSpeaker(OWNER_NODE)
    await waitUntilStable(isBalanced, startedMs)
    failovers.push({ isBalanced, lastMs: await measureCrash() })
  }
}
await prober.stop()
await fixture.tearDown()
process.channel?.unref()
process.stdout.write(JSON.stringify(failovers))
