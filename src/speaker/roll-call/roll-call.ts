// SPDX-License-Identifier: Apache-2.0
/**
 * The roll call: speakers that have lost each other in the memberlist settle on the clients' links who answers for an
 * address. A speaker that may be cut off asks, and all that hear it list the addresses for which they answer. A speaker
 * yields an address only to a stranger (contacts.ts) that lists it now. A *round* is one message on each link.
 */
import { randomInt } from 'node:crypto'
import { filterExcludedLinks, type InterfaceNamePattern, isUsableWithCarrier } from '../../l2/interface-filter.ts'
import type { L2AddressConflict, L2Responder } from '../../l2/responder.ts'
import type { Clock, Timer } from '../../lib/clock.ts'
import { Listeners } from '../../lib/listeners.ts'
import { countBucketTokens, type TokenBucket } from '../../lib/token-bucket.ts'
import type { ConfigModel } from '../../model/config/config-model.ts'
import type { Link, LinkMonitor } from '../../net/links.ts'
import type { OpenRollCallSocket } from '../../net/roll-call-socket.ts'
import { listPoolLinks } from '../../plan/l2-usable-interfaces.ts'
import type { MemberlistConfig } from '../membership/config.ts'
import { buildEcho, type Caller, CallerTable, MAX_INSTANCE } from './caller-table.ts'
import { type ReceivedMessage, RollCallChannel } from './channel.ts'
import { ContactTracker, type ContactTrackerOptions, type ContactView } from './contacts.ts'
import { areWholeGroups, computeTimers, type LocalSpeaker, listYieldedAddresses } from './rules.ts'

/** The announcements wait twice this long after an urgent question. It is repeated halfway, in case a frame is lost. */
const HALF_WAIT_MS = 25
/** They wait for up to this many intervals while a stranger that is known to be running has not answered. */
const MAX_WAIT_INTERVALS = 2
/** A speaker slows down when it has asked for this long since the last change, and hears no stranger. */
const SLOW_DOWN_AFTER_MS = 10_000
/** Rounds between the regular ones have this budget. It regains one round in every second interval. */
const MAX_EXTRA_ROUNDS = 24
/** The part of that budget which only this speaker's own questions may use, because others' can be replayed. */
const RESERVED_ROUNDS = 4
/** After a partition has healed, its sides find each other within this time. */
const MERGE_MS = 5000
/** After this many intervals, one of two speakers that hear each other has yielded a contested address. */
const SETTLE_INTERVALS = 3
/** The pause between two corrections of an address is longer than a round trip, and shorter than one between rounds. */
const MIN_CORRECTION_INTERVAL_MS = 50

export type RollCallOptions = ContactTrackerOptions &
  Readonly<{
    config: Pick<MemberlistConfig, 'key' | 'bind'>
    links: Pick<LinkMonitor, 'list' | 'onChange'>
    excludeInterfaces: readonly InterfaceNamePattern[]
    responder: L2Responder
    clock: Clock
    openSocket: OpenRollCallSocket
  }>

/** The outcome of the roll call so far. `strangers` has only those whose latest frames are proven to be recent. */
export type RollCallResult = Readonly<{ view: ContactView; strangers: readonly Caller[] }>

export class RollCall {
  readonly #options: RollCallOptions
  readonly #instance = randomInt(MAX_INSTANCE)
  readonly #callers = new CallerTable(this.#instance)
  readonly #contacts: ContactTracker
  readonly #channel: RollCallChannel
  readonly #listeners = new Listeners<[result: RollCallResult]>()
  /** The corrections that are pending or were just sent. */
  readonly #corrections = new Set<string>()
  /** The strangers that have been heard as such. A contact that has just died is a stranger, but no rival. */
  #rivals = new Set<string>()
  #view: ContactView
  #timers = computeTimers(0)
  #model: ConfigModel | null = null
  /** Caches the result of `#listClientLinks`. */
  #clientLinks: ReadonlySet<string> | undefined
  /** The names of the links on which this speaker asks. */
  #askedLinks: ReadonlySet<string> = new Set()
  /** When the strangers or the asked links last changed. */
  #changedMs = -Infinity
  #gainedContactMs = -Infinity
  /** The weights of the strangers at the last update, by their keys. */
  #weights: ReadonlyMap<string, number> = new Map()
  /** The time at which the callers are judged. It stands still during a pause, and while answers are awaited. */
  #judgedMs = 0
  #lastRoundMs = -Infinity
  #extraRounds: TokenBucket | undefined
  #isExtraRoundDue = false
  #isQuestionDue = false
  /** Set while the other speakers' answers are awaited. An address that this node gains meanwhile is not its own yet. */
  #ownedBeforeWait: ReadonlySet<string> | null = null
  #roundTimer: Timer | undefined
  #waitTimer: Timer | undefined
  #isClosed = false

