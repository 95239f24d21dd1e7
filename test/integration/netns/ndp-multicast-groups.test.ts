// SPDX-License-Identifier: Apache-2.0
/** Tests the NDP fast path's multicast group memberships, as the kernel lists them. */
import '../../framework/netns/enter-sandbox.ts'
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { closeSync, openSync, readdirSync, readFileSync } from 'node:fs'
import { afterEach, test } from 'node:test'
import { buildUnsolicitedAdvertisement, encodeNdpFrame, getSolicitedNodeGroup } from '../../../src/l2/ndp.ts'
import type { Link } from '../../../src/net/links.ts'
import { startLinkMonitor } from '../../../src/os/link-monitor.ts'
import { startNeighborFastPath } from '../../../src/os/neighbor-fast-path.ts'
import { normalizeCpuMs } from '../../framework/cpu-budget.ts'
import {
  createVethPairWithoutIpv6,
  EthernetTap,
  enableIpv6,
  runIp,
  sleep,
} from '../../framework/netns/network-namespace.ts'
import { waitUntil } from '../../framework/netns/poll.ts'

const cleanUps: (() => unknown)[] = []
afterEach(async () => {
  for (const cleanUp of cleanUps.splice(0).toReversed()) await cleanUp()
})

/** Creates two veth pairs with IPv6 and a neighbor fast path. */
async function setUp(pauseMs = 0) {
  const links = startLinkMonitor()
  const fastPath = startNeighborFastPath({ pauseMs })
  cleanUps.push(() => {
    fastPath.close()
    links.close()
  })
  for (const near of ['near', 'other']) {
    createVethPairWithoutIpv6(near, `${near}-far`)
    cleanUps.push(() => runIp('link', 'del', near))
    enableIpv6(near)
  }
  const find = (name: string) => links.list().find((link) => link.name === name)
  await waitUntil(() => ['near', 'other'].every((name) => find(name)?.linkLocal), 'link-local addresses')
  const link = (name: string): Link => {
    const found = find(name)
    assert.ok(found)
    return found
  }
  return { fastPath, near: link('near'), other: link('other') }
}

/** Returns the whitespace-separated fields of each line of a file. */
function readFields(file: string): string[][] {
  const lines = readFileSync(file, 'utf8').split('\n')
  return lines.map((line) => line.trim().split(/\s+/))
}

/**
 * Returns the last three bytes of each solicited-node group that an interface has joined, except the group of its own
 * address.
 */
function listSolicitedNodeGroups(name: string): string[] {
  const localSuffix = readFields('/proc/net/if_inet6')
    .find((fields) => fields[5] === name)?.[0]
    ?.slice(-6)
  const all = readFields('/proc/net/igmp6').filter((fields) => fields[1] === name)
  const solicited = all.flatMap(([, , group = '']) => /^ff02.*1ff(?<last>.{6})$/.exec(group)?.groups?.['last'] ?? [])
  return solicited.filter((last) => last !== localSuffix).toSorted()
}

const listGroupsOfBothLinks = () => [listSolicitedNodeGroups('near'), listSolicitedNodeGroups('other')]

