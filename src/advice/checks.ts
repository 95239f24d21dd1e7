// SPDX-License-Identifier: Apache-2.0
/** Defines the checks that `metallb doctor` runs against a live cluster, in output order. */

import { Fault } from '../lib/fault.ts'
import { conditionOf } from '../lib/object.ts'
import { OTHER_LOAD_BALANCER } from './codes.ts'
import type { Finding, Remedy } from './finding.ts'
import { unawareFindings } from './kept-connections.ts'
import { strictArpFlaw } from './kube-proxy.ts'
import { deadAmong, writerOf } from './liveness.ts'
import { PROBES_SKIPPED } from './look-report.ts'
import { CONDITION_PREFIX, type NodeCode, TORN_CODES } from './node-codes.ts'
import { type Backends, portFindings } from './pods.ts'
import { problemFindings } from './problem-findings.ts'
import { nodeFlaw, serviceFinding, sessionFinding } from './row-findings.ts'
import { hasOutdatedCrd, MAX_FINDING_NAMES, parseSpeakerFinding } from './speaker-findings.ts'
import type { Overview, ServiceRow } from './status-document.ts'
import { advertisementWarnings } from './warnings/advertisements.ts'
import { poolWarnings } from './warnings/pools.ts'
import { selectorWarnings } from './warnings/selectors.ts'
import type { CheckRule, Subject } from './warnings/subject.ts'

/**
 * Accessor for a value that was fetched for a cluster snapshot. It throws the request's OperationalError if the fetch
 * failed.
 */
export type Lookup<T> = () => T

/** Installation state that the doctor checks read from the API server. */
export type InstallationFacts = Readonly<{
  /** Reason why Kubernetes cannot create speaker Pods, or null if a speaker Pod exists. */
  barred: Lookup<Readonly<{ reason: string; message: string; remedy?: Remedy }> | null>
  /** The kube-proxy configuration (YAML), or '' if it is not stored in the cluster. */
  kubeProxy: Lookup<string>
  /** Remediations for obsolete resource kinds that earlier installations left behind. */
  oldKinds: Lookup<readonly Remedy[]>
  /** Error that the API server gets when it calls the admission webhooks, or null if the call succeeds. */
  uncalled: Lookup<string | null>
}>

/** Point-in-time view of the cluster that is the input of all doctor checks. */
export type Snapshot = InstallationFacts &
  Readonly<{
    nowMs: number
    namespace: string
    /** The rows that `metallb status` and the web UI display. */
    overview: Overview
    /** The configuration objects, as input for the lint rules. */
    subject: Subject
    /** The ConfigurationState objects, or null if they could not be read. */
    states: readonly unknown[] | null
    /** Findings about Services that use a pool address that the controller did not allocate to them. */
    clashes: readonly Finding[]
    /** Findings about Service annotations and labels that have no effect, usually because of a typo. */
    misspelt: readonly Finding[]
    /** Backend Pods of a subset of the Services, keyed by `namespace/name`. */
    behind: ReadonlyMap<string, Backends>
    /**
     * The webhook serving certificate, or null without webhooks. `secret` is '' if the certificate files are managed
     * externally.
     */
    certificate: Readonly<{ endMs: number; secret: string }> | null
  }>

/** One check of `metallb doctor`: an expected state, and the function that finds violations of it. */
export type Check = Readonly<{
  group: 'speakers' | 'cluster' | 'nodes' | 'bgp sessions' | 'configuration' | 'services'
  /** Describes the expected, healthy state. */
  title: string | ((snapshot: Snapshot) => string)
  /** Returns the violations of the expected state. Throws an OperationalError if the check's input is unavailable. */
  find(snapshot: Snapshot): readonly Finding[]
}>

const DAY_MS = 86_400_000
/**
 * Remaining validity below which the webhook certificate is reported. The controller renews its certificate 90 days
 * before expiry, and cert-manager usually 30 days before.
 */
const ENDING_MS = 14 * DAY_MS

