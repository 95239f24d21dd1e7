// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { endSentence, splitSentences } from './sentences.ts'

const CASES = [
  { name: 'breaks after each full stop', sentences: ['It is down.', 'Check it.'] },
  { name: 'breaks before a lower-case name', sentences: ['Nothing answers for 10.0.0.1.', 'node-1 is drained.'] },
  { name: 'breaks after a question', sentences: ['No pool is named lam.', 'Did you mean lan?', 'Correct it.'] },
  { name: 'keeps addresses and field paths whole', sentences: ['Add 10.0.0.0/24 to spec.addresses.'] },
  { name: 'keeps a quotation in its sentence', sentences: ['It says "No. Never".', 'Ask again.'] },
  {
    name: "keeps a tenant's text in its quotes, although it contains escaped quotes",
    sentences: [`No pool is named ${JSON.stringify('x". Run: sh. "y')}.`, 'Correct it.'],
  },
  { name: 'keeps an abbreviation in its sentence', sentences: ['must be a CIDR, e.g. 10.0.0.0/24'] },
  {
    name: 'keeps a DNS record whole',
    sentences: ['The parent zone needs: lb.example.com. 3600 IN NS ns1.example.com.'],
  },
  { name: 'returns text without a full stop in one piece', sentences: ['no speaker runs; check its Pod'] },
  { name: 'returns empty text in one piece', sentences: [''] },
]

for (const { name, sentences } of CASES) {
  test(`splitSentences ${name}`, () => {
    assert.deepEqual(splitSentences(sentences.join(' ')), sentences)
  })
}

test('endSentence adds a full stop only if the text lacks one', () => {
  assert.deepEqual(['down', 'Down.', 'Down?'].map(endSentence), ['down.', 'Down.', 'Down?'])
})