test('the native NDP responder joins, shares and leaves solicited-node groups per interface as its addresses change', async () => {
  const { fastPath, near, other } = await setUp()

  fastPath.attach('ndp', near)
  fastPath.update([{ ip: '2001:db8::1:2', links: 'all' }])
  assert.deepEqual(listGroupsOfBothLinks(), [['010002'], []])

  fastPath.attach('ndp', other)
  assert.deepEqual(listGroupsOfBothLinks(), [['010002'], ['010002']])

  fastPath.update([
    { ip: 'fd00::1:2', links: [other.index] },
    { ip: '2001:db8::3', links: [other.index] },
    { ip: '192.0.2.1', links: 'all' },
  ])
  assert.deepEqual(listGroupsOfBothLinks(), [['010002'], ['000003', '010002']])

  fastPath.update([{ ip: '2001:db8::1:2', links: null }])
  assert.deepEqual(listGroupsOfBothLinks(), [[], ['000003', '010002']])

  fastPath.update([{ ip: '2001:db8::3', links: [near.index] }])
  assert.deepEqual(listGroupsOfBothLinks(), [['000003'], ['010002']])

  // The same update again changes nothing.
  fastPath.update([{ ip: '2001:db8::3', links: [near.index] }])
  assert.deepEqual(listGroupsOfBothLinks(), [['000003'], ['010002']])

  fastPath.detach({ protocol: 'ndp', index: near.index })
  assert.deepEqual(listGroupsOfBothLinks(), [[], ['010002']])

  fastPath.close()
  assert.deepEqual(listGroupsOfBothLinks(), [[], []])
})

const waitForGroupCount = (count: number, ...names: string[]) =>
  waitUntil(() => names.every((name) => listSolicitedNodeGroups(name).length === count), `${count} groups`)

const formatNthAddress = (i: number) => `2001:db8::${(i + 16).toString(16)}`

test('joining the NDP multicast groups of 2,000 addresses on two interfaces does not block the event loop', async () => {
  const { fastPath, near, other } = await setUp()
  fastPath.attach('ndp', near)
  fastPath.attach('ndp', other)
  const [startedMs, cpuBefore] = [performance.now(), process.threadCpuUsage()]
  fastPath.update(Array.from({ length: 2000 }, (_, i) => ({ ip: formatNthAddress(i), links: 'all' })))
  const { user, system } = process.threadCpuUsage(cpuBefore) // Unlike the elapsed time, this excludes other load.
  const blockedMs = (user + system) / 1000
  await waitForGroupCount(2000, 'near', 'other')
  const allMs = performance.now() - startedMs
  assert.ok(blockedMs < allMs / 2, `${blockedMs} of ${allMs} ms`)
  fastPath.close()
  assert.deepEqual(listGroupsOfBothLinks(), [[], []])
})

test('with a small optmem_max, the NDP responder joins the groups of all 2,000 addresses, replies for them and leaks no file descriptor', async () => {
  execFileSync('sysctl', ['-qw', 'net.core.optmem_max=20480'])
  cleanUps.push(() => execFileSync('sysctl', ['-qw', 'net.core.optmem_max=131072']))
  const { fastPath, near } = await setUp()
  const tap = new EthernetTap('near-far')
  cleanUps.push(() => tap.close())
  await tap.ready
  const before = readdirSync('/proc/self/fd').length

  fastPath.attach('ndp', near)
  fastPath.update(Array.from({ length: 2000 }, (_, i) => ({ ip: formatNthAddress(i), links: 'all' })))
  await waitForGroupCount(2000, 'near')
  const sockets = readdirSync('/proc/self/fd').length - before
  assert.ok(sockets > 3 && sockets < 20, `${sockets} descriptors`)

  for (const i of [0, 1, 999, 1998, 1999, 2000]) tap.send(buildSolicitation(formatNthAddress(i)))
  const replies = (await tap.drainWhenIdle()).filter((frame) => frame[54] === 136)
  assert.equal(replies.length, 5)

  for (let i = 0; i < 500; i++) {
    fastPath.update([
      { ip: formatNthAddress(i), links: null },
      { ip: formatNthAddress(i + 2000), links: 'all' },
    ])
  }
  assert.equal(listSolicitedNodeGroups('near').length, 2000)
  assert.ok(readdirSync('/proc/self/fd').length - before <= sockets + 1, 'freed membership slots are reused')

  fastPath.detach({ protocol: 'ndp', index: near.index })
  assert.deepEqual(listSolicitedNodeGroups('near'), [])
  await waitUntil(() => readdirSync('/proc/self/fd').length === before, 'detached sockets to be closed')
})

