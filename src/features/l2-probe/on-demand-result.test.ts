// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  explainOnDemandL2ProbeResult,
  type OnDemandL2ProbeResult,
  parseOnDemandL2ProbeResult,
} from './on-demand-result.ts'

const BASE_RESULT: OnDemandL2ProbeResult = { node: 'b', link: 'eth0', isOwner: false, nodes: [], externalHosts: [] }
const WEB = [{ announcers: [{ node: 'a', protocol: 'layer2' }] }] as const
const MAC = '02:00:00:00:00:03'

const CASES: Readonly<{
  name: string
  overrides: Partial<OnDemandL2ProbeResult>
  users: Parameters<typeof explainOnDemandL2ProbeResult>[1]
  vipOwners?: readonly string[]
  expected: string
}>[] = [
  { name: 'accepts a reply from the owner', overrides: { nodes: ['a'] }, users: WEB, expected: 'true a answers' },
  {
    name: 'flags a reply from a node that is not the owner',
    overrides: { nodes: ['c'] },
    users: WEB,
    expected: 'false c answers, although another node announces the address',
  },
  {
    name: "flags an external host that replies for a Service's address",
    overrides: { externalHosts: [MAC] },
    users: WEB,
    expected: `false ${MAC} answers, but is not a node of this cluster`,
  },
  {
    name: 'does not flag an unknown host during a migration',
    overrides: { externalHosts: [MAC], isMigrating: true },
    users: WEB,
    expected: `null ${MAC} answers, and may be a Node with MetalLB's speaker`,
  },
  {
    name: 'lists an external host that replies for an unallocated address',
    overrides: { externalHosts: [MAC] },
    users: [],
    expected: `null ${MAC} answers, but is not a node of this cluster`,
  },
  { name: 'reports no responder for an unused address', overrides: {}, users: [], expected: 'null  no host answers' },
  {
    name: 'reports that the probe was skipped',
    overrides: { isSkipped: true },
    users: WEB,
    expected:
      'null b not checked: probes are turned off, or interface eth0 has no permanent address other than this one',
  },
  {
    name: 'reports no other responder if the owner itself probes',
    overrides: { isOwner: true },
    users: WEB,
    expected: 'null  no other host answers',
  },
  {
    name: "reports no other responder if the node that owns the API server's VIP probes",
    overrides: {},
    users: [],
    vipOwners: ['b'],
    expected: 'null  no other host answers',
  },
  {
    name: "flags an external host that replies for the API server's VIP",
    overrides: { externalHosts: [MAC] },
    users: [],
    vipOwners: ['a'],
    expected: `false ${MAC} answers, but is not a node of this cluster`,
  },
  {
    name: "reports that no speaker is in the address's subnet",
    overrides: { link: '' },
    users: WEB,
    expected: 'null  no speaker is in the network of the address, so no probe was sent',
  },
]
for (const { name, overrides, users, vipOwners, expected } of CASES) {
  test(`when explaining which hosts replied to an ARP/NDP probe for an address, explainOnDemandL2ProbeResult ${name}`, () => {
    const last = explainOnDemandL2ProbeResult({ ...BASE_RESULT, ...overrides }, users, vipOwners).facts.at(-1)
    assert.equal(`${last?.ok} ${last?.subject} ${last?.text}`, expected)
  })
}

test('explainOnDemandL2ProbeResult first says where the probe was sent', () => {
  const [first] = explainOnDemandL2ProbeResult(BASE_RESULT, WEB).facts

  assert.deepEqual([first?.subject, first?.text], ['b', 'sent a probe on interface eth0'])
})

test('the parser of "who has this address" probe results keeps only valid names and rejects malformed output', () => {
  assert.deepEqual(parseOnDemandL2ProbeResult(JSON.stringify({ ...BASE_RESULT, nodes: ['a', 'run this', 7] })), {
    ...BASE_RESULT,
    nodes: ['a'],
  })
  for (const text of ['', 'null', '{"node":"\\u001b[2J"}']) assert.equal(parseOnDemandL2ProbeResult(text), null)
})
