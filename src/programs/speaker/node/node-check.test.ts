// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { SimClock } from '../../../../test/sim/clock.ts'
import { NodeCheck } from './node-check.ts'

/** Creates a check runner whose runs return findings with the codes in `state.found`. */
function rig() {
  const clock = new SimClock()
  const state = { found: [] as string[], peerNodes: [] as string[], looks: 0, told: '' }
  const check = new NodeCheck({
    clock,
    look: () => {
      state.looks++
      return state.found.map((code) => ({
        code,
        severity: 'warning',
        message: '',
        fix: '',
        peerNodes: state.peerNodes,
      }))
    },
    tell: (findings) => (state.told = findings.map(({ code }) => code).join()),
  })
  return { clock, state, check }
}

test('NodeCheckRunner checks a healthy node once after a burst of changes and then sets no timer', async () => {
  const { clock, state, check } = rig()
  for (let at = 0; at < 5; at++) check.changed()
  await clock.advance(3_600_000)
  assert.deepEqual([state.looks, clock.waiting], [1, 0])
})

test('NodeCheckRunner reports a finding after 10 s, even during continuous changes', async () => {
  for (const changes of [1, 10]) {
    const { clock, state, check } = rig()
    state.found = ['interfaceMissing']
    for (let second = 0; second < 10; second++) {
      assert.equal(state.told, '')
      if (second < changes) check.changed()
      await clock.advance(1000)
    }
    assert.equal(state.told, 'interfaceMissing')
  }
})

test('NodeCheckRunner ignores a rolling restart of speakers and keeps a finding when another speaker becomes unreachable', async () => {
  const { clock, state, check } = rig()
  const miss = async (nodes: string, forMs: number) => {
    Object.assign(state, { found: ['speakerUnreached'], peerNodes: nodes.split(' and ') })
    check.changed()
    await clock.advance(forMs)
    return state.told
  }
  for (const node of ['a', 'b', 'c', 'd']) assert.equal(await miss(node, 6000), '')
  assert.equal(await miss('d', 6000), 'speakerUnreached')
  assert.equal(await miss('d and e', 3000), 'speakerUnreached')
})

test('NodeCheckRunner polls a finding whose resolution causes no event until it clears', async () => {
  const { clock, state, check } = rig()
  state.found = ['reversePathFilter']
  check.changed()
  await clock.advance(60_000)
  assert.equal(state.told, 'reversePathFilter')
  state.found = ['mtuDiffers']
  await clock.advance(20_000)
  assert.deepEqual([state.told, clock.waiting], ['mtuDiffers', 0])
})
