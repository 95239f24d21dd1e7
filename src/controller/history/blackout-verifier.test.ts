// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { SimClock } from '../../../test/framework/fake/clock.ts'
import { buildJournalEvent, HistoryStore } from '../../../test/framework/fake/history-cluster.ts'
import { buildHistory, buildIncident } from '../../../test/framework/fake/incidents.ts'
import { encodeHistory } from '../../findings/incident-history.ts'
import { BLACKOUT, describeDuration } from '../../findings/incident-text.ts'
import { STOPPED_CONDITION } from '../../model/configuration-state.ts'

const SETTLE_MS = 200_000
const DAY = 86_400
const EXIT_CODES: Readonly<Record<string, number>> = { Completed: 0 }

/** All times are in seconds before the speaker of node `a` began to announce. */
type PodFacts = Readonly<{ started: number; ready?: number; exit?: number | null; reason?: string }>
type Facts = Readonly<{
  pods: Readonly<Record<string, PodFacts>>
  leaderGap?: readonly [from: number, to: number]
  lastStop?: number
  since?: number
}>

function createStore({ pods, leaderGap, lastStop, since = 10 * DAY }: Facts) {
  const clock = new SimClock()
  const store = new HistoryStore(clock)
  const endMs = clock.wallMs()
  const toMs = (seconds: number) => endMs - 1000 * seconds
  const format = (seconds: number) => new Date(toMs(seconds)).toISOString()

  const setPods = (byNode: Facts['pods']) => {
    store.pods = Object.entries(byNode).map(([nodeName, { started, ready, exit, reason = 'Error' }]) => {
      const lastState =
        exit === undefined
          ? {}
          : { terminated: { reason, exitCode: EXIT_CODES[reason] ?? 1, finishedAt: exit && format(exit) } }
      const status = {
        conditions: ready === undefined ? [] : [{ type: 'Ready', status: 'True', lastTransitionTime: format(ready) }],
        containerStatuses: [{ name: 'speaker', state: { running: { startedAt: format(started) } }, lastState }],
      }
      return {
        metadata: { creationTimestamp: format(exit === undefined ? started + 1 : 9 * DAY) },
        spec: { nodeName },
        status,
      }
    })
  }
  setPods(pods)
  store.data = encodeHistory(buildHistory([], { since: format(since) }))

  if (lastStop !== undefined) {
    const { type, object } = buildJournalEvent('b', undefined)
    const conditions = [{ ...STOPPED_CONDITION, lastTransitionTime: format(lastStop) }]
    store.journals.onEvent({ type, object: { ...object, status: { conditions } } })
  }

  const report = (node: string) => {
    const services = [{ name: 'default/web', effect: 'unannounced' as const }]
    const incident = buildIncident({
      cause: BLACKOUT,
      node,
      startMs: endMs,
      durationMs: 0,
      services,
      omittedServices: 7,
    })
    const journal = { id: node.repeat(8), count: 1, open: [], reports: [{ number: 1, incident }] }
    store.journals.onEvent(buildJournalEvent(node, JSON.stringify(journal)))
  }
  report('a')

  store.lead({ getLeaderGap: () => leaderGap && { fromMs: toMs(leaderGap[0]), toMs: toMs(leaderGap[1]) } })
  const listDurations = () =>
    store.read().incidents.map((incident) => `${incident.kind}, ${describeDuration(incident, 0)}`)
  return { clock, store, setPods, report, listDurations }
}

const BOOTED = { started: 5, ready: -1, exit: 20, reason: 'Unknown' }
const OLD = { started: DAY, ready: DAY }

const CASES: readonly (Facts & Readonly<{ name: string; expected?: string }>)[] = [
  {
    name: 'a power loss of the only node',
    pods: { a: BOOTED },
    leaderGap: [50, 8],
    lastStop: DAY,
    expected: 'failure, about 50',
  },
  {
    name: 'a power loss, if the controller is late',
    pods: { a: BOOTED },
    leaderGap: [50, -30],
    expected: 'failure, about 50',
  },
  {
    name: 'a power loss that one node does not return from',
    pods: { a: BOOTED, b: { started: DAY, exit: DAY } },
    leaderGap: [50, 8],
    expected: 'failure, about 50',
  },
  {
    name: "a power loss that spares the controller's node",
    pods: { a: BOOTED },
    leaderGap: [DAY, DAY],
    expected: 'failure, at least 20',
  },
  {
    name: 'a power loss after which the container runtime knows nothing',
    pods: { a: { ...BOOTED, exit: null, reason: 'ContainerStatusUnknown' } },
    lastStop: DAY,
    expected: 'failure, at least 5',
  },
  {
    name: 'a crash of the only speaker',
    pods: { a: { started: 2, exit: 12 } },
    leaderGap: [40, 39],
    expected: 'failure, about 12',
  },
  {
    name: 'the deletion of all Pods',
    pods: { a: { started: 2 }, b: { started: 3, ready: -1 } },
    lastStop: 9,
    expected: 'planned, about 9',
  },
  {
    name: 'an orderly reboot',
    pods: { a: { started: 5, exit: 52, reason: 'Completed' } },
    leaderGap: [50, 8],
    expected: 'planned, about 50',
  },
  {
    name: 'a power loss that a second leader records',
    pods: { a: BOOTED },
    leaderGap: [-30, -45],
    lastStop: DAY,
    expected: 'failure, at least 20',
  },
  {
    name: 'a slow join in a rollout',
    pods: { a: { started: 3 }, b: { started: -9 } },
    leaderGap: [8, 7],
    lastStop: -4,
  },
  { name: 'a second installation', pods: { a: { started: 2 } }, leaderGap: [DAY, 4], since: 3 },
  { name: 'an installation', pods: { a: { started: 2 }, b: { started: 3 } } },
  { name: 'a new node behind a firewall', pods: { a: { started: 2 }, b: OLD }, lastStop: 2 * DAY },
  { name: 'a node that boots on a blocked port', pods: { a: BOOTED, b: OLD }, leaderGap: [50, 8] },
  {
    name: 'a boot while the switch is off, and the other nodes are not ready',
    pods: { a: BOOTED, b: { started: DAY, ready: -20 } },
    leaderGap: [50, -10],
  },
]

for (const { name, expected, ...facts } of CASES) {
  test(`the history has ${expected ? 'a' : 'no'} blackout for ${name}`, async () => {
    const { clock, store, listDurations } = createStore(facts)

    await clock.advance(SETTLE_MS)
    const { podListCount } = store
    await clock.advance(SETTLE_MS)

    assert.deepEqual(listDurations(), expected ? [`${expected}.00 s`] : [])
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
  assert.deepEqual(listDurations(), ['failure, about 50.00 s'])
  const [incident] = store.read().incidents
  assert.deepEqual([incident?.node, incident?.omittedServices], [undefined, 7])
})
