// SPDX-License-Identifier: Apache-2.0
/**
 * Testbed with three speakers and 2,000 Services in a sandbox. The first speaker owns all addresses, and a client host
 * observes ARP traffic.
 */
import assert from 'node:assert/strict'
import { setTimeout as sleep } from 'node:timers/promises'
import { monotonicMs, type TimeSpan } from '../framework/netns/arp-claim-log.ts'
import { ArpProber } from '../framework/netns/arp-prober.ts'
import { FAST_DETECTOR_FLAG, FailoverFixture, type SpeakerLaunchOptions } from '../framework/netns/failover-fixture.ts'
import { generateServiceAddresses } from '../framework/netns/failover-manifests.ts'
import { pollUntil } from '../framework/netns/poll.ts'
import { getSandboxDirectory, initSandbox } from '../framework/netns/sandbox.ts'

/** Number of addresses that are probed continuously. Gratuitous ARP is observed for all addresses. */
const PROBED_ADDRESS_COUNT = 5
const SERVICES = 2000
/** After this time a started speaker has its BFD sessions and has finished sending gratuitous ARP. */
const QUIET_MS = 1500
const TIMEOUT_MS = 60_000

export const OWNER_NODE = 'node-1'

export type TakeoverTimes = Readonly<{ replyMs: readonly number[]; movedMs: number }>

export class FailoverTestbed {
  readonly fixture: FailoverFixture
  readonly prober: ArpProber
  readonly #speakers: readonly SpeakerLaunchOptions[]
  /** When the owner's speaker was last restarted. The prober does not see all claims of the first start. */
  #restartedMs: number | null = null

  /** Use `build` instead of calling the constructor. */
  constructor(fixture: FailoverFixture, prober: ArpProber, speakers: readonly SpeakerLaunchOptions[]) {
    this.fixture = fixture
    this.prober = prober
    this.#speakers = speakers
  }

  /**
   * Creates the testbed in the sandbox in which this process runs. `speakers` has the start options of each node's
   * speaker.
   */
  static async build(launcher: string, speakers: readonly SpeakerLaunchOptions[]): Promise<FailoverTestbed> {
    const directory = getSandboxDirectory()
    assert(directory, 'this script must run in a sandbox')
    initSandbox()
    const addresses = generateServiceAddresses(SERVICES)
    const fixture = await FailoverFixture.build({ directory, addresses, preferred: OWNER_NODE, launcher: [launcher] })
    await Promise.all(fixture.nodes.map((node, index) => fixture.start(node, withFastDetector(speakers[index]))))
    const probedAddresses = addresses.filter((_, index) => index % (SERVICES / PROBED_ADDRESS_COUNT) === 0)
    const testbed = new FailoverTestbed(fixture, new ArpProber(fixture.host('client'), probedAddresses), speakers)
    await testbed.prober.waitUntilReady()
    await testbed.waitUntilStable()
    return testbed
  }

  /** Waits for the owner's speaker to exit and starts it again. */
  async restart(): Promise<void> {
    await this.fixture.speaker(OWNER_NODE).waitForExit()
    this.#restartedMs = monotonicMs()
    await this.fixture.start(OWNER_NODE, withFastDetector(this.#speakers[0]))
  }

  /**
   * Waits until only the owner replies to ARP requests and the other nodes' announcements have ended. It looks at all
   * addresses, because a speaker with little CPU time moves the last one seconds after the probed ones.
   */
  async waitUntilStable(): Promise<void> {
    const { record } = this.prober
    const isSettled = (ip: string) =>
      !record.findFirstClaimFromOther(ip, this.#ownerMac, monotonicMs() - QUIET_MS) &&
      (this.#restartedMs === null || record.listClaims(ip, this.#restartedMs).some(({ mac }) => mac === this.#ownerMac))
    await this.prober.waitForSoleOwner(this.#ownerMac, 500, TIMEOUT_MS)
    await sleep(QUIET_MS)
    await pollUntil(
      () => (this.fixture.addresses.every(isSettled) ? true : undefined),
      () => `Not all of the ${SERVICES} addresses have returned to ${OWNER_NODE}.`,
      TIMEOUT_MS,
    )
    await this.prober.waitForSoleOwner(this.#ownerMac, 500, TIMEOUT_MS)
  }

  /**
   * Returns the milliseconds from `sinceMs` until another node replied for each probed address, and from the first to
   * the last announcement by other nodes.
   */
  async measureTakeover(sinceMs: number): Promise<TakeoverTimes> {
    const times = await this.prober.waitForTakeoverTimes(this.#ownerMac, sinceMs, TIMEOUT_MS)
    const moved = await pollUntil(
      () => this.#findClaimTimes(sinceMs),
      () => `Not all of the ${SERVICES} addresses were claimed by other nodes.`,
      TIMEOUT_MS,
    )
    return { replyMs: times.map((atMs) => atMs - sinceMs), movedMs: Math.max(...moved) - Math.min(...moved) }
  }

  /** Returns the longest time without an ARP reply during `span`, over all probed addresses. */
  async measureLongestOutageMs(span: TimeSpan): Promise<number> {
    await this.prober.flush()
    return Math.max(...this.prober.ips.map((ip) => this.prober.record.measureMaxReplyGapMs(ip, span)))
  }

  /** Returns the number of addresses that a node other than the owner has claimed since `fromMs`. */
  async countTakeovers(fromMs: number): Promise<number> {
    await this.prober.flush()
    const { record } = this.prober
    return this.fixture.addresses.filter((ip) => record.findFirstClaimFromOther(ip, this.#ownerMac, fromMs)).length
  }

  async close(): Promise<void> {
    await this.prober.stop()
    await this.fixture.tearDown()
    process.channel?.unref()
  }

  get #ownerMac(): string {
    return this.fixture.getMac(OWNER_NODE)
  }

  /**
   * Returns the time at which another node first claimed each address, or undefined until all addresses are claimed.
   */
  #findClaimTimes(sinceMs: number): readonly number[] | undefined {
    const times: number[] = []
    for (const ip of this.fixture.addresses) {
      const claim = this.prober.record.findFirstClaimFromOther(ip, this.#ownerMac, sinceMs)
      if (!claim) return undefined
      times.push(claim.atMs)
    }
    return times
  }
}

/** The benchmarks measure the failure detector, whose speed and false alarms the grace period would hide. */
function withFastDetector(options: SpeakerLaunchOptions = {}): SpeakerLaunchOptions {
  return { ...options, flags: [FAST_DETECTOR_FLAG, ...(options.flags ?? [])] }
}

/** Sleeps for `durationMs` and returns the start and end times. */
export async function sleepAndGetSpan(durationMs: number): Promise<TimeSpan> {
  const fromMs = monotonicMs()
  await sleep(durationMs)
  return { fromMs, toMs: monotonicMs() }
}
