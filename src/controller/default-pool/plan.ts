// SPDX-License-Identifier: Apache-2.0
/** Decides which write brings the default pool and its L2Advertisement closer to `--addresses`, and what to warn about. */

import * as v from 'valibot'
import type { ClusterView } from '../../cluster-state/cluster-view.ts'
import { formatStaleConfigCause } from '../../daemon/stale-config-messages.ts'
import type { DefaultPoolWarning } from '../../findings/catalogue.ts'
import { type ApiResource, IP_ADDRESS_POOLS, L2_ADVERTISEMENTS } from '../../kube/api-resources.ts'
import { formatProblem } from '../../lib/config-problem.ts'
import type { KubeObject } from '../../lib/kube-object.ts'
import { endSentence } from '../../lib/sentences.ts'
import { asRecord } from '../../lib/unstructured.ts'
import { isManagedByController, MANAGED_BY } from '../../model/config/managed-by.ts'
import { formatList } from '../../model/message-format.ts'
import { L2AdvertisementSpecFields, PoolSpecFields } from '../../model/object-schemas.ts'
import { parseAddressBlock } from '../../model/pool/parse-pool.ts'
import type { AddressBlock } from '../../model/pool/pool.ts'
import { formatIp } from '../../net/ip.ts'
import { convertIpToRange, doRangesOverlap, formatRange, subtractRanges } from '../../net/prefix.ts'
import type { AddressInUse } from './addresses-in-use.ts'

export const DEFAULT_POOL_NAME = 'default'

const SETTING = '--addresses (Helm value addresses)'

export type DefaultPoolInput = Readonly<{
  /** The entries of `--addresses`, not yet validated. */
  addresses: readonly string[]
  configuration: Pick<ClusterView['configuration'], 'objects' | 'namespace' | 'model' | 'problems' | 'previewMerge'>
  /**
   * The pool's address ranges before its latest update. The allocator may still have allocated from these ranges while
   * the update was under way.
   */
  previousAddresses: readonly string[]
  /** Called only if a range is to be removed or there is no pool, because it visits every Service. */
  listAddressesInUse(): readonly AddressInUse[]
}>

/** Creates the object `default` with `spec`, or sets the fields in `spec` if the object has `resourceVersion`. */
export type DefaultPoolWrite = Readonly<{
  resource: ApiResource
  spec: Readonly<Record<string, readonly string[]>>
  /** The version of the existing object, or null if there is none. */
  resourceVersion: string | null
}>

/** `key` stays the same while only details of the message change, so that a warning is logged once. */
export type KeyedWarning = DefaultPoolWarning & Readonly<{ key: string }>

export type DefaultPoolPlan = Readonly<{ write: DefaultPoolWrite | null; warnings: readonly KeyedWarning[] }>

/**
 * Returns the next write, if any. The pool is written before its L2Advertisement, so that a user's pool of the same
 * name is never advertised. The pool gets the ranges in `--addresses`, and keeps its former ranges while they are in
 * use. Each reason for a refusal continues the sentence "The setting --addresses is not applied: …".
 */
export function planDefaultPool(input: DefaultPoolInput): DefaultPoolPlan {
  const parseError = input.addresses.map(parseAddressBlock).find((result) => 'code' in result)
  if (parseError) return refuse(`${endSentence(parseError.message)} Correct the value`)

  const desired = parseValidBlocks(input.addresses)
  const pool = findDefaultObject(input.configuration, IP_ADDRESS_POOLS)
  if (pool && !isManagedByController(pool)) {
    return refuse(
      `IPAddressPool default was not created from it. Empty the value, or let the controller manage that pool with the label ${MANAGED_BY.key}=${MANAGED_BY.value}`,
    )
  }

  const stranded = findAddressOfLostPool(input, desired)
  if (stranded) {
    return refuse(
      `there are no pools, and creating one would take ${formatIp(stranded.ip)} away from ${stranded.user}. Restore the pool of that address, add the address to the value, or recreate the Service`,
    )
  }

  const current = readAddresses(pool)
  const kept = findRangesToKeep(input, desired, current)
  const addresses = [...desired, ...kept].map(({ text }) => text)
  const warnings = kept.map(describeKeptRange)
  const isPoolUpToDate = pool !== undefined && addresses.join() === current.join()
  if (isPoolUpToDate) return planAdvertisement(input, warnings)

  const error = findBlockingError(input, pool, [...desired, ...kept])
  if (error !== undefined) return refuse(error)
  return { write: buildWrite(IP_ADDRESS_POOLS, pool, { addresses }), warnings }
}

