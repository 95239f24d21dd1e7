// SPDX-License-Identifier: Apache-2.0
/**
 * Creates and wires the speaker's membership components: the memberlist, the BFD failure detector, the split-brain
 * guard, failback and the health checks whose results it publishes.
 */
import type { Finding } from '../../../advice/finding.ts'
import { Watches } from '../../../bfd/watches.ts'
import { type Gossip, openGossip } from '../../../gossip/session.ts'
import type { Responder } from '../../../l2/responder.ts'
import { localLinks, type NamePattern } from '../../../l2/scan.ts'
import type { BfdReflex } from '../../../lib/bfd-reflex.ts'
import { type Clock, systemClock } from '../../../lib/clock.ts'
import { Fault } from '../../../lib/fault.ts'
import { formatIp, parseIp } from '../../../lib/ip.ts'
import type { Log } from '../../../lib/log.ts'
import type { Link, Links } from '../../../lib/net.ts'
import type { EventWrite } from '../../../lib/object.ts'
import type { Network } from '../../../lib/sockets.ts'
import { supervise } from '../../../lib/supervise.ts'
import { unguessable } from '../../../lib/unguessable.ts'
import type { Model } from '../../../model/model.ts'
import { isDrained, type Node } from '../../../model/node.ts'
import { openAnswerPort } from '../../../os/answer-port.ts'
import { openBfdReflex } from '../../../os/bfd-reflex.ts'
import { findGatewayByMac, macOf } from '../../../os/kernel-readings.ts'
import { openNetwork } from '../../../os/network.ts'
import type { ProbeSources } from '../layer2/probe-sources.ts'
import { UnusableInterfaceTracker } from '../layer2/unusable-interfaces.ts'
import type { Discovery, DiscoveryPlace } from './discovery.ts'
import { DrainSteps } from './drain-steps.ts'
import { type Failback, type FailbackTime, openFailback } from './failback.ts'
import { createHealthChecks } from './health-check-setup.ts'
import type { HealthGatesOptions } from './health-gates.ts'
import { LinkMonitor } from './link-monitor.ts'
import { Lookout, type LookoutOptions } from './lookout.ts'
import type { Membership } from './membership.ts'
import { type Advertised, advertisedIn, ownLinks } from './own-links.ts'
import { Ring } from './ring.ts'
import { type RingConfig, ringSettings } from './ring-config.ts'
import { decodeMetadata } from './ring-metadata.ts'
import type { WatchHooks } from './ring-watch.ts'
import { TakeoverDetector } from './takeover-detector.ts'
import { startWatchdog } from './watchdog.ts'

export type MembershipOptions = Readonly<{
  config: RingConfig
  node: string
  /** Creates the discovery that finds peer speakers. */
  discover: (place: DiscoveryPlace) => Discovery
  links: Links
  /** Whether this node is unable to reply to ARP/NDP. */
  mute: boolean
  excludeInterfaces: readonly NamePattern[]
  probeSources: Pick<ProbeSources, 'select'>
  /** Value of --health-check-annotation. */
  probesAnyPort: boolean
  /** Value of --drain-on-cordon. */
  drainOnCordon: boolean
  /** Value of --l2-failback. By default, failback is immediate. */
  failback?: FailbackTime
  /** Value of --prefer-ready-endpoints, true by default. */
  prefersReady?: boolean
  log: Log
  /** The ARP/NDP responder. While there are other members, a watchdog stops it if the event loop stalls. */
  responder: Responder
  /** Catches up with the Kubernetes objects after a link outage; see `ObjectSource.refresh`. */
  refreshObjects(): Promise<void>
  /** System dependencies that tests replace. Defaults to the real clock and network. */
  surroundings?: Surroundings
}>

/** The system dependencies of the speaker's membership: clock, network, randomness and native fast path. */
export type Surroundings = Readonly<{
  clock: Clock
  network: Network
  random(): number
  openReflex(): BfdReflex
  openAnswerPort: LookoutOptions['openPort']
  /** Creates the health check probe. Defaults to an HTTP probe. */
  openProbe?: HealthGatesOptions['openProbe']
}>

