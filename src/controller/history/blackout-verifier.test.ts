// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { SimClock } from '../../../test/framework/fake/clock.ts'
import { buildJournalEvent, HistoryStore } from '../../../test/framework/fake/history-cluster.ts'
import { buildIncident } from '../../../test/framework/fake/incidents.ts'
import { BLACKOUT } from '../../findings/incident-history.ts'
import { describeDuration } from '../../findings/incident-text.ts'
import { STOPPED_CONDITION } from '../../model/configuration-state.ts'

const SETTLE_MS = 200_000
const DAY = 86_400

/** All times are in seconds before the speaker of node `a` began to announce. */
type PodFacts = Readonly<{ started: number; ready?: number; exit?: number | null; reason?: string }>
type Facts = Readonly<{
  pods: Readonly<Record<string, PodFacts>>
  leaderGap?: readonly [from: number, to: number]
  lastStop?: number
}>

function createStore({ pods, leaderGap, lastStop }: Facts) {
  const clock = new SimClock()
  const store = new HistoryStore(clock)
  const endMs = clock.wallMs()
  const toMs = (seconds: number) => endMs - 1000 * seconds
  const format = (seconds: number) => new Date(toMs(seconds)).toISOString()

  const setPods = (byNode: Facts['pods']) => {
    store.pods = Object.entries(byNode).map(([nodeName, { started, ready, exit, reason = 'Error' }]) => {
      const lastState = exit === undefined ? {} : { terminated: { reason, finishedAt: exit && format(exit) } }
      const status = {
        conditions: ready === undefined ? [] : [{ type: 'Ready', status: 'True', lastTransitionTime: format(ready) }],
        containerStatuses: [{ name: 'speaker', state: { running: { startedAt: format(started) } }, lastState }],
      }
      return { metadata: { name: nodeName }, spec: { nodeName }, status }
    })
  }
  setPods(pods)

  if (lastStop !== undefined) {
    const { type, object } = buildJournalEvent('b', undefined)
    const conditions = [{ ...STOPPED_CONDITION, lastTransitionTime: format(lastStop) }]
    store.journals.onEvent({ type, object: { ...object, status: { conditions } } })
  }

  const report = (node: string) => {
    const services = [{ name: 'default/web', effect: 'unannounced' as const }]
    const incident = buildIncident({ cause: BLACKOUT, node, startMs: endMs, durationMs: 0, services })
    const journal = { id: node.repeat(8), count: 1, open: [], reports: [{ number: 1, incident }] }
    store.journals.onEvent(buildJournalEvent(node, JSON.stringify(journal)))
  }
  report('a')

  store.lead({ getLeaderGap: () => leaderGap && { fromMs: toMs(leaderGap[0]), toMs: toMs(leaderGap[1]) } })
  const listDurations = () => store.read().incidents.map((incident) => describeDuration(incident, 0))
  return { clock, store, setPods, report, listDurations }
}

const BOOTED = { started: 5, ready: -1, exit: 20, reason: 'Unknown' }
const OLD = { started: DAY, ready: DAY }

const CASES: readonly (Facts & Readonly<{ name: string; seconds?: number }>)[] = [
  { name: 'a power loss of the only node', pods: { a: BOOTED }, leaderGap: [50, 8], lastStop: DAY, seconds: 50 },
  { name: 'a power loss, if the controller is late', pods: { a: BOOTED }, leaderGap: [50, -30], seconds: 50 },
  {
    name: 'a power loss that one node does not return from',
    pods: { a: BOOTED, b: { started: DAY, exit: DAY } },
    leaderGap: [50, 8],
    seconds: 50,
  },
  { name: "a power loss that spares the controller's node", pods: { a: BOOTED }, leaderGap: [DAY, DAY], seconds: 20 },
  {
    name: 'a power loss after which the container runtime knows nothing',
    pods: { a: { ...BOOTED, exit: null, reason: 'ContainerStatusUnknown' } },
    lastStop: DAY,
    seconds: 5,
  },
  { name: 'a crash of the only speaker', pods: { a: { started: 2, exit: 12 } }, leaderGap: [40, 39], seconds: 12 },
  {
    name: 'the deletion of all Pods',
    pods: { a: { started: 2 }, b: { started: 3, ready: -1 } },
    lastStop: 9,
    seconds: 9,
  },
  { name: 'an installation', pods: { a: { started: 2 }, b: { started: 3 } } },
  { name: 'a new node behind a firewall', pods: { a: { started: 2 }, b: OLD }, lastStop: 2 * DAY },
  { name: 'a node that boots on a blocked port', pods: { a: BOOTED, b: OLD }, leaderGap: [50, 8] },
  {
    name: 'a boot while the switch is off, and the other nodes are not ready',
    pods: { a: BOOTED, b: { started: DAY, ready: -20 } },
    leaderGap: [50, -10],
  },
]

for (const { name, seconds, ...facts } of CASES) {
  test(`the history has ${seconds ? 'a' : 'no'} blackout for ${name}`, async () => {
    const { clock, store, listDurations } = createStore(facts)

    await clock.advance(SETTLE_MS)
    const { podListCount } = store
    await clock.advance(SETTLE_MS)

    assert.deepEqual(listDurations(), seconds ? [`about ${seconds}.00 s`] : [])
    assert.deepEqual([store.read().dropped.unread, store.podListCount], [0, podListCount])
    assert.ok(podListCount <= 20)
  })
}

test("a blackout waits until a dead node's Pod no longer looks ready, and two reports make one incident", async () => {
  const facts = { pods: { a: BOOTED, b: BOOTED, c: OLD }, leaderGap: [50, 8] as const }
  const { clock, store, setPods, report, listDurations } = createStore(facts)
  report('b')

  await clock.advance(60_000)
  assert.deepEqual(listDurations(), [])

  setPods({ ...facts.pods, c: { started: DAY } })
  await clock.advance(15_000)
  assert.deepEqual(listDurations(), ['about 50.00 s'])
  assert.equal(store.read().incidents[0]?.node, undefined)
})
