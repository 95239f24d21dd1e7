// SPDX-License-Identifier: Apache-2.0
/** Tests NDP with the responder against the Linux kernel. */
import '../../framework/netns/enter-sandbox.ts'
import assert from 'node:assert/strict'
import { execFile, execFileSync } from 'node:child_process'
import { test } from 'node:test'
import { promisify } from 'node:util'
import {
  buildUnsolicitedAdvertisement,
  decodeNdpFrame,
  encodeNdpFrame,
  getSolicitedNodeGroup,
} from '../../../src/l2/ndp.ts'
import {
  type EthernetTap,
  enableIpv6,
  readInterfaceMac,
  runIp,
  sleep,
  suspendProcess,
} from '../../framework/netns/network-namespace.ts'
import { waitUntil } from '../../framework/netns/poll.ts'
import { KernelClient } from './kernel-client.ts'
import { cleanUps, createTemporaryVethPair, startResponder, startTap } from './responder-fixture.ts'
import { buildSolicitation, CLIENT, createIpv6Link, HOST_MAC, VIP } from './responder-ndp-fixture.ts'

const execute = promisify(execFile)

/** Returns the neighbor advertisements for the Service address among the frames. */
const filterAdvertisements = (frames: readonly Uint8Array[]) =>
  frames
    .map((frame) => decodeNdpFrame(frame))
    .filter((f) => 'type' in f && f.type === 'advertisement' && f.target === VIP)

const isDatagram = (frame: Uint8Array) => frame[12] === 0x86 && frame[20] === 17
const hasReply = (frames: readonly Uint8Array[]) =>
  filterAdvertisements(frames).some((frame) => 'destination' in frame && frame.destination === HOST_MAC)

async function waitForNdpReply(tap: EthernetTap): Promise<void> {
  tap.drainFrames()
  tap.send(buildSolicitation())
  await tap.drainWhen(hasReply, 'an NDP reply')
}

async function getsNdpReply(tap: EthernetTap): Promise<boolean> {
  tap.drainFrames()
  tap.send(buildSolicitation())
  return hasReply(await tap.drainWhenIdle())
}

test('the responder replies to every unreachability probe, so a Linux client loses no packet as its entry ages', async () => {
  const client = await KernelClient.create()
  createIpv6Link('near', 'far')
  const mac = readInterfaceMac('near')
  client.adoptInterface('far', CLIENT)
  const short = ['base_reachable_time_ms=200', 'delay_first_probe_time=1', 'retrans_time_ms=200']
  client.run('sysctl', '-qw', ...short.map((setting) => `net.ipv6.neigh.far.${setting}`))
  await startResponder([VIP])
  const tap = await startTap('near')

  const states = new Set<string>()
  const watching = setInterval(() => {
    const state = client.showNeighbor(VIP).trim().split(' ').at(-1) ?? ''
    // Every entry is INCOMPLETE until its first resolution.
    if (state !== 'INCOMPLETE' || states.has('REACHABLE')) states.add(state)
  }, 50)
  cleanUps.push(() => clearInterval(watching))

  const senderScript = `const s = require('node:dgram').createSocket('udp6'); let n = 0
    const t = setInterval(() => { s.send('x', 9, '${VIP}', () => { if (n === 300) s.close() }); if (++n === 300) clearInterval(t) }, 20)`
  await execute('nsenter', client.buildNsenterArgs(process.execPath, '-e', senderScript))
  clearInterval(watching)

  const frames = await tap.drainWhen((seen) => seen.filter(isDatagram).length === 300, 'all 300 datagrams')
  const solicitations = frames
    .map((frame) => decodeNdpFrame(frame))
    .filter((f) => 'type' in f && f.type === 'solicitation')
  const probes = solicitations.filter((f) => 'destinationIp' in f && f.destinationIp === VIP && f.destination === mac)
  assert.ok(probes.length >= 3, `${probes.length} unicast probes`)
  assert.ok(states.has('REACHABLE') && !states.has('FAILED') && !states.has('INCOMPLETE'), [...states].join())
  assert.match(client.showNeighbor(VIP), new RegExp(`lladdr ${mac} `))
})

