// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  applyFleetEvent,
  checkFleetFailoverHistories,
} from '../../../../test/framework/fake/fleet-failover-properties.ts'
import { FleetModel } from '../../../../test/framework/fake/fleet-model.ts'
import type { RouteRankInput } from './route-rank.ts'

type Policy = RouteRankInput['service']
const ANYCAST: Policy = { policy: 'all', failbackMs: 0 }
const ORDERED: Policy = { policy: 'failover', failbackMs: 0 }
const DELAYED: Policy = { policy: 'failover', failbackMs: 60_000 }
const MANUAL: Policy = { policy: 'failover', failbackMs: 'manual' }

/**
 * A failover scenario. Steps use the notation of the fleet simulation in test/; `>ab` asserts that clients now reach
 * clusters a and b.
 */
type Case = Readonly<{ name: string; service: Policy; scenario: string }>

const CASES: readonly Case[] = [
  { name: 'anycast: all healthy clusters serve', service: ANYCAST, scenario: '>abc' },
  {
    name: 'anycast: a cluster that fails its health check stops serving until it recovers',
    service: ANYCAST,
    scenario: '-a >bc +a >abc',
  },
  {
    name: 'anycast: all clusters serve when all fail their health checks',
    service: ANYCAST,
    scenario: '-a >bc -b >c -c >abc +a >a',
  },
  {
    name: 'anycast: a cluster without endpoints does not serve',
    service: ANYCAST,
    scenario: '0a >bc 0b >c 0c > 1b >b',
  },
  { name: 'anycast: a drained cluster stops receiving traffic', service: ANYCAST, scenario: '~a >bc ~b >c' },
  {
    name: 'anycast: a drained cluster keeps serving if no other cluster can',
    service: ANYCAST,
    scenario: '~a -b 0c >a',
  },
  {
    name: 'anycast: a drained cluster does not resume serving when its Pods restart',
    service: ANYCAST,
    scenario: '~a 0a 1a >bc',
  },
  {
    name: 'failover: a drained cluster does not take traffic back when it loses contact with the others',
    service: ORDERED,
    scenario: '~a >b a/b a/c >b',
  },
  { name: 'anycast: a drained cluster is preferred to a failing one', service: ANYCAST, scenario: '-b -c >a ~a >a' },
  {
    name: 'failover: a drained cluster whose API server is down serves when the others are lost',
    service: ORDERED,
    scenario: '~a >b fa xb xc >a',
  },
  {
    name: 'failover: the next cluster overrides a failing cluster that cannot update its rank, until that recovers',
    service: ORDERED,
    scenario: 'fa -a >b +a >a',
  },
  {
    name: 'failover: the third cluster overrides a stuck failing cluster only while the second is lost',
    service: ORDERED,
    scenario: 'fa -a xb >c ob >b ta >b +a >a',
  },
  {
    name: 'manual failback: traffic stays with the overriding cluster after the stuck cluster recovers',
    service: MANUAL,
    scenario: 'fa -a >b +a >b ta >b',
  },
  {
    name: 'failover: the first healthy cluster in spec.clusters serves',
    service: ORDERED,
    scenario: '>a -a >b -b >c +a >a',
  },
  { name: 'failover: a lost cluster serves again when it returns', service: ORDERED, scenario: 'xa >b oa >a' },
  {
    name: 'failover: a partition between two clusters moves no traffic',
    service: ORDERED,
    scenario: 'a/b >a b/c >a a|b b|c >a',
  },
  { name: 'failover: isolating the serving cluster moves no traffic', service: ORDERED, scenario: 'a/b a/c >a' },
  {
    name: 'failover: an isolated cluster that fails its health check yields the traffic',
    service: ORDERED,
    scenario: 'a/b a/c -a >b +a >a',
  },
  {
    name: 'manual failback: traffic does not return to a recovered cluster',
    service: MANUAL,
    scenario: '>a -a >b +a >b 3600 >b',
  },
  {
    name: 'manual failback: traffic returns when the active cluster is drained',
    service: MANUAL,
    scenario: '-a +a >b ~b >a =b >a',
  },
  {
    name: 'manual failback: traffic returns when the active cluster fails',
    service: MANUAL,
    scenario: '-a +a >b -b >a +b >a',
  },
  {
    name: 'manual failback: a lost preferred cluster does not take the traffic back when it returns',
    service: MANUAL,
    scenario: 'xa 10 >b oa >b',
  },
  {
    name: 'manual failback: a lost second cluster does not take the traffic back from the third',
    service: MANUAL,
    scenario: '-a >b xb 10 >c ob >c +a >c',
  },
  {
    name: 'manual failback: traffic stays in place during partitions, even if the preferred cluster is isolated',
    service: MANUAL,
    scenario: '-a +a >b a/b >b a/c >b a|b a|c >b',
  },
  { name: 'delayed failback: traffic returns after one minute', service: DELAYED, scenario: '-a >b +a 30 >b 40 >a' },
  {
    name: 'delayed failback: each failure restarts the delay',
    service: DELAYED,
    scenario: '-a +a 50 -a +a 50 >b 20 >a',
  },
]

function runScenario(names: readonly string[], service: Policy, scenario: string): void {
  const fleet = new FleetModel({ names, service })
  fleet.settle()
  for (const [index, step] of scenario.split(' ').entries()) {
    if (step.startsWith('>')) assert.equal(fleet.serving, step.slice(1), `at step ${index}, ${step}`)
    else applyFleetEvent(fleet, step)
    fleet.settle()
  }
}

for (const { name, service, scenario } of CASES) {
  test(`GlobalService traffic moves between clusters as expected with ${name} (${scenario})`, () =>
    runScenario(['a', 'b', 'c'], service, scenario))
}

