// SPDX-License-Identifier: Apache-2.0
/** Tests the layer 2 responder and the interface list while interfaces change. */
import '../../framework/netns/enter-sandbox.ts'
import assert from 'node:assert/strict'
import { execFileSync, spawn } from 'node:child_process'
import { closeSync, mkdtempSync, openSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { open } from 'node:fs/promises'
import { availableParallelism, tmpdir } from 'node:os'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { test } from 'node:test'
import { startLinkMonitor } from '../../../src/os/link-monitor.ts'
import { startNeighborFastPath } from '../../../src/os/neighbor-fast-path.ts'
import { lookUpNeighborMac } from '../../../src/os/procfs.ts'
import {
  createVethPairWithoutIpv6,
  EthernetTap,
  readInterfaceMac,
  runIp,
} from '../../framework/netns/network-namespace.ts'
import { waitUntil } from '../../framework/netns/poll.ts'
import { run } from '../../framework/netns/run-command.ts'
import {
  bringUpWithoutIpv6,
  createTappedLink,
  createTemporaryNamespace,
  deferCleanup,
  openTap,
  queryArpResponders,
  spawnResponder,
  waitForArpResponders,
  waitForGratuitousArp,
} from './responder-links-fixture.ts'

function showIpv6Addresses(name: string): string {
  return execFileSync('ip', ['-6', 'address', 'show', 'dev', name], { encoding: 'utf8' })
}

function countPacketSockets(links: readonly Readonly<{ index: number }>[]): number {
  const rows = readFileSync('/proc/net/packet', 'utf8').split('\n')
  const boundIndexes = rows.map((row) => Number(row.split(/\s+/)[4]))
  return boundIndexes.filter((bound) => links.some(({ index }) => index === bound)).length
}

/** Calls `work` while every thread of libuv's pool waits for a FIFO, so that no background work can begin. */
async function callWithBlockedThreadPool<T>(work: () => T): Promise<T> {
  const directory = mkdtempSync(join(tmpdir(), 'thread-pool-'))
  deferCleanup(() => rmSync(directory, { recursive: true }))
  const fifo = join(directory, 'fifo')
  execFileSync('mkfifo', [fifo])

  const readers = Array.from({ length: Math.max(4, availableParallelism()) }, () => open(fifo, 'r'))
  try {
    return work()
  } finally {
    const writer = openSync(fifo, 'r+')
    await Promise.all(readers.map(async (reader) => (await reader).close()))
    closeSync(writer)
  }
}

/** Runs 500 generated commands through `ip -batch` without blocking this thread. */
async function runForEachLink(line: (i: number) => string): Promise<void> {
  await run(['ip', '-batch', '-'], Array.from({ length: 500 }, (_, i) => line(i)).join(''))
}

test('the responder announces and replies on an interface that is renamed to a configured name while up', async () => {
  const tap = await createTappedLink()
  const mac = readInterfaceMac('near')
  await spawnResponder('renamed')
  assert.deepEqual(await queryArpResponders(tap), [])
  runIp('link', 'set', 'near', 'name', 'renamed')
  assert.ok(await waitForGratuitousArp(tap, mac))
  await waitForArpResponders(tap, mac)
  runIp('link', 'set', 'renamed', 'name', 'near')
  await waitForArpResponders(tap)
})

test("the responder announces and replies with an interface's new MAC address", async () => {
  const tap = await createTappedLink()
  const before = readInterfaceMac('near')
  await spawnResponder()
  await waitForArpResponders(tap, before)
  runIp('link', 'set', 'near', 'address', '02:00:00:00:00:aa')
  assert.ok(await waitForGratuitousArp(tap, '02:00:00:00:00:aa'))
  await waitForArpResponders(tap, '02:00:00:00:00:aa')
  assert.equal(
    await waitForGratuitousArp(tap, before, 1500),
    false,
    'the next gratuitous ARP round does not use the old MAC address',
  )
})

test('the responder stops replying on a bridge port and resumes when it leaves the bridge', async () => {
  const tap = await createTappedLink()
  await spawnResponder('near')
  await waitForArpResponders(tap, readInterfaceMac('near'))
  runIp('link', 'add', 'bridge', 'type', 'bridge')
  deferCleanup(() => runIp('link', 'del', 'bridge'))
  runIp('link', 'set', 'near', 'master', 'bridge')
  await waitForArpResponders(tap)
  runIp('link', 'set', 'near', 'nomaster')
  assert.ok(await waitForGratuitousArp(tap, readInterfaceMac('near')))
  await waitForArpResponders(tap, readInterfaceMac('near'))
})

test("the responder replies once for a bridge and its ports, with the bridge's MAC address", async () => {
  const tap = await createTappedLink()
  await spawnResponder()
  runIp('link', 'add', 'bridge', 'address', '02:00:00:00:00:bb', 'type', 'bridge')
  deferCleanup(() => runIp('link', 'del', 'bridge'))
  runIp('link', 'set', 'near', 'master', 'bridge')
  bringUpWithoutIpv6('bridge')
  assert.ok(await waitForGratuitousArp(tap, '02:00:00:00:00:bb'))
  await waitForArpResponders(tap, '02:00:00:00:00:bb')
})

test('the responder stops replying on a NOARP interface and resumes when ARP is enabled', async () => {
  const tap = await createTappedLink()
  await spawnResponder()
  await waitForArpResponders(tap, readInterfaceMac('near'))
  runIp('link', 'set', 'dev', 'near', 'arp', 'off')
  await waitForArpResponders(tap)
  runIp('link', 'set', 'dev', 'near', 'arp', 'on')
  assert.ok(await waitForGratuitousArp(tap, readInterfaceMac('near')))
  await waitForArpResponders(tap, readInterfaceMac('near'))
})

test('the responder announces again when an interface regains carrier', async () => {
  createVethPairWithoutIpv6('near', 'far')
  deferCleanup(() => runIp('link', 'del', 'far'))
  const first = new EthernetTap('far')
  await first.ready
  await spawnResponder()
  await waitForArpResponders(first, readInterfaceMac('near'))
  while (await waitForGratuitousArp(first, readInterfaceMac('near'), 1500)) continue // Wait out the initial gratuitous ARP rounds.
  await first.close()
  runIp('link', 'set', 'far', 'down')
  const links = startLinkMonitor()
  deferCleanup(() => links.close())
  const hasCarrier = () => links.list().find(({ name }) => name === 'near')?.carrier
  await waitUntil(() => hasCarrier() === false, 'near to lose its carrier')
  runIp('link', 'set', 'far', 'up')
  const tap = await openTap('far')
  assert.ok(await waitForGratuitousArp(tap, readInterfaceMac('near')))
  await waitForArpResponders(tap, readInterfaceMac('near'))
})

test('the responder stops replying on an interface that moves to another namespace and resumes when it returns', async () => {
  const tap = await createTappedLink()
  const mac = readInterfaceMac('near')
  await spawnResponder('near')
  await waitForArpResponders(tap, mac)
  const namespacePid = await createTemporaryNamespace()
  const runInOtherNamespace = (...command: string[]) => execFileSync('nsenter', ['-n', '-t', namespacePid, ...command])
  runIp('link', 'set', 'near', 'netns', namespacePid)
  runInOtherNamespace('ip', 'link', 'set', 'near', 'up')
  await waitForArpResponders(tap)
  runInOtherNamespace('ip', 'link', 'set', 'near', 'netns', String(process.pid))
  bringUpWithoutIpv6('near')
  assert.ok(await waitForGratuitousArp(tap, mac))
  await waitForArpResponders(tap, mac)
})

test("the responder replies on a macvlan with the macvlan's MAC address", async () => {
  const tap = await createTappedLink()
  await spawnResponder('upper')
  runIp('link', 'add', 'upper', 'link', 'near', 'address', '02:00:00:00:00:cc', 'type', 'macvlan', 'mode', 'bridge')
  bringUpWithoutIpv6('upper')
  assert.ok(await waitForGratuitousArp(tap, '02:00:00:00:00:cc'))
  await waitForArpResponders(tap, '02:00:00:00:00:cc')
  runIp('link', 'set', 'near', 'down') // This also takes down the macvlan on top of it.
  runIp('link', 'set', 'near', 'up')
  runIp('link', 'set', 'upper', 'up')
  await waitForArpResponders(tap, '02:00:00:00:00:cc')
  runIp('link', 'del', 'upper')
  await waitForArpResponders(tap)
})

test('the responder replies only in the network of the address, also while its lease is missing', async () => {
  const lan = await createTappedLink()
  createVethPairWithoutIpv6('guests', 'later')
  deferCleanup(() => runIp('link', 'del', 'later'))
  const guests = await openTap('later')
  runIp('address', 'add', '198.51.100.11/24', 'dev', 'near')
  await spawnResponder()
  await waitForArpResponders(lan, readInterfaceMac('near'))

  runIp('address', 'flush', 'dev', 'near')
  assert.deepEqual(await guests.drainWhenIdle(1300), [], 'no round of gratuitous ARP reaches the guests')
  assert.deepEqual(await queryArpResponders(guests), [])
  await waitForArpResponders(lan, readInterfaceMac('near'))

  // The network moves to the other interface.
  runIp('address', 'add', '198.51.100.11/24', 'dev', 'guests')
  assert.ok(await waitForGratuitousArp(guests, readInterfaceMac('guests')))
  await waitForArpResponders(guests, readInterfaceMac('guests'))
  await waitForArpResponders(lan)
})

test('the responder ignores an excluded interface, even if it is configured by name', async () => {
  createVethPairWithoutIpv6('later', 'behind')
  deferCleanup(() => runIp('link', 'del', 'later'))
  const tap = await openTap('behind')
  for (const interfaces of [[], ['later']]) {
    await spawnResponder(...interfaces)
    assert.deepEqual(await queryArpResponders(tap), [])
    assert.deepEqual(await tap.drainWhenIdle(1300), [], 'the second gratuitous ARP round is not sent either')
  }
})

test('a speaker on a manifest directory reports a broken excludel2.yaml and applies it once it is fixed', async () => {
  for (const name of ['near', 'hidden']) {
    createVethPairWithoutIpv6(name, `of-${name}`)
    deferCleanup(() => runIp('link', 'del', name))
  }

  const script = `mount -t tmpfs none /etc
    mkdir /etc/metallb
    printf 'announcedInterfacesToExclude:\\n- ^(hidden$\\n- ^of-\\n' > /etc/metallb/excludel2.yaml
    exec "$@"`
  const metallb = ['bin/metallb', 'speaker', '--manifests', 'examples/basics', '--node-name', 'node-1']
  const flags = ['--run-dir', '/etc/metallb', '--log-level=debug']
  const child = spawn('unshare', ['--mount', 'sh', '-ec', script, 'sh', ...metallb, ...flags], {
    cwd: join(import.meta.dirname, '../../..'),
    stdio: ['ignore', 'pipe', 'inherit'],
  })
  deferCleanup(() => child.kill('SIGKILL'))
  const lines: string[] = []
  createInterface({ input: child.stdout }).on('line', (line) => lines.push(line))

  await waitUntil(() => lines.some((line) => line.includes('"unusableFile"')), 'the speaker to report the file', 20_000)
  assert.match(lines.join('\n'), /excludel2\.yaml: the regular expression .+ cannot be used/)

  const file = join('/proc', String(child.pid), 'root', 'etc/metallb/excludel2.yaml')
  writeFileSync(file, readFileSync(file, 'utf8').replace('(', ''))
  await waitUntil(() => lines.some((line) => line.includes('"ready"')), 'the speaker', 20_000)
  const attached = lines.flatMap((line) => /"event":"createARPResponder","interface":"([^"]+)"/.exec(line)?.[1] ?? [])
  assert.deepEqual(attached, ['near'])
})

