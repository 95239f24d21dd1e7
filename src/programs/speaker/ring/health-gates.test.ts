// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { registerHooks } from 'node:module'
import { test } from 'node:test'
import { SimClock } from '../../../../test/sim/clock.ts'
import { createLog } from '../../../lib/log.ts'
import { type Gate, type GateKey, gateKey } from '../../../plan/gate.ts'
import type { Planned } from '../planned.ts'
import type { GateStates } from './gate-states.ts'
import { HealthGates } from './health-gates.ts'

const GATE: Gate = { port: 8080, path: '/' }
const HEALTHZ: Gate = { port: 32_100, path: '/healthz' }
/**
 * Probe interval of each health check. Two successful probes make it pass, and three failed probes make it fail
 * (health/fsm.ts).
 */
const INTERVAL_MS = 2000
const RISEN_MS = 2 * INTERVAL_MS
const FALLEN_MS = 3 * INTERVAL_MS

/** URLs of the health check modules that have been loaded. */
const loaded: string[] = []
registerHooks({
  load(url, context, nextLoad) {
    if (url.includes('/src/health/')) loaded.push(url)
    return nextLoad(url, context)
  },
})

function announced(key: string, gate: Gate | null = GATE): Planned {
  return { key, uid: `uid of ${key}`, l2: { announce: true, claims: [] }, bgp: null, gate }
}
function notOurs(key: string, gate: Gate | null = GATE): Planned {
  return { key, uid: `uid of ${key}`, l2: { announce: false, reason: 'notOwner', message: '' }, bgp: null, gate }
}
const gone = (key: string): Planned => ({ key, uid: '', l2: null, bgp: null, gate: null })

function rig({ probesAnyPort = true } = {}) {
  const clock = new SimClock()
  const healthy = new Set<GateKey>()
  /** Health checks that do not respond before the probe times out. */
  const hanging = new Set<GateKey>()
  const seen = {
    probes: [] as string[],
    states: [] as GateStates[],
    events: [] as string[],
    lines: [] as string[],
    found: [] as string[],
  }
  const opened = Promise.withResolvers<void>()
  let probers = 0
  const gates = new HealthGates({
    clock,
    log: createLog('all', (line) => {
      const { level, msg, details } = JSON.parse(line)
      seen.lines.push(`${level} ${details?.port}: ${msg}`)
    }),
    probesAnyPort,
    address: () => '192.0.2.1',
    found: (findings) => seen.found.push(findings.map(({ message }) => message.split(',')[0]).join()),
    onStates: (states) => seen.states.push(states),
    event: ({ object, type, reason, uid, message }) => {
      assert.match(
        message,
        /^port \d+ \(annotation healthCheckNodePort\) has answered 200 on no node, so it is ignored; /,
      )
      seen.events.push(`${type} ${reason} ${object.kind} ${object.namespace}/${object.name} (${uid})`)
    },
    openProbe: ({ address }) => {
      probers++
      opened.resolve()
      return async (gate) => {
        const key = gateKey({ port: gate.port, path: gate.path === '/healthz' ? '/healthz' : '/' })
        seen.probes.push(`${address()} ${key}`)
        if (hanging.has(key)) await new Promise<void>((resolve) => void clock.after(1000, resolve))
        return healthy.has(key) ? { ok: true } : { ok: false, reason: 'nobody listens there' }
      }
    },
  })
  /** Waits for the prober, which loads in real time. */
  const ready = async () => {
    await opened.promise
    await clock.advance(0)
  }
  return { gates, clock, healthy, hanging, ready, ...seen, probers: () => probers }
}

/** Builds aggregated results in which another node passes the given health checks. */
const passed = (...gates: GateKey[]) => ({
  isPassed: (gate: GateKey) => gates.includes(gate),
  takeChanged: () => gates,
})
const told = (states: readonly GateStates[]) => [...(states.at(-1) ?? [])].map(([gate, state]) => `${gate} ${state}`)

