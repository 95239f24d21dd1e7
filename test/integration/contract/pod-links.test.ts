// SPDX-License-Identifier: Apache-2.0
/** Tests with a real kernel that the link monitor reads a Pod's interface by itself, and still has the right list. */
import '../../framework/netns/enter-sandbox.ts'
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { type TestContext, test } from 'node:test'
import type { LinkMonitor } from '../../../src/net/links.ts'
import { startLinkMonitor } from '../../../src/os/link-monitor.ts'
import { loadNativeAddon } from '../../../src/os/native-addon.ts'
import { runLocalIpBatch } from '../../framework/netns/ip-batch.ts'
import { eventually, waitUntil } from '../../framework/netns/poll.ts'

// Duplicate address detection would change the links at times of its own.
execFileSync('sh', ['-c', 'echo 0 > /proc/sys/net/ipv6/conf/default/accept_dad'])
runLocalIpBatch(['netns add pods'])

const addPod = (name: string) => `link add ${name} up type veth peer name ${name} netns pods`
const runInPods = (command: string) => execFileSync('ip', ['-n', 'pods', ...command.split(' ')])
const listSorted = (monitor: LinkMonitor) => monitor.list().toSorted((a, b) => a.index - b.index)

function startMonitor(t: TestContext): LinkMonitor {
  const monitor = startLinkMonitor()
  t.after(() => monitor.close())
  return monitor
}

/** Waits until the monitor's list equals a new dump of all links. */
async function waitUntilCurrent(monitor: LinkMonitor): Promise<void> {
  await eventually(() => {
    const fresh = startLinkMonitor()
    fresh.close()
    assert.deepEqual(listSorted(monitor), listSorted(fresh))
  })
}

test('the link monitor has the list of a full dump after each change of a single link', async (t) => {
  runLocalIpBatch(['link add br0 up type bridge'])
  const monitor = startMonitor(t)

  for (const change of [
    () => runLocalIpBatch([addPod('cali1')]),
    () => runInPods('link set cali1 up'),
    () => runLocalIpBatch(['route add 10.244.0.1/32 dev cali1']),
    () => runLocalIpBatch(['route add 198.51.100.0/24 dev cali1']),
    () => runLocalIpBatch(['route del 198.51.100.0/24 dev cali1']),
    () => runLocalIpBatch(['address add 192.0.2.1/24 dev cali1']),
    () => runLocalIpBatch([addPod('veth1'), 'route add 203.0.113.0/24 dev veth1 src 192.0.2.1']),
    () => runLocalIpBatch(['address del 192.0.2.1/24 dev cali1']),
    () => runLocalIpBatch(['link set veth1 master br0']),
    () => runInPods('link set veth1 up'),
    () => runLocalIpBatch(['link set cali1 master br0']),
    () => runInPods('link set cali1 down'),
    () => runLocalIpBatch(['link del cali1']),
    () => runLocalIpBatch(['link del veth1']),
    () => runLocalIpBatch(['link del br0']),
  ]) {
    change()
    await waitUntilCurrent(monitor)
  }
})

test("the link monitor reads no other link when a Pod's interface comes, loses its carrier and goes", async (t) => {
  // These links stay down, so that the kernel sends no late notifications about them.
  runLocalIpBatch(Array.from({ length: 150 }, (_, index) => `link add other${index} type veth`))
  const monitor = startMonitor(t)
  const findPod = () => monitor.list().find(({ name }) => name === 'cali2')
  const requests = t.mock.method(loadNativeAddon(), 'netlinkRequest')

  runLocalIpBatch([addPod('cali2'), 'route add 10.244.0.2/32 dev cali2'])
  runInPods('link set cali2 up')
  await waitUntil(() => findPod()?.carrier === true, 'the carrier')
  runInPods('link set cali2 down')
  await waitUntil(() => findPod()?.carrier === false, 'the loss of the carrier')
  runLocalIpBatch(['link del cali2'])
  await waitUntil(() => findPod() === undefined, 'the interface to vanish')

  // One link takes less than 2 kB.
  const sizes = requests.mock.calls.map(({ result }) => (result instanceof Uint8Array ? result.length : 0))
  assert.ok(sizes.length > 0 && Math.max(...sizes) < 4000, `the replies have ${sizes.join(', ')} bytes`)
})
