// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { ConnectionRecord } from '../../framework/connections/connections.ts'
import { exceedsThreshold } from '../report.ts'
import type { BgpEventResult } from './bgp-figures.ts'
import { buildFigures, formatComparison } from './figures.ts'
import type { QueryRecord } from './queries.ts'
import type { Variant } from './variants.ts'

const LIVE_PATH = { ingressNode: 'live', podNode: 'live' }
const DEAD_PATH = { ingressNode: 'dead', podNode: 'dead' }
const FAILED: ConnectionRecord = { series: 'local', openedMs: 0, closedMs: 5000, latencyMs: null }
const HELD: ConnectionRecord = { ...FAILED, closedMs: 30_000, latencyMs: 1, path: LIVE_PATH }
const QUERY: QueryRecord = { series: 'local', sentMs: 0, latenciesMs: [1] }
const ROLLOUT = {
  variant: 'defaults',
  event: 'rollout',
  routeChangesMs: [1000, 25_000],
  connections: [HELD],
  queries: [QUERY],
} as const
const REBOOT = { event: 'reboot', outage: { node: 'dead', returnMs: 20_000 } }
const RETURN_CONNECTION: ConnectionRecord = { ...HELD, openedMs: 20_000 }
const RETURN_QUERY: QueryRecord = { ...QUERY, sentMs: 20_000 }
const POWER_LOSS = { ...REBOOT, event: 'power-loss', queries: [QUERY, RETURN_QUERY] }
const GRACEFUL_KILL = { variant: 'no-agent', event: 'graceful-kill', routeChangesMs: [] } as const
const OPEN_AT_START: ConnectionRecord = { ...HELD, openedMs: -1000 }

const repeat = <Item>(count: number, record: Item) => Array.from({ length: count }, () => record)

function buildBroken(atMs: number, path = LIVE_PATH, kind: 'reset' | 'hung' = 'reset'): ConnectionRecord {
  return { ...HELD, path, closedMs: atMs, broken: { kind, atMs } }
}

const buildLost = (...timesMs: number[]) => [
  HELD,
  RETURN_CONNECTION,
  ...timesMs.map((atMs) => buildBroken(atMs, DEAD_PATH)),
]

/**
 * Returns a power loss in which one of `count` connections and queries fails, at the end of the minute after the boot.
 */
function buildReturn(count: number): Pick<BgpEventResult, 'event' | 'outage' | 'connections' | 'queries'> {
  return {
    ...POWER_LOSS,
    connections: [...buildLost(2000), ...repeat(count - 2, RETURN_CONNECTION), { ...FAILED, openedMs: 79_999 }],
    queries: [QUERY, ...repeat(count - 1, RETURN_QUERY), { ...QUERY, sentMs: 79_999, latenciesMs: [] }],
  }
}

/** `exceeded` lists the figures of the series `local`. */
const CASES: readonly (Partial<BgpEventResult> & { name: string; variant?: Variant; exceeded?: string[] })[] = [
  { name: 'accepts 0.5 % of failures', connections: [FAILED, ...repeat(199, HELD)] },
  { name: 'rejects more failures', connections: [FAILED, ...repeat(198, HELD)], exceeded: ['failed'] },
  { name: 'rejects one reset', connections: [HELD, buildBroken(2000)], exceeded: ['reset or hung'] },
  { name: 'rejects one hang', connections: [HELD, buildBroken(2000, LIVE_PATH, 'hung')], exceeded: ['reset or hung'] },
  { name: 'rejects an event that changed no route', routeChangesMs: [], exceeded: ['reset or hung'] },
  { name: 'rejects a client that held nothing', connections: [{ ...HELD, closedMs: 2 }], exceeded: ['reset or hung'] },
  { name: 'rejects a series without connections', connections: [], exceeded: ['reset or hung', 'failed'] },
  {
    name: 'accepts a control that resets 30 %',
    variant: 'no-agent',
    connections: [...repeat(7, HELD), ...repeat(3, buildBroken(2000))],
  },
  {
    name: 'rejects a control that resets 25 %',
    variant: 'no-agent',
    connections: [...repeat(3, HELD), buildBroken(2000)],
    exceeded: ['not reset in the control'],
  },
  { name: 'accepts a graceful restart that changed no route', ...GRACEFUL_KILL, connections: [OPEN_AT_START, HELD] },
  { name: 'rejects a graceful restart that met no connection', ...GRACEFUL_KILL, exceeded: ['reset or hung'] },
  {
    name: 'rejects one reset in a graceful restart',
    ...GRACEFUL_KILL,
    connections: [OPEN_AT_START, buildBroken(2000)],
    exceeded: ['reset or hung'],
  },
  {
    name: 'accepts resets where the ingress node or the Pod died',
    ...REBOOT,
    connections: [
      HELD,
      buildBroken(2000, { ...LIVE_PATH, ingressNode: 'dead' }),
      buildBroken(21_000, { ...LIVE_PATH, podNode: 'dead' }),
    ],
  },
  {
    name: 'rejects a reset on a live node',
    ...REBOOT,
    connections: [HELD, buildBroken(2000)],
    exceeded: ['reset or hung'],
  },
  {
    name: 'rejects a reset on the node that has returned',
    ...REBOOT,
    connections: [HELD, { ...buildBroken(26_000, DEAD_PATH), openedMs: 24_000 }],
    exceeded: ['reset or hung after the return'],
  },
  {
    name: 'rejects a return that changed no route',
    ...REBOOT,
    routeChangesMs: [1000],
    exceeded: ['reset or hung after the return'],
  },
  { name: 'accepts 2 % of failures in an outage', ...REBOOT, connections: [FAILED, ...repeat(49, HELD)] },
  {
    name: 'rejects more failures in an outage',
    ...REBOOT,
    connections: [FAILED, ...repeat(48, HELD)],
    exceeded: ['failed'],
  },
  { name: 'accepts timely resets after a power loss', ...POWER_LOSS, connections: buildLost(2000, 3000, 5000) },
  ...[
    { name: 'rejects late resets after a power loss', connections: buildLost(2000, 3001, 5001) },
    { name: 'rejects a power loss that hit no connection', connections: buildLost() },
  ].map((one) => ({ ...one, ...POWER_LOSS, exceeded: ['median time to the reset', 'longest time to the reset'] })),
  ...(['defaults', 'no-agent'] as const).flatMap((variant) => [
    { name: `accepts 1 % of failures after the return with the variant ${variant}`, ...buildReturn(100), variant },
    {
      name: `rejects more failures after the return with the variant ${variant}`,
      ...buildReturn(99),
      variant,
      exceeded: [
        `slow or failed ${variant === 'no-agent' ? 'from unused ports ' : ''}after the return`,
        'lost UDP queries after the return',
      ],
    },
  ]),
  { name: 'only reports the failures after a short reboot', ...buildReturn(2), event: 'reboot' },
  {
    name: 'accepts a reset after the return without the agent',
    ...POWER_LOSS,
    variant: 'no-agent',
    connections: [RETURN_CONNECTION, buildBroken(26_000)],
  },
]