test('HealthCheckRunner loads the prober only when the first Service requests a health check', async () => {
  const { gates, ready, clock, probes, states } = rig()
  gates.planned(announced('a/web', null))
  gates.planned(notOurs('a/dns', null))
  gates.planned(gone('a/mail'))
  await clock.advance(FALLEN_MS)
  assert.deepEqual([loaded, probes, states], [[], [], []])
  gates.planned(announced('a/web'))
  await ready()
  const modules = new Set(loaded.map((url) => url.replace(/.*\/src\/health\//, '')))
  assert.ok(modules.has('gates.ts') && modules.has('probe.ts'))
  assert.deepEqual(probes, ['192.0.2.1 8080/'])
  gates.close()
})

test('HealthCheckRunner probes a shared check once, and publishes once per event loop iteration', async () => {
  const { gates, ready, clock, probes, states, probers } = rig()
  for (const key of ['a/1', 'a/2', 'a/3']) gates.planned(notOurs(key))
  gates.planned(announced('a/4', HEALTHZ))
  await ready()
  for (const key of ['a/5', 'a/6', 'a/7']) gates.planned(notOurs(key))
  await clock.advance(0)
  assert.equal(states.length, 2)
  await clock.advance(INTERVAL_MS - 1)
  assert.deepEqual(probes.toSorted(), ['192.0.2.1 32100/healthz', '192.0.2.1 8080/'])
  assert.equal(probers(), 1)
  gates.close()
})

test('HealthCheckRunner publishes and logs each change of a health check result', async () => {
  const { gates, ready, clock, healthy, states, lines } = rig()
  healthy.add('8080/')
  gates.planned(notOurs('a/web'))
  gates.planned(notOurs('a/dns', HEALTHZ))
  await ready()
  assert.deepEqual(told(states), ['8080/ pending', '32100/healthz pending'])
  await clock.advance(RISEN_MS + 100) // Changes in quick succession are published together.
  assert.deepEqual(told(states), ['8080/ passing', '32100/healthz failing'])
  healthy.clear()
  healthy.add('32100/healthz')
  await clock.advance(FALLEN_MS)
  assert.deepEqual(told(states), ['8080/ failing', '32100/healthz passing'])
  assert.deepEqual(lines, [
    'info 8080: the health check on port 8080 is passing',
    'warn 32100: the health check on port 32100 fails here: nobody listens there',
    'info 32100: the health check on port 32100 is passing',
    'warn 8080: the health check on port 8080 fails here: nobody listens there',
  ])
  gates.close()
})

test('a starting HealthCheckRunner publishes checks that peers already pass as failing, and other checks as pending', async () => {
  const { gates, ready, clock, healthy, states } = rig()
  healthy.add('8080/')
  gates.heard(passed('8080/', '81/'))
  gates.planned(notOurs('a/web'))
  gates.planned(notOurs('a/dns', HEALTHZ))
  await Promise.resolve()
  assert.deepEqual(told(states), ['8080/ failing', '32100/healthz pending'])
  gates.announces()
  gates.planned(notOurs('a/mail', { port: 81, path: '/' }))
  await ready()
  assert.deepEqual(told(states), ['81/ pending', '8080/ failing', '32100/healthz pending'])
  await clock.advance(FALLEN_MS)
  assert.deepEqual(told(states), ['81/ failing', '8080/ passing', '32100/healthz failing'])
  gates.close()
})

test('HealthCheckRunner probes a fair share per namespace and warns once when the checks exceed the metadata limit', async () => {
  const { gates, ready, clock, probes, states, lines } = rig()
  const greedy = (at: number) => notOurs(`greedy/${at}`, { port: 1000 + 97 * at, path: '/' })
  for (let at = 0; at < 500; at++) gates.planned(greedy(at))
  gates.planned(notOurs('modest/web'))
  gates.planned(notOurs('modest/dns', HEALTHZ))
  await ready()
  await clock.advance(INTERVAL_MS - 1)
  const ports = new Set(probes.map((probe) => probe.split(' ')[1]))
  assert.deepEqual(new Set(states.at(-1)?.keys()), ports)
  assert.ok(ports.size > 180 && ports.size < 250, `${ports.size}`)
  assert.ok(ports.has('8080/') && ports.has('32100/healthz'))
  gates.planned(greedy(500))
  await clock.advance(0)
  assert.deepEqual(
    lines.filter((line) => line.includes('more health checks')),
    [
      'warn undefined: Services ask for more health checks than speakers can tell each other of; each namespace has its share',
    ],
  )
  gates.close()
})

test('HealthCheckRunner probes only the kube-proxy health port without --health-check-annotation', async () => {
  const { gates, ready, clock, probes, states } = rig({ probesAnyPort: false })
  gates.planned(notOurs('a/web'))
  gates.planned(notOurs('a/dns', HEALTHZ))
  await ready()
  await clock.advance(INTERVAL_MS - 1)
  assert.deepEqual([probes, told(states)], [['192.0.2.1 32100/healthz'], ['32100/healthz pending']])
  gates.close()
})

test('HealthCheckRunner replans a Service when peers publish results for a port that it may not probe', () => {
  const { gates } = rig({ probesAnyPort: false })
  for (const key of ['a/web', 'a/gone']) gates.planned(notOurs(key))
  gates.planned(notOurs('a/other', { port: 9090, path: '/' }))
  gates.planned(gone('a/gone'))
  gates.heard(passed('8080/'))
  assert.deepEqual(gates.takeRechecked(), ['a/web'])
  gates.close()
})

test('HealthCheckRunner probes a namespace on schedule while 300 ports of another namespace hang', async () => {
  const { gates, ready, clock, hanging, probes } = rig()
  for (let port = 20_000; port < 20_300; port++) {
    hanging.add(`${port}/`)
    gates.planned(notOurs(`greedy/${port}`, { port, path: '/' }))
  }
  gates.planned(notOurs('modest/web'))
  await ready()
  await clock.advance(10 * INTERVAL_MS - 1)
  assert.equal(probes.filter((probe) => probe.endsWith(' 8080/')).length, 10)
  gates.close()
})

test('HealthCheckRunner stops a check with its last Service, and restarts it as pending with the next one', async () => {
  const { gates, ready, clock, healthy, probes, states } = rig()
  healthy.add('8080/')
  gates.planned(announced('a/web'))
  gates.planned(notOurs('a/dns'))
  await ready()
  await clock.advance(RISEN_MS)
  gates.planned(gone('a/web'))
  await clock.advance(INTERVAL_MS)
  assert.deepEqual(told(states), ['8080/ passing'])
  gates.planned(notOurs('a/dns', null)) // The Service's annotation was removed.
  await clock.advance(0)
  assert.deepEqual(told(states), [])
  probes.length = 0
  await clock.advance(FALLEN_MS)
  assert.deepEqual(probes, [])
  gates.planned(announced('a/web'))
  await clock.advance(0)
  assert.deepEqual(told(states), ['8080/ pending'])
  await clock.advance(RISEN_MS)
  assert.deepEqual(told(states), ['8080/ passing'])
  gates.close()
})

test('HealthCheckRunner neither probes nor publishes after it is closed while the prober is loading', async () => {
  const { gates, clock, probes, states, probers } = rig()
  gates.planned(announced('a/web'))
  await Promise.resolve() // Let the scheduled microtask run.
  assert.deepEqual(told(states.splice(0)), ['8080/ pending'])
  gates.close()
  await new Promise((resolve) => {
    setTimeout(resolve, 50)
  })
  gates.planned(announced('a/dns', HEALTHZ))
  await clock.advance(FALLEN_MS)
  assert.deepEqual([probes, states, probers(), clock.waiting], [[], [], 0, 0])
})

test('HealthCheckRunner reports a check that never passed until it passes or its Service is deleted', async () => {
  const { gates, ready, clock, healthy, found } = rig()
  gates.planned(announced('a/web'))
  await ready()
  await clock.advance(FALLEN_MS)
  gates.planned(gone('a/web'))
  gates.planned(announced('a/dns'))
  await clock.advance(FALLEN_MS)
  healthy.add('8080/')
  await clock.advance(RISEN_MS + INTERVAL_MS)
  const [web, dns] = ['a/web', 'a/dns'].map((key) => `the health check of ${key} has passed on no node`)
  assert.deepEqual(found, [web, '', dns, ''])
})

type Rig = ReturnType<typeof rig>
const WARNING = 'Warning healthCheckNeverPassed Service a/web (uid of a/web)'
const replanned = ({ gates }: Rig) => gates.planned(announced('a/web'))

/**
 * Each case has a name, the setup before the first probe, the number of probe intervals to wait, a later change, and
 * the expected warnings.
 */
const WARNINGS: [string, (rig: Rig) => void, number, (rig: Rig) => void | Promise<void>, readonly string[]][] = [
  ['is recorded once per Service, however often it is replanned', replanned, 3, replanned, [WARNING]],
  ['is not recorded before three probes have failed', replanned, 1.9, ({ gates }) => gates.close(), []],
  [
    'is not recorded by a node that does not announce the Service',
    ({ gates }) => gates.planned(notOurs('a/web')),
    3,
    () => {},
    [],
  ],
  [
    'is recorded by a node that announces the Service later',
    ({ gates }) => gates.planned(notOurs('a/web')),
    3,
    replanned,
    [WARNING],
  ],
  [
    'is recorded for each Service',
    ({ gates }) => {
      gates.planned(announced('a/web'))
      gates.planned(announced('a/dns'))
    },
    3,
    () => {},
    [WARNING, WARNING.replaceAll('web', 'dns')],
  ],
  [
    'is recorded again when the Service switches to another check',
    replanned,
    3,
    ({ gates }) => gates.planned(announced('a/web', HEALTHZ)),
    [WARNING, WARNING],
  ],
  [
    'is recorded again for a recreated Service',
    replanned,
    3,
    ({ gates }) => {
      gates.planned(gone('a/web'))
      gates.planned(announced('a/web'))
    },
    [WARNING, WARNING],
  ],
  [
    'is not recorded if the check passed on this node before',
    (all) => {
      all.healthy.add('8080/')
      replanned(all)
    },
    2,
    ({ healthy }) => healthy.clear(),
    [],
  ],
  [
    'is not recorded if the check has passed on another node',
    replanned,
    1,
    ({ gates }) => {
      gates.heard(passed('8080/'))
      gates.heard(passed())
    },
    [],
  ],
  [
    'is not recorded if another node passed the check before this node saw the Service',
    (all) => {
      all.gates.heard(passed('8080/'))
      replanned(all)
      all.gates.heard(passed())
    },
    3,
    () => {},
    [],
  ],
  [
    'is recorded if the check passed only before its last Service was deleted',
    (all) => {
      all.healthy.add('8080/')
      replanned(all)
    },
    2,
    async ({ gates, healthy, clock }) => {
      healthy.clear()
      gates.planned(gone('a/web'))
      await clock.advance(0)
      gates.planned(announced('a/web'))
    },
    [WARNING],
  ],
  [
    'is recorded if another node passes only a different check',
    (all) => {
      all.gates.heard(passed('8080/healthz'))
      replanned(all)
    },
    3,
    () => {},
    [WARNING],
  ],
]
for (const [name, first, intervals, then, expected] of WARNINGS) {
  test(`the healthCheckNeverPassed Event ${name}`, async () => {
    const all = rig()
    first(all)
    await all.ready()
    await all.clock.advance(intervals * INTERVAL_MS)
    await then(all)
    await all.clock.advance(FALLEN_MS + INTERVAL_MS)
    assert.deepEqual(all.events, expected)
    all.gates.close()
  })
}