test("the speaker's network interface list reports a link-local address once it is usable, and reports its removal", async () => {
  runIp('link', 'add', 'near', 'type', 'veth', 'peer', 'name', 'far')
  deferCleanup(() => runIp('link', 'del', 'near'))
  const links = startLinkMonitor()
  deferCleanup(() => links.close())
  const getLinkLocal = () => links.list().find(({ name }) => name === 'near')?.linkLocal
  const reported: unknown[] = []
  links.onChange(() => reported.push(getLinkLocal()))
  runIp('link', 'set', 'near', 'up')
  runIp('link', 'set', 'far', 'up')
  await waitUntil(() => links.list().find(({ name }) => name === 'near')?.carrier === true, 'near to be up')
  assert.equal(getLinkLocal(), null, 'duplicate address detection takes a second')
  await waitUntil(() => typeof getLinkLocal() === 'string', 'the link-local address', 10_000)
  assert.match(String(getLinkLocal()), /^fe80::[0-9a-f:]+$/)
  assert.equal(reported.at(-1), getLinkLocal())
  runIp('-6', 'address', 'flush', 'dev', 'near')
  await waitUntil(() => getLinkLocal() === null, 'the address to be gone')
  assert.equal(reported.at(-1), null)
})

test("the speaker's network interface list omits a link-local address that fails duplicate address detection", async () => {
  runIp('link', 'add', 'near', 'type', 'veth', 'peer', 'name', 'far')
  deferCleanup(() => runIp('link', 'del', 'near'))
  const links = startLinkMonitor()
  deferCleanup(() => links.close())
  for (const name of ['near', 'far']) execFileSync('sysctl', ['-qw', `net.ipv6.conf.${name}.addr_gen_mode=1`])
  for (const name of ['near', 'far']) runIp('link', 'set', name, 'up')
  const getLinkLocal = () => links.list().find(({ name }) => name === 'near')?.linkLocal
  runIp('-6', 'address', 'add', 'fe80::1/64', 'dev', 'far', 'nodad')
  runIp('-6', 'address', 'add', 'fe80::1/64', 'dev', 'near')
  await waitUntil(() => showIpv6Addresses('near').includes('dadfailed'), 'the duplicate to be found', 10_000)
  assert.equal(getLinkLocal(), null)
  runIp('-6', 'address', 'add', 'fe80::2/64', 'dev', 'near', 'nodad')
  await waitUntil(() => getLinkLocal() === 'fe80::2', 'the other address')
})

