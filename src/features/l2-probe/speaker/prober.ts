// SPDX-License-Identifier: Apache-2.0
/**
 * Black-box probing of Layer 2 announcements. Periodically sends ARP/NDP probes for the addresses assigned to this node
 * as prober, and reports failures. Announcements never depend on the replies, because any host can forge them.
 */
import { isDeepStrictEqual } from 'node:util'
import { runInBackground } from '../../../lib/background-task.ts'
import { awaitWithTimeout, type Clock, type Timer } from '../../../lib/clock.ts'
import type { EventWrite } from '../../../lib/kube-object.ts'
import { Listeners } from '../../../lib/listeners.ts'
import type { Log } from '../../../lib/log.ts'
import type { Link } from '../../../net/links.ts'
import {
  MIN_ADDRESSES_TO_ASSUME_PROXY_ARP,
  type ProbeReplySenderIdentifier,
  type ProbeResponders,
} from '../../../speaker/address-probe/reply-sender-identifier.ts'
import type { PlannedService } from '../../../speaker/announce-decision-observer.ts'
import type { AddressConflictReporter } from '../../../speaker/layer2/address-conflict-reporter.ts'
import type { L2ProbeTarget } from '../plan.ts'
import type { L2ProbeFailure, L2ProbeReport, L2ProbeResult } from '../report.ts'
import {
  classifyProbeReplies,
  formatProxyArpWarning,
  type L2ProbeOutcome,
  type ProbeReplies,
  type ProberMemberlistView,
} from './classify-replies.ts'
import { NextProbeTargetSelector } from './probe-order.ts'
import { type ProbeTargetState, ProbeTargetTable } from './probe-targets.ts'

export type L2ProberOptions = Readonly<{
  node: string
  macResolver: ProbeReplySenderIdentifier
  conflicts?: Pick<AddressConflictReporter, 'noteClaim'>
  /** Whether ARP/NDP probes are enabled (--l2-probes). */
  isEnabled: boolean
  memberlist: ProberMemberlistView
  /** Returns the addresses of a Service (`namespace/name`) that this node must currently probe. */
  listTargets(service: string): readonly L2ProbeTarget[]
  /** Returns the link on which to probe the target, or null if this node has no suitable link. */
  findLink(target: L2ProbeTarget): Link | null
  /**
   * Returns whether this node's kernel replies for the address on that link. A probe from this node cannot observe that
   * reply.
   */
  doesKernelReply(ip: string, link: Link): boolean
  /** Returns whether this node has the address on an interface other than that of a service proxy. */
  isHostAddress(ip: string): boolean
  /** Returns whether this node has left the address to another speaker in the roll call. */
  hasYielded(ip: string): boolean
  /** Returns the addresses of a few hosts on the link other than the target's owner, the likeliest to reply first. */
  listOtherHosts(target: L2ProbeTarget, link: Link): readonly string[]
  clock: Clock
  log: Log
}>

/**
 * Receives the reports and Events that result from ARP/NDP probes of announced addresses. Failures are delivered
 * immediately, and changes in progress every minute.
 */
export type L2ProbeListener = Readonly<{ probeReport(report: L2ProbeReport): void; event(event: EventWrite): void }>

/** `result` is the failure to report if the owner replies for its Node's address, and `silentOwnerFailure` otherwise. */
type MissingReply = Readonly<{ result: L2ProbeOutcome; silentOwnerFailure: L2ProbeOutcome; isOwnerSilent: boolean }>

/** Delay between planning a Service and its first probe, so that a failover completes first. */
const FIRST_PROBE_DELAY_MS = 2000
/** Number of Services whose prober node is elected before yielding to the event loop. */
const SERVICES_PER_TICK = 8
/** Debounce delay for probe reports, so that failures found together share one API write. */
const REPORT_DEBOUNCE_MS = 500
const PROGRESS_INTERVAL_MS = 60_000
/** Interval for repeating the Event of a persistent failure, because the API server deletes Events after an hour. */
const EVENT_REPEAT_INTERVAL_MS = 1_800_000

/** Number of addresses that one on-demand request probes. */
const MAX_ON_DEMAND_TARGETS = 4

