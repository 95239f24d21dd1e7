// SPDX-License-Identifier: Apache-2.0
/**
 * Black-box probing of Layer 2 announcements. Periodically sends ARP/NDP probes for the addresses assigned to this node
 * as prober, and reports failures. Announcements never depend on the replies, because any host can forge them.
 */
import { isDeepStrictEqual } from 'node:util'
import type { AddressFlaw, L2ProbeResult, LookReport } from '../../../advice/look-report.ts'
import type { Clock, Timer } from '../../../lib/clock.ts'
import { getTenant } from '../../../lib/fair-share.ts'
import type { Log } from '../../../lib/log.ts'
import type { Link } from '../../../lib/net.ts'
import type { EventWrite } from '../../../lib/object.ts'
import { supervise } from '../../../lib/supervise.ts'
import type { Duty } from '../../../plan/asker.ts'
import type { Planned } from '../planned.ts'
import { type AskedAddress, AskedAddresses } from './duties.ts'
import { Rota } from './rota.ts'
import { type Answerers, MANY_ADDRESSES, type Stations } from './stations.ts'
import { type LookVerdict, proxySentence, type RingSight, verdictOn } from './verdict.ts'

export type SecondLookOptions = Readonly<{
  node: string
  stations: Stations
  /** Whether ARP/NDP probes are enabled (--l2-probes). */
  isEnabled: boolean
  ring: RingSight
  /** Returns the addresses of a Service (`namespace/name`) that this node must currently probe. */
  dutiesOf(service: string): readonly Duty[]
  /** Returns the link on which to probe the target, or null if this node has no suitable link. */
  linkFor(duty: Duty): Link | null
  /**
   * Returns whether this node's kernel replies for the address on that link. A probe from this node cannot observe that
   * reply.
   */
  answersItself(ip: string, link: Link): boolean
  clock: Clock
  log: Log
}>

/**
 * Receives L2 probe reports and Events. Failures are delivered immediately, and changed progress every five minutes.
 */
export type LookListener = Readonly<{ report(report: LookReport): void; event(event: EventWrite): void }>

/** Delay between planning a Service and its first probe, so that a failover completes first. */
const SETTLE_MS = 2000
/** Number of Services whose prober node is elected before yielding to the event loop. */
const SLICE = 32
/** Debounce delay for probe reports, so that failures found together share one API write. */
const GATHER_MS = 500
const PROGRESS_MS = 300_000
/** Interval for repeating the Event of a persistent failure, because the API server deletes Events after an hour. */
const SAY_AGAIN_MS = 1_800_000

const DISABLED_MESSAGE = 'Layer 2 addresses are not checked: probes are turned off with --l2-probes=false'
const NO_SOURCE_MESSAGE =
  'some Layer 2 addresses are not checked: this node has no permanent address on their interface to send probes from; give the interface one if you want them checked'

const EVENTS = {
  otherNodeAnswers: { type: 'Warning', reason: 'otherNodeAnswers' },
  addressDark: { type: 'Warning', reason: 'addressDark' },
  addressConflict: { type: 'Warning', reason: 'addressConflict' },
} as const

/** Verifies with ARP/NDP probes that only the elected node replies for each announced address. */
export class SecondLook {
  readonly #options: SecondLookOptions
  readonly #duties = new AskedAddresses()
  readonly #rota = new Rota()
  /** UIDs of the Services that were planned since their probe targets were last synced, by Service key. */
  readonly #planned = new Map<string, string>()
  readonly #timers = new Map<'sort' | 'ask' | 'report' | 'progress', Timer>()
  #listener: LookListener | null = null
  #told: Pick<LookReport, 'flaws' | 'proxies' | 'skipped'> = { flaws: new Map(), proxies: '' }
  #asking = 0
  /**
   * Whether a healthy address is being probed. Only one such probe runs at a time, so that a new address gets the next
   * slot.
   */
  #repeats = false
  #runs = false

