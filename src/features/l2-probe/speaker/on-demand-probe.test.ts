// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ETH0 } from '../../../../test/framework/fake/peering-fixture.ts'
import { systemClock } from '../../../lib/clock.ts'
import { NodeSubnetIndex } from '../../../plan/node-subnet-index.ts'
import { explainOnDemandL2ProbeResult } from '../on-demand-result.ts'
import { probeAddressOnDemand } from './on-demand-probe.ts'

test('probeAddressOnDemand lists its own node if the kernel replies for the address', async () => {
  const result = await probeAddressOnDemand(
    { family: 'ipv4', bits: 0xc0000201n },
    {
      view: { node: 'node-1', decisions: () => [] },
      memberlist: null,
      macResolver: {
        findLink: () => ETH0,
        canProbe: () => true,
        isMigrating: false,
        whoHas: () => Promise.resolve({ nodes: ['node-3'], externalHosts: [] }),
      },
      doesKernelReply: () => true,
      clock: systemClock,
    },
  )

  assert.ok(result && 'nodes' in result)
  const { facts } = explainOnDemandL2ProbeResult(result, [{ announcers: [{ node: 'node-3', protocol: 'layer2' }] }])
  assert.deepEqual(facts.slice(1), [
    { ok: true, subject: 'node-3', text: 'answers' },
    { ok: false, subject: 'node-1', text: 'answers, although another node announces the address' },
  ])
})

test('probeAddressOnDemand names another speaker if this one announces the address, and so receives no reply', async () => {
  const result = await probeAddressOnDemand(
    { family: 'ipv4', bits: 0xc0000201n },
    {
      view: {
        node: 'node-1',
        decisions: () => [['default/web', { fingerprint: '', ips: ['192.0.2.1'], skipReason: {} }]],
      },
      memberlist: {
        speakers: new Set(['node-1', 'node-2']),
        networks: new NodeSubnetIndex(new Map()),
        metadata: new Map(),
      },
      macResolver: { findLink: () => ETH0, canProbe: () => true, isMigrating: false, whoHas: () => assert.fail() },
      doesKernelReply: () => false,
      clock: systemClock,
    },
  )
  assert.deepEqual(result, { instead: 'node-2' })
})
