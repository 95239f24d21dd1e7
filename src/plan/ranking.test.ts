// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ELECTION_VERSION } from './members/node-meta.ts'
import { BGP_RULES, CONTROL_PLANE_PENALTY, LAYER2_RULES, MIN_DEFECT_PENALTY } from './ranking.ts'

/** Returns the highest penalty that a node can get from these rules, of which only one last resort may count. */
function computeMaxPenalty(rules: typeof LAYER2_RULES, { hasOneLastResort }: { hasOneLastResort: boolean }) {
  const exclusive = hasOneLastResort ? rules.filter(({ isLastResort }) => isLastResort) : []
  const others = rules.filter((rule) => !exclusive.includes(rule))

  const worstLastResort = Math.max(0, ...exclusive.map(({ penalty }) => penalty))
  return others.reduce((sum, { penalty }) => sum + penalty, worstLastResort)
}

const PROTOCOLS = [
  { name: 'Layer 2', rules: LAYER2_RULES, hasOneLastResort: true },
  { name: 'BGP', rules: BGP_RULES, hasOneLastResort: false },
]
for (const { name, rules, hasOneLastResort } of PROTOCOLS) {
  // Penalties are whole numbers, so this leaves room for the fraction that orders the boot delays.
  test(`each defect in the ranking for ${name} outweighs all the rules below it together`, () => {
    for (const [position, { code, penalty }] of rules.entries()) {
      assert.ok(Number.isInteger(penalty), `the penalty of ${code} must be a whole number`)
      if (penalty < MIN_DEFECT_PENALTY) continue

      const below = computeMaxPenalty(rules.slice(position + 1), { hasOneLastResort })
      assert.ok(penalty > below, `${code} has the penalty ${penalty}, but the rules below it add up to ${below}`)
    }
  })
}

test('only the control-plane penalty is odd on Layer 2, so that the election of a shared address can remove it', () => {
  const odd = LAYER2_RULES.filter(({ penalty }) => (penalty & CONTROL_PLANE_PENALTY) !== 0).map(({ code }) => code)

  assert.equal(CONTROL_PLANE_PENALTY, 1)
  assert.deepEqual(odd, ['controlPlane'])
})

test('the election version is that of the newest rule for Layer 2, which would otherwise never apply', () => {
  assert.equal(Math.max(...LAYER2_RULES.map(({ since = 0 }) => since)), ELECTION_VERSION)
})