/** All checks of `metallb doctor`, in output order. */
export const CHECKS: readonly Check[] = [
  {
    group: 'speakers',
    title: 'Kubernetes creates the speakers',
    find({ barred }) {
      const obstacle = barred()
      if (!obstacle) return []
      const { reason: code, message, remedy } = obstacle
      return [{ code, severity: 'error', message, fix: '', ...remedy }]
    },
  },
  onNodes('speakers', 'all speakers reach each other', 'speakerUnreached', ...TORN_CODES),
  onNodes('speakers', 'all speakers watch each other', 'speakerUnwatched'),
  {
    group: 'cluster',
    title: 'only the node that owns an address answers ARP requests for it',
    find({ kubeProxy }) {
      const flaw = strictArpFlaw(kubeProxy())
      return flaw ? [{ ...flaw, code: 'strictArpOff', severity: 'error' }] : []
    },
  },
  { group: 'cluster', title: 'the API server reaches the webhooks', find: findUncalled },
  { group: 'cluster', title: 'the certificate of the webhooks is valid for a while', find: findEnding },
  {
    group: 'cluster',
    title: 'no kind of an earlier installation is left',
    find: ({ oldKinds }) => oldKinds().map((remedy) => ({ ...remedy, code: 'oldKind', severity: 'warning' })),
  },
  { group: 'cluster', title: 'no speaker reports an outdated CRD', find: findOutdatedCrd },
  {
    group: 'nodes',
    title: 'all nodes are alive, and a speaker runs on each',
    find({ overview: { nodes }, subject: { draft } }) {
      const ads = [...draft.l2, ...draft.bgp].map(({ advertisement }) => advertisement)
      // A node that no advertisement selects does not need a speaker Pod.
      const meant = nodes.filter(
        ({ name, speaker, pod }) => speaker !== false || pod !== undefined || ads.some((ad) => ad.nodes.has(name)),
      )
      const found = meant.flatMap((node) => nodeFlaw(node) ?? [])
      return found.length > 0 || nodes.every(({ speaker }) => speaker !== null) ? found : unread('Pods')
    },
  },
  onNodes('nodes', 'the reverse-path filter lets clients in', 'reversePathFilter'),
  onNodes('nodes', 'nodes in one network have the same MTU', 'mtuDiffers'),
  onNodes(
    'nodes',
    'no other program has a BGP session that a speaker needs',
    'bgpSessionConflict',
    'bgpSessionsNotChecked',
  ),
  onNodes('nodes', 'no other program uses a port of a speaker', 'hostPortInUse'),
  onNodes('nodes', 'speakers can write their checkpoints', 'checkpointFailed'),
  onNodes('nodes', 'the nodes have the interfaces that advertisements name', 'interfaceMissing'),
  onNodes('nodes', 'the interfaces for Layer 2 have a carrier', 'noCarrier'),
  onNodes('nodes', 'no node waits to get its addresses back', 'nodeWaits'),
  onNodes('nodes', 'nothing hinders the search for open connections', 'connectionsOff', 'connectionsResetRisk'),
  {
    group: 'nodes',
    title: 'no node lacks the program that keeps connections',
    find: (snapshot) => [
      ...onNodes('nodes', '', 'connectionsProgramMissing').find(snapshot),
      ...unawareFindings(snapshot.overview.connections),
    ],
  },
  { group: 'bgp sessions', title: 'all BGP sessions are established', find: findSessionsDown },
  {
    group: 'configuration',
    title: 'the objects of metallb.io are valid',
    find: ({ overview: { heldBack, warnings }, subject }) =>
      problemFindings([...heldBack.flatMap(({ errors }) => errors), ...warnings], subject),
  },
  byRule('pools have addresses that nobody else uses, and are advertised', poolWarnings),
  onNodes('configuration', 'pools for Layer 2 are in a network of the nodes', 'poolOutsideNetworks'),
  onNodes('configuration', 'pools for BGP are in no network of the nodes', 'poolInsideNetwork'),
  { group: 'configuration', title: 'all AddressReservations can be used', find: findUnusable },
  byRule('advertisements have pools and peers', advertisementWarnings),
  byRule('selectors match the Nodes that they are meant for', selectorWarnings),
  ofServices('no other load balancer writes the same Services', ({ code }) => code === OTHER_LOAD_BALANCER),
  ofServices('all Services have the address that they ask for', ({ state, code }) => {
    return (state === 'pending' || state === 'refused') && code !== OTHER_LOAD_BALANCER
  }),
  { group: 'services', title: 'no annotation of a Service is misspelt', find: ({ misspelt }) => misspelt },
  ofServices('no Service has the address of a node or a gateway', ({ state }) => state === 'taken'),
  { group: 'services', title: 'Services use addresses of the pools only as permitted', find: ({ clashes }) => clashes },
  ofServices(announcedTitle, ({ state }) => state === 'silent'),
  {
    group: 'services',
    title: 'no Pod that was probed refuses the targetPort of its Service',
    find: ({ behind }) => [...behind].flatMap(([service, backends]) => portFindings(service, backends)),
  },
  requireCurrentCrd(
    ofServices(
      qualifyIfUnprobed('no speaker hears wrong answers when it asks for an address', 'no wrong answer is known'),
      ({ state }) => state === 'disputed',
    ),
  ),
  { group: 'services', title: 'no other machine claims an address', find: findConflicts },
  onNodes('services', 'each health check of a Service passes on some node', 'healthCheckNeverPassed'),
  onNodes(
    'services',
    qualifyIfUnprobed('no router answers for our addresses by proxy ARP', 'no proxy ARP is known'),
    'proxyArp',
  ),
]

