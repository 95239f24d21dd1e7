// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { ObjectWatchEvent } from '../../../lib/kube-object.ts'
import { DRAIN_ANNOTATION } from '../../../model/node/node.ts'
import { parseIp } from '../../../net/ip.ts'
import { MemberObjectSource } from './member-objects.ts'

const A = { name: 'a', address: '192.0.2.11', isDrained: false }
const B = { name: 'b', address: '192.0.2.12', isDrained: false }

async function startSource(vip = '192.0.2.10') {
  const source = new MemberObjectSource(parseIp(vip) ?? assert.fail(vip))
  const batches: (readonly ObjectWatchEvent[])[] = []
  source.setNodes([A, B])
  await source.start({ onEvents: (events) => void batches.push(events), onProblems() {} })
  return { source, batches }
}

function describeEvent({ type, object: { metadata } }: ObjectWatchEvent): string {
  return `${type} ${metadata.name}${metadata.annotations[DRAIN_ANNOTATION] === 'true' ? ' drained' : ''}`
}

for (const { vip, pool } of [
  { vip: '192.0.2.10', pool: '192.0.2.10/32' },
  { vip: '2001:db8::10', pool: '2001:db8::10/128' },
]) {
  test(`MemberObjectSource starts with the members, and a Service and a pool for ${vip}`, async () => {
    const objects = (await startSource(vip)).batches.flat().map(({ object }) => object)
    const kinds = objects.map(({ kind }) => kind)
    assert.deepEqual(kinds, ['IPAddressPool', 'L2Advertisement', 'Service', 'EndpointSlice', 'Node', 'Node'])
    assert.deepEqual(objects[0]?.spec, { addresses: [pool] })
    assert.deepEqual(objects[2]?.status, { loadBalancer: { ingress: [{ ip: vip }] } })
    assert.deepEqual(objects[5]?.status, { addresses: [{ type: 'InternalIP', address: B.address }] })
  })
}

for (const { name, nodes, expected } of [
  { name: 'nothing for the same members', nodes: [{ ...B }, { ...A }], expected: [] },
  { name: 'a new address', nodes: [A, { ...B, address: '192.0.2.13' }], expected: [['applied b']] },
  { name: 'a drained member', nodes: [{ ...A, isDrained: true }, B], expected: [['applied a drained']] },
  { name: 'a replaced member', nodes: [A, { ...B, name: 'c' }], expected: [['applied c', 'deleted b']] },
]) {
  test(`MemberObjectSource reports ${name}, and nothing once it is stopped`, async () => {
    const { source, batches } = await startSource()
    source.setNodes(nodes)
    await source.stop()
    source.setNodes([])
    assert.deepEqual(
      batches.slice(1).map((events) => events.map(describeEvent)),
      expected,
    )
  })
}
