// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { registerHooks } from 'node:module'
import { test } from 'node:test'
import { SimClock } from '../../../test/framework/fake/clock.ts'
import { createLog } from '../../lib/log.ts'
import { formatHealthCheckKey, type HealthCheckKey, type NodeHealthCheck } from '../../plan/health-check.ts'
import type { HealthCheckResults } from '../../plan/members/health-check-codec.ts'
import type { PlannedService } from '../announce-decision-observer.ts'
import { HealthCheckRunner } from './runner.ts'

const CHECK: NodeHealthCheck = { port: 8080, path: '/' }
const HEALTHZ: NodeHealthCheck = { port: 32_100, path: '/healthz' }
/**
 * Probe interval of each health check. Two successful probes make it pass, and three failed probes make it fail
 * (health/fsm.ts).
 */
const INTERVAL_MS = 2000
const TIME_TO_PASS_MS = 2 * INTERVAL_MS
const TIME_TO_FAIL_MS = 3 * INTERVAL_MS

/** URLs of the health check modules that have been loaded. */
const loaded: string[] = []
registerHooks({
  load(url, context, nextLoad) {
    if (url.includes('/src/health/')) loaded.push(url)
    return nextLoad(url, context)
  },
})

function buildAnnounced(key: string, check: NodeHealthCheck | null = CHECK): PlannedService {
  return { key, uid: `uid of ${key}`, l2: { announce: true, claims: [] }, bgp: null, healthCheck: check }
}
function buildNotOwned(key: string, check: NodeHealthCheck | null = CHECK): PlannedService {
  return {
    key,
    uid: `uid of ${key}`,
    l2: { announce: false, reason: 'notOwner', message: '' },
    bgp: null,
    healthCheck: check,
  }
}
const buildDeleted = (key: string): PlannedService => ({ key, uid: '', l2: null, bgp: null, healthCheck: null })

function createFixture({ probesAnyPort = true } = {}) {
  const clock = new SimClock()
  const healthy = new Set<HealthCheckKey>()
  /** Health checks that do not respond before the probe times out. */
  const hanging = new Set<HealthCheckKey>()
  const seen = {
    probes: [] as string[],
    states: [] as HealthCheckResults[],
    events: [] as string[],
    lines: [] as string[],
    found: [] as string[],
  }
  const opened = Promise.withResolvers<void>()
  let probers = 0
  const runner = new HealthCheckRunner({
    clock,
    log: createLog('all', (line) => {
      const { level, msg, details } = JSON.parse(line)
      seen.lines.push(`${level} ${details?.port}: ${msg}`)
    }),
    allowsAnyPort: probesAnyPort,
    address: () => '192.0.2.1',
    reportFindings: (findings) => seen.found.push(findings.map(({ message }) => message.split(',')[0]).join()),
    publishResults: (states) => seen.states.push(states),
    recordEvent: ({ object, type, reason, uid, message }) => {
      assert.match(
        message,
        /^Port \d+ \(annotation healthCheckNodePort\) has answered 200 on no node, so it is ignored\. .* or remove the annotation\.$/,
      )
      seen.events.push(`${type} ${reason} ${object.kind} ${object.namespace}/${object.name} (${uid})`)
    },
    createProbe: ({ address }) => {
      probers++
      opened.resolve()
      return async (check) => {
        const key = formatHealthCheckKey({ port: check.port, path: check.path === '/healthz' ? '/healthz' : '/' })
        seen.probes.push(`${address()} ${key}`)
        if (hanging.has(key)) await new Promise<void>((resolve) => void clock.after(1000, resolve))
        return healthy.has(key) ? { ok: true } : { ok: false, reason: 'connection refused' }
      }
    },
  })
  /** Waits for the prober, which loads in real time. */
  const waitForProber = async () => {
    await opened.promise
    await clock.advance(0)
  }
  return { runner, clock, healthy, hanging, waitForProber, ...seen, probers: () => probers }
}

/** Builds aggregated results in which another node passes the given health checks. */
const buildPeerResults = (...checks: HealthCheckKey[]) => ({
  isPassed: (check: HealthCheckKey) => checks.includes(check),
  takeChanged: () => checks,
})
const formatPublished = (states: readonly HealthCheckResults[]) =>
  [...(states.at(-1) ?? [])].map(([check, state]) => `${check} ${state}`)

