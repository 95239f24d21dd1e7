// SPDX-License-Identifier: Apache-2.0
/** Adds to findings the typed fields that say which of them have the same cause. */

import { getNestedList } from '../lib/unstructured.ts'
import type { ClusterSnapshot } from './checks/check.ts'
import { listAdvertisementCauses } from './config-findings.ts'
import { OTHER_LOAD_BALANCER_REASON } from './doctor-codes.ts'
import {
  type CauseReference,
  type Finding,
  type FindingCode,
  getAffectedObjectNames,
  type ObjectLabel,
} from './finding.ts'
import { parseL2ProbeReports } from './l2-probe-summary.ts'
import { type NotAnnouncedEntry, parseNotAnnouncedStatus } from './not-announced-report.ts'
import { buildNotAnnouncedRemediation } from './remediation-hints.ts'
import type { ServiceStatusRow } from './status-response.ts'

type CauseFields = Pick<Finding, 'causedBy' | 'sharedMessage' | 'mergeKey'>

/** The codes that each speaker reports from its own point of view, naming the other speakers or its own networks. */
const PER_SPEAKER_CODES: ReadonlySet<FindingCode> = new Set([
  'speakerUnreachable',
  'speakerBfdDown',
  'gossipPortBlocked',
  'speakerIndirectOnly',
  'mtuMismatch',
  'asymmetricReturnPath',
  'poolOnSecondaryInterface',
  'poolOutsideNetworks',
  'poolInsideNetwork',
])
/** The codes whose message continues with a diagnosis of the Service's own Pods, if those were read. */
const POD_CODES: ReadonlySet<FindingCode> = new Set(['noEndpoints', 'noLocalEndpoints'])
const SPEAKERS_FORBIDDEN: readonly CauseReference[] = [{ code: 'speakersForbidden' }]

/** Derives the cause fields of findings from the rows and reports of a snapshot. Fields that a check has set are kept. */
export class CauseLinker {
  readonly #snapshot: ClusterSnapshot
  readonly #rows: ReadonlyMap<string, ServiceStatusRow>
  /** What the speakers report about unannounced Services, by reason and Service. */
  readonly #entries = new Map<string, NotAnnouncedEntry>()
  /** The messages of failed ARP/NDP probes, by code and address. */
  readonly #probeMessages = new Map<string, string>()
  readonly #causes = new Map<string, readonly CauseReference[]>()

  constructor(snapshot: ClusterSnapshot) {
    const states = snapshot.states ?? []
    this.#snapshot = snapshot
    this.#rows = new Map(snapshot.overview.services.map((row) => [row.service, row]))
    for (const state of states) {
      for (const [service, entry] of parseNotAnnouncedStatus(getNestedList(state, 'status', 'notAnnounced')))
        this.#entries.set(`${entry.reason} ${service}`, entry)
    }
    for (const { failures } of parseL2ProbeReports(states).values())
      for (const [ip, { code, message }] of failures) this.#probeMessages.set(`${code} ${ip}`, message)
  }

  /** Returns the finding with its cause fields. */
  link(finding: Finding): Finding {
    const row = this.#rows.get(getAffectedObjectNames(finding, 'Service')[0] ?? '')
    return { ...(row?.code === finding.code ? this.#linkService(row, finding.code) : linkNode(finding)), ...finding }
  }

  #linkService(row: ServiceStatusRow, code: FindingCode): CauseFields {
    const probed = row.addresses.flatMap((ip) => this.#probeMessages.get(`${code} ${ip}`) ?? [])[0]
    if (probed !== undefined) {
      const causes: readonly FindingCode[] = code === 'duplicateResponder' ? ['leftoverAddress'] : []
      return { sharedMessage: probed, causedBy: referTo(causes, [`Service ${row.service}`]) }
    }
    if (code === OTHER_LOAD_BALANCER_REASON) return { mergeKey: '' }
    if (row.state !== 'NotAnnounced' || (POD_CODES.has(code) && this.#snapshot.backends.has(row.service))) return {}
    const entry = row.cause === undefined ? undefined : this.#entries.get(`${code} ${row.service}`)
    const key = `${code} ${row.pool} ${entry ? `node ${entry.node}` : ''}`
    const causedBy = this.#causes.get(key) ?? this.#listCauses(code, row.pool ?? '', entry)
    this.#causes.set(key, causedBy)
    if (!entry) return { causedBy, ...(!POD_CODES.has(code) && { mergeKey: row.pool ?? '' }) }
    const message = entry.message.replaceAll('<service>', 'the Service').replaceAll('<address>', 'its address')
    return { causedBy, sharedMessage: buildNotAnnouncedRemediation({ reason: entry.reason, message }).message }
  }

  /** Lists what can keep the Services of a pool from being announced for the given reason. */
  #listCauses(reason: FindingCode, pool: string, entry: NotAnnouncedEntry | undefined): readonly CauseReference[] {
    const { overview, lintContext } = this.#snapshot
    const { l2ByPool, bgpByPool } = lintContext.draft.model
    const [l2, bgp] = [l2ByPool.get(pool) ?? [], bgpByPool.get(pool) ?? []]
    switch (reason) {
      case 'speakersForbidden':
        return SPEAKERS_FORBIDDEN
      case 'noSpeakerOnEligibleNodes': {
        const reported = entry?.node === undefined ? [] : [`Node ${entry.node}` as const]
        return referTo(['speakerMissing', 'nodeLost'], entry ? reported : listNodes([...l2, ...bgp]))
      }
      case 'noSession': {
        const sessions = (overview.sessions ?? []).filter(({ node, peer }) =>
          bgp.some(({ nodes, peers }) => nodes.has(node) && (peers.size === 0 || peers.has(peer))),
        )
        return sessions.flatMap(({ node, peer }) =>
          (['noSession', 'nodeLost', 'speakerMissing'] as const).map((code) => ({
            code,
            objects: [`Node ${node}`, `BGPPeer ${peer}`],
          })),
        )
      }
      case 'noMatchingAdvertisement':
        return [
          ...referTo(['unadvertisedPool', 'poolOverlapsNetwork'], [`IPAddressPool ${pool}`]),
          ...listAdvertisementCauses(pool, lintContext),
        ]
      case 'noPeer':
        return referTo(
          ['reachesNoPeer'],
          bgp.map(({ name }) => `BGPAdvertisement ${name}` as const),
        )
      case 'announceFailed':
        return referTo(['interfaceMissing'], listNodes(l2))
      case 'nodeLabeledExcludeBalancers':
        return [{ code: 'allNodesExcluded' }]
      default:
        return []
    }
  }
}

function linkNode(finding: Finding): CauseFields {
  const { code, cause, pools } = finding
  if (PER_SPEAKER_CODES.has(code)) return { mergeKey: JSON.stringify([cause, pools]) }
  if (code === 'noSession') return { mergeKey: getAffectedObjectNames(finding, 'BGPPeer').join() }
  if (code === 'nodeDrained') return { causedBy: referTo(['undrainForgotten'], finding.concerns ?? []) }
  return code === 'speakerMissing' ? { causedBy: SPEAKERS_FORBIDDEN } : {}
}

function referTo(codes: readonly FindingCode[], objects: readonly ObjectLabel[]): readonly CauseReference[] {
  return codes.flatMap((code) => objects.map((object) => ({ code, objects: [object] })))
}

function listNodes(ads: readonly Readonly<{ nodes: ReadonlySet<string> }>[]): readonly ObjectLabel[] {
  return [...new Set(ads.flatMap(({ nodes }) => [...nodes]))].map((node) => `Node ${node}` as const)
}