function unread(what: string): never {
  throw new Fault({ code: 'unread' }, `the ${what} of the cluster could not be read`)
}

/**
 * Creates a check that collects the findings with the given codes from the ConfigurationStates of all live speakers.
 */
function onNodes(group: Check['group'], title: Check['title'], ...codes: readonly NodeCode[]): Check {
  const find = ({ states, overview }: Snapshot): readonly Finding[] => {
    const dead = deadAmong(overview.nodes)
    return (states ?? unread('ConfigurationStates')).flatMap((state) => {
      const node = writerOf(state)
      return (dead.has(node) ? [] : codes).flatMap((code) => {
        const finding = parseSpeakerFinding(state, code)
        const missed =
          finding?.cause === 'NoResponse' || finding?.cause === 'KeyMismatch' ? (finding.peerNodes ?? []) : []
        const isComplete = missed.length > 0 && missed.length < MAX_FINDING_NAMES
        // Unreachable speakers that are all known to be down are a symptom, not a separate cause.
        if (!finding || (isComplete && missed.every((one) => dead.has(one)))) return []
        return { concerns: [`Node ${node}`], ...finding }
      })
    })
  }
  return { group, title, find }
}

function findOutdatedCrd({ states, overview }: Snapshot): readonly Finding[] {
  const dead = deadAmong(overview.nodes)
  if (!(states ?? unread('ConfigurationStates')).some((state) => hasOutdatedCrd(state) && !dead.has(writerOf(state))))
    return []
  const message =
    'the ConfigurationState CRD lacks status fields, so probe results, reasons for unannounced Services and drain results are missing; update the CRDs, then restart the speakers'
  return [{ code: 'crdOutdated', severity: 'warning', message, fix: '' }]
}

/** Wraps a check whose input an outdated CRD prunes, so that it is reported as unknown instead of passing. */
function requireCurrentCrd(check: Check): Check {
  const find = (snapshot: Snapshot) => {
    const findings = check.find(snapshot)
    if (findings.length > 0 || !snapshot.states || findOutdatedCrd(snapshot).length === 0) return findings
    throw new Fault({ code: 'unread' }, 'the ConfigurationState CRD is outdated')
  }
  return { ...check, find }
}

/**
 * Returns the title of the announcement check. The title is qualified while Services are unconfirmed, because the
 * absence of findings does not prove that all are announced.
 */
