// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { diagnoseNode, type NodeObservations } from './node-diagnosis.ts'

const HEALTHY: NodeObservations = {
  vip: '192.0.2.10',
  memberlistPort: 7950,
  isMigrating: false,
  hasStarted: true,
  usage: null,
  holderPeer: null,
  isProbeStalled: false,
  interfaceWithVip: null,
  conflictingMac: null,
  peersWithOtherKey: [],
  isAlone: false,
  networkError: null,
  agentError: null,
  nameConflict: null,
  keyWarning: null,
  stateError: null,
  busyBfdPort: null,
}
const MAC = '02:00:00:00:00:09'
const CHECKING = { hasStarted: false, usage: { state: 'checking' } } as const
const USED = { hasStarted: false, usage: { state: 'used', holder: MAC, isLocal: false } } as const
const ON_INTERFACE = { ...USED, usage: { ...USED.usage, holder: 'eth0', isLocal: true }, interfaceWithVip: 'eth0' }
const OTHER_KEY = { peersWithOtherKey: ['192.0.2.11'], isAlone: true }

/** `expected` is the phase, followed by the codes of the problems. `message` matches the first problem. */
const CASES: readonly Readonly<{
  name: string
  seen: Partial<NodeObservations>
  expected: string
  message?: RegExp
}>[] = [
  { name: 'a healthy node', seen: {}, expected: 'Active' },
  { name: 'the only node', seen: { isAlone: true }, expected: 'Active' },
  { name: 'a running check', seen: CHECKING, expected: 'Starting' },
  { name: 'a check that cannot send', seen: { ...CHECKING, isProbeStalled: true }, expected: 'Blocked noLocalNetwork' },
  { name: 'another host', seen: USED, expected: 'Blocked addressInUse', message: /^Another host .*:09.*--migrate\.$/ },
  {
    name: 'an owner that cannot be joined',
    seen: { ...USED, holderPeer: '192.0.2.11' },
    expected: 'Blocked addressInUse',
    message: /^The node 192.0.2.11 .*same key.*port 7950.*--migrate\.$/,
  },
  { name: 'a local interface', seen: ON_INTERFACE, expected: 'Blocked addressInUse', message: /interface eth0/ },
  { name: 'a migration from another node', seen: { ...USED, isMigrating: true }, expected: 'Standby' },
  {
    name: 'the first node of a key rotation',
    seen: { ...USED, ...OTHER_KEY, isMigrating: true },
    expected: 'Standby keyMismatch',
  },
  { name: 'a migration from this node', seen: { ...ON_INTERFACE, isMigrating: true }, expected: 'Standby' },
  {
    name: 'a migration that could not forward',
    seen: { ...USED, isMigrating: true, agentError: 'no agent' },
    expected: 'Blocked agentFailed',
  },
  {
    name: 'a new node with a wrong key',
    seen: { ...USED, ...OTHER_KEY },
    expected: 'Blocked keyMismatch addressInUse',
    message: /^This node cannot join 192.0.2.11, .* the same key file .* that you have changed\.$/,
  },
  { name: 'a joined node beside a wrong key', seen: OTHER_KEY, expected: 'Active keyMismatch' },
  {
    name: 'a new node that has joined others beside a wrong key',
    seen: { ...CHECKING, ...OTHER_KEY, isAlone: false },
    expected: 'Starting keyMismatch',
  },
  {
    name: 'a later conflict',
    seen: { conflictingMac: MAC },
    expected: 'Active addressInUse',
    message: /^Another host .*:09\) also announces .* from that host\.$/,
  },
  { name: 'a restarted keepalived', seen: { interfaceWithVip: 'eth0' }, expected: 'Active addressInUse' },
  {
    name: 'a BFD port that is in use',
    seen: { busyBfdPort: 7951 },
    expected: 'Active portInUse',
    message: /^Port 7951\/UDP for BFD was in use .* with --l2-bfd-port\.$/,
  },
  { name: 'a lost network', seen: { networkError: 'gone' }, expected: 'Blocked noLocalNetwork' },
  { name: 'a duplicate name', seen: { nameConflict: 'has a twin' }, expected: 'Blocked nameConflict' },
  {
    name: 'problems that do not justify an outage',
    seen: { keyWarning: 'exposed', stateError: 'read-only', busyBfdPort: 7951 },
    expected: 'Active keyExposed portInUse stateNotSaved',
  },
  {
    name: 'a blocking problem beside another',
    seen: { keyWarning: 'exposed', agentError: 'no agent' },
    expected: 'Blocked agentFailed keyExposed',
  },
]
for (const { name, seen, expected, message } of CASES) {
  test(`diagnoseNode reports ${name} as ${expected}`, () => {
    const { phase, problems } = diagnoseNode({ ...HEALTHY, ...seen })
    assert.equal([phase, ...problems.map(({ code }) => code)].join(' '), expected)
    if (message) assert.match(problems[0]?.message ?? '', message)
  })
}
