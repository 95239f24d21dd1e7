// SPDX-License-Identifier: Apache-2.0
/** Tests that the condition, event, log line and metric of an unannounced Service agree. */
import assert from 'node:assert/strict'
import { after, test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import {
  buildL2Advertisement,
  buildNodeObject,
  buildPoolObject,
} from '../../test/framework/builders/model/kube-objects.ts'
import { MemoryApiServer } from '../../test/framework/fake/memory-api-server.ts'
import type { AnnouncementIndexHooks } from '../cluster-state/announcement-index.ts'
import { parseServiceStatus } from '../ipam/service-status.ts'
import { type Clock, systemClock } from '../lib/clock.ts'
import type { KubeObject } from '../lib/kube-object.ts'
import { createLog } from '../lib/log.ts'
import { MetricRegistry } from '../lib/metric-registry.ts'
import { STOPPED_CONDITION } from '../model/configuration-state.ts'
import type { NotAnnouncedStatus } from '../plan/not-announced-reason.ts'
import { Controller } from './controller.ts'
import { registerServiceMetrics } from './metrics.ts'

/** Creates a clock whose timers fire immediately and advance its time. */
function createInstantClock(): Clock {
  let nowMs = 0
  const schedule = (delayMs: number, fire: () => void) =>
    systemClock.after(0, () => {
      nowMs += delayMs
      fire()
    })
  return { monotonicMs: () => nowMs, wallMs: () => nowMs, after: schedule }
}

const web: KubeObject = {
  apiVersion: 'v1',
  kind: 'Service',
  metadata: { name: 'web', namespace: 'default', labels: {}, annotations: {} },
  spec: { type: 'LoadBalancer', ports: [{ port: 80 }] },
}
const NO_SESSIONS = { all: [], hasOnlyInactiveStatuses: false }
const REASON = { reason: 'noEndpoints', message: 'default/web has no ready endpoint.' } as const

/** Starts a leading controller. No speaker announces anything until `announce` is called. */
async function startLeader(
  api: MemoryApiServer,
  clock = createInstantClock(),
  reason: NotAnnouncedStatus | null = REASON,
) {
  const lines: string[] = []
  const speakerState: {
    hooks: AnnouncementIndexHooks | null
    isAnnounced: boolean
    lostNodes: readonly string[]
    reason: NotAnnouncedStatus | null
  } = {
    hooks: null,
    isAnnounced: false,
    lostNodes: [],
    reason,
  }
  const client = api.createClient()
  const controller = new Controller({
    source: client,
    sink: client,
    log: createLog('warn', (line) => lines.push(line)),
    clock,
    namespace: 'metallb-system',
    classes: [],
    fillDefaults: true,
    announcements: {
      startWatch: (hooks) => {
        speakerState.hooks = hooks
        const has = () => speakerState.isAnnounced
        return {
          isAnnounced: has,
          getDownSessions: () => NO_SESSIONS,
          getSessionCounts: () => new Map(),
          setLostNodes(nodes) {
            speakerState.lostNodes = [...nodes]
          },
          ready: Promise.resolve(),
          stop: () => {},
        }
      },
      diagnose: async (_, __, reports) => speakerState.reason ?? reports.getReportedReason(() => true),
    },
  })
  // A controller that a failed test leaves running would keep the process of all unit tests alive.
  after(() => controller.stop())
  await controller.start()
  const announce = (isAnnounced: boolean) => {
    speakerState.isAnnounced = isAnnounced
    speakerState.hooks?.onChange('default/web')
  }
  const metrics = new MetricRegistry()
  registerServiceMetrics(metrics, controller.view)
  const readSeries = async () => (await metrics.render()).match(/^metallb_service(s_unannounced|_unhealthy).* [^0]$/gm)
  return { controller, lines, announce, readSeries, speakerState }
}

const getAnnouncedCondition = (api: MemoryApiServer) => {
  const object = api.objects.get('Service/default/web')
  return object ? parseServiceStatus(object).announced : null
}

async function until(predicate: () => boolean | Promise<boolean>): Promise<void> {
  for (let attempt = 0; attempt < 10_000 && !(await predicate()); attempt++) {
    await sleep(2)
  }
  assert.ok(await predicate())
}

test('Controller records one notAnnounced event per transition, and the next leader does not repeat it', async () => {
  const api = new MemoryApiServer()
  api.apply(buildPoolObject('a', ['192.0.2.0/24']), web)
  const { controller, lines, announce, readSeries } = await startLeader(api)
  const events = () => api.eventWrites.filter(({ reason }) => reason === 'notAnnounced')
  await until(() => getAnnouncedCondition(api)?.status === 'False')
  await controller.idle()
  assert.deepEqual(
    events().map(({ type, message }) => [type, message]),
    [['Warning', `${REASON.message} (noEndpoints)`]],
  )
  assert.equal(lines.filter((line) => line.includes('"event":"notAnnounced","service":"default/web"')).length, 1)
  assert.deepEqual(await readSeries(), [
    'metallb_service_unhealthy{service="default/web",condition="Announced",reason="noEndpoints"} 1',
    'metallb_services_unannounced{reason="noEndpoints"} 1',
  ])

  announce(true)
  await until(() => getAnnouncedCondition(api)?.status === 'True')
  assert.equal(await readSeries(), null)
  announce(false)
  await until(() => getAnnouncedCondition(api)?.status === 'False')
  await controller.idle()
  assert.equal(events().length, 2)
  await controller.stop()

  const next = await startLeader(api)
  await sleep(100)
  await next.controller.idle()
  assert.equal(events().length, 2)
  await next.controller.stop()
})

test('Controller does not report a Service that other clusters serve as unhealthy', async () => {
  const api = new MemoryApiServer()
  api.apply(buildPoolObject('a', ['192.0.2.0/24']), web)
  const withdrawn = { reason: 'clusterWithdrawn', message: 'other clusters serve it' } as const
  const { controller, readSeries } = await startLeader(api, createInstantClock(), withdrawn)
  await until(() => getAnnouncedCondition(api)?.reason === 'clusterWithdrawn')
  await controller.idle()
  const events = api.eventWrites.filter(({ reason }) => reason === 'notAnnounced')
  assert.deepEqual(
    events.map(({ type }) => type),
    ['Normal'],
  )
  assert.equal(await readSeries(), null)
  await controller.stop()
})

test('Controller updates the reason of the Announced condition after a configuration change', async () => {
  const clock = createInstantClock()
  const never = { cancel: () => {} }
  const schedule: Clock['after'] = (delayMs, fire) => (delayMs > 60_000 ? never : clock.after(delayMs, fire))
  const api = new MemoryApiServer()
  api.apply(buildPoolObject('a', ['192.0.2.0/24']), web)
  const { controller, speakerState } = await startLeader(api, { ...clock, after: schedule })
  await until(() => getAnnouncedCondition(api)?.reason === REASON.reason)
  speakerState.reason = { reason: 'announceFailed', message: 'no node has interface eth9' }
  api.apply(buildL2Advertisement('lan', { interfaces: ['eth9'] }))
  await until(() => getAnnouncedCondition(api)?.reason === 'announceFailed')
  await controller.stop()
})

const buildReport = (reason: string, message: string) => ({
  notAnnounced: [{ reason, message, services: ['default/web'] }],
})

test("Controller copies a speaker's reason for not announcing to the Service, and does not count a failed ARP/NDP probe", async () => {
  const api = new MemoryApiServer()
  const metadata = { labels: {}, annotations: {} }
  const buildState = (node: string, status: object): KubeObject => {
    const objectMeta = { ...metadata, name: `speaker-${node}`, namespace: 'metallb-system' }
    return { apiVersion: 'metallb.io/v1beta1', kind: 'ConfigurationState', metadata: objectMeta, status }
  }
  const node = { apiVersion: 'v1', kind: 'Node', metadata: { ...metadata, name: 'a', namespace: '' } }
  api.apply(buildPoolObject('a', ['192.0.2.0/24']), web, node)
  const { controller, readSeries } = await startLeader(api, createInstantClock(), null)

  api.apply(
    buildState('a', {
      l2Probe: { failures: [{ code: 'addressUnresponsive', message: 'nobody answers', addresses: ['192.0.2.0'] }] },
    }),
  )
  await controller.idle()
  assert.doesNotMatch(String(await readSeries()), /addressUnresponsive/)
  assert.equal(
    getAnnouncedCondition(api),
    null,
    'a failed probe must not set the condition, because any host on the link can suppress a reply',
  )

  api.apply(
    buildState('a', buildReport('noPeer', 'no peer for <service> at <address>')),
    buildState('nowhere', buildReport('notOwner', 'made up')),
  )
  await until(
    () =>
      getAnnouncedCondition(api)?.message.startsWith('no peer for default/web at 192.0.2.0. Add a BGPPeer') === true,
  )
  assert.equal(getAnnouncedCondition(api)?.reason, 'noPeer')
  await controller.stop()
})

const buildSpeakerState = (node: string, conditions: readonly object[] = []): KubeObject => ({
  apiVersion: 'metallb.io/v1beta1',
  kind: 'ConfigurationState',
  metadata: { name: `speaker-${node}`, namespace: 'metallb-system', labels: {}, annotations: {} },
  status: { conditions },
})

test('Controller ignores the announcements of a speaker while it is stopped, or while its Node does not exist', async () => {
  const api = new MemoryApiServer()
  api.apply(
    buildPoolObject('a', ['192.0.2.0/24']),
    buildNodeObject('n1'),
    buildSpeakerState('n1'),
    buildSpeakerState('deleted'),
  )
  const { speakerState } = await startLeader(api)
  await until(() => speakerState.lostNodes.join() === 'deleted')

  api.apply(buildSpeakerState('n1', [{ ...STOPPED_CONDITION, lastTransitionTime: '2027-03-01T09:00:00Z' }]))
  await until(() => speakerState.lostNodes.includes('n1'))

  api.apply(buildSpeakerState('n1'))
  await until(() => speakerState.lostNodes.join() === 'deleted')
})