export type OpenMembership = Membership &
  Readonly<{
    ring: Ring
    config: RingConfig
    linkMonitor: Pick<LinkMonitor, 'isDetectionSuspended'>
    /** Contains a message if the BFD failure detector is disabled because another process uses its port. */
    portConflicts: readonly string[]
    /** The failback controller, or null if a returning node takes its addresses back immediately. */
    failback: Failback | null
    /** Sets the listener that receives Events about Services. Without it, they are logged. */
    onEvent(listener: (event: EventWrite) => void): void
    /** Sets the listener that receives findings about misconfigured health checks. */
    onFindings(listener: (findings: readonly Finding[]) => void): void
  }>

/**
 * Creates the speaker's membership components, and binds the gossip and BFD sockets. Throws OperationalError if the
 * gossip sockets cannot be bound.
 */
export async function openMembership(options: MembershipOptions): Promise<OpenMembership> {
  const { config, node, responder, probesAnyPort, drainOnCordon, log } = options
  const surroundings = options.surroundings ?? thisMachine()
  const { clock, openProbe } = surroundings
  let nodes: ReadonlyMap<string, Node> = new Map()
  let hosts: ReadonlySet<string> = new Set()
  const reflex = config.watch && surroundings.openReflex()
  const onRefuted = () => {
    failback?.refuted()
    responder.announceAgain()
  }
  const portConflicts: string[] = []
  const hooks = { onRefuted, onPortConflict: (message: string) => portConflicts.push(message) }
  const late = { nodes: () => nodes, hosts: () => hosts, linkMonitor: () => linkMonitor }
  const { ring, gossip } = await openRing(options, { ...surroundings, ...late, ...hooks, reflex })
  const failback = openFailback(ring, { node, clock, failback: options.failback ?? 0 })
  // The monitor subscribes to the links first, so that failure detection is suspended before anything else reacts to an
  // outage.
  const linkMonitor: LinkMonitor = createLinkMonitor(options, { ring, gossip, clock, failback })
  ring.say({ prefersReady: options.prefersReady ?? true })
  log.info('the ring of speakers is set up', { event: 'ringSettings', details: ringSettings(config) })
  const lookout = createSplitBrainGuard(options, ring, surroundings)
  const watchdog = startWatchdog(ring, clock, (timeoutMs) => {
    responder.beat(timeoutMs)
    reflex?.beat(timeoutMs)
  })
  ring.onChange(() => lookout.membersChanged())
  const address = () => ownAddress(nodes.get(node), config.bind.address)
  const healthCheckOptions = { clock, log, probesAnyPort, address, ...(openProbe && { openProbe }) }
  const { checks: gates, onEvent, onFindings } = createHealthChecks(ring, healthCheckOptions)
  const linkMetadata = publishLinkMetadata(options, ring)
  const drain = new DrainSteps(clock, (step) => {
    ring.sayDrain(step)
    // Peers have announced this node's addresses in the meantime. If this node never stopped replying, nothing else
    // would trigger gratuitous ARP.
    if (!step.drained) responder.announceAgain()
  })
  let hasBegun = false
  const announce = async () => {
    hasBegun = true
    await lookout.claimed()
    gates.announces()
    failback?.begins()
    ring.say({ announces: true })
  }
  return {
    ring,
    config,
    linkMonitor,
    portConflicts,
    failback,
    claims: lookout,
    onChange(listener) {
      ring.onChange(listener)
      linkMonitor.onChange(listener)
    },
    onEvent,
    onFindings,
    planned(planned) {
      gates.planned(planned)
      failback?.planned(planned)
    },
    view() {
      const view = ring.view()
      gates.heard(ring.gates)
      return view && linkMonitor.outage ? { ...view, linkOutage: linkMonitor.outage } : view
    },
    takeRechecked: () => gates.takeRechecked(),
    async join() {
      await ring.join()
      linkMonitor.markJoined()
    },
    claimed: () => lookout.claimed(),
    announces: () => supervise('announcing', announce()),
    configured(model) {
      linkMetadata.configure(model)
      const before = nodes
      nodes = model.nodes
      hosts = new Set([...nodes.values()].flatMap(({ addresses }) => addresses.map(formatIp)))
      const own = nodes.get(node)
      linkMonitor.updateNodes(nodes)
      // A node that learns of its drain after an outage has nothing to hand over.
      const isServing = hasBegun && !linkMonitor.isRecovering
      if (own) drain.set(isDrained(own, { onCordon: drainOnCordon }), { hasBegun: isServing })
      if (own) failback?.ordered(own.settle)
      if (new Set(before.keys()).symmetricDifference(nodes).size > 0) ring.seek()
    },
    resync: () => failback?.resumes(ring.resync()) ?? ring.resync(),
    leave: (services) => ring.leave(services),
    close() {
      drain.close()
      linkMonitor.close()
      failback?.close()
      watchdog.cancel()
      lookout.close()
      gates.close()
      ring.close()
    },
  }
}

