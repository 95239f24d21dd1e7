// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { explainWhoHasResult, parseWhoHasResult, type WhoHasResult } from './who-has-result.ts'

const BASE_RESULT: WhoHasResult = { node: 'b', link: 'eth0', isOwner: false, nodes: [], externalHosts: [] }
const WEB = [{ announcers: [{ node: 'a', protocol: 'layer2' }] }] as const
const MAC = '02:00:00:00:00:03'

const CASES: [string, Partial<WhoHasResult>, Parameters<typeof explainWhoHasResult>[1], string][] = [
  ['accepts a reply from the owner', { nodes: ['a'] }, WEB, 'true a answers'],
  ['flags a reply from a node that is not the owner', { nodes: ['c'] }, WEB, 'false c answers, and is not the owner'],
  [
    "flags an external host that replies for a Service's address",
    { externalHosts: [MAC] },
    WEB,
    `false ${MAC} answers, and is no Node`,
  ],
  [
    'lists an external host that replies for an unallocated address',
    { externalHosts: [MAC] },
    [],
    `null ${MAC} answers, and is no Node`,
  ],
  ['reports no responder for an unused address', {}, [], 'null  no host answers'],
  [
    'reports that the probe was skipped',
    { isSkipped: true },
    WEB,
    'null b not checked: probes are turned off, or interface eth0 has no permanent address other than this one',
  ],
  ['reports no other responder if the owner itself probes', { isOwner: true }, WEB, 'null  no other host answers'],
  [
    "reports that no speaker is in the address's subnet",
    { link: '' },
    WEB,
    'null  no speaker is in the network of the address, so no probe was sent',
  ],
]
for (const [name, overrides, users, expected] of CASES) {
  test(`explainWhoHasResult ${name}`, () => {
    const last = explainWhoHasResult({ ...BASE_RESULT, ...overrides }, users).facts.at(-1)
    assert.equal(`${last?.ok} ${last?.subject} ${last?.text}`, expected)
  })
}

test('parseWhoHasResult keeps only valid names and rejects malformed output', () => {
  assert.deepEqual(parseWhoHasResult(JSON.stringify({ ...BASE_RESULT, nodes: ['a', 'run this', 7] })), {
    ...BASE_RESULT,
    nodes: ['a'],
  })
  for (const text of ['', 'null', '{"node":"\\u001b[2J"}']) assert.equal(parseWhoHasResult(text), null)
})
