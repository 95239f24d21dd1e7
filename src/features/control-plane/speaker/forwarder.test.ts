// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { SimClock } from '../../../../test/framework/fake/clock.ts'
import { SimControlPlaneAgent } from '../../../../test/framework/fake/control-plane-agent.ts'
import { createLog } from '../../../lib/log.ts'
import { parseControlPlaneSettings } from '../../../model/node/control-plane.ts'
import { parseIp } from '../../../net/ip.ts'
import { Forwarder } from './forwarder.ts'

test('Forwarder reports an nftables agent that stops answering', async (t) => {
  const parsed = parseControlPlaneSettings({ address: '192.0.2.10', peers: ['192.0.2.11'], ports: ['6443'] })
  assert.ok(parsed.ok)
  const clock = new SimClock()
  const agent = new SimControlPlaneAgent()
  agent.setCondition('running')
  const forwarder = new Forwarder({
    settings: parsed.settings,
    localIp: parseIp('192.0.2.11') ?? assert.fail(),
    proxyPort: 7952,
    proxies: [],
    socketPath: '',
    onChange() {},
    onStates() {},
    clock,
    log: createLog('none'),
    deps: { createAgent: () => agent, createApiServerProbe: () => ({ send() {}, close() {} }) },
  })
  t.after(() => forwarder.close())
  await clock.advance(5000)
  assert.equal(forwarder.agentError, null)

  agent.setCondition('hung')
  await clock.advance(5000)

  assert.equal(
    forwarder.agentError,
    'The nftables agent has not answered for several seconds. Restart the container "nftables-agent".',
  )
})
