// SPDX-License-Identifier: Apache-2.0
/** Tests redispatch on a kernel without the classifier `bpf`. The stage `kernels` has `run` block its module. */
import '../../framework/netns/enter-sandbox.ts'
import assert from 'node:assert/strict'
import { after, test } from 'node:test'
import { toRetryEntry } from '../../../src/features/retry/speaker/nftables-entries.ts'
import { mustParseIp } from '../../framework/builders/must-parse-ip.ts'
import { listNftObjects, SERVICE_IPS } from '../../framework/nftables/conn-forwarding-fixture.ts'
import { choosePods, NODE, RedispatchNode, sendFlows } from '../../framework/nftables/redispatch-fixture.ts'

const node = await RedispatchNode.start()
after(() => node.stop())

test('without cls_bpf, redispatch loses no flow, and only its own table fails', async () => {
  const [ip] = SERVICE_IPS
  await choosePods({ original: 'remote', copy: 'local' })
  node.speaker.setEntries('retry', 'default/web', [toRetryEntry({ ip: mustParseIp(ip), port: 80 })])

  await node.avoid(['remote'])

  assert.deepEqual(await sendFlows(ip, { count: 20 }), { remote: 20 })
  assert.equal(node.speaker.getTableState('redispatch').code, 'failing')
  assert.equal(node.speaker.getTableState('retry').code, 'writing')
  assert.ok((await listNftObjects(NODE, 'set', 'ip', 'metallb_retry', 'ports')).includes(ip))
})
