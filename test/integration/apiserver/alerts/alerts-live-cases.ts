// SPDX-License-Identifier: Apache-2.0
/** Tests an alert that Prometheus evaluates live, while the failure is active. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { SLOW_POLLING, waitUntil } from '../../../framework/netns/poll.ts'
import { NODE_NAMES } from '../routers/routers-fixture.ts'
import { fixture } from './alerts-shared-fixture.ts'

const { prometheus, routers } = fixture

async function waitForFiringAlerts(count: number): Promise<void> {
  await waitUntil(
    async () => {
      const alerts = await prometheus.listAlerts()
      return alerts.filter(({ state }) => state === 'firing').length === count
    },
    `${count} alerts fire`,
    SLOW_POLLING,
  )
}

/** Returns the first time after `startS` at which an alert was in this state. Both times are Unix seconds. */
async function findFirstAlertTime(state: 'pending' | 'firing', startS: number): Promise<number> {
  const span = { startS, endS: Date.now() / 1000, stepS: 0.1 }
  const [series] = await prometheus.queryRange(`count(ALERTS{alertstate="${state}"})`, span)
  const [first] = series?.values ?? []
  assert.ok(first, `no alert was ${state}`)
  return first[0]
}

test('an alert of the chart goes from pending to firing in a live Prometheus and resolves after recovery', async () => {
  await waitForFiringAlerts(0)
  const startS = Date.now() / 1000
  await routers.stopRouter('router-2')
  await waitForFiringAlerts(3)
  const summaries = (await prometheus.listAlerts()).map(({ annotations }) => annotations['summary'])
  assert.deepEqual(
    new Set(summaries),
    new Set(NODE_NAMES.map((node) => `speaker-${node} has no BGP session with 192.168.1.2:179`)),
  )
  await fixture.startRouter('router-2')
  await waitForFiringAlerts(0)
  assert.ok((await findFirstAlertTime('pending', startS)) < (await findFirstAlertTime('firing', startS)))
})
