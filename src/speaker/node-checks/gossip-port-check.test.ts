// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { checkGossipPort, type MemberReachability } from './gossip-port-check.ts'

const directMember = (name: string): MemberReachability => ({ name, state: 'alive' })
const relayedMember = (name: string): MemberReachability => ({
  name,
  state: 'alive',
  reachableVia: { way: 'relay', by: 'n3' },
})
const bfdOnlyMember = (name: string): MemberReachability => ({ name, state: 'suspect', reachableVia: { way: 'bfd' } })
const PORT_BLOCKED =
  'error gossipPortBlocked: The speakers on n1 and n2 reach each other only by BFD heartbeats, because their memberlist traffic is blocked. After a restart or a drain, two nodes might announce the same address'

/** Test cases: name, the other members as n2 sees them, and the expected findings without the common remediation. */
const CASES: readonly Readonly<{ name: string; others: readonly MemberReachability[]; expected: readonly string[] }>[] =
  [
    {
      name: 'reports nothing if all members are directly reachable',
      others: [directMember('n1'), directMember('n3')],
      expected: [],
    },
    {
      name: 'leaves a member that responds only over TCP to another check',
      others: [{ ...directMember('n1'), reachableVia: { way: 'tcp' } }],
      expected: [],
    },
    {
      name: 'warns about a member that is reachable only through a relay',
      others: [relayedMember('n1'), directMember('n3')],
      expected: ['warning speakerIndirectOnly: The speakers on n1 and n2 reach each other only through n3'],
    },
    {
      name: 'lists several blocked paths and relays in one warning',
      others: [relayedMember('n5'), relayedMember('n1'), directMember('n4'), directMember('n3')],
      expected: ['warning speakerIndirectOnly: The speaker on n2 reaches n1 and n5 only through n3 and n4'],
    },
    {
      name: 'reports an error when the last relay dies',
      others: [relayedMember('n1'), { name: 'n3', state: 'dead' }],
      expected: [PORT_BLOCKED],
    },
    {
      name: 'reports an error for a member that is reachable only by BFD',
      others: [bfdOnlyMember('n1'), directMember('n3')],
      expected: [PORT_BLOCKED],
    },
    {
      name: 'ignores a relayed member that has left',
      others: [{ ...relayedMember('n1'), state: 'left' }, directMember('n3')],
      expected: [],
    },
  ]

for (const { name, others, expected } of CASES) {
  test(`the node check for a blocked memberlist gossip port ${name}`, () => {
    const found = checkGossipPort('n2', 7946, [directMember('n2'), ...others])
    assert.deepEqual(
      found.map(({ severity, code, message }) => `${severity} ${code}: ${message}`),
      expected.map((start) => `${start}. Open port 7946 (TCP and UDP) between these nodes.`),
    )
  })
}
