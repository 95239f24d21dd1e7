// SPDX-License-Identifier: Apache-2.0
/** Defines the checks that `metallb doctor` runs against a live cluster, in output order. */

import { OperationalError } from '../lib/errors.ts'
import { findCondition } from '../lib/kube-object.ts'
import { findClosedTargetPorts, type ServiceBackends } from './backend-checks.ts'
import { configProblemsToFindings } from './config-findings.ts'
import { findSpeakersWithoutForwarding } from './conn-forwarding-status.ts'
import { OTHER_LOAD_BALANCER_REASON } from './doctor-codes.ts'
import type { Finding, Remediation } from './finding.ts'
import { checkStrictArp } from './kube-proxy-strict-arp.ts'
import { L2_PROBES_SKIPPED_CODE } from './l2-probe-report.ts'
import { lintAdvertisements } from './lint/advertisements.ts'
import type { LintContext, LintRule } from './lint/lint-context.ts'
import { lintNodeSelectors } from './lint/node-selectors.ts'
import { lintPools } from './lint/pools.ts'
import { CONDITION_TYPE_PREFIX, GOSSIP_BLOCKED_CODES, type SpeakerFindingCode } from './speaker-finding-codes.ts'
import { hasOutdatedCrd, MAX_OBJECT_NAMES_PER_FINDING, parseSpeakerFinding } from './speaker-findings.ts'
import { findNodesWithDeadSpeaker, getSpeakerNodeName } from './speaker-liveness.ts'
import { buildServiceFinding, checkBgpSession, checkNodeStatus } from './status-findings.ts'
import type { ClusterOverview, DiagnosticInput, ServiceStatusRow } from './status-response.ts'

/**
 * Accessor for a value that was fetched for a cluster snapshot. It throws the request's OperationalError if the fetch
 * failed.
 */
export type FetchedValueOrThrow<T> = () => T

/** Installation state that the doctor checks read from the API server. */
export type InstallationState = Readonly<{
  /** Reason why Kubernetes cannot create speaker Pods, or null if a speaker Pod exists. */
  speakerCreationError: FetchedValueOrThrow<Readonly<{
    reason: string
    message: string
    remediation?: Remediation
  }> | null>
  /** The kube-proxy configuration (YAML), or '' if it is not stored in the cluster. */
  kubeProxy: FetchedValueOrThrow<string>
  /** Remediations for obsolete resource kinds that earlier installations left behind. */
  obsoleteKinds: FetchedValueOrThrow<readonly Remediation[]>
  /** Error that the API server gets when it calls the admission webhooks, or null if the call succeeds. */
  webhookError: FetchedValueOrThrow<string | null>
}>

/** Point-in-time view of the cluster that is the input of all doctor checks. */
export type ClusterSnapshot = InstallationState &
  Readonly<{
    nowMs: number
    namespace: string
    /** The rows that `metallb status` and the web UI display. */
    overview: ClusterOverview
    /** The configuration objects, as input for the lint rules. */
    lintContext: LintContext
    /** The ConfigurationState objects, or null if they could not be read. */
    states: readonly unknown[] | null
    /** Findings about Services that use a pool address that the controller did not allocate to them. */
    addressConflicts: readonly Finding[]
    /** Findings about Service annotations and labels that have no effect, usually because of a typo. */
    unknownAnnotations: readonly Finding[]
    /** Backend Pods of a subset of the Services, keyed by `namespace/name`. */
    backends: ReadonlyMap<string, ServiceBackends>
    /**
     * The webhook serving certificate, or null without webhooks. `secret` is '' if the certificate files are managed
     * externally.
     */
    certificate: Readonly<{ endMs: number; secret: string }> | null
  }>