type LinkMonitorDeps = Readonly<{ ring: Ring; gossip: () => Gossip; clock: Clock; failback: Failback | null }>

/** Creates the monitor of the memberlist's link, and reports ARP/NDP conflicts with peer speakers to it as takeovers. */
function createLinkMonitor(
  options: MembershipOptions,
  { ring, gossip, clock, failback }: LinkMonitorDeps,
): LinkMonitor {
  const { config, responder } = options
  const linkMonitor = new LinkMonitor({
    ...options,
    bind: config.bind,
    ring,
    gossip,
    clock,
    onCarrierReturn(outageMs) {
      if (outageMs > pauseLimitMs(config)) failback?.returnAfterOutage()
    },
    // Peers may have announced addresses that this node never gave up on another link.
    onRejoined: () => responder.announceAgain(),
  })
  const takeovers = new TakeoverDetector((ip) => responder.has(ip))
  responder.onConflict(({ ip, mac }) => {
    if (!linkMonitor.isDetectionSuspended || !ring.hasMac(mac)) return
    if (takeovers.recordConflict(ip, clock.monotonicMs())) linkMonitor.reportTakeover()
  })
  return linkMonitor
}

/** Creates the guard that probes each address before announcing it while this speaker reaches no peer. */
function createSplitBrainGuard(options: MembershipOptions, ring: Ring, surroundings: Surroundings): Lookout {
  const { responder, links, excludeInterfaces, log } = options
  return new Lookout({
    responder,
    unreached: () => ring.unreached(),
    mayBeNode: (ip, mac) => mayBeNode(ring, ip, mac),
    links: () => localLinks(links.list(), excludeInterfaces).values(),
    selectSource: options.probeSources.select,
    openPort: surroundings.openAnswerPort,
    clock: surroundings.clock,
    log,
  })
}

/** Publishes the state of this node's interfaces in its memberlist metadata, now and after each change. */
function publishLinkMetadata(options: MembershipOptions, ring: Ring): Readonly<{ configure(model: Model): void }> {
  const { config, node, responder, links, mute, excludeInterfaces, log } = options
  let advertised: Advertised = { named: new Set(), pools: [] }
  const unusable = new UnusableInterfaceTracker({ node, responder, log })
  const publish = () =>
    ring.say({
      ...ownLinks(localLinks(links.list(), excludeInterfaces), advertised, responder),
      unusable: unusable.refresh(),
      mute,
      mtu: mtuAt(config.bind.address, links.list()),
    })
  links.onChange(publish)
  responder.onSocketRetry(publish)
  publish()
  return {
    configure(model) {
      advertised = advertisedIn(model)
      unusable.configure(model)
      publish()
    },
  }
}

type Around = Surroundings &
  Readonly<{
    reflex: BfdReflex | null
    nodes(): ReadonlyMap<string, Node>
    /** Returns all addresses of all Nodes. */
    hosts(): ReadonlySet<string>
    linkMonitor(): LinkMonitor
    onRefuted(): void
    onPortConflict(message: string): void
  }>

/**
 * Creates the speaker list. The returned `getGossip` yields the current gossip session, which is replaced after a node
 * name conflict.
 */
