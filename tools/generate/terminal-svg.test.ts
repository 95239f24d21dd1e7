// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { renderTerminalSvg, type TerminalEntry } from './terminal-svg.ts'

const CASES: Readonly<{ name: string; entry: TerminalEntry; expected: string[] }>[] = [
  {
    name: 'escapes markup and keeps empty lines',
    entry: { command: 'a && b', output: '<pending>\n\nc\n' },
    expected: ['<tspan>$</tspan> a &amp;&amp; b', '&lt;pending&gt;', '', 'c'],
  },
  {
    name: 'wraps a long line without losing text',
    entry: { command: 'a', output: 'x'.repeat(130) },
    expected: ['<tspan>$</tspan> a', 'x'.repeat(125), 'xxxxx'],
  },
  { name: 'shows a remark as a comment', entry: { remark: 'A node fails.' }, expected: ['# A node fails.'] },
]
for (const { name, entry, expected } of CASES) {
  test(`renderTerminalSvg ${name}`, () => {
    const rows = [...renderTerminalSvg('title', [entry]).matchAll(/<text [^>]*>(.*)<\/text>/g)].map(([, text]) => text)
    assert.deepEqual(rows, expected)
  })
}

test('renderTerminalSvg starts each animation after the last keyframe, so that a still shows the last screen', () => {
  const svg = renderTerminalSvg('title', [{ command: 'a', output: 'b' }])
  const lastPercent = Math.max(...[...svg.matchAll(/([\d.]+)% \{/g)].map(([, percent]) => Number(percent)))
  const timings = [...svg.matchAll(/(\d+)ms -(\d+)ms/g)]
  assert.equal(timings.length, 2)
  for (const [, totalMs, skippedMs] of timings) {
    const startPercent = (100 * Number(skippedMs)) / Number(totalMs)
    assert.ok(startPercent > lastPercent && startPercent < 100, `starts at ${startPercent} %`)
  }
})
