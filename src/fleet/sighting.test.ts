// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { afterProbe, seenNow, unseen } from './sighting.ts'

const MINUTE_MS = 60_000

/** Name, probes (`+` good, `-` bad, `m` a minute passes), and the health after each probe: Up, Down, ? unknown. */
const CASES: readonly (readonly [string, string, string])[] = [
  ['two good probes make a member up', '++', '?U'],
  ['three bad ones make it down', '++---', '?UUUD'],
  ['a single bad one changes nothing', '++--+---', '?UUUUUUD'],
  ['it is up again after two', '++---++', '?UUUDDU'],
  ['a new member that never answers is down', '---', '??D'],
  ['the second fall doubles the good ones', '++---++---++++', '?UUUDDUUUDDDDU'],
  ['the third doubles them again', '++---++---++++---+++++++', '?UUUDDUUUDDDDUUUDDDDDDDD'],
  ['after ten quiet minutes nothing is left of it', '++---++---++++mmmmmmmmmm---++', '?UUUDDUUUDDDDUUUDDU'],
]

for (const [name, probes, expected] of CASES) {
  test(name, () => {
    let nowMs = 0
    let sighting = unseen(nowMs)
    let seen = ''
    for (const probe of probes) {
      nowMs += probe === 'm' ? MINUTE_MS : 1000
      if (probe === 'm') continue
      sighting = afterProbe(
        sighting,
        { why: probe === '+' ? '' : 'nobody listens there', isSilent: false },
        { passes: 2, fails: 3, nowMs },
      )
      seen += { up: 'U', down: 'D', unknown: '?' }[sighting.health]
    }
    assert.equal(seen, expected)
  })
}

test('when a cut link works again, the first good probe does not make the member fail', () => {
  let probed = unseen(0)
  const seen = '++sss++'.split('').map((sign) => {
    const outcome = { why: sign === 's' ? 'no answer' : '', isSilent: sign === 's' }
    probed = afterProbe(probed, outcome, { passes: 2, fails: 3, nowMs: 0 })
    return seenNow({ isOwn: false, probed, report: undefined, before: undefined, nowMs: 0 }).health
  })
  assert.deepEqual(seen, ['unknown', 'up', 'unknown', 'unknown', 'unknown', 'unknown', 'up'])
})