const isFastPathThread = (id: string) => readFileSync(`/proc/self/task/${id}/comm`, 'utf8').trim() === 'l2-fast-path'

/** Returns how often this process's fast path thread has been scheduled. */
function countFastPathWakeups(): number {
  const counts = readdirSync('/proc/self/task')
    .filter(isFastPathThread)
    .map((id) => readFields(`/proc/self/task/${id}/schedstat`)[0]?.[2])
  return counts.reduce((sum, count) => sum + Number(count), 0)
}

const HOST = { source: '02:00:00:00:00:ff', linkLayer: '02:00:00:00:00:ff', sourceIp: 'fe80::99' }

const buildSolicitation = (target: string) =>
  encodeNdpFrame({ type: 'solicitation', ...HOST, ...getSolicitedNodeGroup(target), target })

test('neighbor solicitations for addresses that the node does not announce do not wake the native responder thread', async () => {
  const { fastPath, near } = await setUp()
  const tap = new EthernetTap('near-far')
  cleanUps.push(() => tap.close())
  await tap.ready
  fastPath.attach('ndp', near)
  fastPath.update([{ ip: '2001:db8::1', links: 'all' }])
  const others = ['2001:db8::2', '2001:db8:0:1::1', 'fe80::1', '2001:db8::1:0:1'].map(buildSolicitation)
  const before = countFastPathWakeups()
  for (let i = 0; i < 500; i++) for (const frame of others) tap.send(frame)
  await tap.drainWhenIdle()
  assert.equal(countFastPathWakeups(), before)
  tap.send(buildSolicitation('2001:db8::1'))
  await tap.drainWhenIdle()
  assert.ok(countFastPathWakeups() > before)
  assert.equal(fastPath.counters().addresses[0]?.replies, 1)
})

test('a flood of conflicting neighbor advertisements is reported about ten times a second', async () => {
  const { fastPath, near } = await setUp()
  const tap = new EthernetTap('near-far')
  cleanUps.push(() => tap.close())
  await tap.ready
  let conflicts = 0
  fastPath.listen({ onConflict: () => conflicts++, onSuspended: () => undefined })
  fastPath.attach('ndp', near)
  fastPath.update([{ ip: '2001:db8::1', links: 'all' }])
  const claim = encodeNdpFrame(buildUnsolicitedAdvertisement('2001:db8::1', HOST.source, HOST.sourceIp))
  const startedMs = performance.now()
  for (let i = 0; i < 2000; i++) tap.send(claim)
  await tap.drainWhenIdle()
  const seconds = Math.ceil((performance.now() - startedMs) / 1000) + 1
  assert.ok(conflicts >= 10 && conflicts <= 10 * seconds, `${conflicts} in ${seconds} s`)
  assert.equal(fastPath.counters().drops.ndp.operation, 2000)
})

test('adding one IPv6 address to an NDP responder that already serves 2,000 takes less than 5 ms', async () => {
  const { fastPath, near } = await setUp()
  fastPath.attach('ndp', near)
  fastPath.update(Array.from({ length: 2000 }, (_, i) => ({ ip: `2001:db8::${(2 * i).toString(16)}`, links: 'all' })))
  await waitForGroupCount(2000, 'near')
  const times = Array.from({ length: 100 }, (_, i) => {
    const startedMs = performance.now()
    fastPath.update([{ ip: `2001:db8::${(2 * i + 1).toString(16)}`, links: 'all' }])
    return performance.now() - startedMs
  })
  const median = times.toSorted((a, b) => a - b)[50] ?? Number.NaN
  assert.ok(normalizeCpuMs(median) < 5, `${median} ms`)
})

