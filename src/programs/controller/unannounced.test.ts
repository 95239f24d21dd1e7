// SPDX-License-Identifier: Apache-2.0
/** Tests that the condition, event, log line and metric of an unannounced Service agree. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { l2, pool } from '../../../test/model/objects.ts'
import { MemoryObjects } from '../../../test/sim/memory-objects.ts'
import { type Clock, systemClock } from '../../lib/clock.ts'
import { createLog } from '../../lib/log.ts'
import { Metrics } from '../../lib/metrics.ts'
import type { KubeObject } from '../../lib/object.ts'
import type { Unannounced } from '../../plan/unannounced.ts'
import type { AnnouncerHooks } from './announcers.ts'
import { Controller } from './controller.ts'
import { holdingOf } from './holding.ts'
import { registerServiceMetrics } from './metrics.ts'

/** Creates a clock whose timers fire immediately and advance its time. */
function hasty(): Clock {
  let nowMs = 0
  const after = (delayMs: number, fire: () => void) =>
    systemClock.after(0, () => {
      nowMs += delayMs
      fire()
    })
  return { monotonicMs: () => nowMs, wallMs: () => nowMs, after }
}

const web: KubeObject = {
  apiVersion: 'v1',
  kind: 'Service',
  metadata: { name: 'web', namespace: 'default', labels: {}, annotations: {} },
  spec: { type: 'LoadBalancer', ports: [{ port: 80 }] },
}
const NO_SESSIONS = { all: [], isUnheard: false }
const WHY = { reason: 'noEndpoints', message: 'default/web has no endpoint that can serve, on any node' } as const

/** Starts a leading controller. No speaker announces anything until `announce` is called. */
async function lead(api: MemoryObjects, clock = hasty()) {
  const lines: string[] = []
  const told: { hooks: AnnouncerHooks | null; isAnnounced: boolean; why: Unannounced | null } = {
    hooks: null,
    isAnnounced: false,
    why: WHY,
  }
  const client = api.open()
  const controller = new Controller({
    source: client,
    sink: client,
    log: createLog('warn', (line) => lines.push(line)),
    clock,
    namespace: 'metallb-system',
    classes: [],
    fillDefaults: true,
    announcements: {
      hear: (hooks) => {
        told.hooks = hooks
        const has = () => told.isAnnounced
        return {
          has,
          all: () => new Map(),
          sessionsDown: () => NO_SESSIONS,
          sessionCounts: () => new Map(),
          lost: () => {},
          ready: Promise.resolve(),
          stop: () => {},
        }
      },
      diagnose: async (_, __, words) => told.why ?? words.told(() => true),
    },
  })
  await controller.start()
  const announce = (isAnnounced: boolean) => {
    told.isAnnounced = isAnnounced
    told.hooks?.onChange('default/web')
  }
  const metrics = new Metrics()
  registerServiceMetrics(metrics, controller.view)
  const counted = () => metrics.render().match(/^metallb_service(s_unannounced|_trouble).* [^0]$/gm)
  return { controller, lines, announce, counted, told }
}

const conditionIn = (api: MemoryObjects) => {
  const object = api.objects.get('Service/default/web')
  return object ? holdingOf(object).announced : null
}

async function until(isSo: () => boolean): Promise<void> {
  for (let turn = 0; turn < 500 && !isSo(); turn++) await new Promise((resolve) => setTimeout(resolve, 2))
  assert.ok(isSo())
}

