// SPDX-License-Identifier: Apache-2.0
/**
 * Testbed with three speakers and 2,000 Services in a sandbox. The first speaker owns all addresses, and a client host
 * observes ARP traffic.
 */
import assert from 'node:assert/strict'
import { setTimeout as sleep } from 'node:timers/promises'
import { someAddresses } from '../../lab/failover-objects.ts'
import { monotonicMs, type Span } from '../../lab/failover-record.ts'
import { FailoverScene, type SpeakerPlan } from '../../lab/failover-scene.ts'
import { sandboxDirectory, settleIn } from '../../lab/sandbox.ts'
import { until } from '../../lab/wait.ts'
import { Prober } from '../lab/failover-prober.ts'

/** Number of addresses that are probed continuously. Gratuitous ARP is observed for all addresses. */
const ASKED = 5
const SERVICES = 2000
/** After this time a started speaker has its BFD sessions and has finished sending gratuitous ARP. */
const QUIET_MS = 1500
const PATIENCE_MS = 60_000

export const OWNER = 'node-1'

export type TakenOver = Readonly<{ answeredMs: readonly number[]; movedMs: number }>

export class Stage {
  readonly scene: FailoverScene
  readonly prober: Prober
  readonly #speakers: readonly SpeakerPlan[]

  /** Use `build` instead of calling the constructor. */
  constructor(scene: FailoverScene, prober: Prober, speakers: readonly SpeakerPlan[]) {
    this.scene = scene
    this.prober = prober
    this.#speakers = speakers
  }

  /**
   * Creates the testbed in the sandbox in which this process runs. `speakers` has the start options of each node's
   * speaker.
   */
  static async build(launcher: string, speakers: readonly SpeakerPlan[]): Promise<Stage> {
    const directory = sandboxDirectory()
    assert(directory, 'this script must run in a sandbox')
    await settleIn()
    const addresses = someAddresses(SERVICES)
    const scene = await FailoverScene.build({ directory, addresses, preferred: OWNER, launcher: [launcher] })
    await Promise.all(scene.nodes.map((node, index) => scene.start(node, speakers[index])))
    const asked = addresses.filter((_, index) => index % (SERVICES / ASKED) === 0)
    const stage = new Stage(scene, new Prober(scene.host('client'), asked), speakers)
    await stage.prober.ready()
    await stage.settled()
    return stage
  }

  /** Waits for the owner's speaker to exit and starts it again. */
  async restart(): Promise<void> {
    await this.scene.speaker(OWNER).ended()
    await this.scene.start(OWNER, this.#speakers[0])
  }

  /** Waits until only the owner replies to ARP requests and announcements have ended. */
  async settled(): Promise<void> {
    await this.prober.settled(this.#mac, 500)
    await sleep(QUIET_MS)
    await this.prober.settled(this.#mac, 500)
  }

  /**
   * Returns the milliseconds from `sinceMs` until another node replied for each probed address, and from the first to
   * the last announcement by other nodes.
   */
  async takenOver(sinceMs: number): Promise<TakenOver> {
    const times = await this.prober.takeOvers(this.#mac, sinceMs, PATIENCE_MS)
    const moved = await until(
      () => this.#claimsOfOthers(sinceMs),
      () => `Not all of the ${SERVICES} addresses were claimed by other nodes.`,
      PATIENCE_MS,
    )
    return { answeredMs: times.map((atMs) => atMs - sinceMs), movedMs: Math.max(...moved) - Math.min(...moved) }
  }

  /** Returns the longest time without an ARP reply during `span`, over all probed addresses. */
  async longestSilenceMs(span: Span): Promise<number> {
    await this.prober.caughtUp()
    return Math.max(...this.prober.ips.map((ip) => this.prober.record.longestSilenceMs(ip, span)))
  }

  /** Returns the number of addresses that a node other than the owner has claimed since `fromMs`. */
  async usurped(fromMs: number): Promise<number> {
    await this.prober.caughtUp()
    const { record } = this.prober
    return this.scene.addresses.filter((ip) => record.firstClaimByAnother(ip, this.#mac, fromMs)).length
  }

  async close(): Promise<void> {
    await this.prober.stop()
    await this.scene.dismantle()
    process.channel?.unref()
  }

  get #mac(): string {
    return this.scene.macOf(OWNER)
  }

  /**
   * Returns the time at which another node first claimed each address, or undefined until all addresses are claimed.
   */
  #claimsOfOthers(sinceMs: number): readonly number[] | undefined {
    const times: number[] = []
    for (const ip of this.scene.addresses) {
      const claim = this.prober.record.firstClaimByAnother(ip, this.#mac, sinceMs)
      if (!claim) return undefined
      times.push(claim.atMs)
    }
    return times
  }
}

/** Sleeps for `durationMs` and returns the start and end times. */
export async function passed(durationMs: number): Promise<Span> {
  const fromMs = monotonicMs()
  await sleep(durationMs)
  return { fromMs, toMs: monotonicMs() }
}