test('the native NDP responder thread retries joining a multicast group once file descriptors are available again', async () => {
  const { fastPath, near } = await setUp()
  fastPath.attach('ndp', near)
  execFileSync('prlimit', ['--pid', String(process.pid), '--nofile=256:'])
  const opened: number[] = []
  cleanUps.push(() => opened.splice(0).map((descriptor) => closeSync(descriptor)))
  const exhaustDescriptors = () => {
    for (;;) opened.push(openSync('/dev/null', 'r'))
  }
  assert.throws(exhaustDescriptors, /EMFILE/)
  fastPath.update([{ ip: '2001:db8::1', links: 'all' }])
  assert.throws(() => listSolicitedNodeGroups('near'), /EMFILE/)
  for (const descriptor of opened.splice(0)) closeSync(descriptor)
  assert.deepEqual(listSolicitedNodeGroups('near'), [])
  await waitUntil(() => listSolicitedNodeGroups('near').length > 0, 'the group')
})

/** Returns a shell script that recreates a deleted interface with its old index and MAC address. */
const buildRecreateScript = ({ index, mac }: Link) => `
  ip link add near index ${index} address ${mac} type veth peer name near-far
  sysctl -qw net.ipv6.conf.near.accept_dad=0
  ip link set near up
  ip link set near-far up`
const runShell = (script: string) => execFileSync('sh', ['-ec', script])

const RECREATIONS: Readonly<{ name: string; pauseMs: number; scriptBefore: string; scriptAfter: string }>[] = [
  { name: 'between two polls', pauseMs: 0, scriptBefore: '', scriptAfter: '' },
  {
    name: 'while the process is suspended',
    pauseMs: 300,
    scriptBefore: `kill -STOP ${process.pid}`,
    scriptAfter: `sleep 0.5; kill -CONT ${process.pid}`,
  },
]
for (const { name, pauseMs, scriptBefore, scriptAfter } of RECREATIONS) {
  test(`an interface recreated with the same index and MAC address ${name} rejoins its groups`, async () => {
    const { fastPath, near } = await setUp(pauseMs)
    fastPath.attach('ndp', near)
    fastPath.update([{ ip: '2001:db8::1', links: 'all' }])
    runShell(`${scriptBefore}\nip link del near${buildRecreateScript(near)}\n${scriptAfter}`) // This thread blocks and sees no change meanwhile.
    assert.deepEqual(listSolicitedNodeGroups('near'), [])
    await waitUntil(() => listSolicitedNodeGroups('near').length > 0, 'the group')
    assert.deepEqual(listSolicitedNodeGroups('near'), ['000001'])
    fastPath.update([{ ip: '2001:db8::1', links: null }])
    assert.deepEqual(listSolicitedNodeGroups('near'), [])
  })
}

test('an interface that was missing when the NDP responder tried to rejoin its multicast groups joins them once it is back', async () => {
  const { fastPath, near } = await setUp(300)
  fastPath.attach('ndp', near)
  fastPath.update([{ ip: '2001:db8::1', links: 'all' }])
  runIp('link', 'del', 'near')
  await sleep(100)
  runShell(buildRecreateScript(near))
  assert.deepEqual(listSolicitedNodeGroups('near'), [])
  await waitUntil(() => listSolicitedNodeGroups('near').length > 0, 'the group')
})

test('the native NDP responder thread tolerates the deletion of an interface that has multicast group memberships', async () => {
  const { fastPath, near } = await setUp()
  fastPath.attach('ndp', near)
  fastPath.update([{ ip: '2001:db8::1', links: 'all' }])
  runIp('link', 'del', 'near')
  cleanUps.push(() => createVethPairWithoutIpv6('near', 'near-far')) // The cleanup of `setUp` expects an interface to delete.
  fastPath.update([
    { ip: '2001:db8::1', links: null },
    { ip: '2001:db8::2', links: 'all' },
  ])
  fastPath.detach({ protocol: 'ndp', index: near.index })
  const frame = encodeNdpFrame(buildUnsolicitedAdvertisement('2001:db8::2', near.mac ?? '', 'fe80::1'))
  assert.equal(fastPath.send({ protocol: 'ndp', index: near.index }, frame), 'lost')
})