test('Controller records one notAnnounced event per transition, and the next leader does not repeat it', async () => {
  const api = new MemoryObjects()
  api.apply(pool('a', ['192.0.2.0/24']), web)
  const { controller, lines, announce, counted } = await lead(api)
  const events = () => api.eventWrites.filter(({ reason }) => reason === 'notAnnounced')
  await until(() => conditionIn(api)?.status === 'False')
  await controller.settled()
  assert.deepEqual(
    events().map(({ type, message }) => [type, message]),
    [['Warning', `${WHY.message} (noEndpoints)`]],
  )
  assert.equal(lines.filter((line) => line.includes('"event":"notAnnounced","service":"default/web"')).length, 1)
  assert.deepEqual(counted(), [
    'metallb_service_trouble{service="default/web",condition="Announced",reason="noEndpoints"} 1',
    'metallb_services_unannounced{reason="noEndpoints"} 1',
  ])

  announce(true)
  await until(() => conditionIn(api)?.status === 'True')
  assert.equal(counted(), null)
  announce(false)
  await until(() => conditionIn(api)?.status === 'False')
  await controller.settled()
  assert.equal(events().length, 2)
  await controller.stop()

  const next = await lead(api)
  await new Promise((resolve) => setTimeout(resolve, 100))
  await next.controller.settled()
  assert.equal(events().length, 2)
  await next.controller.stop()
})

test('Controller does not report a Service that other clusters serve as unhealthy', async () => {
  const api = new MemoryObjects()
  api.apply(pool('a', ['192.0.2.0/24']), web)
  const { controller, announce, counted, told } = await lead(api)
  announce(true)
  told.why = { reason: 'clusterWithdrawn', message: 'other clusters serve it' }
  announce(false)
  await until(() => conditionIn(api)?.reason === 'clusterWithdrawn')
  await controller.settled()
  const events = api.eventWrites.filter(({ reason }) => reason === 'notAnnounced')
  assert.deepEqual(
    events.map(({ type }) => type),
    ['Normal'],
  )
  assert.equal(counted(), null)
  await controller.stop()
})

test('Controller updates the reason of the Announced condition after a configuration change', async () => {
  const clock = hasty()
  const never = { cancel: () => {} }
  const after: Clock['after'] = (delayMs, fire) => (delayMs > 60_000 ? never : clock.after(delayMs, fire))
  const api = new MemoryObjects()
  api.apply(pool('a', ['192.0.2.0/24']), web)
  const { controller, told } = await lead(api, { ...clock, after })
  await until(() => conditionIn(api)?.reason === WHY.reason)
  told.why = { reason: 'announceFailed', message: 'no node has interface eth9' }
  api.apply(l2('lan', { interfaces: ['eth9'] }))
  await until(() => conditionIn(api)?.reason === 'announceFailed')
  await controller.stop()
})

const report = (reason: string, message: string) => ({ notAnnounced: [{ reason, message, services: ['default/web'] }] })

test("Controller copies the reason that a Node's speaker reports, but reports a failed L2 probe only in metrics", async () => {
  const api = new MemoryObjects()
  const metadata = { labels: {}, annotations: {} }
  const stateOf = (node: string, status: object): KubeObject => {
    const place = { ...metadata, name: `speaker-${node}`, namespace: 'metallb-system' }
    return { apiVersion: 'metallb.io/v1beta1', kind: 'ConfigurationState', metadata: place, status }
  }
  const node = { apiVersion: 'v1', kind: 'Node', metadata: { ...metadata, name: 'a', namespace: '' } }
  api.apply(pool('a', ['192.0.2.0/24']), web, node)
  const { controller, told, counted } = await lead(api)
  told.why = null
  api.apply(
    stateOf('a', {
      l2Probe: { failures: [{ code: 'addressDark', message: 'nobody answers', addresses: ['192.0.2.0'] }] },
    }),
  )
  await until(() => counted()?.includes('metallb_services_unannounced{reason="addressDark"} 1') === true)
  assert.equal(
    conditionIn(api),
    null,
    'a failed probe must not set the condition, because any host on the link can suppress a reply',
  )
  api.apply(
    stateOf('a', report('noPeer', 'no peer for <service> at <address>')),
    stateOf('nowhere', report('notOwner', 'made up')),
  )
  await until(
    () => conditionIn(api)?.message.startsWith('no peer for default/web at 192.0.2.0; add a BGPPeer') === true,
  )
  assert.equal(conditionIn(api)?.reason, 'noPeer')
  await controller.stop()
})