test("an unsolicited neighbor advertisement overrides a Linux client's existing neighbor entry", async () => {
  const client = await KernelClient.create()
  createIpv6Link('near', 'far')
  const mac = readInterfaceMac('near')
  client.adoptInterface('far', CLIENT)
  client.run('ip', 'neigh', 'replace', VIP, 'lladdr', HOST_MAC, 'dev', 'far', 'nud', 'reachable')
  await startResponder([VIP])
  await waitUntil(() => client.showNeighbor(VIP).includes(`lladdr ${mac}`), 'the new neighbor entry')
})

test('a Linux host fails duplicate address detection for a claimed address, and the responder reports the conflict', async () => {
  const client = await KernelClient.create()
  createIpv6Link('near', 'far')
  client.adoptInterface('far', CLIENT)
  const clientMac = JSON.parse(client.run('ip', '-json', 'link', 'show', 'far'))[0].address
  const responder = await startResponder([VIP])
  client.run('ip', 'address', 'add', `${VIP}/64`, 'dev', 'far')
  const showAddressState = () => client.run('ip', '-6', 'address', 'show', 'dev', 'far', 'to', VIP)
  await waitUntil(
    () => !/tentative(?! dadfailed)/.test(showAddressState().replace('dadfailed tentative', '')),
    'duplicate address detection to finish',
  )
  assert.match(showAddressState(), /dadfailed/)
  const { details: conflict } = JSON.parse(await responder.waitForLog('"conflict"'))
  assert.deepEqual([conflict.ip, conflict.mac, conflict.link], [VIP, clientMac, 'near'])
})

/** Returns the link-local address of an interface that has no other IPv6 address. */
function readLinkLocal(name: string): string {
  const [link] = JSON.parse(execFileSync('ip', ['-6', '-json', 'address', 'show', name], { encoding: 'utf8' }))
  return link.addr_info[0].local
}

test('the responder sends five unsolicited neighbor advertisements, 1.1 s apart', async () => {
  createIpv6Link('near', 'far')
  const tap = await startTap('far')
  const startedMs = performance.now()
  await startResponder([VIP])
  const frames = await tap.drainWhen((seen) => filterAdvertisements(seen).length >= 5, 'five advertisements')
  const expected = buildUnsolicitedAdvertisement(VIP, readInterfaceMac('near'), readLinkLocal('near'))
  assert.deepEqual(
    filterAdvertisements(frames),
    Array.from({ length: 5 }, () => expected),
  )
  assert.ok(performance.now() - startedMs > 4400)
  assert.deepEqual(filterAdvertisements(await tap.drainWhenIdle(1500)), [])
})

test('the NDP responder starts replying on a new interface once its link-local address is usable', async () => {
  createTemporaryVethPair('near', 'far')
  const responder = await startResponder([VIP])
  await responder.waitForLog('no interface can answer NDP for 2001:db8::1')
  createTemporaryVethPair('late', 'later')
  // Its link-local address goes through duplicate address detection first.
  execFileSync('sysctl', ['-qw', 'net.ipv6.conf.late.disable_ipv6=0'])
  const tap = await startTap('later')
  await responder.waitForLog('created NDP responder')
  await waitUntil(() => filterAdvertisements(tap.drainFrames()).length > 0, 'the announcement')
  await waitForNdpReply(tap)
  execFileSync('sysctl', ['-qw', 'net.ipv6.conf.late.disable_ipv6=1'])
  await sleep(300)
  assert.equal(await getsNdpReply(tap), false)
})

test('after a long SIGSTOP, the NDP responder replies without a confirmation', async () => {
  createIpv6Link('near', 'far')
  const tap = await startTap('far')
  const responder = await startResponder([VIP])
  await waitForNdpReply(tap)
  await suspendProcess(responder.process.pid ?? 0)
  await sleep(500)
  responder.process.kill('SIGCONT')
  await responder.waitForLog('suspended')
  await waitForNdpReply(tap)
})