for (const { name, exceeded = [], ...input } of CASES) {
  test(`buildFigures with BGP ${name}`, () => {
    const figures = buildFigures({ ...ROLLOUT, ...input }).filter(exceedsThreshold)
    assert.deepEqual(
      figures.flatMap((figure) => figure.name.split(': local, ').slice(1)),
      exceeded,
    )
  })
}

const FAST_CONNECTION: ConnectionRecord = { ...HELD, series: 'cluster' }
const SLOW_CONNECTION: ConnectionRecord = { ...FAST_CONNECTION, latencyMs: 901 }
const ANSWERED_QUERY: QueryRecord = { ...QUERY, series: 'cluster' }
const LOST_QUERY: QueryRecord = { ...ANSWERED_QUERY, latenciesMs: [] }

/** `exceeded` lists the figures of the series `cluster`. */
const CLUSTER_CASES: readonly (Partial<BgpEventResult> & { name: string; exceeded?: string[] })[] = [
  { name: 'accepts 5 % of slow connections', connections: [SLOW_CONNECTION, ...repeat(19, FAST_CONNECTION)] },
  {
    name: 'rejects more slow connections',
    connections: [SLOW_CONNECTION, ...repeat(18, FAST_CONNECTION)],
    exceeded: ['slow or failed'],
  },
  { name: 'accepts 5 % of lost queries', queries: [LOST_QUERY, ...repeat(19, ANSWERED_QUERY)] },
  {
    name: 'rejects more lost queries',
    queries: [LOST_QUERY, ...repeat(18, ANSWERED_QUERY)],
    exceeded: ['lost UDP queries'],
  },
  {
    name: 'ends the window when the node returns',
    connections: [FAST_CONNECTION, { ...SLOW_CONNECTION, openedMs: 20_000 }],
    queries: [ANSWERED_QUERY, { ...LOST_QUERY, sentMs: 20_000 }],
  },
  {
    name: 'rejects one duplicate answer, even after the return',
    queries: [ANSWERED_QUERY, { ...ANSWERED_QUERY, sentMs: 21_000, latenciesMs: [1, 2] }],
    exceeded: ['UDP queries with a duplicate answer'],
  },
  {
    name: 'rejects a client without queries',
    queries: [],
    exceeded: ['lost UDP queries', 'UDP queries with a duplicate answer'],
  },
]

for (const { name, exceeded = [], ...input } of CLUSTER_CASES) {
  test(`buildFigures for an outage with BGP and the policy Cluster ${name}`, () => {
    const healthy = { ...ROLLOUT, ...REBOOT, connections: [FAST_CONNECTION], queries: [ANSWERED_QUERY] }

    const figures = buildFigures({ ...healthy, ...input }).filter(exceedsThreshold)

    assert.deepEqual(
      figures.flatMap((figure) => figure.name.split(': cluster, ').slice(1)),
      exceeded,
    )
  })
}

test("formatComparison shows the bounds of a router's restart and of the control", () => {
  const rows = formatComparison([
    { ...ROLLOUT, variant: 'no-agent' },
    { ...ROLLOUT, event: 'router', routerRecoveryMs: 8001 },
  ]).split('\n')
  assert(rows.includes('| router: all next hops are back | ✖ 8,001 ms | ≤ 8,000 ms | – | – |'))
  assert(rows.includes('| rollout: local, not reset in the control | – | – | ✖ 100 % | ≤ 70 % |'))
})