async function openRing(options: MembershipOptions, around: Around): Promise<{ ring: Ring; gossip: () => Gossip }> {
  const { config, node, discover, log } = options
  const { network, clock, random, nodes, hosts, linkMonitor, onRefuted } = around
  const { gossip, bind, key, watch } = config
  const start = randomStart(random)
  const common = { clock, random, log }
  const isDetectionSuspended = () => linkMonitor().isDetectionSuspended
  const settings = { name: node, bind, config: gossip, key, label: '', network, hosts, isDetectionSuspended }
  let session: Gossip
  const ring = await Ring.open({
    ...common,
    node,
    watchPort: watch?.port ?? 0,
    start,
    openGossip: async (meta) => (session = await openGossip({ ...common, ...settings, meta, isHidden: true })),
    openWatches: (hooks) => openWatches(options, around, { start, ...hooks }),
    discovery: discover({ nodes: () => nodes().values(), port: bind.port, own: { node, address: bind.address } }),
    macOf,
    linkMonitor,
    onRefuted,
  })
  return { ring, gossip: () => session }
}

/**
 * Returns the length of a process pause after which the speaker must verify address ownership before it replies again.
 * Peers may have received its last BFD packet one interval before the pause, and may have declared it dead by then.
 * Without BFD, that takes them seconds.
 */
export function pauseLimitMs(config: RingConfig | null): number {
  const watch = config?.watch
  return watch ? Math.min(WITHOUT_WATCH_MS, watch.intervalMs * (watch.detectMult - 1)) : WITHOUT_WATCH_MS
}

/**
 * Pause threshold without BFD, and the upper limit with it. It is longer than the scheduling gaps of a busy machine.
 */
const WITHOUT_WATCH_MS = 1000

/**
 * Returns whether `mac` may belong to the Node at `ip`. A lost member has published its MAC addresses. For any other
 * Node, only a gateway's MAC can be ruled out.
 */
function mayBeNode(ring: Ring, ip: string, mac: string): boolean {
  const member = ring.members().find(({ address }) => address === ip)
  const published = (member && decodeMetadata(member.meta)?.macs) ?? []
  return published.length > 0 ? published.includes(mac) : (findGatewayByMac(mac) ?? ip) === ip
}

/**
 * Returns the Node address that health checks probe. For a dual-stack Node it prefers the IP family of the memberlist
 * address.
 */
function ownAddress(node: Node | undefined, ring: string): string {
  const family = parseIp(ring)?.family
  const found = node?.addresses.find((ip) => ip.family === family) ?? node?.addresses[0]
  return found ? formatIp(found) : ring
}

function thisMachine(): Surroundings {
  return { clock: systemClock, network: openNetwork(), random: unguessable, openReflex: openBfdReflex, openAnswerPort }
}

/** Returns a random 64-bit instance ID as 16 hexadecimal digits. */
function randomStart(random: () => number): string {
  const half = () => Math.floor(random() * 2 ** 32).toString(16)
  return half().padStart(8, '0') + half().padStart(8, '0')
}

function openWatches(
  { config: { watch, bind, key }, log }: MembershipOptions,
  { reflex, random, onPortConflict }: Around,
  own: WatchHooks & Readonly<{ start: string }>,
): Watches | null {
  if (!watch || !reflex) return null
  try {
    return new Watches({
      reflex,
      local: { address: bind.address, port: watch.port },
      intervalMs: watch.intervalMs,
      multiplier: watch.detectMult,
      key,
      random,
      log,
      ...own,
      onPaused: () => {}, // The ARP/NDP fast path also detects the pause, and suspends its replies.
    })
  } catch (thrown) {
    reflex.close()
    if (!(thrown instanceof Fault)) throw thrown
    if (thrown.kind.code === 'addressInUse') {
      const message = `port ${watch.port}/UDP for the failure detector is in use by another program, so a failure of this node is detected seconds later; choose a free port with --l2-watch-port (Helm: speaker.failureDetector.port)`
      onPortConflict(message)
      log.warn(message, { code: 'hostPortInUse' })
      return null
    }
    log.warn(`speakers are not watched, so that a dead one is noticed in seconds only: ${thrown.message}`)
    return null
  }
}

/** Returns the MTU of the link that has this address, or 0 if there is no such link. */
function mtuAt(own: string, links: readonly Link[]): number {
  return links.find(({ addresses }) => addresses.some(({ address }) => address === own))?.mtu ?? 0
}
