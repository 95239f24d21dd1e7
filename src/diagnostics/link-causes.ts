// SPDX-License-Identifier: Apache-2.0
/** Adds typed fields to findings, which say which findings have the same cause. */

import { describeCode, type FindingCode } from './catalogue.ts'
import type { FullSnapshot } from './checks/check.ts'
import { listAdvertisementCauses } from './config-findings.ts'
import type { DATA_PATH_FAILED_CODE } from './data-path-result.ts'
import { type CauseReference, type Finding, getAffectedObjectNames, type ObjectLabel } from './finding.ts'
import { fillPlaceholders, type NotAnnouncedEntry } from './not-announced-report.ts'
import { buildNotAnnouncedRemediation } from './remediation-hints.ts'
import { listUnresponsiveNodes } from './speaker-liveness.ts'
import type { ServiceStatusRow } from './status-response.ts'

type CauseFields = Pick<Finding, 'causedBy' | 'sharedMessage' | 'mergeKey'>

/**
 * Kubernetes still sends connections to the Pods of an unresponsive node, so connections also fail through healthy
 * nodes.
 */
const UNRESPONSIVE_NODE_SYMPTOMS: ReadonlySet<FindingCode | typeof DATA_PATH_FAILED_CODE> = new Set([
  'dataPathFailed',
  'webhookUnreachable',
  'noSpeakerOnEligibleNodes',
])

/** Derives the cause fields of findings from the catalogue and a snapshot. */
export class CauseLinker {
  readonly #snapshot: FullSnapshot
  readonly #rows: ReadonlyMap<string, ServiceStatusRow>
  /** Caches the results of `#listCauses`, because thousands of Services can share a reason, a pool and a node. */
  readonly #causes = new Map<string, readonly CauseReference[]>()
  readonly #unresponsive: readonly CauseReference[]

  constructor(snapshot: FullSnapshot) {
    this.#snapshot = snapshot
    this.#rows = new Map(snapshot.overview.services.map((row) => [row.service, row]))

    const nodes = listUnresponsiveNodes(snapshot.overview.nodes).map((node) => `Node ${node}` as const)
    this.#unresponsive = referTo(['speakerUnreachable'], nodes)
  }

  /** Returns the finding with its cause fields. Fields that a check has set are kept, unless a node is unresponsive. */
  link(finding: Finding): Finding {
    const row = this.#rows.get(getAffectedObjectNames(finding, 'Service')[0] ?? '')
    const { code, concerns = [] } = finding
    if (this.#unresponsive.length > 0 && UNRESPONSIVE_NODE_SYMPTOMS.has(code)) {
      const concernsWithoutNodes = concerns.filter((label) => !label.startsWith('Node '))
      return { ...finding, causedBy: this.#unresponsive, concerns: concernsWithoutNodes }
    }

    const { causedBy = [], causedOnSameObjectBy = [], mergeBy } = describeCode(code)
    const causes = [...causedBy.map((cause) => ({ code: cause })), ...referTo(causedOnSameObjectBy, concerns)]
    const fields = row?.code === code && mergeBy !== 'cause' ? this.#linkService(row, code) : buildMergeKey(finding)
    return { ...fields, ...(causes.length > 0 && { causedBy: causes }), ...finding }
  }

  #linkService(row: ServiceStatusRow, code: FindingCode): CauseFields {
    const probed = row.addresses.flatMap((ip) => this.#snapshot.probeFailures?.get(`${code} ${ip}`) ?? [])[0]
    if (probed) {
      // Packet loss at either end explains a missing reply, but not an extra one.
      const owners = row.announcers?.flatMap(({ protocol, node }) => (protocol === 'layer2' ? node : [])) ?? []
      const ends = row.state === 'NotAnnounced' ? [probed.from, ...owners] : []
      const endLabels = ends.map((node) => `Node ${node}` as const)
      return { sharedMessage: probed.message, causedBy: referTo(['packetLoss'], endLabels) }
    }

    const { hasPodDiagnosis } = describeCode(code)
    if (row.state !== 'NotAnnounced' || (hasPodDiagnosis && this.#snapshot.backends.has(row.service))) return {}

    const entry = this.#snapshot.notAnnounced?.get(row.service)
    const nodeKey = entry ? `node ${entry.node}` : ''
    const key = `${code} ${row.pool} ${nodeKey}`
    const causedBy = this.#causes.get(key) ?? this.#listCauses(code, row.pool ?? '', entry)
    this.#causes.set(key, causedBy)

    if (!entry) return { causedBy, ...(!hasPodDiagnosis && { mergeKey: row.pool ?? '' }) }
    const message = fillPlaceholders(entry, { key: 'the Service', ip: 'its address' })
    return { causedBy, sharedMessage: buildNotAnnouncedRemediation({ reason: entry.reason, message }).message }
  }

  /** Lists what can keep the Services of a pool from being announced for the given reason. */
  #listCauses(reason: FindingCode, pool: string, entry: NotAnnouncedEntry | undefined): readonly CauseReference[] {
    const { overview, lintContext } = this.#snapshot
    const { l2ByPool, bgpByPool } = lintContext.draft.model
    const l2 = l2ByPool.get(pool) ?? []
    const bgp = bgpByPool.get(pool) ?? []

    switch (reason) {
      case 'speakersForbidden':
        return [{ code: reason }]
      case 'noSpeakerOnEligibleNodes': {
        // A reported entry names the node that lacks a speaker, if any. Without an entry, it may be any node that
        // advertises the pool.
        const reported = entry?.node === undefined ? [] : [`Node ${entry.node}` as const]
        const nodes = entry ? reported : listNodes([...l2, ...bgp])
        return referTo(['speakerMissing', 'nodeLost'], nodes)
      }
      case 'noSession': {
        // An advertisement that names no peers applies to all peers.
        const isAdvertisedOver = (node: string, peer: string) =>
          bgp.some(({ nodes, peers }) => nodes.has(node) && (peers.size === 0 || peers.has(peer)))
        const sessions = (overview.sessions ?? []).filter(({ node, peer }) => isAdvertisedOver(node, peer))

        const codes = ['noSession', 'nodeLost', 'speakerMissing'] as const
        return sessions.flatMap(({ node, peer }) =>
          codes.map((code) => ({ code, objects: [`Node ${node}`, `BGPPeer ${peer}`] })),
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
      default:
        return []
    }
  }
}

function buildMergeKey(finding: Finding): CauseFields {
  const { mergeBy } = describeCode(finding.code)
  if (mergeBy === 'cause') return { mergeKey: JSON.stringify([finding.cause, finding.pools]) }
  if (mergeBy === 'peer') return { mergeKey: getAffectedObjectNames(finding, 'BGPPeer').join() }
  return {}
}

function referTo(codes: readonly FindingCode[], objects: readonly ObjectLabel[]): readonly CauseReference[] {
  return codes.flatMap((code) => objects.map((object) => ({ code, objects: [object] })))
}

function listNodes(ads: readonly Readonly<{ nodes: ReadonlySet<string> }>[]): readonly ObjectLabel[] {
  return [...new Set(ads.flatMap(({ nodes }) => [...nodes]))].map((node) => `Node ${node}` as const)
}