test('HealthCheckRunner loads the prober only when the first Service requests a health check', async () => {
  const { runner, waitForProber, clock, probes, states } = createFixture()
  runner.onPlanned(buildAnnounced('a/web', null))
  runner.onPlanned(buildNotOwned('a/dns', null))
  runner.onPlanned(buildDeleted('a/mail'))
  await clock.advance(TIME_TO_FAIL_MS)
  assert.deepEqual([loaded, probes, states], [[], [], []])
  runner.onPlanned(buildAnnounced('a/web'))
  await waitForProber()
  const modules = new Set(loaded.map((url) => url.replace(/.*\/src\/health\//, '')))
  assert.ok(modules.has('scheduler.ts') && modules.has('probe.ts'))
  assert.deepEqual(probes, ['192.0.2.1 8080/'])
  runner.close()
})

test('HealthCheckRunner probes a health check that Services share only once, and publishes results once per event loop iteration', async () => {
  const { runner, waitForProber, clock, probes, states, probers } = createFixture()
  for (const key of ['a/1', 'a/2', 'a/3']) runner.onPlanned(buildNotOwned(key))
  runner.onPlanned(buildAnnounced('a/4', HEALTHZ))
  await waitForProber()
  for (const key of ['a/5', 'a/6', 'a/7']) runner.onPlanned(buildNotOwned(key))
  await clock.advance(0)
  assert.equal(states.length, 2)
  await clock.advance(INTERVAL_MS - 1)
  assert.deepEqual(probes.toSorted(), ['192.0.2.1 32100/healthz', '192.0.2.1 8080/'])
  assert.equal(probers(), 1)
  runner.close()
})

test('HealthCheckRunner publishes and logs each change of a health check result', async () => {
  const { runner, waitForProber, clock, healthy, states, lines } = createFixture()
  healthy.add('8080/')
  runner.onPlanned(buildNotOwned('a/web'))
  runner.onPlanned(buildNotOwned('a/dns', HEALTHZ))
  await waitForProber()
  assert.deepEqual(formatPublished(states), ['8080/ pending', '32100/healthz pending'])
  await clock.advance(TIME_TO_PASS_MS + 100) // Changes in quick succession are published together.
  assert.deepEqual(formatPublished(states), ['8080/ passing', '32100/healthz failing'])
  healthy.clear()
  healthy.add('32100/healthz')
  await clock.advance(TIME_TO_FAIL_MS)
  assert.deepEqual(formatPublished(states), ['8080/ failing', '32100/healthz passing'])
  assert.deepEqual(lines, [
    'info 8080: the health check on port 8080 is passing',
    'warn 32100: the health check on port 32100 is failing on this node: connection refused',
    'info 32100: the health check on port 32100 is passing',
    'warn 8080: the health check on port 8080 is failing on this node: connection refused',
  ])
  runner.close()
})

test('a starting speaker publishes a health check as failing if other speakers already pass it, and otherwise as pending', async () => {
  const { runner, waitForProber, clock, healthy, states } = createFixture()
  healthy.add('8080/')
  runner.updateClusterResults(buildPeerResults('8080/', '81/'))
  runner.onPlanned(buildNotOwned('a/web'))
  runner.onPlanned(buildNotOwned('a/dns', HEALTHZ))
  await Promise.resolve()
  assert.deepEqual(formatPublished(states), ['8080/ failing', '32100/healthz pending'])
  runner.markAnnouncing()
  runner.onPlanned(buildNotOwned('a/mail', { port: 81, path: '/' }))
  await waitForProber()
  assert.deepEqual(formatPublished(states), ['81/ pending', '8080/ failing', '32100/healthz pending'])
  await clock.advance(TIME_TO_FAIL_MS)
  assert.deepEqual(formatPublished(states), ['81/ failing', '8080/ passing', '32100/healthz failing'])
  runner.close()
})

test('HealthCheckRunner probes a fair share per namespace and warns once when the checks do not fit the memberlist metadata', async () => {
  const { runner, waitForProber, clock, probes, states, lines } = createFixture()
  const buildGreedyService = (at: number) => buildNotOwned(`greedy/${at}`, { port: 1000 + 97 * at, path: '/' })
  for (let at = 0; at < 500; at++) runner.onPlanned(buildGreedyService(at))
  runner.onPlanned(buildNotOwned('modest/web'))
  runner.onPlanned(buildNotOwned('modest/dns', HEALTHZ))

  await waitForProber()
  await clock.advance(INTERVAL_MS - 1)
  const ports = new Set(probes.map((probe) => probe.split(' ')[1]))
  assert.deepEqual(new Set(states.at(-1)?.keys()), ports)
  assert.ok(ports.size > 180 && ports.size < 250, `${ports.size}`)
  assert.ok(ports.has('8080/') && ports.has('32100/healthz'))

  runner.onPlanned(buildGreedyService(500))
  await clock.advance(0)
  assert.deepEqual(
    lines.filter((line) => line.includes('more health checks')),
    [
      'warn undefined: Services request more health checks than fit into the memberlist metadata; each namespace gets an equal share',
    ],
  )
  runner.close()
})

test('HealthCheckRunner probes only the kube-proxy health port without --health-check-annotation', async () => {
  const { runner, waitForProber, clock, probes, states } = createFixture({ probesAnyPort: false })
  runner.onPlanned(buildNotOwned('a/web'))
  runner.onPlanned(buildNotOwned('a/dns', HEALTHZ))
  await waitForProber()
  await clock.advance(INTERVAL_MS - 1)
  assert.deepEqual([probes, formatPublished(states)], [['192.0.2.1 32100/healthz'], ['32100/healthz pending']])
  runner.close()
})

test('HealthCheckRunner replans a Service when peers publish results for a port that it may not probe', () => {
  const { runner } = createFixture({ probesAnyPort: false })
  for (const key of ['a/web', 'a/gone']) runner.onPlanned(buildNotOwned(key))
  runner.onPlanned(buildNotOwned('a/other', { port: 9090, path: '/' }))
  runner.onPlanned(buildDeleted('a/gone'))
  runner.updateClusterResults(buildPeerResults('8080/'))
  assert.deepEqual(runner.takeAffectedServices(), ['a/web'])
  runner.close()
})

test('HealthCheckRunner probes a namespace on schedule while 300 ports of another namespace hang', async () => {
  const { runner, waitForProber, clock, hanging, probes } = createFixture()
  for (let port = 20_000; port < 20_300; port++) {
    hanging.add(`${port}/`)
    runner.onPlanned(buildNotOwned(`greedy/${port}`, { port, path: '/' }))
  }
  runner.onPlanned(buildNotOwned('modest/web'))
  await waitForProber()
  await clock.advance(10 * INTERVAL_MS - 1)
  assert.equal(probes.filter((probe) => probe.endsWith(' 8080/')).length, 10)
  runner.close()
})

test('HealthCheckRunner stops a health check when its last Service is removed, and restarts it as pending for the next Service', async () => {
  const { runner, waitForProber, clock, healthy, probes, states } = createFixture()
  healthy.add('8080/')
  runner.onPlanned(buildAnnounced('a/web'))
  runner.onPlanned(buildNotOwned('a/dns'))
  await waitForProber()
  await clock.advance(TIME_TO_PASS_MS)

  runner.onPlanned(buildDeleted('a/web'))
  await clock.advance(INTERVAL_MS)
  assert.deepEqual(formatPublished(states), ['8080/ passing'])

  runner.onPlanned(buildNotOwned('a/dns', null)) // The Service's annotation was removed.
  await clock.advance(0)
  assert.deepEqual(formatPublished(states), [])
  probes.length = 0
  await clock.advance(TIME_TO_FAIL_MS)
  assert.deepEqual(probes, [])

  runner.onPlanned(buildAnnounced('a/web'))
  await clock.advance(0)
  assert.deepEqual(formatPublished(states), ['8080/ pending'])
  await clock.advance(TIME_TO_PASS_MS)
  assert.deepEqual(formatPublished(states), ['8080/ passing'])
  runner.close()
})

test('HealthCheckRunner neither probes nor publishes after it is closed while the prober is loading', async () => {
  const { runner, clock, probes, states, probers } = createFixture()
  runner.onPlanned(buildAnnounced('a/web'))
  await Promise.resolve() // Let the scheduled microtask run.
  assert.deepEqual(formatPublished(states.splice(0)), ['8080/ pending'])
  runner.close()
  await new Promise((resolve) => {
    setTimeout(resolve, 50)
  })
  runner.onPlanned(buildAnnounced('a/dns', HEALTHZ))
  await clock.advance(TIME_TO_FAIL_MS)
  assert.deepEqual([probes, states, probers(), clock.pendingTimerCount], [[], [], 0, 0])
})

test('HealthCheckRunner keeps reporting a health check that has never passed until it passes or its Service is deleted', async () => {
  const { runner, waitForProber, clock, healthy, found } = createFixture()
  runner.onPlanned(buildAnnounced('a/web'))
  await waitForProber()
  await clock.advance(TIME_TO_FAIL_MS)
  runner.onPlanned(buildDeleted('a/web'))
  runner.onPlanned(buildAnnounced('a/dns'))
  await clock.advance(TIME_TO_FAIL_MS)
  healthy.add('8080/')
  await clock.advance(TIME_TO_PASS_MS + INTERVAL_MS)
  const [web, dns] = ['a/web', 'a/dns'].map((key) => `The health check of ${key} has passed on no node`)
  assert.deepEqual(found, [web, '', dns, ''])
})

type Fixture = ReturnType<typeof createFixture>
const WARNING = 'Warning healthCheckNeverPassed Service a/web (uid of a/web)'
const replan = ({ runner }: Fixture) => runner.onPlanned(buildAnnounced('a/web'))

/**
 * Each case has a name, the setup before the first probe, the number of probe intervals to wait, a later change, and
 * the expected warnings.
 */
const WARNINGS: Readonly<{
  name: string
  setUp: (createFixture: Fixture) => void
  intervals: number
  change: (createFixture: Fixture) => void | Promise<void>
  expected: readonly string[]
}>[] = [
  {
    name: 'is recorded once per Service, however often it is replanned',
    setUp: replan,
    intervals: 3,
    change: replan,
    expected: [WARNING],
  },
  {
    name: 'is not recorded before three probes have failed',
    setUp: replan,
    intervals: 1.9,
    change: ({ runner }) => runner.close(),
    expected: [],
  },
  {
    name: 'is not recorded by a node that does not announce the Service',
    setUp: ({ runner }) => runner.onPlanned(buildNotOwned('a/web')),
    intervals: 3,
    change: () => {},
    expected: [],
  },
  {
    name: 'is recorded by a node that announces the Service later',
    setUp: ({ runner }) => runner.onPlanned(buildNotOwned('a/web')),
    intervals: 3,
    change: replan,
    expected: [WARNING],
  },
  {
    name: 'is recorded for each Service',
    setUp: ({ runner }) => {
      runner.onPlanned(buildAnnounced('a/web'))
      runner.onPlanned(buildAnnounced('a/dns'))
    },
    intervals: 3,
    change: () => {},
    expected: [WARNING, WARNING.replaceAll('web', 'dns')],
  },
  {
    name: 'is recorded again when the Service switches to another check',
    setUp: replan,
    intervals: 3,
    change: ({ runner }) => runner.onPlanned(buildAnnounced('a/web', HEALTHZ)),
    expected: [WARNING, WARNING],
  },
  {
    name: 'is recorded again for a recreated Service',
    setUp: replan,
    intervals: 3,
    change: ({ runner }) => {
      runner.onPlanned(buildDeleted('a/web'))
      runner.onPlanned(buildAnnounced('a/web'))
    },
    expected: [WARNING, WARNING],
  },
  {
    name: 'is not recorded if the check passed on this node before',
    setUp: (fixture) => {
      fixture.healthy.add('8080/')
      replan(fixture)
    },
    intervals: 2,
    change: ({ healthy }) => healthy.clear(),
    expected: [],
  },
  {
    name: 'is not recorded if the check has passed on another node',
    setUp: replan,
    intervals: 1,
    change: ({ runner }) => {
      runner.updateClusterResults(buildPeerResults('8080/'))
      runner.updateClusterResults(buildPeerResults())
    },
    expected: [],
  },
  {
    name: 'is not recorded if another node passed the check before this node saw the Service',
    setUp: (fixture) => {
      fixture.runner.updateClusterResults(buildPeerResults('8080/'))
      replan(fixture)
      fixture.runner.updateClusterResults(buildPeerResults())
    },
    intervals: 3,
    change: () => {},
    expected: [],
  },
  {
    name: 'is recorded if the check passed only before its last Service was deleted',
    setUp: (fixture) => {
      fixture.healthy.add('8080/')
      replan(fixture)
    },
    intervals: 2,
    change: async ({ runner, healthy, clock }) => {
      healthy.clear()
      runner.onPlanned(buildDeleted('a/web'))
      await clock.advance(0)
      runner.onPlanned(buildAnnounced('a/web'))
    },
    expected: [WARNING],
  },
  {
    name: 'is recorded if another node passes only a different check',
    setUp: (fixture) => {
      fixture.runner.updateClusterResults(buildPeerResults('8080/healthz'))
      replan(fixture)
    },
    intervals: 3,
    change: () => {},
    expected: [WARNING],
  },
]
for (const { name, setUp, intervals, change, expected } of WARNINGS) {
  test(`the Event for a health check that has never passed (healthCheckNeverPassed) ${name}`, async () => {
    const fixture = createFixture()
    setUp(fixture)
    await fixture.waitForProber()
    await fixture.clock.advance(intervals * INTERVAL_MS)
    await change(fixture)
    await fixture.clock.advance(TIME_TO_FAIL_MS + INTERVAL_MS)
    assert.deepEqual(fixture.events, expected)
    fixture.runner.close()
  })
}