  /** Throws an OperationalError if the socket cannot be opened. */
  constructor(options: RollCallOptions) {
    const { config, openSocket, speakerList, silentLink, links, responder } = options
    this.#options = options
    this.#channel = new RollCallChannel(config, openSocket, (messages) => this.#receive(messages))
    this.#contacts = new ContactTracker(options)
    this.#view = this.#contacts.update(new Set())

    speakerList.onChange(() => this.#update())
    speakerList.onBfdSessionExpired(() => this.#update())
    speakerList.onBfdContact(() => this.#update())
    links.onChange(() => this.configure(this.#model))
    silentLink.onHeard(() => {
      // The earlier questions may all have been lost.
      this.#askedLinks = new Set()
      this.#update()
    })
    responder.onConflict((conflict) => this.#defend(conflict))
  }

  /** Adds a listener that is called whenever the result may have changed. */
  onChange(listener: (result: RollCallResult) => void): void {
    this.#listeners.add(listener)
  }

  /** Applies a changed configuration, whose pools decide on which links this speaker asks. */
  configure(model: ConfigModel | null): void {
    this.#model = model
    this.#clientLinks = undefined
    this.#update()
  }

  /** Call it whenever all Services are planned for the current members. */
  onAllPlanned(): void {
    const haveMembersChanged = this.#contacts.recordPlan()
    if (haveMembersChanged) this.#update()
  }

  /** Whether a speaker with which this one has no contact answers its questions. */
  get hearsStranger(): boolean {
    return this.#listRivals().length > 0
  }

  /** Whether the speakers that may be working answer on all of this node's links, so that it knows what to yield. */
  get isComplete(): boolean {
    if (this.#askedLinks.size === 0 || this.#view.hasMutePeer) return false

    const callers = this.#listProvenCallers()
    return this.#askedLinks.values().every((name) => areWholeGroups(callers.filter(({ link }) => link === name)))
  }

  close(): void {
    this.#isClosed = true
    this.#channel.close()
    this.#roundTimer?.cancel()
    this.#waitTimer?.cancel()
  }

  #receive(messages: readonly ReceivedMessage[]): void {
    const { config, clock } = this.#options
    const links = new Map(this.#listUsableLinks().map(({ index, name }) => [index, name]))

    let hasNews = false
    for (const { message, index, mac } of messages) {
      const link = links.get(index)
      if (link === undefined || message.sender === config.bind.address) continue

      // A contact's addresses are not recorded, because they would delay the failover if it died.
      const isStranger = this.#view.strangers.has(message.sender)
      const addresses = isStranger ? message.addresses : []
      if (isStranger) this.#rivals.add(message.sender)

      const isNews = this.#callers.record({ ...message, addresses }, { link, mac, nowMs: clock.monotonicMs() })
      hasNews ||= isNews || message.isUrgent
      this.#isExtraRoundDue ||= message.isUrgent
    }

    if (hasNews) this.#update()
  }

  /** Corrects a stranger's announcement of an address, unless this node is going to yield it. */
  #defend({ ip, mac }: L2AddressConflict): void {
    const { responder, clock } = this.#options
    const stranger = this.#listHeardStrangers().find((caller) => caller.mac === mac)
    if (!stranger) return

    // The list that tells this node to yield may come after its own next announcement.
    if (stranger.weight >= this.#view.weight && !this.#ownedBeforeWait) {
      this.#holdForQuestion()
      this.#update()
    }

    // Two nodes that answered each correction with another one would flood the link.
    const isLighter = stranger.weight === 0 || stranger.weight < this.#view.weight
    const key = `${ip} ${isLighter}`
    if (this.#corrections.has(key)) return
    this.#corrections.add(key)

    // Conflicts are reported at a limited rate, so all other addresses follow.
    const correct = () => {
      responder.reannounce()
      responder.reannounceAddresses([ip])
      clock.after(MIN_CORRECTION_INTERVAL_MS, () => this.#corrections.delete(key))
    }

    // A lighter stranger cannot win the address, so the correction need not wait.
    if (isLighter) correct()
    else clock.after(SETTLE_INTERVALS * this.#timers.intervalMs, correct)
  }

  /** Takes in the memberlist and the callers, yields what they call for, and sends a round if one is due. */
  #update(): void {
    const { speakerList, responder, config, clock } = this.#options
    if (this.#isClosed || !speakerList.session.hasJoined) return

    this.#roundTimer?.cancel()
    const nowMs = clock.monotonicMs()
    this.#refreshView(nowMs)

    const { callerMs, listingMs } = this.#timers
    this.#callers.expire({ heardMs: this.#judgedMs - callerMs, listedMs: this.#judgedMs - listingMs })

    const view = this.#view
    const strangers = this.#listProvenCallers().filter(({ sender }) => view.strangers.has(sender))
    this.#followWeights(strangers)

    const local: LocalSpeaker = {
      address: config.bind.address,
      weight: view.weight,
      isMerging: nowMs - this.#gainedContactMs < MERGE_MS,
      answersFor: (ip, link) => this.#answersFor(ip, link),
    }
    responder.setYielded(listYieldedAddresses(local, strangers))
    this.#listeners.emit({ view, strangers })

    this.#sendRoundIfDue(nowMs)
  }

  /** Decides where to ask. If the earlier answers no longer suffice, it holds the announcements until new ones arrive. */
  #refreshView(nowMs: number): void {
    const before = this.#view
    const heardBefore = new Set(this.#listHeardStrangers().map(({ sender }) => sender))
    const askedBefore = this.#askedLinks

    // After a pause of this process, the callers would seem to have fallen silent.
    const wasPaused = askedBefore.size > 0 && nowMs - this.#lastRoundMs > 2 * this.#selectAskMs(this.#judgedMs)
    if (!wasPaused && !this.#ownedBeforeWait) this.#judgedMs = nowMs

    this.#view = this.#contacts.update(heardBefore)
    const { contacts, strangers, isInDoubt, weight } = this.#view
    this.#timers = computeTimers(1 + contacts.size + strangers.size)
    this.#askedLinks = isInDoubt || this.#listHeardStrangers().length > 0 ? this.#listClientLinks() : new Set()
    this.#isExtraRoundDue ||= weight !== before.weight
    if (!contacts.isSubsetOf(before.contacts)) this.#gainedContactMs = nowMs

    // What a contact listed as a stranger is outdated, and would count again if it stopped.
    this.#callers.forgetListings(contacts)
    this.#rivals = this.#rivals.intersection(strangers)

    // A stranger that has become a contact may still change the plans, for example by beginning a failback hold-down.
    const hasMetStranger = askedBefore.size > 0 && !heardBefore.isSubsetOf(strangers)
    const hasNewStranger = this.#askedLinks.size > 0 && !strangers.isSubsetOf(before.strangers)
    const hasNewLink = !this.#askedLinks.isSubsetOf(askedBefore)

    // This node is about to take a dead member's addresses, which a rival may just have taken too.
    const hasLostMember = !before.members.isSubsetOf(this.#view.members)
    const mayBeSecond = hasLostMember && this.#listRivals().some((rival) => rival.weight >= weight)

    if (hasMetStranger || hasNewStranger || hasNewLink || mayBeSecond || wasPaused) this.#holdForQuestion()
  }

  /** Announces again if a stranger begins to hear this node, and asks again if a stranger's weight has changed. */
  #followWeights(strangers: readonly Caller[]): void {
    const before = this.#weights
    const hearing = strangers.filter(({ weight }) => weight > 0)
    this.#weights = new Map(hearing.map((caller) => [caller.key, caller.weight]))

    // A stranger that begins to hear may have announced addresses that it now yields. Members are left out, because a bad
    // link makes them strangers often.
    const hasNewStranger = hearing.some(({ key, sender }) => !before.has(key) && !this.#view.members.has(sender))
    if (hasNewStranger) this.#options.speakerList.reannouncer.request('strangerHeard')

    // A changed weight may be one step of a merge, and may make the stranger list its addresses anew.
    const hasChanged = this.#weights.entries().some(([key, weight]) => (before.get(key) ?? weight) !== weight)
    if (hasChanged) this.#holdForQuestion()
  }

  /** Holds the announcements, and makes the next round an urgent question. `#awaitAnswers` ends the hold. */
  #holdForQuestion(): void {
    const { responder, clock } = this.#options
    const { answers } = responder

    this.#changedMs = clock.monotonicMs()
    this.#isQuestionDue = true
    this.#ownedBeforeWait ??= new Set(answers.listAddresses().filter((ip) => !answers.isYielded(ip)))
    responder.setHold('rollCall', true)
  }

  /** Sends a round if the shortest interval that anybody asks for has passed, or if an extra one is due and allowed. */
  #sendRoundIfDue(nowMs: number): void {
    const { clock } = this.#options
    const callers = this.#callers.list()
    const askMs = this.#askedLinks.size > 0 ? this.#selectAskMs(nowMs) : Infinity
    const wantedMs = Math.min(askMs, ...callers.map((caller) => caller.askMs || Infinity))
    if (wantedMs === Infinity && callers.length === 0 && !this.#isQuestionDue) return

    // Without any question, the rounds are empty, and the timer only lets the callers expire.
    const { intervalMs, slowIntervalMs } = this.#timers
    const periodMs = this.#isQuestionDue ? intervalMs : Math.min(wantedMs, slowIntervalMs)

    const isUrgent = this.#isQuestionDue
    const isRegularRoundDue = nowMs >= this.#lastRoundMs + periodMs
    if (isRegularRoundDue || ((isUrgent || this.#isExtraRoundDue) && this.#takeExtraRound({ isUrgent }))) {
      this.#sendRound({ isUrgent })
      if (isUrgent) this.#awaitAnswers()
    }

    this.#roundTimer = clock.after(Math.ceil(this.#lastRoundMs + periodMs - nowMs), () => this.#update())
  }

  #awaitAnswers(): void {
    const { responder, clock } = this.#options
    this.#isQuestionDue = false
    this.#waitTimer?.cancel()

    const askedMs = Math.floor(clock.monotonicMs())
    const isAnswerMissing = () => this.#listRivals().some(({ weight, provenMs }) => weight > 0 && provenMs < askedMs)

    const finish = () => {
      if (isAnswerMissing() && clock.monotonicMs() - askedMs < MAX_WAIT_INTERVALS * this.#timers.intervalMs) {
        this.#waitTimer = clock.after(HALF_WAIT_MS, finish)
        return
      }

      const ownedBefore = this.#ownedBeforeWait
      if (!this.#isQuestionDue) this.#ownedBeforeWait = null
      this.#update()
      responder.setHold('rollCall', this.#ownedBeforeWait !== null)
      if (this.#ownedBeforeWait || !this.hearsStranger) return

      // A rival that is still waiting must learn at once what this node takes now.
      const { answers } = responder
      const hasGained = answers.listAddresses().some((ip) => !ownedBefore?.has(ip) && !answers.isYielded(ip))
      if (hasGained) this.#sendRound({ isUrgent: false })
    }

    this.#waitTimer = clock.after(HALF_WAIT_MS, () => {
      if (this.#takeExtraRound({ isUrgent: true })) this.#sendRound({ isUrgent: true })
      this.#waitTimer = clock.after(HALF_WAIT_MS, finish)
    })
  }

  /** Takes a round from the budget of extra rounds. Returns false if none is left. */
  #takeExtraRound({ isUrgent }: Readonly<{ isUrgent: boolean }>): boolean {
    const atMs = this.#options.clock.monotonicMs()
    const limit = { burst: MAX_EXTRA_ROUNDS, refillMs: 2 * this.#timers.intervalMs }
    const tokens = countBucketTokens(this.#extraRounds, limit, atMs)
    if (tokens < 1 + (isUrgent ? 0 : RESERVED_ROUNDS)) return false

    this.#extraRounds = { tokens: tokens - 1, atMs }
    return true
  }

  /** Sends a message on each link on which this speaker or another one asks. */
  #sendRound({ isUrgent }: Readonly<{ isUrgent: boolean }>): void {
    const { config, responder, speakerList, clock } = this.#options
    const nowMs = clock.monotonicMs()
    this.#lastRoundMs = nowMs
    this.#isExtraRoundDue = false

    // The addresses of a leaving speaker go to its contacts. Strangers must not take them before those have listed them.
    if (speakerList.session.isLeaving && this.#view.contacts.size > 0) return

    const callersByLink = Map.groupBy(this.#callers.list(), ({ link }) => link)
    const common = { sender: config.bind.address, instance: this.#instance, sentMs: Math.floor(nowMs), isUrgent }
    for (const link of this.#listUsableLinks()) {
      const callers = callersByLink.get(link.name) ?? []
      const askMs = this.#askedLinks.has(link.name) ? this.#selectAskMs(nowMs) : 0
      const askers = callers.filter((caller) => caller.askMs > 0)
      const echoes = askers.map((asker) => buildEcho(asker, { isContact: this.#view.contacts.has(asker.sender) }))
      if (askMs === 0 && echoes.length === 0) continue

      // A node that receives nothing on a link serves no client there, so nobody may yield to it.
      const hearsOthers = callers.some(({ heardMs }) => heardMs >= this.#judgedMs - this.#timers.listingMs)
      const claimed = hearsOthers ? [...responder.answers.listAddresses()] : []
      const addresses = claimed.filter((ip) => this.#answersFor(ip, link.name))
      this.#channel.send({ ...common, weight: hearsOthers ? this.#view.weight : 0, askMs, echoes, addresses }, link)
    }
  }

  /** Returns whether this node may list an address on a link, and may defend it against an equal stranger. */
  #answersFor(ip: string, link: string): boolean {
    const { responder } = this.#options
    if (responder.isPassive || responder.isSuspended || this.#ownedBeforeWait?.has(ip) === false) return false

    // The table of answers still has an address that was released in this tick.
    return responder.answers.isAnswered(ip, link) && responder.has(ip)
  }

  /** Returns the interval at which this speaker asks. */
  #selectAskMs(nowMs: number): number {
    const isFast = nowMs - this.#changedMs < SLOW_DOWN_AFTER_MS || this.#listHeardStrangers().length > 0
    return isFast ? this.#timers.intervalMs : this.#timers.slowIntervalMs
  }

  /** Returns the strangers whose frames have arrived lately. Those may be replays. */
  #listHeardStrangers(): readonly Caller[] {
    return this.#callers.list().filter(({ sender }) => this.#view.strangers.has(sender))
  }

  #listRivals(): readonly Caller[] {
    return this.#listProvenCallers().filter(({ sender }) => this.#rivals.has(sender))
  }

  #listProvenCallers(): readonly Caller[] {
    return this.#callers.list().filter(({ provenMs }) => provenMs >= this.#judgedMs - this.#timers.listingMs)
  }

  #listUsableLinks(): readonly Link[] {
    const { links, excludeInterfaces } = this.#options
    return filterExcludedLinks(links.list(), excludeInterfaces).values().filter(isUsableWithCarrier).toArray()
  }

  /** Returns the names of the usable links on which this node may have to answer for a Layer 2 address. */
  #listClientLinks(): ReadonlySet<string> {
    if (this.#clientLinks) return this.#clientLinks

    const { node, links } = this.#options
    const model = this.#model
    const usable = new Set(this.#listUsableLinks().map(({ name }) => name))
    const pools = model?.pools.filter(({ name }) => model.l2ByPool.get(name)?.some(({ nodes }) => nodes.has(node)))

    // The clients of a routed pool may come from any link.
    const names = pools?.flatMap((pool) => {
      const poolLinks = listPoolLinks(pool, { node, model, links: links.list() })
      return poolLinks.length > 0 ? poolLinks.map(({ name }) => name) : [...usable]
    })
    this.#clientLinks = usable.intersection(new Set(names))
    return this.#clientLinks
  }
}