test("the speaker's network interface list includes every subnet address but only the first 64 host addresses per family", async () => {
  runIp('link', 'add', 'near', 'type', 'veth', 'peer', 'name', 'far')
  deferCleanup(() => runIp('link', 'del', 'near'))
  const ipv4Hosts = Array.from({ length: 3000 }, (_, i) => `address add 10.${i >> 8}.${i & 255}.1/32 dev near\n`)
  const ipv6Hosts = Array.from({ length: 100 }, (_, i) => `address add 2001:db8::${i + 1}/128 dev near nodad\n`)
  const networks = Array.from({ length: 70 }, (_, i) => `address add 192.168.${i}.1/24 dev near\n`)
  execFileSync('ip', ['-batch', '-'], {
    input: [...ipv4Hosts, ...ipv6Hosts, ...networks, 'link set near up\n', 'link set far up\n'].join(''),
  })
  const links = startLinkMonitor()
  deferCleanup(() => links.close())
  const findNear = () => links.list().find(({ name }) => name === 'near')
  const count = (family: string) =>
    findNear()?.addresses.filter(({ address: getLinkLocal }) => getLinkLocal.includes(family)).length
  assert.deepEqual([count('.'), count(':'), findNear()?.addresses[0]?.address], [64 + 70, 64, '10.0.0.1'])
  await waitUntil(() => findNear()?.linkLocal !== null, 'the link-local address', 10_000)
})

