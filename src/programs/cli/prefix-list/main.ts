// SPDX-License-Identifier: Apache-2.0
/**
 * Implements `metallb prefix-list PATH…`, which prints a router prefix list that permits only the routes to the given
 * pools.
 */

import { gather } from '../../../manifests/objects.ts'
import { draftModel } from '../../../model/load.ts'
import { sentenceOf } from '../check/report.ts'
import { usage } from '../exit.ts'
import { readFiles } from '../paths.ts'
import { prefixLists, type RouterLanguage } from './prefixes.ts'

export type PrefixListOptions = Readonly<{
  output: RouterLanguage
  /** Namespace in which metallb.io objects take effect. If undefined, it is detected from the manifests. */
  namespace?: string
}>

/**
 * Kinds that determine the prefix list ('' stands for file-level problems). An error in one of them would omit routes,
 * which routers would then reject.
 */
const DECIDING: ReadonlySet<string> = new Set(['', 'IPAddressPool', 'BGPAdvertisement'])

/**
 * Returns the router prefix lists for the pools in the given manifests. Throws an OperationalError if the files are
 * unreadable or invalid, or if they advertise nothing over BGP.
 */
export async function answer(paths: readonly string[], options: PrefixListOptions): Promise<string> {
  const { files, namespace } = await readFiles(paths, { namespace: options.namespace || null })
  const { entries, problems } = gather(files)
  const objects = entries.flatMap(({ object }) => object ?? [])
  const { model, problems: ofModel } = draftModel(objects, { namespace })
  const error = [...problems, ...ofModel].find(
    ({ severity, transient, object }) => severity === 'error' && !transient && DECIDING.has(object.kind),
  )
  if (error) throw usage(`${sentenceOf(error)} (metallb check shows all that is wrong)`)
  if (model.pools.length === 0) throw usage('there is no IPAddressPool in these files')
  const isAdvertised = objects.some(({ kind }) => kind === 'BGPAdvertisement')
  const text = prefixLists(model, isAdvertised, options.output)
  if (text === '') throw usage('none of the BGPAdvertisements in these files is for one of the pools')
  return text
}