/** One check of `metallb doctor`: an expected state, and the function that finds violations of it. */
export type DoctorCheck = Readonly<{
  group: 'speakers' | 'cluster' | 'nodes' | 'bgp sessions' | 'configuration' | 'services'
  /** Title of the `doctor` check, which describes the expected, healthy state. */
  title: string | ((snapshot: ClusterSnapshot) => string)
  /**
   * Runs this `doctor` check and returns the problems that it finds. Throws an OperationalError if the check's input is
   * unavailable.
   */
  find(snapshot: ClusterSnapshot): readonly Finding[]
  /** The check cannot pass while one of these inputs is unreadable, although it may still find problems. */
  inputs?: readonly DiagnosticInput[]
}>

const DAY_MS = 86_400_000
/**
 * Remaining validity below which the webhook certificate is reported. The controller renews its certificate 90 days
 * before expiry, and cert-manager usually 30 days before.
 */
const CERT_EXPIRY_THRESHOLD_MS = 14 * DAY_MS

/** All checks of `metallb doctor`, in output order. */
export const DOCTOR_CHECKS: readonly DoctorCheck[] = [
  {
    group: 'speakers',
    title: 'Kubernetes creates the speakers',
    find({ speakerCreationError }) {
      const creationError = speakerCreationError()
      if (!creationError) return []
      const { reason: code, message, remediation } = creationError
      return [{ code, severity: 'error', message, fix: '', ...remediation }]
    },
  },
  createSpeakerCheck('speakers', 'all speakers reach each other', 'speakerUnreachable', ...GOSSIP_BLOCKED_CODES),
  createSpeakerCheck('speakers', 'all speakers have their BFD sessions to other speakers', 'speakerBfdDown'),
  {
    group: 'cluster',
    title: 'only the node that owns an address answers ARP requests for it',
    inputs: ['ControllerReport'],
    find({ kubeProxy }) {
      const problem = checkStrictArp(kubeProxy())
      return problem ? [{ ...problem, code: 'strictArpOff', severity: 'error' }] : []
    },
  },
  {
    group: 'cluster',
    title: 'the API server reaches the webhooks',
    inputs: ['ControllerReport'],
    find: findUnreachableWebhook,
  },
  {
    group: 'cluster',
    title: 'the webhook certificate is not about to expire',
    inputs: ['ControllerReport'],
    find: findExpiringCertificate,
  },
  {
    group: 'cluster',
    title: 'no obsolete resource kind of an earlier installation remains',
    inputs: ['ControllerReport'],
    find: ({ obsoleteKinds }) =>
      obsoleteKinds().map((remediation) => ({ ...remediation, code: 'obsoleteKind', severity: 'warning' })),
  },
  { group: 'cluster', title: 'no speaker reports an outdated CRD', find: findOutdatedCrd },
  {
    group: 'nodes',
    title: 'all nodes are alive, and a speaker runs on each',
    inputs: ['Node', 'Pod'],
    find({ overview, lintContext: { draft } }) {
      const { nodes } = overview
      const ads = [...draft.l2, ...draft.bgp].map(({ advertisement }) => advertisement)
      // A node that no advertisement selects does not need a speaker Pod.
      const expectedNodes = nodes.filter(
        ({ name, speaker, pod }) => speaker !== false || pod !== undefined || ads.some((ad) => ad.nodes.has(name)),
      )
      const found = expectedNodes.flatMap((node) => checkNodeStatus(node) ?? [])
      return found.length > 0 || nodes.every(({ speaker }) => speaker !== null)
        ? found
        : throwReadError(overview, 'Pod')
    },
  },
  createSpeakerCheck('nodes', 'the reverse-path filter does not drop client traffic', 'reversePathFilter'),
  createSpeakerCheck('nodes', 'nodes in one network have the same MTU', 'mtuMismatch'),
  createSpeakerCheck(
    'nodes',
    'no other process has a BGP session that a speaker needs',
    'bgpSessionConflict',
    'bgpSessionsNotChecked',
  ),
  createSpeakerCheck('nodes', 'no other process uses a port of a speaker', 'hostPortInUse'),
  createSpeakerCheck('nodes', 'speakers can write their checkpoints', 'checkpointFailed'),
  createSpeakerCheck('nodes', 'the nodes have the interfaces that advertisements name', 'interfaceMissing'),
  createSpeakerCheck('nodes', 'the interfaces for Layer 2 have a carrier', 'noCarrier'),
  createSpeakerCheck('nodes', 'no node has a failback pending', 'failbackPending'),
  createSpeakerCheck(
    'nodes',
    'nothing interferes with connection forwarding',
    'forwardingDisabled',
    'forwardingResetRisk',
  ),
  {
    group: 'nodes',
    title: 'no node is missing the connection forwarding agent',
    inputs: ['Node'],
    find: (snapshot) => [
      ...createSpeakerCheck('nodes', '', 'forwardingAgentMissing').find(snapshot),
      ...findSpeakersWithoutForwarding(snapshot.overview.connectionForwarding),
    ],
  },
  {
    group: 'bgp sessions',
    title: 'all BGP sessions are established',
    inputs: ['BGPPeer', 'Node'],
    find: findSessionsDown,
  },
  {
    group: 'configuration',
    title: 'the objects of metallb.io are valid',
    inputs: ['BGPPeer', 'Secret', 'Node'],
    find: ({ overview: { staleConfig, warnings }, lintContext }) =>
      configProblemsToFindings([...staleConfig.flatMap(({ errors }) => errors), ...warnings], lintContext),
  },
  createLintCheck('pools contain no addresses that are in use elsewhere, and are advertised', lintPools, [
    'Node',
    'ServiceCIDR',
    'ConfigurationState',
  ]),
  createSpeakerCheck('configuration', 'pools for Layer 2 are in a network of the nodes', 'poolOutsideNetworks'),
  createSpeakerCheck('configuration', 'pools for BGP are in no network of the nodes', 'poolInsideNetwork'),
  {
    group: 'configuration',
    title: 'all AddressReservations can be used',
    inputs: ['AddressReservation'],
    find: findInvalidReservations,
  },
  createLintCheck('advertisements have pools and peers', lintAdvertisements, ['BGPPeer', 'Node']),
  createLintCheck('selectors match the Nodes that they are meant for', lintNodeSelectors, ['Node', 'BGPPeer']),
  createServiceCheck(
    'no other load balancer writes the same Services',
    ({ code }) => code === OTHER_LOAD_BALANCER_REASON,
  ),
  createServiceCheck('all Services have the address that they request', ({ state, code }) => {
    return (state === 'Pending' || state === 'RequestRejected') && code !== OTHER_LOAD_BALANCER_REASON
  }),
  {
    group: 'services',
    title: 'no annotation of a Service is misspelt',
    find: ({ unknownAnnotations }) => unknownAnnotations,
  },
  createServiceCheck('no Service has the address of a node or a gateway', ({ state }) => state === 'AddressInUse', [
    'Node',
    'ConfigurationState',
  ]),
  {
    group: 'services',
    title: 'Services use addresses of the pools only as permitted',
    inputs: ['AddressReservation'],
    find: ({ addressConflicts }) => addressConflicts,
  },
  createServiceCheck(formatAnnouncedTitle, ({ state }) => state === 'NotAnnounced', [
    'ServiceL2Status',
    'ServiceBGPStatus',
  ]),
  {
    group: 'services',
    title: 'no Pod that was probed refuses the targetPort of its Service',
    inputs: ['ControllerReport'],
    find: ({ backends: behind }) =>
      [...behind].flatMap(([service, backends]) => findClosedTargetPorts(service, backends)),
  },
  requireCurrentCrd(
    createServiceCheck(
      qualifyIfUnprobed(
        'no speaker gets unexpected replies to its ARP/NDP probes',
        'no unexpected probe reply is known',
      ),
      ({ state }) => state === 'Conflict',
      ['Node', 'ConfigurationState'],
    ),
  ),
  { group: 'services', title: 'no other machine claims an address', find: findConflicts },
  createSpeakerCheck('services', 'each health check of a Service passes on some node', 'healthCheckNeverPassed'),
  createSpeakerCheck(
    'services',
    qualifyIfUnprobed('no router answers for our addresses by proxy ARP', 'no proxy ARP is known'),
    'proxyArp',
  ),
]

