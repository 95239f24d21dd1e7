// SPDX-License-Identifier: Apache-2.0
/** Implements `history`, which lists the recorded incidents. */
import { computeTotalOutage, mayOmitService } from '../../diagnostics/total-outage.ts'
import { HISTORY_RETENTION_MS, type Incident } from '../../findings/incident-history.ts'
import { concernsNode, describeDamage, lastsUntil } from '../../findings/incident-text.ts'
import { NODES, SERVICES } from '../../kube/api-resources.ts'
import { getObject } from '../../kube/objects.ts'
import { OperationalError } from '../../lib/errors.ts'
import type { Cluster } from '../cluster/cluster.ts'
import { getClusterTimeMs, readLeader } from '../cluster/installation.ts'
import { ignoreForbidden } from '../cluster/permissions.ts'
import type { CommandContext } from '../command-context.ts'
import { createUsageError, EXIT_CODE } from '../exit-codes-and-output.ts'
import { parseKindAndName } from '../explain/parse-target.ts'
import { parseNamespacedName, parseNodeName } from '../object-arguments.ts'
import { suggestServiceNamespaces } from '../other-namespaces.ts'
import { printDiagnostics } from '../print-diagnostics.ts'
import { readHistory } from './read-history.ts'
import { type HistoryResponse, renderHistory } from './render.ts'

/** `since` is in milliseconds. */
export type HistoryOptions = Readonly<{ output: string; since: number }>

/** A Service as `namespace/name`, or a node. With neither, all incidents are selected. */
type Subject = Pick<HistoryResponse, 'service' | 'node'>

const NO_LEADER =
  'no controller is the leader, so the latest incidents are missing, and those shown as ongoing may have ended. Run "kubectl metallb status"'

/**
 * Runs `history`. Returns 1 if the history is damaged or no controller updates it, and else 0. Throws an
 * OperationalError if there is no history to read, or if neither the cluster nor the history knows the named object.
 */
export async function runHistory(
  context: CommandContext,
  args: readonly string[],
  { output, since }: HistoryOptions,
): Promise<number> {
  const { io, clock } = context
  const cluster = await context.connect()
  const subject = parseSubject(args, cluster.objectNamespace)

  const leaderRead = ignoreForbidden(readLeader(cluster, clock).then((leader) => leader?.isActive ?? false))
  const [history, hasLeader] = await Promise.all([readHistory(cluster), leaderRead])
  if ('error' in history) throw new OperationalError({ code: 'unread' }, `cannot read the history: ${history.error}`)

  // An object that was deleted still has its history.
  const { incidents: stored, ...header } = history.value
  const isNamed = stored.some((incident) => concerns(incident, subject) && (!subject.node || incident.node))
  if (!isNamed) await requireSubject(context, cluster, subject)

  const nowMs = getClusterTimeMs(cluster, clock)
  const fromMs = nowMs - Math.min(since, HISTORY_RETENTION_MS)
  const recent = stored.filter((incident) => lastsUntil(incident, fromMs))
  const { service } = subject
  const response: HistoryResponse = {
    at: new Date(nowMs).toISOString(),
    from: new Date(fromMs).toISOString(),
    ...subject,
    ...header,
    ...(service && {
      unannounced: computeTotalOutage(recent, service, { fromMs, nowMs }),
      possibleIncidents: recent.filter((incident) => mayOmitService(incident, service)).map(({ id }) => id),
    }),
    incidents: recent.filter((incident) => concerns(incident, subject)),
  }

  const warnings = [hasLeader === false ? NO_LEADER : null, describeDamage(header)].filter((text) => text !== null)
  const text = renderHistory(response, io.getLayout(), { isWide: output === 'wide' })
  await printDiagnostics(io, { response, text, warnings }, output)
  return warnings.length > 0 ? EXIT_CODE.problemsFound : EXIT_CODE.ok
}

function parseSubject(args: readonly string[], defaultNamespace: string): Subject {
  if (args.length === 0) return {}

  const { kind, name } = parseKindAndName(args, ['service', 'node'])
  if (name === '') throw createUsageError(`missing ${kind} name; usage: history ${kind} NAME`)
  if (kind === 'node') return { node: parseNodeName(name) }

  // The kind is put back in front, so that a namespace called `svc` or `service` is not mistaken for the kind.
  const service = parseNamespacedName(`service/${name}`, defaultNamespace)
  return { service: `${service.namespace}/${service.name}` }
}

function concerns(incident: Incident, { service, node }: Subject): boolean {
  if (service) return incident.services.some(({ name }) => name === service)
  return node === undefined || concernsNode(incident, node)
}

/** Throws a usage error unless the subject exists, so that a mistyped name does not look like a clean record. */
async function requireSubject(context: CommandContext, cluster: Cluster, { service, node }: Subject): Promise<void> {
  if (node && !(await getObject(cluster.api, NODES, { name: node }))) {
    throw createUsageError(`Node ${node} does not exist, and no incident names it`)
  }
  if (!service) return

  const [namespace = '', name = ''] = service.split('/')
  const object = await getObject(cluster.api, SERVICES, { namespace, name })
  if (object?.spec?.type === 'LoadBalancer') return

  const hint = await suggestServiceNamespaces(context, cluster, {
    key: service,
    buildArgs: (other) => ['history', 'service', other],
  })
  const problem = object ? 'is not of type LoadBalancer' : 'does not exist'
  throw createUsageError(`Service ${service} ${problem}, and no incident names it${hint}`)
}