function announcedTitle({ overview: { services } }: Snapshot): string {
  const open = services.filter(({ state, check }) => state === 'assigned' || check === 'unchecked').length
  if (open === 0) return 'all addresses are announced'
  return `no Service is known to be unannounced; ${open} ${open === 1 ? 'is' : 'are'} not confirmed yet`
}

/**
 * Returns a check title that falls back to `weakerTitle` while a speaker sends no L2 probes. Such a speaker finds
 * nothing, so the title must not claim success.
 */
function qualifyIfUnprobed(title: string, weakerTitle: string): Check['title'] {
  return ({ states, overview }) => {
    const dead = deadAmong(overview.nodes)
    const { length } = (states ?? []).filter(
      (state) =>
        conditionOf(state, `${CONDITION_PREFIX}${PROBES_SKIPPED}`)['status'] === 'True' && !dead.has(writerOf(state)),
    )
    return length === 0
      ? title
      : `${weakerTitle}; not checked: ${length} ${length === 1 ? 'speaker sends' : 'speakers send'} no probes`
  }
}

function ofServices(title: Check['title'], isMeant: (row: ServiceRow) => boolean): Check {
  return { group: 'services', title, find: ({ overview }) => overview.services.filter(isMeant).map(serviceFinding) }
}

function byRule(title: string, rule: CheckRule): Check {
  return { group: 'configuration', title, find: ({ subject }) => problemFindings(rule(subject), subject) }
}

function findUnusable({ overview: { promised = [] } }: Snapshot): readonly Finding[] {
  return promised.flatMap(({ name, refusal }) => {
    const known = { code: 'invalidReservation', severity: 'error', concerns: [`AddressReservation ${name}`] } as const
    return refusal === '' ? [] : { ...known, message: refusal, fix: '' }
  })
}

function findSessionsDown({ overview, subject }: Snapshot): readonly Finding[] {
  const sessions = overview.sessions ?? (subject.draft.model.peers.length === 0 ? [] : unread('BGPSessionStates'))
  const flaws = new Map(overview.nodes.map((node) => [node.name, nodeFlaw(node)]))
  return sessions.flatMap((row) => sessionFinding(row, flaws.get(row.node) ?? null) ?? [])
}

/**
 * Returns address conflict findings from L2 probe results and Events. Events are skipped for Services that already have
 * a probe finding, because they repeat it.
 */
function findConflicts({ overview: { conflicts, services } }: Snapshot): readonly Finding[] {
  const code = 'addressConflict'
  const heard = new Map(services.flatMap((row) => (row.code === code ? [[row.service, serviceFinding(row)]] : [])))
  const told = (conflicts ?? unread('events')).filter(({ service }) => !heard.has(service))
  return [
    ...heard.values(),
    ...told.map(
      ({ service, message }): Finding => ({
        code,
        severity: 'error',
        message,
        fix: '',
        concerns: [`Service ${service}`],
      }),
    ),
  ]
}

function findUncalled({ uncalled }: Snapshot): readonly Finding[] {
  const why = uncalled()
  if (why === null) return []
  const message = `the API server cannot call the webhooks, so it does not refuse mistakes (${why}); let it reach port 9443 of the controllers`
  return [{ code: 'webhookUnreachable', severity: 'error', message, fix: '' }]
}

function findEnding({ certificate, namespace, nowMs }: Snapshot): readonly Finding[] {
  if (!certificate || certificate.endMs - nowMs > ENDING_MS) return []
  const { endMs, secret } = certificate
  const day = new Date(endMs).toISOString().slice(0, 10)
  const cure =
    secret === '' ? 'renew the files in --cert-dir' : 'delete its Secret, and the controller makes a new certificate'
  const message = `the certificate of the webhooks ends on ${day} and was not renewed; ${cure}`
  const fix = secret === '' ? '' : `kubectl -n ${namespace} delete secret ${secret}`
  return [{ code: 'certificateExpires', severity: 'error', message, fix }]
}