function throwReadError({ unreadable }: ClusterOverview, kind: DiagnosticInput): never {
  throw new OperationalError({ code: 'unread' }, unreadable?.[kind] ?? `the ${kind}s of the cluster could not be read`)
}

/**
 * Creates a `doctor` check that collects the findings with the given codes from the ConfigurationStates of all live
 * speakers.
 */
function createSpeakerCheck(
  group: DoctorCheck['group'],
  title: DoctorCheck['title'],
  ...codes: readonly SpeakerFindingCode[]
): DoctorCheck {
  const find = ({ states, overview }: ClusterSnapshot): readonly Finding[] => {
    const dead = findNodesWithDeadSpeaker(overview.nodes)
    return (states ?? throwReadError(overview, 'ConfigurationState')).flatMap((state) => {
      const node = getSpeakerNodeName(state)
      return (dead.has(node) ? [] : codes).flatMap((code) => {
        const finding = parseSpeakerFinding(state, code)
        const unreachableNodes =
          finding?.cause === 'NoResponse' || finding?.cause === 'KeyMismatch' ? (finding.peerNodes ?? []) : []
        const isComplete = unreachableNodes.length > 0 && unreachableNodes.length < MAX_OBJECT_NAMES_PER_FINDING
        // Unreachable speakers that are all known to be down are a symptom, not a separate cause.
        if (!finding || (isComplete && unreachableNodes.every((item) => dead.has(item)))) return []
        return { concerns: [`Node ${node}`], ...finding }
      })
    })
  }
  return { group, title, find }
}

