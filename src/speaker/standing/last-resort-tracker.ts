// SPDX-License-Identifier: Apache-2.0
/**
 * Decides whether this node is a last resort (plan/last-resort.ts), and publishes that in its memberlist metadata. Each
 * input is latched or has a hold-down, so that flapping does not move addresses back and forth.
 */

import { isDeepStrictEqual } from 'node:util'
import { createFinding, type Finding } from '../../findings/finding.ts'
import type { Clock, Timer } from '../../lib/clock.ts'
import { Listeners } from '../../lib/listeners.ts'
import type { Log } from '../../lib/log.ts'
import type { ConfigModel } from '../../model/config/config-model.ts'
import { formatList, formatNamedList } from '../../model/message-format.ts'
import type { Pool } from '../../model/pool/pool.ts'
import type { LinkMonitor } from '../../net/links.ts'
import { listPoolLinks } from '../../plan/l2-usable-interfaces.ts'
import { deriveLastResortState } from '../../plan/last-resort.ts'
import { decodeSpeakerMetadata } from '../../plan/members/node-meta.ts'
import type { SpeakerList } from '../membership/speaker-list.ts'

export type LastResortTrackerOptions = Readonly<{
  node: string
  /** Value of --ignore-exclude-lb. Defaults to unset. */
  ignoreExcludeLabel?: boolean | null
  speakerList: Pick<SpeakerList, 'onChange' | 'listLivePeers' | 'updateMetadata'>
  links: Pick<LinkMonitor, 'list' | 'onChange'>
  clock: Clock
  log: Log
}>

/** The results of this node's probes of the gateways in whose networks it has an address. */
export type GatewayResults = Readonly<{
  answering: ReadonlySet<string>
  silent: ReadonlySet<string>
  intervalMs: number
}>

/**
 * A gateway counts as lost once it has answered a peer but not this node for this many probe intervals. When a gateway
 * restarts, the nodes also get different results, but for a shorter time.
 */
const LOST_GATEWAY_INTERVALS = 3
/** How long a gateway must answer, or a flapping bridge keep its carrier, before the node regains its rank. */
const HOLD_DOWN_MS = 30_000
/** A bridge flaps if it loses its carrier twice within this time. */
const FLAP_WINDOW_MS = 60_000

/** Whether a gateway or a bridge should be listed as faulty, and for how long that must hold before it takes effect. */
type DebouncedVerdict = Readonly<{ isFaulty: boolean; delayMs: number }>

const FAULTY_AT_ONCE: DebouncedVerdict = { isFaulty: true, delayMs: 0 }
const HEALTHY_AFTER_HOLD_DOWN: DebouncedVerdict = { isFaulty: false, delayMs: HOLD_DOWN_MS }

/** Tracks the reasons for which this node should be the last choice for Layer 2 addresses. */
export class LastResortTracker {
  readonly #options: LastResortTrackerOptions
  #model: ConfigModel | null = null
  #hasBeenReady = false
  #isAnnouncing = false
  #gateways: GatewayResults = { answering: new Set(), silent: new Set(), intervalMs: 0 }
  readonly #lostGateways = new Set<string>()
  readonly #flappingBridges = new Set<string>()
  /** The timers that add a gateway or a bridge to its set, or remove it. */
  readonly #timers = new Map<string, Timer>()
  #bridgesWithoutCarrier: ReadonlySet<string> = new Set()
  readonly #carrierLostAtMs = new Map<string, number>()
  #findings: readonly Finding[] = []
  readonly #findingsListeners = new Listeners<[findings: readonly Finding[]]>()

