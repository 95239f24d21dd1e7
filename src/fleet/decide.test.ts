// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { checkHistories, happen } from '../../test/sim/fleet-histories.ts'
import { FleetModel } from '../../test/sim/fleet-model.ts'
import type { FleetScene } from './decide.ts'

type Policy = FleetScene['service']
const ANYCAST: Policy = { policy: 'all', failbackMs: 0 }
const ORDERED: Policy = { policy: 'failover', failbackMs: 0 }
const LATER: Policy = { policy: 'failover', failbackMs: 60_000 }
const MANUAL: Policy = { policy: 'failover', failbackMs: 'manual' }

/** The words are those of test/sim/fleet-histories.ts, and `>ab`: clients of the address reach a and b now. */
type Case = readonly [name: string, service: Policy, story: string]

const CASES: readonly Case[] = [
  ['all clusters serve', ANYCAST, '>abc'],
  ['one that fails its checks does not, until it passes them', ANYCAST, '-a >bc +a >abc'],
  ['where all fail, all serve', ANYCAST, '-a >bc -b >c -c >abc +a >a'],
  ['one without endpoints does not serve', ANYCAST, '0a >bc 0b >c 0c > 1b >b'],
  ['a drained one gives its traffic away', ANYCAST, '~a >bc ~b >c'],
  ['but the last one that serves does not', ANYCAST, '~a -b 0c >a'],
  ['a drained cluster whose Pods restart does not serve again', ANYCAST, '~a 0a 1a >bc'],
  ['a drained cluster that cannot read the others any more takes no traffic back', ORDERED, '~a >b a/b a/c >b'],
  ['a drained cluster is better than one that fails', ANYCAST, '-b -c >a ~a >a'],
  ['drained for an upgrade of its API server, it serves when the others are lost', ORDERED, '~a >b fa xb xc >a'],
  ['it fails and cannot say so: the next one takes the traffic, and gives it back', ORDERED, 'fa -a >b +a >a'],
  ['but not the one after that', ORDERED, 'fa -a xb >c ob >b ta >b +a >a'],
  ['with failback by hand, the traffic stays there', MANUAL, 'fa -a >b +a >b ta >b'],
  ['the first in the order serves', ORDERED, '>a -a >b -b >c +a >a'],
  ['a lost cluster serves again when it is back', ORDERED, 'xa >b oa >a'],
  ['a cut between two clusters moves nothing', ORDERED, 'a/b >a b/c >a a|b b|c >a'],
  ['a cluster that reaches nobody moves nothing', ORDERED, 'a/b a/c >a'],
  ['but one that also fails its checks leaves the traffic to others', ORDERED, 'a/b a/c -a >b +a >a'],
  ['traffic stays where it went', MANUAL, '>a -a >b +a >b 3600 >b'],
  ['until somebody drains that cluster', MANUAL, '-a +a >b ~b >a =b >a'],
  ['or that cluster fails', MANUAL, '-a +a >b -b >a +b >a'],
  ['a lost cluster comes back and does not take the traffic back', MANUAL, 'xa 10 >b oa >b'],
  ['nor does the one that served after it', MANUAL, '-a >b xb 10 >c ob >c +a >c'],
  [
    'it stays while links are cut, also to a cluster that then reaches nobody',
    MANUAL,
    '-a +a >b a/b >b a/c >b a|b a|c >b',
  ],
  ['traffic returns after a minute', LATER, '-a >b +a 30 >b 40 >a'],
  ['the minute begins again with each failure', LATER, '-a +a 50 -a +a 50 >b 20 >a'],
]

function playStory(names: readonly string[], service: Policy, story: string): void {
  const fleet = new FleetModel({ names, service })
  fleet.settle()
  for (const [index, word] of story.split(' ').entries()) {
    if (word.startsWith('>')) assert.equal(fleet.serving, word.slice(1), `at word ${index}, ${word}`)
    else happen(fleet, word)
    fleet.settle()
  }
}