test('without an external witness address, a partition between two clusters moves no traffic although it resembles a lost cluster', () => {
  const fleet = new FleetModel({ names: ['a', 'b'], service: MANUAL })
  fleet.settle()
  applyFleetEvent(fleet, 'a/b')
  fleet.settle()
  assert.equal(fleet.serving, 'a')
  applyFleetEvent(fleet, 'a|b')
  fleet.settle()
  assert.equal(fleet.serving, 'a')
})

const WITHOUT_WITNESS: readonly Case[] = [
  {
    name: 'a partition does not undo a failover',
    service: MANUAL,
    scenario: '-a +a >b a/b 10 >b 3600 >b a|b >b 60 >b',
  },
  {
    name: 'restarting the preferred cluster during a partition does not undo a failover',
    service: MANUAL,
    scenario: '-a +a a/b 10 ra 10 >b a|b 10 >b',
  },
  {
    name: 'recovery of the preferred cluster during a partition does not undo a failover',
    service: MANUAL,
    scenario: '-a >b a/b 10 +a 10 >b a|b 10 >b',
  },
  {
    name: 'a partition does not shorten the failback delay',
    service: DELAYED,
    scenario: '-a +a a/b 10 >b 20 >b 50 >a a|b 10 >a',
  },
  {
    name: 'a lost active cluster does not get the traffic back',
    service: MANUAL,
    scenario: '-a +a >b xb >a 10 >a ob >a 60 >a',
  },
  {
    name: 'an active cluster that fails during a partition yields',
    service: MANUAL,
    scenario: '-a +a a/b 10 -b >a a|b >a +b >a',
  },
  {
    name: 'an active cluster that is drained during a partition yields',
    service: MANUAL,
    scenario: '-a +a a/b 10 ~b >a a|b >a =b >a',
  },
]
for (const { name, service, scenario } of WITHOUT_WITNESS) {
  test(`GlobalService routing between two clusters without an external witness address: ${name} (${scenario})`, () =>
    runScenario(['a', 'b'], service, scenario))
}

test('a partition between two clusters moves no GlobalService traffic if both can reach an external witness address', () => {
  const fleet = new FleetModel({ names: ['a', 'b'], service: MANUAL, hasWitness: true })
  fleet.settle()
  applyFleetEvent(fleet, 'a/b')
  fleet.settle()
  assert.equal(fleet.serving, 'a')
})

test('a cluster that reaches neither the other cluster nor the external witness address does not take traffic back', () => {
  const fleet = new FleetModel({ names: ['a', 'b'], service: MANUAL, hasWitness: true })
  for (const step of ['-a', '+a']) {
    fleet.settle()
    applyFleetEvent(fleet, step)
  }
  // Cluster a detects the two cuts one after the other, and reaches the witness again before it has read cluster b.
  for (const step of ['a/b', 'a/*', '60', 'a|*', 'a|b']) {
    fleet.settle()
    assert.equal(fleet.serving, 'b', `before ${step}`)
    applyFleetEvent(fleet, step)
  }
  fleet.settle()
  assert.equal(fleet.serving, 'b')
})

test("with manual failback, traffic stays with the new cluster even if the old cluster's drain ends as soon as the new one serves", () => {
  // Cluster b learns of the drain several rounds later.
  const fleet = new FleetModel({ names: ['a', 'b'], service: MANUAL, delay: () => 3 })
  fleet.settle()
  applyFleetEvent(fleet, '~a')
  for (let round = 0; fleet.serving !== 'b'; round++) {
    assert.ok(round < 10)
    fleet.runRound()
  }
  applyFleetEvent(fleet, '=a')
  fleet.settle()
  assert.equal(fleet.serving, 'b')
})

/** Returns a fleet in which b, c and d have all begun to override a, because they noticed its failure at once. */
function createOverridingFleet(service: Policy): FleetModel {
  const fleet = new FleetModel({ names: ['a', 'b', 'c', 'd'], service, delay: () => 1 })
  fleet.settle()
  for (const step of ['fa', '-a']) applyFleetEvent(fleet, step)
  fleet.runRound()
  assert.equal(fleet.serving, 'bcd')
  return fleet
}

for (const service of [ORDERED, MANUAL]) {
  test(`with failback ${service.failbackMs}, clusters that override a stuck cluster at once do not all yield to each other`, () => {
    const fleet = createOverridingFleet(service)
    for (let round = 0; round < 10; round++) {
      fleet.runRound()
      assert.notEqual(fleet.serving, 'a', `round ${round}`)
    }
    assert.equal(fleet.serving, 'b')
  })

  test(`with failback ${service.failbackMs}, a cluster does not rely on the override of a cluster that it can no longer read`, () => {
    const fleet = createOverridingFleet(service)
    while (fleet.serving.includes('c')) fleet.runRound()
    for (const step of ['fc', 'xb']) applyFleetEvent(fleet, step)
    fleet.settle()
    assert.equal(fleet.serving, 'd')
  })
}

for (const service of [ANYCAST, ORDERED, MANUAL]) {
  test(`with policy ${service.policy} and failback ${service.failbackMs}, a GlobalService stays reachable when all clusters are drained at once`, () => {
    const fleet = new FleetModel({ names: ['a', 'b'], service })
    fleet.settle()
    for (const step of ['~a', '~b']) applyFleetEvent(fleet, step)
    for (let round = 0; round < 20; round++) {
      fleet.runRound()
      assert.notEqual(fleet.serving, '', `round ${round}`)
    }
  })
}

test('routes, DNS and the balancer all send clients to a serving cluster in random failure histories', () =>
  checkFleetFailoverHistories(300, 1))
