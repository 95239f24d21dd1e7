// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { node } from '../../../../test/model/objects.ts'
import { SimClock } from '../../../../test/sim/clock.ts'
import { finderScene, served, UPLINK } from '../../../../test/speaker/finder-scene.ts'
import type { ConnectionList } from '../../../connections/codec.ts'
import { formatIp } from '../../../lib/ip.ts'
import type { Link } from '../../../lib/net.ts'
import { fieldsOf } from '../../../lib/unchecked.ts'

/** Three nodes, and a Service with Pods on these. The program has not answered yet. */
async function starting(t: TestContext, pods: readonly number[]) {
  const lists = new Map<string, ConnectionList>()
  const [begun, written] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()]
  const clock = new SimClock()
  const rules = {
    set: (key: string, list: ConnectionList) => void lists.set(key, list),
    begin: begun.resolve,
    written: () => written.promise,
  }
  const scene = finderScene(3, rules, clock)
  t.after(() => scene.speaker.stop())
  scene.objects.apply(...served(1, pods))
  const started = scene.speaker.start()
  await begun.promise
  const asked = async () => {
    await scene.speaker.settled()
    return lists
      .get('default/web-1')
      ?.finds.map(({ ip, port, ask }) => `${formatIp(ip)}:${port} ${formatIp(ask[0] ?? ip)}`)
  }
  const answers = () => [...scene.speaker.view.decisions('layer2')].some(([, { ips }]) => ips.length > 0)
  return { ...scene, clock, started, write: written.resolve, asked, answers }
}

test('a speaker that starts announces only when its rules are written', async (t) => {
  const { started, write, answers, speaker } = await starting(t, [1])
  await speaker.settled()
  assert.equal(answers(), false)
  write()
  await started
  assert.equal(answers(), true)
})

test('without the program it announces after two seconds', async (t) => {
  const { started, clock, answers } = await starting(t, [1])
  await clock.advance(2000)
  await started
  assert.equal(answers(), true)
})

test('a node has its rule before the address comes, for TCP only, and none after the Service has gone', async (t) => {
  const { started, write, objects, asked } = await starting(t, [2])
  write()
  await started
  assert.deepEqual(await asked(), ['10.0.0.1:80 192.168.1.2'])
  objects.delete('Service', 'default', 'web-1')
  await new Promise(setImmediate)
  assert.deepEqual(await asked(), [])
})

test('of a Service with 20,000 ports, the first 100 of TCP get a rule', async (t) => {
  const { started, write, objects, asked } = await starting(t, [2])
  write()
  await started
  const [service] = served(1, [2])
  const ports = Array.from({ length: 20_000 }, (_, at) => ({ port: at + 1, protocol: at % 2 ? 'TCP' : 'UDP' }))
  objects.apply({ ...service, spec: { ...fieldsOf(service.spec), ports } })
  await new Promise(setImmediate)
  const all = await asked()
  assert.deepEqual([all?.length, all?.at(-1)], [100, '10.0.0.1:200 192.168.1.2'])
})

test('without a member list, a node that Kubernetes has lost is not asked', async (t) => {
  const { started, write, objects, asked } = await starting(t, [2])
  write()
  await started
  const addresses = [{ type: 'InternalIP', address: '192.168.1.2' }]
  objects.apply(node('node-2', {}, { addresses, conditions: [{ type: 'Ready', status: 'Unknown' }] }))
  await new Promise(setImmediate)
  assert.deepEqual(await asked(), ['10.0.0.1:80 10.0.0.1'])
})

const named = (name: string): Link => ({ ...UPLINK, index: 3, name, addresses: [] })
const OBSTACLES: readonly (readonly [readonly Link[], RegExp])[] = [
  [[UPLINK, named('kube-ipvs0')], /^kube-proxy is in IPVS mode/],
  [[UPLINK, named('cilium_host')], /^Cilium forwards with eBPF/],
  [[UPLINK, named('bpfin.cali')], /^Calico forwards with eBPF/],
  [[{ ...UPLINK, addresses: [{ address: '192.168.1.1', prefixBits: 32 }] }], /^no other node has its InternalIP/],
  [[{ ...UPLINK, name: 'wg0', mac: null, noArp: true }], /^no other node has its InternalIP/],
]
for (const [now, why] of OBSTACLES) {
  test(`the search ends and comes back with the links ${now.map(({ name }) => name).join()}`, async (t) => {
    const { started, write, links, finder, asked } = await starting(t, [2])
    write()
    await started
    links.replace(now)
    await new Promise(setImmediate)
    assert.deepEqual(await asked(), [])
    assert.match(finder.obstacle ?? '', why)
    links.replace([UPLINK, named('cali1234')])
    await new Promise(setImmediate)
    assert.deepEqual([await asked(), finder.obstacle], [['10.0.0.1:80 192.168.1.2'], null])
  })
}