/** Returns the cached IPAddressPool or L2Advertisement `default`, regardless of who manages it. */
export function findDefaultObject(
  { objects, namespace }: DefaultPoolInput['configuration'],
  resource: ApiResource,
): KubeObject | undefined {
  return objects.find(
    ({ kind, metadata }) =>
      kind === resource.kind && metadata.name === DEFAULT_POOL_NAME && metadata.namespace === namespace,
  )
}

/** Builds the warning that the flag has no effect at present. */
export function buildNotAppliedWarning(reason: string): KeyedWarning {
  return {
    code: 'defaultPoolNotApplied',
    key: reason,
    message: `The setting ${SETTING} is not applied: ${endSentence(reason)}`,
  }
}

function refuse(reason: string): DefaultPoolPlan {
  return { write: null, warnings: [buildNotAppliedWarning(reason)] }
}

/**
 * Plans the write that makes the L2Advertisement `default` select the default pool. A user's L2Advertisement of that
 * name is never changed, and causes a warning if the pool is left without any advertisement.
 */
function planAdvertisement({ configuration }: DefaultPoolInput, warnings: readonly KeyedWarning[]): DefaultPoolPlan {
  const advertisement = findDefaultObject(configuration, L2_ADVERTISEMENTS)
  if (advertisement && !isManagedByController(advertisement)) {
    const { model } = configuration
    const isPoolInModel = model?.pools.some(({ name }) => name === DEFAULT_POOL_NAME) === true
    const isAdvertised = model?.l2ByPool.has(DEFAULT_POOL_NAME) || model?.bgpByPool.has(DEFAULT_POOL_NAME)
    if (!isPoolInModel || isAdvertised) return { write: null, warnings }

    const reason =
      'L2Advertisement default was not created from it and does not select pool default. Add the pool to its spec.ipAddressPools, or rename it'
    return { write: null, warnings: [buildNotAppliedWarning(reason), ...warnings] }
  }

  const spec = v.parse(L2AdvertisementSpecFields, advertisement?.spec)
  const pools = spec.ipAddressPools.filter((name) => typeof name === 'string')
  const selectsAllPools = pools.length === 0 && spec.ipAddressPoolSelectors.length === 0
  if (advertisement && (selectsAllPools || pools.includes(DEFAULT_POOL_NAME))) return { write: null, warnings }

  return {
    write: buildWrite(L2_ADVERTISEMENTS, advertisement, { ipAddressPools: [...pools, DEFAULT_POOL_NAME] }),
    warnings,
  }
}

/**
 * Finds an address that a Service would lose if the default pool were created now. This can happen after all pools were
 * deleted with their CRD. Services then keep their addresses only until any pool exists again
 * (guards/missing-pool-grace-period.ts).
 */
function findAddressOfLostPool(input: DefaultPoolInput, desired: readonly AddressBlock[]): AddressInUse | undefined {
  if (input.configuration.objects.some(({ kind }) => kind === IP_ADDRESS_POOLS.kind)) return undefined
  return input.listAddressesInUse().find((use) => use.pool !== null && !desired.some((block) => contains(block, use)))
}

type KeptRange = AddressBlock & Readonly<{ uses: readonly AddressInUse[] }>

