// SPDX-License-Identifier: Apache-2.0
/** Adds typed fields to findings, which say which findings have the same cause. */

import { describeCode, type FindingCode } from '../findings/catalogue.ts'
import type { DATA_PATH_FAILED_CODE } from '../findings/data-path-result.ts'
import { type CauseReference, type Finding, getAffectedObjectNames, type ObjectLabel } from '../findings/finding.ts'
import { fillPlaceholders, type NotAnnouncedEntry } from '../findings/not-announced-report.ts'
import { buildNotAnnouncedRemediation } from '../findings/remediation-hints.ts'
import type { FullSnapshot } from './checks/check.ts'
import { listAdvertisementCauses } from './config-findings.ts'
import { findLastAliveMs, listUnresponsiveNodes } from './speaker-liveness.ts'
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
  /** The latest time at which all unresponsive nodes were alive. */
  readonly #allAliveMs: number

  constructor(snapshot: FullSnapshot) {
    this.#snapshot = snapshot
    this.#rows = new Map(snapshot.overview.services.map((row) => [row.service, row]))

    const nodes = listUnresponsiveNodes(snapshot.overview.nodes)
    this.#unresponsive = referTo(
      ['speakerUnreachable'],
      nodes.map((node) => `Node ${node}` as const),
    )
    this.#allAliveMs = Math.min(...nodes.map((node) => findLastAliveMs(node, snapshot.states ?? [])))
  }

  /**
   * Returns the finding with the fields that link it to its causes. Fields that the check has set are kept, with one
   * exception. If an unresponsive node can explain the finding, that node replaces `causedBy`, and the Nodes are
   * removed from `concerns`.
   */
  link(finding: Finding): Finding {
    const { code, concerns = [] } = finding
    const [service = ''] = getAffectedObjectNames(finding, 'Service')
    const row = this.#rows.get(service)
    const reportsServiceState = row?.code === code

    const sinceMs = finding.sinceMs ?? (reportsServiceState ? Date.parse(row.since ?? '') : Infinity)
    const isOlderThanDeath = sinceMs <= this.#allAliveMs
    if (this.#unresponsive.length > 0 && UNRESPONSIVE_NODE_SYMPTOMS.has(code) && !isOlderThanDeath) {
      // The finding about the unresponsive node will list the objects of all its symptoms. The Nodes are removed here,
      // so that it does not list the nodes that merely saw a symptom.
      const concernsWithoutNodes = concerns.filter((label) => !label.startsWith('Node '))
      return { ...finding, causedBy: this.#unresponsive, concerns: concernsWithoutNodes }
    }

    const { causedBy = [], causedOnSameObjectBy = [], mergeBy } = describeCode(code)
    const catalogueCauses = [...causedBy.map((cause) => ({ code: cause })), ...referTo(causedOnSameObjectBy, concerns)]

    const derived = reportsServiceState && mergeBy !== 'cause' ? this.#linkService(row, code) : buildMergeKey(finding)

    // Later fields win, so the check's own fields override the catalogue's, and those override the derived ones.
    return { ...derived, ...(catalogueCauses.length > 0 && { causedBy: catalogueCauses }), ...finding }
  }

  /** Derives the cause fields for the finding about a Service that has failed an ARP/NDP probe or is not announced. */
  #linkService(row: ServiceStatusRow, code: FindingCode): CauseFields {
    const [failedProbe] = row.addresses.flatMap((ip) => this.#snapshot.probeFailures?.get(`${code} ${ip}`) ?? [])
    if (failedProbe) {
      // Packet loss on the probing or the announcing node explains a missing reply, but not a reply from a second host.
      const isReplyMissing = row.state === 'NotAnnounced'
      const owners = row.announcers?.flatMap(({ protocol, node }) => (protocol === 'layer2' ? node : [])) ?? []
      const suspectNodes = isReplyMissing ? [failedProbe.from, ...owners] : []
      const suspectLabels = suspectNodes.map((node) => `Node ${node}` as const)
      return { sharedMessage: failedProbe.message, causedBy: referTo(['packetLoss'], suspectLabels) }
    }

    if (row.state !== 'NotAnnounced') return {}

    // A message that describes the Service's own Pods cannot be merged with those of other Services.
    const { hasPodDiagnosis } = describeCode(code)
    if (hasPodDiagnosis && this.#snapshot.backends.has(row.service)) return {}

    const entry = this.#snapshot.notAnnounced?.get(row.service)
    const nodeKey = entry ? `node ${entry.node}` : ''
    const cacheKey = `${code} ${row.pool} ${nodeKey}`
    const causedBy = this.#causes.getOrInsertComputed(cacheKey, () => this.#listCauses(code, row.pool ?? '', entry))

    // Only a speaker's `status.notAnnounced` entry has a message that fits several Services. Without an entry, the
    // findings are merged by pool, unless the problem lies with the Service's own Pods.
    if (!entry) return hasPodDiagnosis ? { causedBy } : { causedBy, mergeKey: row.pool ?? '' }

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
        // If a speaker has reported an entry, only the node that the entry names can be the cause. Without an entry,
        // any node that advertises the pool may lack a speaker.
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

  // The two sides of one firewall may differ in whether they have heard each other.
  const cause = finding.cause === 'NeverHeard' ? 'NoResponse' : finding.cause
  if (mergeBy === 'cause') return { mergeKey: JSON.stringify([cause, finding.pools]) }
  if (mergeBy === 'peer') return { mergeKey: getAffectedObjectNames(finding, 'BGPPeer').join() }
  return {}
}

/** Returns one reference for each combination of a code and an object. */
function referTo(codes: readonly FindingCode[], objects: readonly ObjectLabel[]): readonly CauseReference[] {
  return codes.flatMap((code) => objects.map((object) => ({ code, objects: [object] })))
}

function listNodes(ads: readonly Readonly<{ nodes: ReadonlySet<string> }>[]): readonly ObjectLabel[] {
  return [...new Set(ads.flatMap(({ nodes }) => [...nodes]))].map((node) => `Node ${node}` as const)
}