const DISABLED_MESSAGE = 'Layer 2 addresses are not checked, because probes are turned off with --l2-probes=false.'
const NO_SOURCE_MESSAGE =
  'Some Layer 2 addresses are not checked. This node has no permanent address on their interface to send probes from. To have them checked, give the interface one.'

const EVENTS = {
  duplicateResponder: { type: 'Warning', reason: 'duplicateResponder' },
  addressUnresponsive: { type: 'Warning', reason: 'addressUnresponsive' },
  addressConflict: { type: 'Warning', reason: 'addressConflict' },
} as const

/** Verifies with ARP/NDP probes that only the elected node replies for each announced address. */
export class L2Prober {
  readonly #options: L2ProberOptions
  readonly #targets = new ProbeTargetTable()
  readonly #probeOrder = new NextProbeTargetSelector()
  /** UIDs of the Services that were planned since their probe targets were last synced, by Service key. */
  readonly #planned = new Map<string, string>()
  readonly #timers = new Map<'sync' | 'probe' | 'report' | 'progress', Timer>()
  readonly #reportListeners = new Listeners<[report: L2ProbeReport]>()
  readonly #eventListeners = new Listeners<[event: EventWrite]>()
  #lastReport: Pick<L2ProbeReport, 'failures' | 'proxyArpMessage' | 'skipped'> = {
    failures: new Map(),
    proxyArpMessage: '',
  }
  #probesInFlight = 0
  /**
   * Whether a healthy address is being probed. Only one such probe runs at a time, so that a new address gets the next
   * slot.
   */
  #isRoutineProbeRunning = false
  #isRunning = false

  constructor(options: L2ProberOptions) {
    this.#options = options
    // Probes for free addresses can also reveal an ARP proxy, even if this node has no announced address to probe.
    options.macResolver.onProxyFound(() => this.#scheduleReport())
  }

  /** Adds a listener for probe reports and Events. Failures are logged even without a listener. */
  listen(listener: L2ProbeListener): void {
    this.#reportListeners.add((report) => listener.probeReport(report))
    this.#eventListeners.add((event) => listener.event(event))
  }

  /**
   * Queues a planned Service for a probe target sync. The work is deferred because clients may be waiting for the next
   * plan.
   */
  onServicePlanned({ key, uid }: Pick<PlannedService, 'key' | 'uid'>): void {
    this.#planned.set(key, uid)
    this.#schedule('sync', FIRST_PROBE_DELAY_MS, () => this.#syncTargets())
  }

  /** Starts probing. Must be called once the speaker announces its addresses. */
  start(): void {
    this.#isRunning = true
    this.#schedule('sync', FIRST_PROBE_DELAY_MS, () => this.#syncTargets())
    this.#scheduleProgressReport()
  }

  stop(): void {
    this.#isRunning = false
    for (const timer of this.#timers.values()) timer.cancel()
    this.#timers.clear()
  }

  /** Returns the current L2 probe results. Takes time linear in the number of probed addresses. */
  report(): L2ProbeReport {
    const progress = { ok: 0, failed: 0, pending: 0, unverified: 0 }
    const failures = new Map<string, L2ProbeFailure>()
    const checked = new Map<string, L2ProbeResult>()
    let hasSkipped = false
    for (const { ip, owner, result } of this.#targets.values()) {
      if (isFailure(result)) {
        progress.failed++
        failures.set(ip, result)
      } else if (result === 'pending') {
        progress.pending++
      } else if (result === 'ok') {
        progress.ok++
        checked.set(ip, { result: 'OK', node: owner })
      } else {
        progress.unverified++
        checked.set(ip, { result: 'Unverified', node: owner })
        if (result === 'skipped') hasSkipped = true
      }
    }

    const { macResolver, isEnabled } = this.#options
    return {
      progress,
      failures,
      checked,
      proxyArpMessage: formatProxyArpWarning(macResolver.listProxies()),
      ...(hasSkipped && { skipped: isEnabled ? NO_SOURCE_MESSAGE : DISABLED_MESSAGE }),
    }
  }

  /**
   * Probes the addresses of `service` now, or the addresses of all Services if `service` is null. Only one address is
   * probed for each announcing node, link and IP family. Resolves when `report` has the results, or after `timeoutMs`.
   * `isUnconfirmed` means that a new failure was seen, but could not be confirmed in that time.
   */
  async probeOnDemand(service: string | null, timeoutMs: number): Promise<Readonly<{ isUnconfirmed: boolean }>> {
    const { node, findLink, clock } = this.#options
    if (service !== null) this.#syncService(service)
    const candidates = [...this.#targets.values()].filter(
      ({ owner, services }) => owner !== node && (service === null || services.has(service)),
    )

    // The addresses of one owner, link and IP family share a path. One of them stands for all, preferably a failed one.
    const byPath = Map.groupBy(candidates, (target) => {
      const isIpv6 = target.ip.includes(':')
      return `${target.owner} ${findLink(target)?.name} ${isIpv6}`
    })
    const groups = [...byPath.values()].slice(0, MAX_ON_DEMAND_TARGETS)
    const chosen = groups.flatMap((targets) => targets.find(({ result }) => isFailure(result)) ?? targets[0] ?? [])

    await awaitWithTimeout(clock, timeoutMs, Promise.all(chosen.map((target) => this.#probeIfChanged(target))))
    return { isUnconfirmed: chosen.some(({ isSuspected }) => isSuspected) }
  }

  /**
   * Sends one probe, and verifies the address fully only if the reply contradicts the last result. The first probe
   * bypasses the rate limit, because the data path probes of the same request need the capacity. Any further probes are
   * subject to the rate limit.
   */
  async #probeIfChanged(address: ProbeTargetState): Promise<void> {
    const { macResolver, findLink } = this.#options
    const { ip, owner, result } = address
    const link = findLink(address)
    const macs = link ? await macResolver.probeImmediately(ip, link) : []

    const isUnchanged =
      macs.length === 0
        ? result === 'unverified' || isUnresponsive(result)
        : result === 'ok' && macs.every((mac) => macResolver.findNode(mac) === owner)
    if (!isUnchanged) await this.#probeTarget(address)
  }

  /** Starts the named timer unless it is already pending. */
  #schedule(name: 'sync' | 'probe' | 'report' | 'progress', delayMs: number, work: () => void): void {
    if (!this.#isRunning || this.#timers.has(name)) return

    const timer = this.#options.clock.after(delayMs, () => {
      this.#timers.delete(name)
      work()
    })
    this.#timers.set(name, timer)
  }

  #syncTargets(): void {
    for (const key of this.#planned.keys().take(SERVICES_PER_TICK)) this.#syncService(key)
    if (this.#planned.size > 0) this.#schedule('sync', 0, () => this.#syncTargets())
    this.#probeNext()
  }

  /** Updates the probe targets of a Service, if it has been planned since their last update. */
  #syncService(key: string): void {
    const uid = this.#planned.get(key)
    if (uid === undefined) return
    this.#planned.delete(key)

    const changedIps = this.#targets.set(key, uid, this.#options.listTargets(key))
    for (const ip of changedIps) {
      if (this.#targets.get(ip)) this.#probeOrder.addNew(ip)
      else this.#probeOrder.delete(ip)
      if (this.#lastReport.failures.has(ip)) this.#scheduleReport()
    }
  }

  /**
   * Starts the probes that are due. Several addresses are probed concurrently, so that a proxy ARP router is detected
   * before the first result.
   */
  #probeNext(): void {
    const nowMs = this.#options.clock.monotonicMs()
    this.#timers.get('probe')?.cancel()
    this.#timers.delete('probe')

    while (this.#isRunning && this.#probesInFlight < MIN_ADDRESSES_TO_ASSUME_PROXY_ARP) {
      const includeHealthy = !this.#isRoutineProbeRunning
      const ip = this.#probeOrder.take(nowMs, includeHealthy)
      if (ip === null) {
        const { dueMs } = this.#probeOrder
        // A finishing probe calls this method again, so set a timer only when none is running: a timer costs as much as
        // a probe.
        if (this.#probesInFlight === 0 && Number.isFinite(dueMs)) {
          this.#schedule('probe', Math.ceil(dueMs - nowMs), () => this.#probeNext())
        }
        return
      }

      const address = this.#targets.get(ip)
      if (!address) continue

      const isRoutine = address.result === 'ok' || address.result === 'unverified'
      runInBackground('probing an address', this.#probeTarget(address, { isRoutine }))
    }
  }

  async #probeTarget(address: ProbeTargetState, { isRoutine = false } = {}): Promise<void> {
    this.#probesInFlight++
    if (isRoutine) this.#isRoutineProbeRunning = true
    const result = await this.#runProbe(address, isRoutine)

    if (isRoutine) this.#isRoutineProbeRunning = false
    this.#probesInFlight--
    address.isSuspected = false
    if (!this.#isRunning) return

    // The address may have moved meanwhile.
    for (const key of address.services.keys()) this.#syncService(key)
    if (this.#targets.get(address.ip) === address) this.#recordResult(address, result)
    this.#probeNext()
  }

  /**
   * Probes an address and classifies the replies. A failure that differs from the last result is confirmed by further
   * probes. `address.isSuspected` is true while those run.
   */
  async #runProbe(address: ProbeTargetState, isRoutine: boolean): Promise<L2ProbeOutcome> {
    const { node, macResolver, memberlist, findLink, doesKernelReply } = this.#options
    const { ip, owner } = address
    const link = findLink(address)
    if (!link || !macResolver.canProbe(ip, link)) return 'skipped'

    const hasLocalKernelReply = doesKernelReply(ip, link)
    const isHostAddress = hasLocalKernelReply && this.#options.isHostAddress(ip)
    const context = { node, link: link.name, owner, hasLocalKernelReply, isHostAddress, interfaces: address.interfaces }
    const classify = (replies: ProbeResponders & Pick<ProbeReplies, 'isOwnerSilent'>) =>
      classifyProbeReplies({ ...replies, ...context, hasYielded: this.#options.hasYielded(ip) }, memberlist)

    // An owner is silent if it does not even reply for its Node's address. This is the failure that would be reported
    // if nobody replied and the owner were silent.
    const silentOwnerFailure = classify({ nodes: [], externalHosts: [], isOwnerSilent: true })

    // If the owner was silent the last time, one probe of its Node's address shows whether that has changed.
    const wasOwnerSilent = address.result === 'unverified' || isDeepStrictEqual(address.result, silentOwnerFailure)
    const isOwnerSilent = wasOwnerSilent && owner !== node && !(await this.#isOwnerResponding(address, link))

    const needsConfirmation = (responders: ProbeResponders) => {
      const outcome = classify(responders)
      const isNewFailure = isFailure(outcome) && !isDeepStrictEqual(outcome, address.result)
      const isExplainedBySilence = isOwnerSilent && isUnresponsive(outcome)
      address.isSuspected = isNewFailure && !isExplainedBySilence
      return address.isSuspected
    }
    const responders = await macResolver.probeAndConfirm(ip, link, { isRoutine, needsConfirmation })
    const result = classify(responders)

    const [host] = responders.externalHosts
    const isConflict = isFailure(result) && result.code === 'addressConflict'
    // During a migration, the other host may be a node with MetalLB's speaker.
    if (host && macResolver.isMigrating && isConflict) {
      this.#options.conflicts?.noteClaim({ ip, mac: host, link: link.name })
      return 'unverified'
    }

    if (!isUnresponsive(result)) return result
    return await this.#verifyMissingReply(address, link, { result, isOwnerSilent, silentOwnerFailure })
  }

  /**
   * A missing reply is a failure only if this node's own link works. A reply from the owner or from another host must
   * prove that.
   */
  async #verifyMissingReply(
    address: ProbeTargetState,
    link: Link,
    { result, isOwnerSilent, silentOwnerFailure }: MissingReply,
  ): Promise<L2ProbeOutcome> {
    const { macResolver, listOtherHosts } = this.#options
    const isOwnerReachable = !isOwnerSilent && (await this.#isOwnerResponding(address, link))
    const doesLinkWork = isOwnerReachable || (await macResolver.isAnyResponding(listOtherHosts(address, link), link))
    if (!doesLinkWork) return 'unverified'

    // This node's own link may have recovered just now, so the address gets one more probe.
    const macs = await macResolver.probe(address.ip, link)
    const hasOwnerReplied = macs.some((mac) => macResolver.findNode(mac) === address.owner)
    if (hasOwnerReplied) return 'pending'
    if (isOwnerReachable) return result

    // If the owner is silent but another host replies, that host may be a proxy between isolated switch ports.
    return macs.length === 0 ? silentOwnerFailure : 'unverified'
  }

  #isOwnerResponding({ ip, owner }: ProbeTargetState, link: Link): Promise<boolean> {
    return this.#options.macResolver.isNodeResponding(owner, link, ip.includes(':') ? 'ipv6' : 'ipv4')
  }

  #recordResult(address: ProbeTargetState, result: L2ProbeOutcome): void {
    const { clock, log } = this.#options
    const { ip, result: before } = address
    const nowMs = clock.monotonicMs()
    address.result = result
    this.#probeOrder.add(ip, isFailure(result) || result === 'pending' ? 'failed' : 'healthy', nowMs)

    const isEventDue = nowMs - address.lastEventMs >= EVENT_REPEAT_INTERVAL_MS
    const isSameFailure = isFailure(result) && isFailure(before) && before.code === result.code
    if (isFailure(result) && (!isSameFailure || isEventDue)) {
      address.lastEventMs = nowMs
      this.#emitFailure(address, result)
    } else if (isFailure(before) && (result === 'ok' || result === 'unverified')) {
      log.info(`${ip}: the ARP/NDP probe no longer fails`, { event: 'l2ProbeRecovered', ips: [ip] })
    }

    if (this.#isReportOutdated(before, result)) this.#scheduleReport()
  }

  /** Reports whether a new result must be published now, instead of with the next progress report. */
  #isReportOutdated(before: L2ProbeOutcome, result: L2ProbeOutcome): boolean {
    const hasFailureChanged = (isFailure(result) || isFailure(before)) && !isDeepStrictEqual(result, before)
    const isNewlySkipped = result === 'skipped' && this.#lastReport.skipped === undefined
    const isResumed = before === 'skipped' && result !== 'skipped' && !this.#hasSkipped()
    if (hasFailureChanged || isNewlySkipped || isResumed) return true

    return formatProxyArpWarning(this.#options.macResolver.listProxies()) !== this.#lastReport.proxyArpMessage
  }

  #hasSkipped(): boolean {
    return Iterator.from(this.#targets.values()).some(({ result }) => result === 'skipped')
  }

  #emitFailure({ ip, services }: ProbeTargetState, { code, message: detail }: L2ProbeFailure): void {
    const message = `${ip}: ${detail}`
    this.#options.log.warn(message, { event: code, ips: [ip], services: [...services.keys()] })

    for (const [key, uid] of services) {
      const [namespace = '', name = ''] = key.split('/')
      const object = { kind: 'Service', namespace, name }
      this.#eventListeners.emit({ object, ...EVENTS[code], message, ...(uid !== '' && { uid }) })
    }
  }

  #scheduleReport(): void {
    this.#schedule('report', REPORT_DEBOUNCE_MS, () => this.#publishReport())
  }

  #scheduleProgressReport(): void {
    this.#schedule('progress', PROGRESS_INTERVAL_MS, () => {
      this.#publishReport()
      this.#scheduleProgressReport()
    })
  }

  #publishReport(): void {
    const { node, log } = this.#options
    const report = this.report()
    const { proxyArpMessage: message } = report

    if (message !== '' && this.#lastReport.proxyArpMessage === '') {
      log.warn(message, { event: 'proxyArp' })
      const object = { kind: 'Node', namespace: '', name: node }
      this.#eventListeners.emit({ object, uid: node, type: 'Warning', reason: 'proxyArp', message })
    }

    const { failures, skipped } = report
    if (skipped !== undefined && this.#lastReport.skipped === undefined) log.info(skipped, { event: 'probesSkipped' })

    this.#lastReport = { failures, proxyArpMessage: message, ...(skipped !== undefined && { skipped }) }
    this.#reportListeners.emit(report)
  }
}

function isFailure(result: L2ProbeOutcome): result is L2ProbeFailure {
  return typeof result !== 'string'
}

function isUnresponsive(result: L2ProbeOutcome): boolean {
  return isFailure(result) && result.code === 'addressUnresponsive'
}
