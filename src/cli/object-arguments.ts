// SPDX-License-Identifier: Apache-2.0
/** Parses the arguments that name Kubernetes objects, in the forms that kubectl accepts. */
import { DNS_SUBDOMAIN } from '../lib/object-names.ts'
import { SERVICE_KIND_NAMES } from '../model/message-format.ts'
import { createUsageError } from './exit-codes-and-output.ts'

export type NamespacedName = Readonly<{ namespace: string; name: string }>

export { SERVICE_KIND_NAMES }
export const NODE_KIND_NAMES = ['node', 'nodes', 'no']

/**
 * Parses `NAME`, `NAMESPACE/NAME`, `KIND/NAME` or `KIND/NAMESPACE/NAME`. A first part such as `service` counts
 * as the kind, as in kubectl, so a Service in a namespace called `svc` is `svc/svc/NAME`. Throws a usage error.
 */
export function parseNamespacedName(text: string, defaultNamespace: string): NamespacedName {
  const partsWithoutKind = splitObjectArgument(text, SERVICE_KIND_NAMES)
  const name = partsWithoutKind.at(-1) ?? ''
  const namespace = partsWithoutKind.at(-2) ?? defaultNamespace
  const isValid = partsWithoutKind.length <= 2 && DNS_SUBDOMAIN.test(name) && DNS_SUBDOMAIN.test(namespace)
  if (isValid) return { namespace, name }

  throw createUsageError(
    `invalid name ${JSON.stringify(text)}: expected NAME, NAMESPACE/NAME or ${SERVICE_KIND_NAMES[0]}/NAME`,
  )
}

/** Parses `NAME` or `node/NAME`. Throws a usage error. */
export function parseNodeName(text: string): string {
  const name = splitObjectArgument(text, NODE_KIND_NAMES).join('/')
  if (DNS_SUBDOMAIN.test(name)) return name
  throw createUsageError(`invalid node name ${JSON.stringify(text)}: expected NAME or node/NAME`)
}

/** Joins kubectl's two-argument form `KIND NAME` into `KIND/NAME`, and leaves other arguments as they are. */
export function joinKindAndName(args: readonly string[], kindNames: readonly string[]): readonly string[] {
  const [first = '', ...names] = args
  const startsWithKind = names.length > 0 && kindNames.includes(first.toLowerCase())
  return startsWithKind ? names.map((name) => `${first}/${name}`) : args
}

/** Splits an argument at its slashes and drops a leading kind, so that `svc/shop/web` becomes `['shop', 'web']`. */
function splitObjectArgument(text: string, kindNames: readonly string[]): readonly string[] {
  const [first = '', ...rest] = text.split('/')
  const startsWithKind = rest.length > 0 && kindNames.includes(first.toLowerCase())
  return startsWithKind ? rest : [first, ...rest]
}
