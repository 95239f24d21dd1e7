// SPDX-License-Identifier: Apache-2.0
/** Stress tests of the native addon: floods, lost netlink notifications and badly timed pauses. */
import '../../framework/netns/enter-sandbox.ts'
import assert from 'node:assert/strict'
import { type ChildProcess, execFileSync, spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { closeSync, openSync, readdirSync, readFileSync } from 'node:fs'
import { release } from 'node:os'
import { join } from 'node:path'
import { afterEach, test } from 'node:test'
import { BROADCAST_MAC, buildGratuitousArp, encodeArpFrame } from '../../../src/l2/arp.ts'
import { startLinkMonitor } from '../../../src/os/link-monitor.ts'
import { startNeighborFastPath } from '../../../src/os/neighbor-fast-path.ts'
import { mention } from '../../framework/mention.ts'
import {
  buildNativeTestTool,
  createVethPairWithoutIpv6,
  EthernetTap,
  runIp,
} from '../../framework/netns/network-namespace.ts'
import { waitUntil } from '../../framework/netns/poll.ts'

const CLAIMED_IP = '198.51.100.1'
const CLAIMED_IP_NUMBER = 0xc633_6401
const HOST_MAC = '02:00:00:00:00:ff'
const REQUEST = encodeArpFrame({
  ...buildGratuitousArp('request', CLAIMED_IP_NUMBER, HOST_MAC),
  destination: BROADCAST_MAC,
  senderIp: 0xc633_6409,
})

const cleanUps: (() => unknown)[] = []
afterEach(async () => {
  for (const cleanUp of cleanUps.splice(0).toReversed()) await cleanUp()
})

function setUpFastPath(pauseMs = 0) {
  createVethPairWithoutIpv6('near', 'far')
  const links = startLinkMonitor()
  const fastPath = startNeighborFastPath({ pauseMs })
  cleanUps.push(() => {
    fastPath.close()
    links.close()
    runIp('link', 'del', 'near')
  })
  const near = () => {
    const found = links.list().find(({ name }) => name === 'near')
    assert.ok(found)
    return found
  }
  fastPath.attach('arp', near())
  fastPath.update([{ ip: CLAIMED_IP, links: 'all' }])
  return { links, fastPath, near }
}

async function openTap(): Promise<EthernetTap> {
  const tap = new EthernetTap('far')
  cleanUps.push(() => tap.close())
  await tap.ready
  return tap
}

/** Floods the claimed address with ARP requests, as fast as the machine can, until the test ends. */
function startFlood(): ChildProcess {
  const child = spawn(buildNativeTestTool('test/bench/arp-client.c'), ['far', '198.51.100.1', 'rate', '400000', '30'], {
    stdio: 'ignore',
  })
  cleanUps.push(() => child.kill('SIGKILL'))
  return child
}

const countDescriptors = () => readdirSync('/proc/self/fd').length
/** Suspends this process for 0.8 s. */
const suspendProcess = () =>
  execFileSync('sh', ['-c', `kill -STOP ${process.pid}; sleep 0.8; kill -CONT ${process.pid}`])
const blockThread = (seconds: number) => execFileSync('sleep', [String(seconds)])

test("the speaker's network interface list reports EMFILE once and catches up when file descriptors are available again", async () => {
  createVethPairWithoutIpv6('near', 'far')
  const errors: string[] = []
  const links = startLinkMonitor((error) => errors.push(error.message))
  cleanUps.push(() => {
    links.close()
    runIp('link', 'del', 'near')
  })
  const isUp = () => links.list().find(({ name }) => name === 'near')?.up

  // The link goes down while this process can open no file descriptor.
  execFileSync('prlimit', ['--pid', String(process.pid), '--nofile=256:'])
  const opened: number[] = []
  cleanUps.push(() => opened.splice(0).map((descriptor) => closeSync(descriptor)))
  const later = spawn('sh', ['-c', 'sleep 0.3; ip link set near down'], { stdio: ['ignore', 'ignore', 'inherit'] })
  await once(later, 'spawn')
  const exhaustDescriptors = () => {
    for (;;) opened.push(openSync('/dev/null', 'r'))
  }
  assert.throws(exhaustDescriptors, /EMFILE/)

  await waitUntil(() => errors.length > 0, 'the error')
  assert.equal(isUp(), true)

  for (const descriptor of opened.splice(0)) closeSync(descriptor)
  await waitUntil(() => isUp() === false, 'near to be reported down')
  assert.equal(errors.length, 1)
  assert.match(errors.join(), mention('cannot list', 'EMFILE'))
})

test("the speaker's network interface list stays correct after a netlink queue overflow", async () => {
  const { links, near } = setUpFastPath()
  const batch = `${'link set near mtu 1400\nlink set near mtu 1500\n'.repeat(1500)}link set near down\n`
  execFileSync('ip', ['-batch', '-'], { input: batch }) // This thread blocks and reads no notifications meanwhile.
  await waitUntil(() => !near().up, 'near to be reported down')
  runIp('link', 'set', 'near', 'up')
  await waitUntil(() => near().up, 'near to be reported up')
  assert.ok(links.list().length >= 2)
})

test('the native ARP/NDP responder replies on an interface that is recreated unnoticed with the same index and MAC address', async () => {
  const { fastPath, near } = setUpFastPath(300)
  const { index, mac } = near()
  execFileSync('sh', [
    '-ec',
    `ip link del near
     ip link add near index ${index} address ${mac} type veth peer name far
     sysctl -qw net.ipv6.conf.near.disable_ipv6=1 net.ipv6.conf.far.disable_ipv6=1
     ip link set near up
     ip link set far up
     sleep 1.5`,
  ])
  const tap = await openTap()
  tap.send(REQUEST)
  assert.equal((await tap.waitForFrames(1)).length, 1)
  assert.equal(fastPath.counters().addresses[0]?.replies, 1)
})

test("an ARP flood does not delay the main thread's updates of the addresses that the native responder answers for", async () => {
  const { fastPath } = setUpFastPath()
  startFlood()
  await waitUntil(() => (fastPath.counters().addresses[0]?.replies ?? 0) > 1000, 'the flood')
  const times = Array.from({ length: 300 }, (_, i) => {
    const started = performance.now()
    fastPath.update([{ ip: `198.51.101.${i % 256}`, links: i < 256 ? 'all' : null }])
    return performance.now() - started
  })
  // If updates waited for the flood, every one would be slow. A loaded machine slows some updates, but never half of
  // them.
  const median = times.toSorted((one, other) => one - other)[150] ?? Infinity
  assert.ok(median < 50, `half of 300 changes took ${Math.round(median)} ms or more`)
})

test('attaching and detaching interfaces during an ARP flood leaks no file descriptors', async () => {
  const { fastPath, near } = setUpFastPath()
  startFlood()
  await waitUntil(() => (fastPath.counters().addresses[0]?.replies ?? 0) > 1000, 'the flood')
  const before = countDescriptors()

  for (let i = 0; i < 200; i++) {
    fastPath.detach({ protocol: 'arp', index: near().index })
    assert.throws(() => fastPath.attach('arp', { ...near(), index: 99_999, name: 'none' }), {
      kind: { code: 'noLink' },
    })
    fastPath.attach('arp', near())
    assert.throws(() => fastPath.attach('arp', near()))
    for (const claimed of ['198.51.100.2', CLAIMED_IP]) {
      fastPath.update([{ ip: claimed, links: i % 2 ? 'all' : [near().index] }])
    }
    if (i % 20 === 0) await waitUntil(() => countDescriptors() === before, 'detached sockets to be closed')
  }

  await waitUntil(() => countDescriptors() === before, 'the last socket to be closed')
  const replies = fastPath.counters().addresses[0]?.replies ?? 0
  await waitUntil(() => (fastPath.counters().addresses[0]?.replies ?? 0) > replies, 'replies to resume')
})

test('the native ARP/NDP responder thread reports a process pause even when its queue is full of unread address conflicts', async () => {
  const { fastPath } = setUpFastPath(300)
  const tap = await openTap()
  let suspended = 0
  fastPath.listen({ onSuspended: () => suspended++, onConflict: () => undefined })

  // The main thread blocks for 7 s, during which about 70 conflicts are queued. Then the process is suspended.
  const claim = Buffer.from(encodeArpFrame(buildGratuitousArp('reply', CLAIMED_IP_NUMBER, HOST_MAC))).toString('hex')
  const script = `import { spawn } from 'node:child_process'
    const tap = spawn(${JSON.stringify(buildNativeTestTool('test/integration/netns/tap.c'))}, ['far'], { stdio: ['pipe', 'ignore', 'inherit'] })
    setInterval(() => tap.stdin.write('${claim}\\n'), 20)
    setTimeout(() => process.kill(${process.pid}, 'SIGSTOP'), 6900)
    setTimeout(() => process.kill(${process.pid}, 'SIGCONT'), 7600)
    setTimeout(() => { tap.kill(); process.exit() }, 7800)`
  const other = spawn(process.execPath, ['--input-type=module', '-e', script], { stdio: 'ignore' })
  cleanUps.push(() => other.kill('SIGKILL'))

  blockThread(8)
  await waitUntil(() => suspended > 0, 'the report of the pause')

  tap.drainFrames()
  fastPath.confirm()
  tap.send(REQUEST)
  assert.ok((await tap.waitForFrames(1)).length > 0)
})

test('a confirmation of address ownership that predates a takeover during a second process pause does not resume ARP replies', async () => {
  const { fastPath } = setUpFastPath(300)
  const tap = await openTap()
  let suspended = 0
  fastPath.listen({ onSuspended: () => suspended++, onConflict: () => undefined })
  suspendProcess()
  await waitUntil(() => suspended === 1, 'the first report')
  // A second pause occurs while the first is still being handled, and another host claims the address meanwhile.
  const claim = Buffer.from(encodeArpFrame(buildGratuitousArp('reply', CLAIMED_IP_NUMBER, HOST_MAC))).toString('hex')
  const sendClaim = `(sleep 0.2; echo ${claim}; sleep 0.4) | ${buildNativeTestTool('test/integration/netns/tap.c')} far`
  spawnSync('sh', ['-c', `kill -STOP ${process.pid}; ${sendClaim}; kill -CONT ${process.pid}`], { stdio: 'ignore' })
  fastPath.confirm()
  tap.send(REQUEST)
  assert.deepEqual(await tap.drainWhenIdle(), [])
  await waitUntil(() => suspended === 2, 'the second report')
  fastPath.confirm()
  tap.send(REQUEST)
  assert.equal((await tap.drainWhenIdle()).length, 1)
})

const EXIT_SCRIPT = join(import.meta.dirname, 'native-addon-exit-process.ts')
for (const exitMode of ['exit', 'worker', 'abandon', 'close'] as const) {
  test(`a process with the native addon exits cleanly during an ARP flood (${exitMode})`, () => {
    setUpFastPath()
    const client = startFlood()
    for (let i = 0; i < 5; i++) {
      const { status, signal, stderr } = spawnSync(process.execPath, [EXIT_SCRIPT, exitMode], {
        encoding: 'utf8',
        timeout: 20_000,
      })
      assert.deepEqual({ status, signal, stderr }, { status: 0, signal: null, stderr: '' })
    }
    assert.equal(client.exitCode, null)
  })
}

test('the native responder thread requests a short kernel scheduler slice, so that it runs promptly on a busy core', async () => {
  setUpFastPath()
  const threads = readdirSync('/proc/self/task').map((id) => `/proc/self/task/${id}`)
  const fastPath = threads.find((thread) => readFileSync(`${thread}/comm`, 'utf8') === 'l2-fast-path\n')
  assert.ok(fastPath)
  const [major = 0, minor = 0] = release().split('.').map(Number)
  if (major < 6 || (major === 6 && minor < 12)) return // Older kernels ignore the request.
  // The thread appears in /proc before it has run.
  await waitUntil(
    () => /^se\.slice\s*:\s*100000$/m.test(readFileSync(`${fastPath}/sched`, 'utf8')),
    'the short scheduler slice',
  )
})
