// SPDX-License-Identifier: Apache-2.0
/** Tests an alert that Prometheus evaluates live, while the failure is active. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { scene } from './alerts-open.ts'
import { NODES } from './routers-scene.ts'
import { becomes } from './routers-sights.ts'

const { prometheus, routers } = scene

async function fires(count: number): Promise<void> {
  await becomes(`${count} alerts fire`, async () => {
    const alerts = await prometheus.alerts()
    return alerts.filter(({ state }) => state === 'firing').length === count
  })
}

/** Returns the first time after `startS` at which an alert was in this state. Both times are Unix seconds. */
async function since(state: 'pending' | 'firing', startS: number): Promise<number> {
  const span = { startS, endS: Date.now() / 1000, stepS: 0.1 }
  const [series] = await prometheus.range(`count(ALERTS{alertstate="${state}"})`, span)
  const [first] = series?.values ?? []
  assert.ok(first, `no alert was ${state}`)
  return first[0]
}

test('an alert of the chart goes from pending to firing in a live Prometheus and resolves after recovery', async () => {
  await fires(0)
  const startS = Date.now() / 1000
  await routers.stopRouter('router-2')
  await fires(3)
  const said = (await prometheus.alerts()).map(({ annotations }) => annotations['summary'])
  assert.deepEqual(
    new Set(said),
    new Set(NODES.map((node) => `speaker-${node} has no BGP session with 192.168.1.2:179`)),
  )
  await scene.startRouter('router-2')
  await fires(0)
  assert.ok((await since('pending', startS)) < (await since('firing', startS)))
})