/** Returns the parts of the pool that the flag no longer lists, and that contain an address in use. */
function findRangesToKeep(
  { configuration, previousAddresses, listAddressesInUse }: DefaultPoolInput,
  desired: readonly AddressBlock[],
  current: readonly string[],
): readonly KeptRange[] {
  // The current and previous entries mostly overlap. Subtracting the parts found so far lists each part only once.
  const obsolete: AddressBlock[] = []
  for (const block of parseValidBlocks([...current, ...previousAddresses])) {
    obsolete.push(...subtractBlocks(block, [...desired, ...obsolete]))
  }
  if (obsolete.length === 0) return []

  // A pool that replaces this one (metallb.io/replaces) keeps the addresses in its own ranges valid.
  const otherPools = configuration.model?.pools.filter(({ name }) => name !== DEFAULT_POOL_NAME) ?? []
  const otherBlocks = otherPools.flatMap(({ blocks }) => blocks)
  const addressesInUse = listAddressesInUse()
  return obsolete.flatMap((block) => {
    const uses = addressesInUse.filter(
      (use) => contains(block, use) && !otherBlocks.some((other) => contains(other, use)),
    )
    return uses.length === 0 ? [] : { ...block, uses }
  })
}

function parseValidBlocks(entries: readonly string[]): readonly AddressBlock[] {
  return entries.map(parseAddressBlock).flatMap((block) => ('code' in block ? [] : block))
}

function subtractBlocks(block: AddressBlock, others: readonly AddressBlock[]): readonly AddressBlock[] {
  const overlapping = others.flatMap(({ range }) => (doRangesOverlap(range, block.range) ? range : []))
  if (overlapping.length === 0) return [block]
  const sorted = overlapping.toSorted((a, b) => (a.first < b.first ? -1 : 1))
  return subtractRanges(block.range, sorted).map((range) => ({ text: formatRange(range), range }))
}

function describeKeptRange({ text, uses }: KeptRange): KeyedWarning {
  const users = formatList(uses.map(({ ip, user }) => `${user} (${formatIp(ip)})`))
  const message = `The range ${text} is no longer in ${SETTING}, but stays in pool default. It is still in use by ${users}. It is removed as soon as it is free.`
  return { code: 'defaultPoolRangeInUse', key: text, message }
}

/**
 * Returns an error that the write would add to the configuration, such as an overlap with another pool. The webhooks
 * cannot be relied on for this, because they fail open and are not ready yet during the installation.
 *
 * An existing error in the pools blocks the write only if the write removes a range. While the error lasts, the
 * allocator uses the last known good configuration, and would go on allocating from the removed range. Services would
 * lose those addresses when the error is corrected.
 */
function findBlockingError(
  { configuration }: DefaultPoolInput,
  pool: KubeObject | undefined,
  blocks: readonly AddressBlock[],
): string | undefined {
  const { group, version, kind } = IP_ADDRESS_POOLS
  const metadata = { name: DEFAULT_POOL_NAME, namespace: configuration.namespace, labels: {}, annotations: {} }
  const spec = { ...asRecord(pool?.['spec']), addresses: blocks.map(({ text }) => text) }
  const poolAfterWrite = { apiVersion: `${group}/${version}`, kind, metadata, ...pool, spec }
  const { problems, staleParts } = configuration.previewMerge([poolAfterWrite])

  const existingProblems = new Set(configuration.problems.map(formatProblem))
  const newError = problems.find(
    (problem) => problem.severity === 'error' && !existingProblems.has(formatProblem(problem)),
  )
  if (newError) return newError.message

  const currentBlocks = parseValidBlocks(readAddresses(pool))
  const removesRange = currentBlocks.some((block) => subtractBlocks(block, blocks).length > 0)
  const arePoolsInvalid = staleParts.some(({ part }) => part === 'pools')
  if (!removesRange || !arePoolsInvalid) return undefined

  return `no range is removed until the pools are valid again: ${formatStaleConfigCause('pools', problems)}`
}

function buildWrite(
  resource: ApiResource,
  existing: KubeObject | undefined,
  spec: DefaultPoolWrite['spec'],
): DefaultPoolWrite {
  return { resource, spec, resourceVersion: existing ? (existing.metadata.resourceVersion ?? '') : null }
}

function contains({ range }: AddressBlock, { ip }: AddressInUse): boolean {
  return doRangesOverlap(range, convertIpToRange(ip))
}

/** Returns spec.addresses of a pool that might not exist. */
export function readAddresses(pool: KubeObject | undefined): readonly string[] {
  return v.parse(PoolSpecFields, pool?.spec).addresses.filter((entry) => typeof entry === 'string')
}