test("the MAC address of a neighbor is read from the kernel's neighbor table", () => {
  runIp('link', 'add', 'near', 'type', 'veth', 'peer', 'name', 'far')
  deferCleanup(() => runIp('link', 'del', 'near'))
  runIp('link', 'set', 'near', 'up')
  runIp('neigh', 'add', '198.51.100.7', 'lladdr', '02:00:00:00:00:07', 'dev', 'near')
  assert.deepEqual(['198.51.100.7', '198.51.100.8'].map(lookUpNeighborMac), ['02:00:00:00:00:07', null])
})

test('the native ARP/NDP responder detaches 100 interfaces without blocking on each socket close', async () => {
  const lines = Array.from({ length: 100 }, (_, i) => `link add a${i} group 5 up type veth peer name b${i}\n`)
  execFileSync('ip', ['-batch', '-'], { input: lines.join('') })
  deferCleanup(() => runIp('link', 'del', 'group', '5'))
  const links = startLinkMonitor()
  deferCleanup(() => links.close())
  const fastPath = startNeighborFastPath({ pauseMs: 0 })
  deferCleanup(() => fastPath.close())
  const attached = links.list().filter(({ name }) => name.startsWith('a'))
  for (const link of attached) fastPath.attach('arp', link)

  // Closing one packet socket waits about 10 ms for an RCU grace period, so the main thread must not do it.
  const openAfterDetach = await callWithBlockedThreadPool(() => {
    for (const { index } of attached) fastPath.detach({ protocol: 'arp', index })
    return countPacketSockets(attached)
  })

  assert.equal(openAfterDetach, 100)
  await waitUntil(() => countPacketSockets(attached) === 0, 'the last socket to be closed')
})

test("the speaker's network interface list batches the changes of 1,000 interfaces and misses none", async () => {
  const links = startLinkMonitor()
  deferCleanup(() => links.close())
  const times: number[] = []
  links.onChange(() => times.push(performance.now()))
  await runForEachLink(
    (i) => `link add a${i} group 5 type veth peer name b${i}\nlink set a${i} up\nlink set b${i} up\n`,
  )
  const countWorkingLinks = () => links.list().filter(({ name, up, carrier }) => name !== 'lo' && up && carrier).length
  await waitUntil(() => countWorkingLinks() === 1000, 'a thousand links')
  await runForEachLink((i) => `link set b${i} down\n`)
  await waitUntil(() => countWorkingLinks() === 0, 'the last link to lose its carrier')
  runIp('link', 'del', 'group', '5') // Deletes all links at once while this thread is blocked.
  await waitUntil(() => links.list().every(({ name }) => name === 'lo'), 'all to be gone')
  const gaps = times.slice(1).map((at, i) => at - (times[i] ?? 0))
  assert.ok(Math.min(...gaps) >= 19, `the shortest of ${gaps.length} gaps between updates was ${Math.min(...gaps)} ms`)
})
