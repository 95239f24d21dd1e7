// SPDX-License-Identifier: Apache-2.0
/** Completes the error about a missing object with the command for an object of that name in another namespace. */

import { BGP_PEERS, IP_ADDRESS_POOLS, SERVICES } from '../kube/api-resources.ts'
import { listObjects } from '../kube/objects.ts'
import { OperationalError } from '../lib/errors.ts'
import type { AnyObject } from '../lib/kube-json.ts'
import { formatList, formatServiceArgument, joinClauses } from '../model/message-format.ts'
import type { Cluster } from './cluster/cluster.ts'
import { isForbidden } from './cluster/permissions.ts'
import type { CommandContext } from './command-context.ts'

const MAX_COMMANDS = 3
const INSTALLATION_RESOURCES = { pool: IP_ADDRESS_POOLS, peer: BGP_PEERS }

type MissingService = Readonly<{
  /** The `namespace/name` that the user gave. */
  key: string
  /** Whether the command also accepts a Service that is not of type LoadBalancer. */
  acceptsAnyType?: boolean
  /** Returns the command's arguments for another Service, without the user's flags. */
  buildArgs(service: string, namespace: string): readonly string[]
}>

/**
 * Returns the sentences that follow the error about a missing Service, beginning with a full stop, for example
 * `. Did you mean shop/web? Run: …`. Returns '' if no other namespace has a Service of that name, or if the API server
 * fails.
 */
export async function suggestServiceNamespaces(
  { formatCommand, flags = [] }: Pick<CommandContext, 'formatCommand' | 'flags'>,
  { api }: Cluster,
  missing: MissingService,
): Promise<string> {
  const [requestedNamespace, name = ''] = missing.key.split('/')
  const formatRerun = (namespace: string) => {
    const service = formatServiceArgument(`${namespace}/${name}`)
    return formatCommand(...missing.buildArgs(service, namespace), ...flags)
  }

  const services = await catchApiError(listObjects(api, SERVICES, { fieldSelector: `metadata.name=${name}` }))
  if (services === 'forbidden') {
    return `. You may not list the Services of all namespaces. If it is in another one, run: ${formatRerun('NAMESPACE')}`
  }
  if (services === 'failed') return ''

  const loadBalancers = services.filter(({ spec }) => spec?.type === 'LoadBalancer')
  const candidates = loadBalancers.length === 0 && missing.acceptsAnyType ? services : loadBalancers
  const namespaces = candidates.map(({ metadata }) => metadata?.namespace ?? '').toSorted()
  // If the requested Service does exist, the error has another cause than a wrong namespace.
  const existsAsRequested = namespaces.some((namespace) => namespace === requestedNamespace)
  if (namespaces.length === 0 || existsAsRequested) return ''

  const keys = namespaces.map((namespace) => `${namespace}/${name}`)
  const commands = namespaces.slice(0, MAX_COMMANDS).map(formatRerun)
  return `. Did you mean ${joinClauses(keys, ' or ')}? Run: ${formatAlternatives(commands)}`
}

/**
 * Returns the sentences that follow the error about a missing IPAddressPool or BGPPeer, beginning with a full stop.
 * Returns '' unless the user can see an object of that kind and name outside the installation's namespace.
 */
export async function suggestInstallationNamespaces(
  { formatCommand, flags = [] }: CommandContext,
  cluster: Cluster,
  { verb, kind, name }: Readonly<{ verb: string; kind: keyof typeof INSTALLATION_RESOURCES; name: string }>,
): Promise<string> {
  const filter = { fieldSelector: `metadata.name=${name}` }
  const objects = await catchApiError(listObjects<AnyObject>(cluster.api, INSTALLATION_RESOURCES[kind], filter))
  if (objects === 'forbidden' || objects === 'failed') return ''

  const ownNamespace = await cluster.findMetallbNamespace()
  const namespaces = objects.map(({ metadata }) => metadata?.namespace ?? '').toSorted()
  if (namespaces.length === 0 || namespaces.includes(ownNamespace)) return ''

  const commands = namespaces
    .slice(0, MAX_COMMANDS)
    .map((namespace) => formatCommand(verb, kind, name, '--metallb-namespace', namespace, ...flags))
  const where =
    namespaces.length === 1 ? `namespace ${namespaces[0]}` : `each of the namespaces ${formatList(namespaces)}`
  return (
    `. One exists in ${where}, but this installation reads only namespace ${ownNamespace}. ` +
    `Move it to that namespace. If it belongs to another installation, run: ${formatAlternatives(commands)}`
  )
}

/** Turns an API error into a value. The search only adds a hint, so its failure must not replace the original error. */
async function catchApiError<T>(request: Promise<T>): Promise<T | 'forbidden' | 'failed'> {
  try {
    return await request
  } catch (error) {
    if (error instanceof OperationalError) return isForbidden(error) ? 'forbidden' : 'failed'
    throw error
  }
}

function formatAlternatives(commands: readonly string[]): string {
  return commands.map((command, i) => (i === 0 ? command : `(or: ${command})`)).join(' ')
}
