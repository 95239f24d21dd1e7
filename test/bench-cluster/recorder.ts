// SPDX-License-Identifier: Apache-2.0
/**
 * Samples, once per second, the resources of a running daemon that could grow over time: memory, file descriptors and
 * event loop iteration time.
 */
import { readdirSync } from 'node:fs'
import { request } from 'node:http'
import type { ClusterProgram } from '../../lab/cluster/program.ts'
import type { Allowance, Sample } from '../bench/slope.ts'

const EVERY_MS = 1000

export type Measure = Readonly<{ name: string; unit: string; allowance: Allowance }>

/**
 * The sampled metrics and their allowed growth. `perHour` is the smallest growth that a one-hour run can distinguish
 * from noise: a Pod that leaks 3 MB per hour survives more than a day in 128 MiB. `wave` is the oscillation observed in
 * healthy runs plus a 50 % margin: memory rises by 8 MB between two V8 old-generation collections, which are one to two
 * minutes of churn apart, and ten connections open and close. A 30 s run therefore only detects leaks of about 40 kB
 * per Service.
 */
export const MEASURES = {
  workingSet: { name: 'working set', unit: 'MB', allowance: { perHour: 3, wave: { height: 12, hours: 1 / 30 } } },
  files: { name: 'open files', unit: '', allowance: { perHour: 1, wave: { height: 12, hours: 1 / 30 } } },
  turn: {
    name: 'mean event loop iteration',
    unit: 'ms',
    allowance: { perHour: 1, wave: { height: 5, hours: 1 / 30 } },
  },
} as const satisfies Record<string, Measure>

export class Recorder {
  readonly samples: Readonly<Record<keyof typeof MEASURES, Sample[]>> = { workingSet: [], files: [], turn: [] }
  readonly #program: ClusterProgram
  readonly #socketPath: string
  #turns: Turns
  #timer: NodeJS.Timeout | undefined

  /** Starts sampling the process. */
  static async start(program: ClusterProgram): Promise<Recorder> {
    const { socket } = await program.said('listening')
    const socketPath = String(socket).replace(/^@/, '\0')
    return new Recorder({ program, socketPath, turns: await turnsOf(socketPath) })
  }

  constructor({ program, socketPath, turns }: Parts) {
    this.#program = program
    this.#socketPath = socketPath
    this.#turns = turns
    this.#arm()
  }

  stop(): void {
    clearTimeout(this.#timer)
    this.#timer = undefined
  }

  #arm(): void {
    this.#timer = setTimeout(() => {
      // An unresponsive process yields no sample. Its state is reported at the end of the run.
      this.#sample().then(
        () => this.#timer && this.#arm(),
        () => this.#timer && this.#arm(),
      )
    }, EVERY_MS)
  }

  async #sample(): Promise<void> {
    const turns = await turnsOf(this.#socketPath)
    const atMs = performance.now()
    const files = readdirSync(`/proc/${this.#program.pid}/fd`).length
    const { count, seconds } = { count: turns.count - this.#turns.count, seconds: turns.seconds - this.#turns.seconds }
    this.samples.workingSet.push({ atMs, value: this.#program.workingSetMb() })
    this.samples.files.push({ atMs, value: files })
    if (count > 0) this.samples.turn.push({ atMs, value: (1000 * seconds) / count })
    this.#turns = turns
  }
}

type Turns = Readonly<{ count: number; seconds: number }>
type Parts = Readonly<{ program: ClusterProgram; socketPath: string; turns: Turns }>

/** Returns the number and total duration of event loop iterations since the process started. */
async function turnsOf(socketPath: string): Promise<Turns> {
  const text = await metricsFrom(socketPath)
  const valueOf = (name: string) => Number(new RegExp(`^${name} (\\S+)$`, 'm').exec(text)?.[1])
  const name = 'metallb_event_loop_turn_seconds'
  return { count: valueOf(`${name}_count`), seconds: valueOf(`${name}_sum`) }
}

async function metricsFrom(socketPath: string): Promise<string> {
  return await new Promise((resolve, reject) => {
    const asked = request({ socketPath, path: '/metrics' }, (answer) => {
      let text = ''
      answer.setEncoding('utf8').on('data', (chunk: string) => (text += chunk))
      answer.on('end', () => resolve(text)).on('error', reject)
    })
    asked.on('error', reject).end()
  })
}