function findOutdatedCrd({ states, overview }: ClusterSnapshot): readonly Finding[] {
  const dead = findNodesWithDeadSpeaker(overview.nodes)
  if (
    !(states ?? throwReadError(overview, 'ConfigurationState')).some(
      (state) => hasOutdatedCrd(state) && !dead.has(getSpeakerNodeName(state)),
    )
  )
    return []
  const message =
    'the ConfigurationState CRD lacks status fields, so probe results, reasons for unannounced Services and drain results are missing; update the CRDs, then restart the speakers'
  return [{ code: 'crdOutdated', severity: 'warning', message, fix: '' }]
}

/**
 * Wraps a `doctor` check that reads status fields which an outdated ConfigurationState CRD would prune. With such a
 * CRD, the check is reported as unknown instead of passing.
 */
function requireCurrentCrd(check: DoctorCheck): DoctorCheck {
  const find = (snapshot: ClusterSnapshot) => {
    const findings = check.find(snapshot)
    if (findings.length > 0 || !snapshot.states || findOutdatedCrd(snapshot).length === 0) return findings
    throw new OperationalError({ code: 'unread' }, 'the ConfigurationState CRD is outdated')
  }
  return { ...check, find }
}

/**
 * Returns the title of the `doctor` check that all addresses are announced. The title is more cautious while some
 * Services are unconfirmed, because the absence of findings does not prove that all are announced.
 */
function formatAnnouncedTitle({ overview: { services } }: ClusterSnapshot): string {
  const unconfirmed = services.filter(({ state, check }) => state === 'Assigned' || check === 'pending').length
  if (unconfirmed === 0) return 'all addresses are announced'
  return `no Service is known to be unannounced; ${unconfirmed} ${unconfirmed === 1 ? 'is' : 'are'} not confirmed yet`
}

/**
 * Returns the title of a `doctor` check, which falls back to `weakerTitle` while a speaker sends no ARP/NDP probes.
 * Such a speaker finds nothing, so the title must not claim success.
 */
