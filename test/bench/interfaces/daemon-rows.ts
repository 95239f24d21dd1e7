// SPDX-License-Identifier: Apache-2.0
/** The rows of the benchmark `interfaces` for the daemons and the webhook. */
import { compareTimes, type Figure } from '../measurement.ts'
import { type ChangeCosts, type ChangeProfile, DAEMONS, measureStarts, measureTenants } from './daemon-costs.ts'
import { compareGrowth, MAX_GROWTH, memoize, type Row } from './row.ts'
import { SHAPES, type ShapeName } from './shapes.ts'

const START_SHAPES: readonly ShapeName[] = [
  'usual',
  'tenants',
  'bgpTenants',
  'singleAddresses',
  'nodePeers',
  'sharedAddress',
  'exhaustedPool',
]
const FEW_TENANTS = SHAPES.tenants.largeSize
const MANY_TENANTS = 10 * FEW_TENANTS

/** A change that affects no decision may cost at most this many times as much with ten times the tenants. */
const MAX_IDLE_CHANGE_GROWTH = 2
/**
 * A review loads the configuration four times, which takes linear time. With many tenants, however, the results outlive
 * the daemons' small young generation, and garbage collection adds more than half. Quadratic growth would give 100.
 */
const MAX_WEBHOOK_GROWTH = 20
/** The longest time without yielding that ARCHITECTURE.md allows. */
const MAX_PAUSE_MS = 20
/**
 * The longest pause, as a share of a whole reload. At 2 GHz, a time slice of 20 ms is about 5 %, and a garbage
 * collection can add as much. A reload that never yields has a share of about 50 %.
 */
const MAX_PAUSE_SHARE = 0.15
/** The memory request that docs/reference/performance.md advises for 2,000 tenants. */
const ADVISED_MEMORY_MIB = 160

const getStarts = memoize(measureStarts)
const getTenants = memoize(measureTenants)

function buildStartRow(shape: ShapeName, daemon: (typeof DAEMONS)[number]): Row {
  const { description, largeSize } = SHAPES[shape]
  return {
    name: `${daemon}'s start, ${description}: ten times the input`,
    async measure(launcher) {
      const large = await getStarts(launcher, shape, largeSize)
      const tenTimes = await getStarts(launcher, shape, 10 * largeSize)
      return compareGrowth({ cpuMs: large[daemon] }, { cpuMs: tenTimes[daemon] })
    },
  }
}

function buildChangeRow(subject: string, bound: number, select: (costs: ChangeCosts) => number): Row {
  return {
    name: `${subject}, among 2,000 tenants against 200`,
    async measure(launcher) {
      const few = await getTenants(launcher, FEW_TENANTS)
      const many = await getTenants(launcher, MANY_TENANTS)
      return compareTimes({ ms: select(many.costs), baselineMs: select(few.costs) }, bound)
    },
  }
}

function checkOwnPause({ ownPauseMs, pause }: ChangeProfile): Figure {
  const note = `${pause.ms.toFixed(1)} ms with garbage collection`
  return { value: ownPauseMs, unit: 'ms', threshold: MAX_PAUSE_MS, timer: 'the time slice', note }
}

function buildTenantRows(daemon: (typeof DAEMONS)[number]): readonly Row[] {
  const getProfile = async (launcher: string) => (await getTenants(launcher, MANY_TENANTS)).profiles[daemon]
  return [
    buildChangeRow(`${daemon}, an unselected Node label`, MAX_IDLE_CHANGE_GROWTH, ({ nodeLabel }) => nodeLabel[daemon]),
    buildChangeRow(`${daemon}, a reload`, MAX_GROWTH, ({ reload }) => reload[daemon]),
    {
      name: `${daemon} with 2,000 tenants: longest time without yielding, against the whole reload`,
      measure: async (launcher) => compareTimes((await getProfile(launcher)).pause, MAX_PAUSE_SHARE),
    },
    {
      name: `${daemon} with 2,000 tenants: longest time without yielding, less garbage collection`,
      measure: async (launcher) => checkOwnPause(await getProfile(launcher)),
    },
    {
      name: `${daemon} with 2,000 tenants: peak memory`,
      async measure(launcher) {
        const { memoryMib } = await getProfile(launcher)
        return { value: memoryMib, unit: 'MiB', threshold: ADVISED_MEMORY_MIB }
      },
    },
  ]
}

export const DAEMON_ROWS: readonly Row[] = [
  ...START_SHAPES.flatMap((shape) => DAEMONS.map((daemon) => buildStartRow(shape, daemon))),
  buildChangeRow('controller, an unselected Namespace', MAX_IDLE_CHANGE_GROWTH, ({ namespace }) => namespace),
  buildChangeRow('webhook, a change of a pool', MAX_WEBHOOK_GROWTH, ({ webhook }) => webhook),
  {
    name: 'webhook with 2,000 tenants: longest time without yielding, less garbage collection',
    measure: async (launcher) => checkOwnPause((await getTenants(launcher, MANY_TENANTS)).webhookProfile),
  },
  ...DAEMONS.flatMap(buildTenantRows),
]