  constructor(options: SecondLookOptions) {
    this.#options = options
    // Probes for free addresses can also reveal an ARP proxy, even if this node has no announced address to probe.
    options.stations.onProxyFound(() => this.#tellSoon())
  }

  /** Sets the listener for probe reports and Events. Failures are logged even without a listener. */
  listen(listener: LookListener): void {
    this.#listener = listener
  }

  /**
   * Queues a planned Service for a probe target sync. The work is deferred because clients may be waiting for the next
   * plan.
   */
  planned({ key, uid }: Pick<Planned, 'key' | 'uid'>): void {
    this.#planned.set(key, uid)
    this.#later('sort', SETTLE_MS, () => this.#sort())
  }

  /** Starts probing. Must be called once the speaker announces its addresses. */
  start(): void {
    this.#runs = true
    this.#later('sort', SETTLE_MS, () => this.#sort())
    this.#tellProgressLater()
  }

  stop(): void {
    this.#runs = false
    for (const timer of this.#timers.values()) timer.cancel()
    this.#timers.clear()
  }

  /** Returns the current L2 probe results. Takes time linear in the number of probed addresses. */
  report(): LookReport {
    const progress = { seen: 0, wrong: 0, unchecked: 0, inside: 0 }
    const flaws = new Map<string, AddressFlaw>()
    const checked = new Map<string, L2ProbeResult>()
    let skipped = {}
    for (const { ip, owner, verdict: found } of this.#duties.values()) {
      if (found === 'skipped') skipped = { skipped: this.#options.isEnabled ? NO_SOURCE_MESSAGE : DISABLED_MESSAGE }
      const verdict = found === 'skipped' ? 'inside' : found
      progress[isFlaw(verdict) ? 'wrong' : verdict]++
      if (isFlaw(verdict)) flaws.set(ip, verdict)
      else if (verdict !== 'unchecked')
        checked.set(ip, { result: verdict === 'seen' ? 'OK' : 'Unverified', node: owner })
    }
    return { progress, flaws, checked, proxies: proxySentence(this.#options.stations.proxies()), ...skipped }
  }

  /** Starts the named timer unless it is already pending. */
  #later(name: 'sort' | 'ask' | 'report' | 'progress', delayMs: number, work: () => void): void {
    if (!this.#runs || this.#timers.has(name)) return
    const timer = this.#options.clock.after(delayMs, () => {
      this.#timers.delete(name)
      work()
    })
    this.#timers.set(name, timer)
  }

  #sort(): void {
    for (const key of this.#planned.keys().take(SLICE)) this.#lookUp(key)
    if (this.#planned.size > 0) this.#later('sort', 0, () => this.#sort())
    this.#askNext()
  }

  #lookUp(key: string): void {
    const uid = this.#planned.get(key)
    if (uid === undefined) return
    this.#planned.delete(key)
    const { dutiesOf } = this.#options
    for (const ip of this.#duties.set(key, uid, dutiesOf(key))) {
      if (this.#duties.get(ip)) this.#rota.addFresh(ip, getTenant(key))
      else this.#rota.delete(ip)
      if (this.#told.flaws.has(ip)) this.#tellSoon()
    }
  }

  /**
   * Starts the probes that are due. Several addresses are probed concurrently, so that a proxy ARP router is detected
   * before the first result.
   */
  #askNext(): void {
    const nowMs = this.#options.clock.monotonicMs()
    this.#timers.get('ask')?.cancel()
    this.#timers.delete('ask')
    while (this.#runs && this.#asking < MANY_ADDRESSES) {
      const ip = this.#rota.take(nowMs, !this.#repeats)
      if (ip === null) {
        const { dueMs } = this.#rota
        // A finishing probe calls this method again, so set a timer only when none is running: a timer costs as much as
        // a probe.
        if (this.#asking === 0 && Number.isFinite(dueMs))
          this.#later('ask', Math.ceil(dueMs - nowMs), () => this.#askNext())
        return
      }
      const address = this.#duties.get(ip)
      if (address) supervise('asking for an address', this.#examine(address))
    }
  }

  async #examine(address: AskedAddress): Promise<void> {
    const isRoutine = address.verdict === 'seen' || address.verdict === 'inside'
    this.#asking++
    this.#repeats ||= isRoutine
    const verdict = await this.#verdictFor(address, isRoutine)
    if (isRoutine) this.#repeats = false
    this.#asking--
    if (!this.#runs) return
    // The address may have moved meanwhile.
    for (const key of address.services.keys()) this.#lookUp(key)
    if (this.#duties.get(address.ip) === address) this.#note(address, verdict)
    this.#askNext()
  }

  async #verdictFor(address: AskedAddress, isRoutine: boolean): Promise<LookVerdict> {
    const { node, stations, ring, linkFor, answersItself } = this.#options
    const { ip, owner } = address
    const link = linkFor(address)
    if (!link || !stations.canProbe(ip, link)) return 'skipped'
    const own = { node, link: link.name, owner, isOwnKernel: owner !== node && answersItself(ip, link) }
    const judge = (heard: Answerers) => verdictOn({ ...heard, ...own }, ring)
    const family = ip.includes(':') ? 'ipv6' : 'ipv4'
    // If the last result was unverified, one probe of the owner's Node address shows whether a missing reply is
    // meaningful now.
    const isDeaf = address.verdict === 'inside' && owner !== node && !(await stations.hears(owner, link, family))
    const isNews = (one: LookVerdict) => isFlaw(one) && !isDeepStrictEqual(one, address.verdict)
    const looksWrong = (one: LookVerdict) => isNews(one) && !(isDeaf && isDark(one))
    const isUntold = ring.standingOf(owner) === 'metallb'
    const verdict = judge(
      await stations.confirmed(ip, link, { isUntold, isRoutine, looksWrong: (heard) => looksWrong(judge(heard)) }),
    )
    // Upstream MetalLB speakers publish no MAC addresses. If their Node does not reply on this link, their reply looks
    // like that of an external host.
    const mayBeOwner = isFlaw(verdict) && verdict.code === 'addressConflict' && isUntold
    return (isDark(verdict) || mayBeOwner) && (isDeaf || !(await stations.hears(owner, link, family)))
      ? 'inside'
      : verdict
  }

  #note(address: AskedAddress, verdict: LookVerdict): void {
    const { stations, clock, log } = this.#options
    const { ip, verdict: before } = address
    const nowMs = clock.monotonicMs()
    address.verdict = verdict
    this.#rota.add(ip, isFlaw(verdict) || verdict === 'unchecked' ? 'wrong' : 'healthy', nowMs)
    if (
      isFlaw(verdict) &&
      (!isFlaw(before) || before.code !== verdict.code || nowMs - address.saidMs >= SAY_AGAIN_MS)
    ) {
      address.saidMs = nowMs
      this.#say(address, verdict)
    } else if (isFlaw(before) && (verdict === 'seen' || verdict === 'inside')) {
      log.info(`${ip}: the answers on the link show nothing wrong any more`, { event: 'answersMended', ips: [ip] })
    }
    const hasChanged = (isFlaw(verdict) || isFlaw(before)) && !isDeepStrictEqual(verdict, before)
    const isNewlySkipped = verdict === 'skipped' && this.#told.skipped === undefined
    const isResumed = before === 'skipped' && verdict !== 'skipped' && !this.#hasSkipped()
    if (hasChanged || isNewlySkipped || isResumed || proxySentence(stations.proxies()) !== this.#told.proxies)
      this.#tellSoon()
  }

  #hasSkipped(): boolean {
    return Iterator.from(this.#duties.values()).some(({ verdict }) => verdict === 'skipped')
  }

  #say({ ip, services }: AskedAddress, { code, sentence }: AddressFlaw): void {
    const message = `${ip}: ${sentence}`
    this.#options.log.warn(message, { event: code, ips: [ip], services: [...services.keys()] })
    for (const [key, uid] of services) {
      const [namespace = '', name = ''] = key.split('/')
      const object = { kind: 'Service', namespace, name }
      this.#listener?.event({ object, ...EVENTS[code], message, ...(uid !== '' && { uid }) })
    }
  }

  #tellSoon(): void {
    this.#later('report', GATHER_MS, () => this.#tell())
  }

  #tellProgressLater(): void {
    this.#later('progress', PROGRESS_MS, () => {
      this.#tell()
      this.#tellProgressLater()
    })
  }

  #tell(): void {
    const { node, log } = this.#options
    const report = this.report()
    const { proxies: message } = report
    if (message !== '' && this.#told.proxies === '') {
      log.warn(message, { event: 'proxyArp' })
      const object = { kind: 'Node', namespace: '', name: node }
      this.#listener?.event({ object, uid: node, type: 'Warning', reason: 'proxyArp', message })
    }
    const { flaws, skipped } = report
    if (skipped !== undefined && this.#told.skipped === undefined) log.info(skipped, { event: 'probesSkipped' })
    this.#told = { flaws, proxies: message, ...(skipped !== undefined && { skipped }) }
    this.#listener?.report(report)
  }
}

function isFlaw(verdict: LookVerdict): verdict is AddressFlaw {
  return typeof verdict !== 'string'
}

function isDark(verdict: LookVerdict): boolean {
  return isFlaw(verdict) && verdict.code === 'addressDark'
}
