// SPDX-License-Identifier: Apache-2.0
/**
 * Implements the boot delay (docs/concepts/election.md#boot-delay). After a boot, the speaker may run before the CNI
 * plugin has routes to the other nodes' Pods, and Kubernetes does not show when it has them.
 */
import { createFinding, type Finding } from '../../findings/finding.ts'
import type { Clock, Timer } from '../../lib/clock.ts'
import { Listeners } from '../../lib/listeners.ts'
import type { Log } from '../../lib/log.ts'
import { formatTime } from '../../lib/time-format.ts'
import type { PlannedService } from '../announce-decision-observer.ts'
import type { SilentLinkDetector } from '../membership/silent-link.ts'
import type { SpeakerList } from '../membership/speaker-list.ts'

export const BOOT_DELAY_MS = 30_000
/** The time of a boot is computed from two clocks, so two readings differ slightly. */
const BOOT_TIME_TOLERANCE_MS = 1000
/** Running speakers answer the first question of the roll call within this time. */
const ROLL_CALL_ANSWER_MS = 50

/** Describes the node's latest boot, for which this speaker may have to wait. */
export type BootRecord = Readonly<{
  /** Milliseconds since the Unix epoch. */
  bootTimeMs: number
  /** Whether an earlier process in this Pod has already waited since this boot. */
  hasWaited?: boolean
  /** Called when the delay is over, or has turned out to be needless. */
  onEnd(): void
}>

/** Returns whether two readings of a boot's time, in milliseconds since the Unix epoch, mean the same boot. */
export function isSameBoot(aMs: number, bMs: number): boolean {
  return Math.abs(aMs - bMs) < BOOT_TIME_TOLERANCE_MS
}

export type BootDelayOptions = BootRecord &
  Readonly<{
    node: string
    speakerList: Pick<SpeakerList, 'session' | 'reannouncer' | 'updateMetadata' | 'view'>
    silentLink: Pick<SilentLinkDetector, 'hasStartedApart'>
    clock: Clock
    log: Log
  }>

/** Publishes the boot delay of this node in its memberlist metadata, and reports it as a finding. */
export class BootDelay {
  readonly #options: BootDelayOptions
  #timer: Timer | undefined
  #endMs = 0
  #findings: readonly Finding[] = []
  readonly #findingsListeners = new Listeners<[findings: readonly Finding[]]>()

  constructor(options: BootDelayOptions) {
    this.#options = options
  }

  /** Adds a listener for the finding `bootDelay`, and passes it the current findings. */
  onFindings(listener: (findings: readonly Finding[]) => void): void {
    this.#findingsListeners.add(listener)
    listener(this.#findings)
  }

  /** Begins the delay. Call it before the first plan, so that this node claims nothing that it must give up again. */
  begin(): void {
    const { speakerList, clock, hasWaited, bootTimeMs } = this.#options
    if (hasWaited) {
      speakerList.updateMetadata({ waitedBootTimeMs: bootTimeMs })
      return
    }

    this.#endMs = clock.wallMs() + BOOT_DELAY_MS
    this.#timer = clock.after(BOOT_DELAY_MS, () => {
      this.#end()
      speakerList.reannouncer.request('bootDelayEnded')
    })
    speakerList.updateMetadata({ bootDelayEndMs: this.#endMs })
  }

  /**
   * Ends the delay if the previous speaker of this node has already waited since this boot. A new Pod has an empty run
   * directory, but the other speakers still know what its predecessor published. Call it after joining them.
   */
  endIfAlreadyWaited(): void {
    const { speakerList, bootTimeMs } = this.#options
    const waitedBootTimeMs = speakerList.session.formerMetadata?.waitedBootTimeMs
    if (waitedBootTimeMs && isSameBoot(waitedBootTimeMs, bootTimeMs)) this.#end()
  }

  /** Marks the first plan as complete. The delay ends if no other speaker announces, as when all nodes boot. */
  markStarted(rollCall: Readonly<{ hearsStranger: boolean }> | null): void {
    if (!this.#timer) return

    // On a silent link, this node cannot tell whether there are other speakers.
    const { speakerList, silentLink, clock } = this.#options
    const isOnlySpeaker = speakerList.view()?.speakers.size === 1 && !silentLink.hasStartedApart
    if (!isOnlySpeaker) return

    if (speakerList.session.listMissing().length === 0) {
      this.#end()
      return
    }

    // The missing speakers may be running behind a firewall.
    clock.after(ROLL_CALL_ANSWER_MS, () => {
      if (this.#timer && !rollCall?.hearsStranger) this.#end()
    })
  }

  /** Reports the delay once it has left a Service to another node. It may never do so, as beside MetalLB's speakers. */
  onPlanned({ l2, bgp }: PlannedService): void {
    if (!this.#timer || this.#findings.length > 0) return

    const reasons = [l2?.announce ? undefined : l2?.rankReason, bgp?.rankReason]
    if (!reasons.some((reason) => reason?.code === 'bootDelay')) return

    const { node, log } = this.#options
    const message = `Node ${node} has just booted, and waits for its Pod network until ${formatTime(this.#endMs)}. Meanwhile, it announces only what no other node can.`
    log.info(message, { code: 'bootDelay' })
    this.#report([createFinding('bootDelay', message)])
  }

  close(): void {
    this.#timer?.cancel()
    this.#timer = undefined
  }

  #end(): void {
    this.close()
    this.#options.speakerList.updateMetadata({ bootDelayEndMs: undefined, waitedBootTimeMs: this.#options.bootTimeMs })
    this.#report([])
    this.#options.onEnd()
  }

  #report(findings: readonly Finding[]): void {
    this.#findings = findings
    this.#findingsListeners.emit(findings)
  }
}
