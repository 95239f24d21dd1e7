// SPDX-License-Identifier: Apache-2.0
/**
 * Implements `metallb prefix-list PATH…`, which prints a router prefix list that permits only the routes to the given
 * pools.
 */

import { mergeManifestFiles } from '../../manifests/merge-objects.ts'
import { loadConfig } from '../../model/config/load-config.ts'
import { formatProblemLine } from '../check/report.ts'
import { createUsageError } from '../exit-codes-and-output.ts'
import { loadInstallationManifests } from '../load-manifests.ts'
import { formatPrefixLists, type RouterSyntax } from './generate-prefix-lists.ts'

export type PrefixListOptions = Readonly<{
  output: RouterSyntax
  /** Namespace in which metallb.io objects take effect. */
  namespace?: string
}>

/**
 * Kinds that determine the prefix list ('' stands for file-level problems). An error in one of them would omit routes,
 * which routers would then reject.
 */
const RELEVANT_KINDS: ReadonlySet<string> = new Set(['', 'IPAddressPool', 'BGPAdvertisement'])

/**
 * Returns the router prefix lists for the pools in the given manifests. Throws an OperationalError if the files are
 * unreadable or invalid, or if they advertise nothing over BGP.
 */
export async function generatePrefixList(paths: readonly string[], options: PrefixListOptions): Promise<string> {
  const { namespace, fileGroups } = await loadInstallationManifests([paths], { namespace: options.namespace })
  const { entries, problems } = mergeManifestFiles(fileGroups.flat(), (object) => object)
  const objects = entries.flatMap(({ object }) => object ?? [])
  const { model, problems: modelProblems } = loadConfig(objects, { namespace })

  const error = [...problems, ...modelProblems].find(
    ({ severity, transient, object }) => severity === 'error' && !transient && RELEVANT_KINDS.has(object.kind),
  )
  if (error) throw createUsageError(`${formatProblemLine(error)} (run "metallb check" to list all problems)`)
  if (model.pools.length === 0) throw createUsageError('no IPAddressPool found in these files')

  const hasAdvertisements = objects.some(({ kind }) => kind === 'BGPAdvertisement')
  const text = formatPrefixLists(model, hasAdvertisements, options.output)
  if (text === '') throw createUsageError('none of the BGPAdvertisements in these files selects a pool')
  return text
}
