// SPDX-License-Identifier: Apache-2.0
/**
 * Samples, once per second, the resources of a running daemon that could grow over time: memory, file descriptors and
 * event loop iteration time.
 */
import { readdirSync } from 'node:fs'
import { request } from 'node:http'
import type { MetallbProcess } from '../../framework/apiserver/metallb-process.ts'
import type { GrowthAllowance, TimedSample } from '../leak-detection.ts'

const SAMPLE_INTERVAL_MS = 1000

/** A metric without an allowance depends on the machine's speed, so its trend is only printed. */
export type SoakMetric = Readonly<{ name: string; unit: string; allowance: GrowthAllowance | null }>

/**
 * The sampled metrics and their allowed growth. `perHour` is the smallest growth that a one-hour run can distinguish
 * from noise: a Pod that leaks 3 MB per hour survives more than a day in 128 MiB. `wave` is the oscillation observed in
 * healthy runs plus a 50 % margin: memory rises by 8 MB between two V8 old-generation collections, which are one to two
 * minutes of churn apart, and ten connections open and close. A 30 s run therefore only detects leaks of about 40 kB
 * per Service.
 */
export const SOAK_METRICS = {
  workingSet: {
    name: 'working set',
    unit: 'MB',
    allowance: { perHour: 3, oscillation: { amplitude: 12, hours: 1 / 30 } },
  },
  files: { name: 'open files', unit: '', allowance: { perHour: 1, oscillation: { amplitude: 12, hours: 1 / 30 } } },
  loopIteration: { name: 'mean event loop iteration', unit: 'ms', allowance: null },
} as const satisfies Record<string, SoakMetric>

export class ResourceUsageRecorder {
  readonly samples: Readonly<Record<keyof typeof SOAK_METRICS, TimedSample[]>> = {
    workingSet: [],
    files: [],
    loopIteration: [],
  }
  readonly #program: MetallbProcess
  readonly #socketPath: string
  #loopStats: EventLoopStats
  #timer: NodeJS.Timeout | undefined

  /** Starts sampling the process. */
  static async start(program: MetallbProcess): Promise<ResourceUsageRecorder> {
    const { socket } = await program.waitForLog('listening')
    const socketPath = String(socket).replace(/^@/, '\0')
    return new ResourceUsageRecorder({ program, socketPath, loopStats: await readEventLoopStats(socketPath) })
  }

  constructor({ program, socketPath, loopStats }: RecorderOptions) {
    this.#program = program
    this.#socketPath = socketPath
    this.#loopStats = loopStats
    this.#scheduleSample()
  }

  stop(): void {
    clearTimeout(this.#timer)
    this.#timer = undefined
  }

  #scheduleSample(): void {
    this.#timer = setTimeout(() => {
      // An unresponsive process yields no sample. Its state is reported at the end of the run.
      this.#sample().then(
        () => this.#timer && this.#scheduleSample(),
        () => this.#timer && this.#scheduleSample(),
      )
    }, SAMPLE_INTERVAL_MS)
  }

  async #sample(): Promise<void> {
    const loopStats = await readEventLoopStats(this.#socketPath)
    const atMs = performance.now()
    const files = readdirSync(`/proc/${this.#program.pid}/fd`).length
    const { count, seconds } = {
      count: loopStats.count - this.#loopStats.count,
      seconds: loopStats.seconds - this.#loopStats.seconds,
    }
    this.samples.workingSet.push({ atMs, value: this.#program.workingSetMb() })
    this.samples.files.push({ atMs, value: files })
    if (count > 0) this.samples.loopIteration.push({ atMs, value: (1000 * seconds) / count })
    this.#loopStats = loopStats
  }
}

type EventLoopStats = Readonly<{ count: number; seconds: number }>
type RecorderOptions = Readonly<{ program: MetallbProcess; socketPath: string; loopStats: EventLoopStats }>

/** Returns the number and total duration of event loop iterations since the process started. */
async function readEventLoopStats(socketPath: string): Promise<EventLoopStats> {
  const text = await fetchMetrics(socketPath)
  const parseMetric = (name: string) => Number(new RegExp(`^${name} (\\S+)$`, 'm').exec(text)?.[1])
  const name = 'metallb_event_loop_iteration_duration_seconds'
  return { count: parseMetric(`${name}_count`), seconds: parseMetric(`${name}_sum`) }
}

async function fetchMetrics(socketPath: string): Promise<string> {
  return await new Promise((resolve, reject) => {
    const metricsRequest = request({ socketPath, path: '/metrics' }, (response) => {
      let text = ''
      response.setEncoding('utf8').on('data', (chunk: string) => (text += chunk))
      response.on('end', () => resolve(text)).on('error', reject)
    })
    metricsRequest.on('error', reject).end()
  })
}