  constructor(options: LastResortTrackerOptions) {
    this.#options = options
    options.speakerList.onChange(() => this.#updateGateways())
    options.links.onChange(() => this.#updateBridges())
  }

  /** Adds a listener for the findings `lastResort` and `notReadyIgnored`, and passes it the current ones. */
  onFindings(listener: (findings: readonly Finding[]) => void): void {
    this.#findingsListeners.add(listener)
    listener(this.#findings)
  }

  configure(model: ConfigModel): void {
    this.#model = model
    const existsAndIsReady = model.nodes.get(this.#options.node)?.isNotReady === false
    this.#hasBeenReady ||= existsAndIsReady
    this.#publish()
  }

  /** Records that this node has started announcing. From now on, a lost gateway takes effect only after a delay. */
  markAnnouncing(): void {
    this.#isAnnouncing = true
  }

  setGateways(results: GatewayResults): void {
    this.#gateways = results
    this.#updateGateways()
    this.#publish()
  }

  close(): void {
    for (const timer of this.#timers.values()) timer.cancel()
  }

  /**
   * Updates the set of lost gateways. A gateway becomes lost when it answers a peer but not this node. It then stays
   * lost for as long as it is silent, whatever the peers report.
   */
  #updateGateways(): void {
    const { answering, silent, intervalMs } = this.#gateways
    const lost = this.#lostGateways
    const { speakerList } = this.#options
    const isReachedByPeer = (gateway: string) =>
      speakerList.listLivePeers().some(({ meta }) => decodeSpeakerMetadata(meta)?.reachableGateways?.has(gateway))

    for (const gateway of silent.union(answering).union(lost)) {
      const isLost = silent.has(gateway) && (lost.has(gateway) || isReachedByPeer(gateway))
      // Before this node announces, it has no address that could move, so a loss takes effect at once.
      const delayMs = this.#isAnnouncing ? LOST_GATEWAY_INTERVALS * intervalMs : 0
      this.#debounce(lost, gateway, isLost ? { isFaulty: true, delayMs } : HEALTHY_AFTER_HOLD_DOWN)
    }
  }

  /**
   * Updates the set of flapping bridges. A bridge enters it when it loses its carrier for the second time within
   * `FLAP_WINDOW_MS`, and leaves it when it has kept its carrier for the hold-down.
   */
  #updateBridges(): void {
    const { links, clock } = this.#options
    const nowMs = clock.monotonicMs()
    const downLinks = links.list().filter(({ isBridged, carrier }) => isBridged && !carrier)
    const down = new Set(downLinks.map(({ name }) => name))

    for (const [name, atMs] of this.#carrierLostAtMs) {
      if (nowMs - atMs > FLAP_WINDOW_MS) this.#carrierLostAtMs.delete(name)
    }

    const newlyDown = down.difference(this.#bridgesWithoutCarrier)
    for (const name of newlyDown) {
      const isRepeatedLoss = this.#carrierLostAtMs.has(name)
      if (isRepeatedLoss) this.#debounce(this.#flappingBridges, name, FAULTY_AT_ONCE)
      this.#carrierLostAtMs.set(name, nowMs)
    }
    this.#bridgesWithoutCarrier = down

    for (const name of this.#flappingBridges) {
      this.#debounce(this.#flappingBridges, name, down.has(name) ? FAULTY_AT_ONCE : HEALTHY_AFTER_HOLD_DOWN)
    }
  }

  /**
   * Adds `name` to `faultyNames` or removes it, once the verdict has held for its delay. Repeating a verdict does not
   * restart the delay. The opposite verdict cancels a change that is still pending.
   */
  #debounce(faultyNames: Set<string>, name: string, { isFaulty, delayMs }: DebouncedVerdict): void {
    const stopTimer = () => {
      this.#timers.get(name)?.cancel()
      this.#timers.delete(name)
    }
    const toggle = () => {
      stopTimer()
      if (faultyNames.has(name)) faultyNames.delete(name)
      else faultyNames.add(name)
      this.#publish()
    }

    const isInEffect = faultyNames.has(name) === isFaulty
    if (isInEffect) {
      stopTimer()
    } else if (delayMs === 0) {
      toggle()
    } else if (!this.#timers.has(name)) {
      this.#timers.set(name, this.#options.clock.after(delayMs, toggle))
    }
  }

  /**
   * Publishes this node's reasons for ranking last, and reports lost gateways, flapping bridges and an ignored NotReady
   * as findings. A Node that is not ready ranks last only if this speaker has never seen it ready.
   */
  #publish(): void {
    const { node, ignoreExcludeLabel = null, speakerList, links } = this.#options
    const model = this.#model
    if (!model) return

    const { isNotReady, hasExcludeLabel } = deriveLastResortState(model.nodes.get(node), ignoreExcludeLabel)
    const bridges = links.list().filter(({ name }) => this.#flappingBridges.has(name))
    const usesFlappingBridge = (pool: Pool) => listPoolLinks(pool, { node, model, links: bridges }).length > 0
    const flappingPools = new Set(model.pools.filter(usesFlappingBridge).map(({ name }) => name))
    const lostGateways = new Set(this.#lostGateways)

    speakerList.updateMetadata({
      lastResort: { isNotReady: !this.#hasBeenReady && isNotReady, hasExcludeLabel },
      lostGateways,
      flappingPools,
      reachableGateways: this.#gateways.answering,
    })

    const causes: string[] = []
    if (lostGateways.size > 0) {
      causes.push(`it lost ${formatNamedList('gateway', [...lostGateways])}, which other nodes reached`)
    }
    if (flappingPools.size > 0) causes.push(`the carrier of ${formatList([...this.#flappingBridges])} flaps`)

    const findings: Finding[] = []
    if (causes.length > 0) {
      const message = `This node is the last choice for Layer 2 addresses, because ${causes.join(', and ')}. That ends ${HOLD_DOWN_MS / 1000} s after the link works again.`
      findings.push(createFinding('lastResort', message))
    }
    if (this.#hasBeenReady && isNotReady) {
      const message = 'This node is not ready, but keeps its Layer 2 addresses. Its speaker has seen it ready before.'
      findings.push(createFinding('notReadyIgnored', message))
    }
    this.#report(findings)
  }

  /** Logs and reports the findings if they have changed. */
  #report(findings: readonly Finding[]): void {
    if (isDeepStrictEqual(findings, this.#findings)) return

    this.#findings = findings
    for (const { code, message } of findings) this.#options.log.info(message, { code })
    this.#findingsListeners.emit(findings)
  }
}