for (const [name, service, story] of CASES) {
  test(`${name}: ${story}`, () => playStory(['a', 'b', 'c'], service, story))
}

test('two clusters without a witness: a cut link looks like a lost cluster, and moves nothing either', () => {
  const fleet = new FleetModel({ names: ['a', 'b'], service: MANUAL })
  fleet.settle()
  happen(fleet, 'a/b')
  fleet.settle()
  assert.equal(fleet.serving, 'a')
  happen(fleet, 'a|b')
  fleet.settle()
  assert.equal(fleet.serving, 'a')
})

const WITHOUT_WITNESS: readonly Case[] = [
  ['a partition does not undo a failover', MANUAL, '-a +a >b a/b 10 >b 3600 >b a|b >b 60 >b'],
  ['nor does a restart of the preferred cluster during the partition', MANUAL, '-a +a a/b 10 ra 10 >b a|b 10 >b'],
  ['nor its recovery during the partition', MANUAL, '-a >b a/b 10 +a 10 >b a|b 10 >b'],
  ['a partition does not shorten a timed failback', LATER, '-a +a a/b 10 >b 20 >b 50 >a a|b 10 >a'],
  ['a lost holder does not get the traffic back', MANUAL, '-a +a >b xb >a 10 >a ob >a 60 >a'],
  ['a holder that fails during the partition gives way', MANUAL, '-a +a a/b 10 -b >a a|b >a +b >a'],
  ['a holder that is drained during the partition gives way', MANUAL, '-a +a a/b 10 ~b >a a|b >a =b >a'],
]
for (const [name, service, story] of WITHOUT_WITNESS) {
  test(`two clusters without a witness: ${name}: ${story}`, () => playStory(['a', 'b'], service, story))
}

test('two clusters with a witness: a cut link moves nothing, a lost cluster does', () => {
  const fleet = new FleetModel({ names: ['a', 'b'], service: MANUAL, hasWitness: true })
  fleet.settle()
  happen(fleet, 'a/b')
  fleet.settle()
  assert.equal(fleet.serving, 'a')
})

test('two clusters with a witness: one that reaches neither the other one nor the witness takes no traffic back', () => {
  const fleet = new FleetModel({ names: ['a', 'b'], service: MANUAL, hasWitness: true })
  for (const word of ['-a', '+a']) {
    fleet.settle()
    happen(fleet, word)
  }
  // It notices the cuts one after the other, and reaches the witness again before it has read the other cluster.
  for (const word of ['a/b', 'a/*', '60', 'a|*', 'a|b']) {
    fleet.settle()
    assert.equal(fleet.serving, 'b', `before ${word}`)
    happen(fleet, word)
  }
  fleet.settle()
  assert.equal(fleet.serving, 'b')
})

test('with failback by hand, a drain that ends as soon as another cluster serves has moved the traffic', () => {
  // The other one reads of the drain some rounds later.
  const fleet = new FleetModel({ names: ['a', 'b'], service: MANUAL, delay: () => 3 })
  fleet.settle()
  happen(fleet, '~a')
  for (let round = 0; fleet.serving !== 'b'; round++) {
    assert.ok(round < 10)
    fleet.round()
  }
  happen(fleet, '=a')
  fleet.settle()
  assert.equal(fleet.serving, 'b')
})

for (const service of [ANYCAST, ORDERED, MANUAL]) {
  test(`${service.policy}, failback ${service.failbackMs}: clusters that become bad together never leave the address alone`, () => {
    const fleet = new FleetModel({ names: ['a', 'b'], service })
    fleet.settle()
    for (const word of ['~a', '~b']) happen(fleet, word)
    for (let round = 0; round < 20; round++) {
      fleet.round()
      assert.notEqual(fleet.serving, '', `round ${round}`)
    }
  })
}

test('whatever happens, each way leads clients to a cluster that serves', () => checkHistories(300, 1))