function qualifyIfUnprobed(title: string, weakerTitle: string): DoctorCheck['title'] {
  return ({ states, overview }) => {
    const dead = findNodesWithDeadSpeaker(overview.nodes)
    const { length } = (states ?? []).filter(
      (state) =>
        findCondition(state, `${CONDITION_TYPE_PREFIX}${L2_PROBES_SKIPPED_CODE}`)['status'] === 'True' &&
        !dead.has(getSpeakerNodeName(state)),
    )
    return length === 0
      ? title
      : `${weakerTitle}; not checked: ${length} ${length === 1 ? 'speaker sends' : 'speakers send'} no probes`
  }
}

function createServiceCheck(
  title: DoctorCheck['title'],
  predicate: (row: ServiceStatusRow) => boolean,
  inputs: readonly DiagnosticInput[] = [],
): DoctorCheck {
  return {
    group: 'services',
    title,
    inputs,
    find: ({ overview }) => overview.services.filter(predicate).map(buildServiceFinding),
  }
}

function createLintCheck(title: string, rule: LintRule, inputs: readonly DiagnosticInput[]): DoctorCheck {
  return {
    group: 'configuration',
    title,
    inputs,
    find: ({ lintContext }) => configProblemsToFindings(rule(lintContext), lintContext),
  }
}

function findInvalidReservations({ overview: { reservations = [] } }: ClusterSnapshot): readonly Finding[] {
  return reservations.flatMap(({ name, error }) => {
    const base = { code: 'invalidReservation', severity: 'error', concerns: [`AddressReservation ${name}`] } as const
    return error === '' ? [] : { ...base, message: error, fix: '' }
  })
}

function findSessionsDown({ overview, lintContext }: ClusterSnapshot): readonly Finding[] {
  const sessions =
    overview.sessions ?? (lintContext.draft.model.peers.length === 0 ? [] : throwReadError(overview, 'BGPSessionState'))
  const nodeFindings = new Map(overview.nodes.map((node) => [node.name, checkNodeStatus(node)]))
  return sessions.flatMap((row) => checkBgpSession(row, nodeFindings.get(row.node) ?? null) ?? [])
}

/**
 * Returns findings about address conflicts, from the speakers' ARP/NDP probes and from Events. Events are skipped for
 * Services that already have a finding from a probe, because they repeat it.
 */
function findConflicts({ overview }: ClusterSnapshot): readonly Finding[] {
  const { conflicts, services } = overview
  const code = 'addressConflict'
  const fromProbes = new Map(
    services.flatMap((row) => (row.code === code ? [[row.service, buildServiceFinding(row)]] : [])),
  )
  const fromEvents = (conflicts ?? throwReadError(overview, 'Event')).filter(({ service }) => !fromProbes.has(service))
  return [
    ...fromProbes.values(),
    ...fromEvents.map(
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

function findUnreachableWebhook({ webhookError }: ClusterSnapshot): readonly Finding[] {
  const reason = webhookError()
  if (reason === null) return []
  const message = `the API server cannot call the webhooks, so invalid objects are not rejected (${reason}); let it reach port 9443 of the controllers`
  return [{ code: 'webhookUnreachable', severity: 'error', message, fix: '' }]
}

function findExpiringCertificate({ certificate, namespace, nowMs }: ClusterSnapshot): readonly Finding[] {
  if (!certificate || certificate.endMs - nowMs > CERT_EXPIRY_THRESHOLD_MS) return []
  const { endMs, secret } = certificate
  const day = new Date(endMs).toISOString().slice(0, 10)
  const hint =
    secret === '' ? 'renew the files in --cert-dir' : 'delete its Secret, and the controller makes a new certificate'
  const message = `the webhook certificate expires on ${day} and was not renewed; ${hint}`
  const fix = secret === '' ? '' : `kubectl -n ${namespace} delete secret ${secret}`
  return [{ code: 'certificateExpires', severity: 'error', message, fix }]
}
