// SPDX-License-Identifier: Apache-2.0
/** Turns Cilium's advertisements, which may overlap with different local preferences, into BGPAdvertisements. */
import { isDeepStrictEqual } from 'node:util'
import type { Selector } from '../../../model/label-selector.ts'
import type { AdvertisedServices } from './cilium-l2.ts'
import { formatSelectors } from './selectors.ts'
import type { SourceField } from './source-field.ts'
import { listPoolNames, type Translation } from './translation.ts'

export type AdvertisementDraft = AdvertisedServices &
  Readonly<{
    name: string
    source: SourceField
    peers: readonly string[]
    aggregationLength?: number | undefined
    aggregationLengthV6?: number | undefined
    communities?: readonly string[] | undefined
    localPref?: number | undefined
  }>

/**
 * Adds the BGPAdvertisements. In metallb-ts, all advertisements of a route must agree on its localPref. So the drafts
 * that can select the same Service for one peer and pool all get the highest localPref among them. A draft is split if
 * the result differs between its peers or pools.
 */
export function addBgpAdvertisements(translation: Translation, drafts: readonly AdvertisementDraft[]): void {
  for (const draft of drafts) {
    const { name, source, labels, peers, pools: _pools, localPref: _localPref, ...attributes } = draft
    // First find the localPref for each peer and pool. A part is one peer with the pools that get the same localPref.
    const parts = peers.flatMap((peer) => {
      const draftsOfPeer = drafts.filter((other) => other.peers.includes(peer))
      return splitByLocalPref(translation, draft, draftsOfPeer).map((part) => ({ ...part, peer }))
    })

    // Then the peers whose parts agree in localPref and pools share one BGPAdvertisement.
    const groups = Map.groupBy(parts, (part) => JSON.stringify([part.localPref, part.ipAddressPools]))
    for (const group of groups.values()) {
      translation.add('BGPAdvertisement', name, source, {
        ipAddressPools: group[0]?.ipAddressPools,
        peers: group.map(({ peer }) => peer),
        serviceSelectors: formatSelectors(labels),
        ...attributes,
        localPref: group[0]?.localPref,
      })
    }
  }
}

/** Groups the pools of a draft by the localPref that they get among the `drafts` of one peer. */
function splitByLocalPref(translation: Translation, draft: AdvertisementDraft, drafts: readonly AdvertisementDraft[]) {
  // A draft without pools yields an advertisement without `ipAddressPools`, so every draft of the peer is a candidate.
  if (draft.pools.length === 0) {
    return [{ localPref: resolveLocalPref(translation, draft, drafts), ipAddressPools: undefined }]
  }

  const groups = Map.groupBy(draft.pools, (pool) => {
    const candidates = drafts.filter(({ pools }) => pools.includes(pool))
    return resolveLocalPref(translation, draft, candidates)
  })
  return Array.from(groups, ([localPref, pools]) => ({ localPref, ipAddressPools: listPoolNames(pools) }))
}

/**
 * Returns the highest localPref among a draft and the candidates that overlap it, or undefined if none has one. Two
 * drafts overlap if their selectors can match the same Service. If A overlaps B and B overlaps C, all three get the
 * same value. Reports the draft if this raises the localPref of its routes.
 */
function resolveLocalPref(
  translation: Translation,
  draft: AdvertisementDraft,
  candidates: readonly AdvertisementDraft[],
): number | undefined {
  // A Set also visits the entries that are added during the loop, so this finds indirect overlaps.
  const connected = new Set([draft])
  for (const { labels } of connected) {
    for (const other of candidates) {
      if (!areDisjoint(labels, other.labels)) connected.add(other)
    }
  }

  const highest = Math.max(...Array.from(connected, ({ localPref = 0 }) => localPref))

  // Nothing changes for the draft's Services if an advertisement with the highest value already selects all of them.
  // That is certain if its selector is empty, which matches everything, or equals that of the draft.
  const coversDraft = ({ localPref = 0, labels }: AdvertisementDraft): boolean =>
    localPref === highest && (labels.requirements.length === 0 || isDeepStrictEqual(labels, draft.labels))
  if (!connected.values().some(coversDraft)) {
    const message = `overlaps an advertisement with local preference ${highest}, which now applies to both; make their selectors exclude each other`
    translation.drop(draft.source, message)
  }
  return highest || undefined
}

/** Returns true only if no labels can match both selectors. */
function areDisjoint(a: Selector, b: Selector): boolean {
  return hasContradiction(a, b) || hasContradiction(b, a)
}

/**
 * Returns whether `second` rules out a requirement of `first`. It recognizes two cases: `first` forbids a label that
 * `second` requires, or `first` allows only values of a label that `second` rejects.
 */
function hasContradiction(first: Selector, second: Selector): boolean {
  return first.requirements.some(({ key, operator, values }) => {
    const requirementsOfSecond = second.requirements.filter((other) => other.key === key)
    if (operator === 'DoesNotExist') {
      return requirementsOfSecond.some((other) => other.operator === 'In' || other.operator === 'Exists')
    }

    const isRejectedBySecond = (value: string): boolean =>
      requirementsOfSecond.some((other) => {
        if (other.operator === 'In') return !other.values.includes(value)
        return other.operator === 'NotIn' && other.values.includes(value)
      })
    return operator === 'In' && values.every(isRejectedBySecond)
  })
}
