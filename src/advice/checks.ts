// SPDX-License-Identifier: Apache-2.0
/** Everything that is checked in a running cluster, in the order of `metallb doctor`. */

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

/** Something that was read for this snapshot. Throws the Fault of the request if it could not be read. */
export type Lookup<T> = () => T

/** What the checks ask the API server about the installation. */
export type InstallationFacts = Readonly<{
  /** Why no speaker can be created; null if one exists. */
  barred: Lookup<Readonly<{ reason: string; message: string; remedy?: Remedy }> | null>
  /** The configuration of kube-proxy; '' if it is not in the cluster. */
  kubeProxy: Lookup<string>
  /** Sentences about kinds that earlier installations have left. */
  oldKinds: Lookup<readonly Remedy[]>
  /** Why the API server cannot call the webhooks; null if it can. */
  uncalled: Lookup<string | null>
}>

/** The state of the cluster that all checks look at. */
export type Snapshot = InstallationFacts &
  Readonly<{
    nowMs: number
    namespace: string
    /** The rows that `status` and the page show. */
    overview: Overview
    /** The objects of the configuration, for the warnings. */
    subject: Subject
    /** The ConfigurationStates; null if they could not be read. */
    states: readonly unknown[] | null
    /** About addresses of our pools that Services use without having them from us. */
    clashes: readonly Finding[]
    /** About annotations and labels of Services that have no effect. */
    misspelt: readonly Finding[]
    /** The Pods of some Services, by `namespace/name`. */
    behind: ReadonlyMap<string, Backends>
    /** What the webhooks show; null without webhooks. `secret` is '' if somebody else renews the files. */
    certificate: Readonly<{ endMs: number; secret: string }> | null
  }>

export type Check = Readonly<{
  group: 'speakers' | 'cluster' | 'nodes' | 'bgp sessions' | 'configuration' | 'services'
  /** What should be so. */
  title: string | ((snapshot: Snapshot) => string)
  /** Returns what is not so. Throws a Fault if that is not known. */
  find(snapshot: Snapshot): readonly Finding[]
}>

const DAY_MS = 86_400_000
/** Our own certificate is renewed 90 days before its end, and those of cert-manager usually 30 days. */
const ENDING_MS = 14 * DAY_MS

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
      // A node on which nothing is to be announced needs no speaker's Pod.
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

/** What the speakers have found on their nodes. */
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
        // That others miss a dead speaker is no cause of its own.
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

/** That no Service has a finding does not show that all are announced. */
function announcedTitle({ overview: { services } }: Snapshot): string {
  const open = services.filter(({ state, check }) => state === 'assigned' || check === 'unchecked').length
  if (open === 0) return 'all addresses are announced'
  return `no Service is known to be unannounced; ${open} ${open === 1 ? 'is' : 'are'} not confirmed yet`
}

/** A speaker that sends no probes finds nothing, so the title must not claim that all is well. */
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

/** The events repeat what a speaker has heard by asking, and that is a finding already. */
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
