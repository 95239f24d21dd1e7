// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type LinkAnswers, linkStep, readLinkAnswers } from './link-answers.ts'

const ASKED: LinkAnswers = { node: 'b', link: 'eth0', isOwner: false, nodes: [], strangers: [] }
const WEB = [{ announcers: [{ node: 'a', protocol: 'layer2' }] }] as const
const MAC = '02:00:00:00:00:03'

const ROWS: [string, Partial<LinkAnswers>, Parameters<typeof linkStep>[1], string][] = [
  ['the owner answers', { nodes: ['a'] }, WEB, 'true a answers'],
  ['another node does', { nodes: ['c'] }, WEB, 'false c answers, and is not the owner'],
  ['a stranger has the address of a Service', { strangers: [MAC] }, WEB, `false ${MAC} answers, and is no Node`],
  ['a stranger has a free address', { strangers: [MAC] }, [], `null ${MAC} answers, and is no Node`],
  ['it is free', {}, [], 'null  nobody answers'],
  [
    'no probe was sent',
    { isSkipped: true },
    WEB,
    'null b not checked: probes are turned off, or interface eth0 has no permanent address other than this one',
  ],
  ['only the owner can ask', { isOwner: true }, WEB, 'null  nobody else answers'],
  ['nobody can ask', { link: '' }, WEB, 'null  no speaker is in the network of the address, so nobody was asked'],
]
for (const [name, heard, users, expected] of ROWS) {
  test(`explain address asks the network: ${name}`, () => {
    const last = linkStep({ ...ASKED, ...heard }, users).facts.at(-1)
    assert.equal(`${last?.holds} ${last?.about} ${last?.text}`, expected)
  })
}

test('of what a speaker prints, only names are read', () => {
  assert.deepEqual(readLinkAnswers(JSON.stringify({ ...ASKED, nodes: ['a', 'run this', 7] })), {
    ...ASKED,
    nodes: ['a'],
  })
  for (const text of ['', 'null', '{"node":"\\u001b[2J"}']) assert.equal(readLinkAnswers(text), null)
})