test('after a long SIGSTOP in which another host took over, the NDP responder sends nothing until the speaker confirms its addresses, and it stops on SIGTERM', async () => {
  createIpv6Link('near', 'far')
  const tap = await startTap('far')
  const responder = await startResponder([VIP])
  await waitForNdpReply(tap)
  await suspendProcess(responder.process.pid ?? 0)
  await tap.drainWhenIdle()
  tap.send(buildSolicitation())
  tap.send(encodeNdpFrame(buildUnsolicitedAdvertisement(VIP, '02:00:00:00:00:fe', 'fe80::fe')))
  await sleep(1000)
  responder.process.kill('SIGCONT')
  await responder.waitForLog('suspended')
  assert.deepEqual(filterAdvertisements(await tap.drainWhenIdle(1500)), [])
  assert.equal(await getsNdpReply(tap), false)
  responder.process.kill('SIGUSR1')
  await waitUntil(() => filterAdvertisements(tap.drainFrames()).length > 0, 'the announcement')
  await waitForNdpReply(tap)
  await responder.terminate()
  assert.equal(await getsNdpReply(tap), false)
})

test('the NDP responder needs only CAP_NET_RAW', async () => {
  createIpv6Link('near', 'far')
  const tap = await startTap('far')
  const only = ['setpriv', '--bounding-set', '-all,+net_raw', '--inh-caps', '-all,+net_raw']
  await startResponder([VIP], only)
  await waitForNdpReply(tap)
})

test('the NDP responder replies even if the kernel has no memory for filters and group memberships', async () => {
  createIpv6Link('near', 'far')
  execFileSync('sysctl', ['-qw', 'net.core.optmem_max=50'])
  cleanUps.push(() => execFileSync('sysctl', ['-qw', 'net.core.optmem_max=131072']))
  const tap = await startTap('far')
  await startResponder([VIP])
  await waitForNdpReply(tap)
  const [link] = JSON.parse(execFileSync('ip', ['-details', '-json', 'link', 'show', 'near'], { encoding: 'utf8' }))
  assert.equal(link.allmulti, 1, 'the interface falls back to all-multicast mode')
})

test("the NDP responder's multicast group membership makes an MLD-snooping switch forward neighbor solicitations to it", async () => {
  runIp('link', 'add', 'middle', 'type', 'bridge', 'mcast_snooping', '1', 'mcast_query_response_interval', '50')
  cleanUps.push(() => runIp('link', 'del', 'middle'))
  enableIpv6('middle') // An MLD querier needs an address.
  // The querier takes effect after the response interval.
  runIp('link', 'set', 'middle', 'up', 'type', 'bridge', 'mcast_querier', '1')
  createTemporaryVethPair('near', 'port1')
  createTemporaryVethPair('far', 'port2')
  for (const port of ['port1', 'port2']) runIp('link', 'set', port, 'master', 'middle')
  enableIpv6('near')
  const tap = await startTap('far')
  const nearTap = await startTap('near')

  const other = buildSolicitation({ target: '2001:db8::2', ...getSolicitedNodeGroup('2001:db8::2') })
  const isForwarded = async (frame: Uint8Array) => {
    nearTap.drainFrames()
    tap.send(frame)
    await tap.drainWhenIdle(50)
    return nearTap.drainFrames().some((received) => received[54] === 135)
  }

  let isSnooping = false
  for (let i = 0; i < 100 && !isSnooping; i++) isSnooping = !(await isForwarded(other))
  assert.ok(isSnooping, 'the bridge filters groups that no host has joined')
  assert.equal(await isForwarded(buildSolicitation()), false)

  await startResponder([VIP])
  let isReplying = false
  for (let i = 0; i < 200 && !isReplying; i++) isReplying = await getsNdpReply(tap)
  assert.ok(isReplying, 'the bridge has learned the membership')
  assert.equal(await isForwarded(other), false)
})
