// SPDX-License-Identifier: Apache-2.0
/** Implements `get`, which lists Services, pools, nodes or BGP peers as a plain table. */

import { isDeepStrictEqual } from 'node:util'
import { buildOverview } from '../../cluster-state/responses/cluster-overview.ts'
import { buildServiceRow } from '../../cluster-state/responses/service-status-rows.ts'
import { buildSnapshot } from '../../cluster-state/responses/status-and-doctor-responses.ts'
import {
  type ClusterOverview,
  type DiagnosticInput,
  findUnreadableReason,
  type ServiceStatusRow,
} from '../../diagnostics/status-response.ts'
import { parseServiceStatus } from '../../ipam/service-status.ts'
import {
  BGP_SESSION_STATES,
  DAEMON_SETS,
  DEPLOYMENTS,
  EVENTS,
  GLOBAL_SERVICES,
  IP_ADDRESS_POOLS,
  NODES,
  PODS,
  SERVICE_ACCOUNTS,
  SERVICE_BGP_STATUSES,
  SERVICE_L2_STATUSES,
  SERVICES,
} from '../../kube/api-resources.ts'
import { listObjects } from '../../kube/objects.ts'
import { ObjectTrimmer } from '../../kube/trim-cached-objects.ts'
import type { Clock } from '../../lib/clock.ts'
import { compareStrings } from '../../lib/compare.ts'
import { OperationalError } from '../../lib/errors.ts'
import { quoteUserString } from '../../model/message-format.ts'
import type { Cluster } from '../cluster/cluster.ts'
import { describeMissingPermission, isForbidden } from '../cluster/permissions.ts'
import type { CommandContext } from '../command-context.ts'
import { createUsageError, EXIT_CODE } from '../exit-codes-and-output.ts'
import { parseKindAndName } from '../explain/parse-target.ts'
import { parseNamespacedName } from '../object-arguments.ts'
import { suggestInstallationNamespaces, suggestServiceNamespaces } from '../other-namespaces.ts'
import { buildClusterStatus, type ClusterReading, readCluster } from '../status/read-cluster.ts'
import { formatStructuredOutput } from '../structured-output.ts'
import {
  buildPeerRow,
  renderNodeTable,
  renderPeerTable,
  renderPoolTable,
  renderServiceTable,
  type TableOptions,
} from './tables.ts'

export type GetOptions = Readonly<{ output: string; allNamespaces?: boolean; headers?: boolean }>

const KINDS = ['service', 'pool', 'node', 'peer'] as const
type Kind = (typeof KINDS)[number]

/** `name` is '' for all objects. `namespace` selects Services, and is '' for all namespaces. */
type Query = Readonly<{ kind: Kind; namespace: string; name: string }>
/** The selected rows, with the name of each, and a function that renders them. */
type Listing = Readonly<{ items: readonly unknown[]; names: readonly string[]; render(options: TableOptions): string }>
/** `objectExists` is true if the named pool or peer exists in the cluster, even if the listing has no row for it. */
type Result = Readonly<{ listing: Listing; warnings: readonly string[]; status: number; objectExists?: boolean }>

type RowBuilder = (reading: ClusterReading) => Promise<ClusterOverview>
type StatusReading = ClusterReading & Readonly<{ status: ClusterOverview }>

/** The resource names that `-o name` prints, as kubectl does. */
const RESOURCE_NAMES = {
  service: 'service',
  pool: 'ipaddresspool.metallb.io',
  node: 'node',
  peer: 'bgppeer.metallb.io',
}
const CONFIG_KINDS: Partial<Record<Kind, string>> = { pool: 'IPAddressPool', peer: 'BGPPeer' }
/** What a viewer lists for each kind. A viewer gets the BGPPeers themselves from the controller's report. */
const PRIMARY_RESOURCES = { pool: IP_ADDRESS_POOLS, node: NODES, peer: BGP_SESSION_STATES }
/**
 * The inputs from which the table of each kind is built. If an input in `rows` is unreadable, no table can be shown. If
 * an input in `cells` is unreadable, some cells are less precise.
 */
const INPUTS: Readonly<Record<Kind, Readonly<Record<'rows' | 'cells', readonly DiagnosticInput[]>>>> = {
  service: { rows: [], cells: ['ServiceL2Status', 'ServiceBGPStatus', 'Node', 'ConfigurationState'] },
  pool: { rows: ['LastGoodConfig'], cells: ['AddressReservation', 'Node'] },
  node: { rows: ['Node'], cells: ['Pod', 'ServiceL2Status', 'ServiceBGPStatus'] },
  peer: { rows: ['BGPPeer', 'LastGoodConfig'], cells: ['Node', 'BGPSessionState'] },
}
/** No cell in the table of pools depends on these resources. */
const UNRELATED_TO_POOLS = [
  BGP_SESSION_STATES,
  DAEMON_SETS,
  DEPLOYMENTS,
  EVENTS,
  GLOBAL_SERVICES,
  PODS,
  SERVICE_ACCOUNTS,
  SERVICE_BGP_STATUSES,
  SERVICE_L2_STATUSES,
]

/** Runs `get`. Returns 1 if the named object is missing or unapplied, or if no controller leads, and otherwise 0. */
export async function runGet(context: CommandContext, args: readonly string[], options: GetOptions): Promise<number> {
  const { io, clock } = context
  const target = parseKindAndName(args, KINDS)

  const cluster = await context.connect()
  const query = resolveQuery(target, options.allNamespaces ? '' : cluster.objectNamespace)
  const { listing, warnings, status, objectExists } = await readListing(cluster, clock, query, options)
  for (const warning of warnings) io.warn(`Warning: ${warning}`)

  const isNamedObjectMissing = query.name !== '' && listing.items.length === 0
  if (isNamedObjectMissing) {
    let problem: string
    if (objectExists) {
      // An object that exists but has no row is left out of the configuration because of an error.
      const explainCommand = context.formatCommand('explain', query.kind, query.name)
      problem = `exists, but its current spec is not applied. To see why, run: ${explainCommand}`
    } else {
      const hint = await suggestOtherNamespaces(context, cluster, query)
      problem = `not found${formatScope(query)}${hint}`
    }
    io.warn(`error: ${getNoun(query)} ${quoteUserString(query.name)} ${problem}`)
    return EXIT_CODE.problemsFound
  }

  await printListing(context, listing, query, options)
  return status
}

async function printListing(
  { io }: CommandContext,
  listing: Listing,
  query: Query,
  options: GetOptions,
): Promise<void> {
  const { output, allNamespaces = false } = options

  // As in kubectl, a named object is printed by itself, and any other result as a list.
  const structured = await formatStructuredOutput(query.name ? listing.items[0] : { items: listing.items }, output)
  if (structured !== null) {
    io.write(structured)
  } else if (listing.items.length === 0) {
    const qualifier = query.kind === 'service' ? ' that this load balancer handles' : ''
    io.warn(`No ${getNoun(query)}s found${formatScope(query)}${qualifier}.`)
  } else if (output === 'name') {
    for (const name of listing.names) io.print(`${RESOURCE_NAMES[query.kind]}/${name}`)
  } else {
    const table = listing.render({ isWide: output === 'wide', hasNamespace: allNamespaces })
    const firstRowIndex = table.indexOf('\n') + 1
    io.write(options.headers === false ? table.slice(firstRowIndex) : table)
  }
}

function getNoun({ kind }: Query): string {
  return kind === 'service' ? 'LoadBalancer Service' : kind
}

function formatScope({ kind, namespace }: Query): string {
  return kind === 'service' && namespace !== '' ? ` in namespace ${namespace}` : ''
}

async function suggestOtherNamespaces(context: CommandContext, cluster: Cluster, query: Query): Promise<string> {
  const { kind, namespace, name } = query
  if (kind === 'node') return ''
  if (kind !== 'service') return await suggestInstallationNamespaces(context, cluster, { verb: 'get', kind, name })

  return await suggestServiceNamespaces(context, cluster, {
    key: `${namespace}/${name}`,
    buildArgs: (service) => ['get', 'service', service],
  })
}

/** Resolves the Service that the arguments name. `namespace` is '' for all namespaces. Throws a usage error. */
function resolveQuery({ kind, name }: Readonly<{ kind: Kind; name: string }>, namespace: string): Query {
  if (kind !== 'service' || name === '') return { kind, namespace, name }
  if (namespace === '') throw createUsageError('a Service cannot be retrieved by name across all namespaces')
  return { kind, ...parseNamespacedName(`service/${name}`, namespace) }
}

/**
 * Reads the cluster and selects the rows for a query. A user who may not read the whole cluster can still list
 * Services, with fewer details. For any other kind, such a user gets the Forbidden error.
 */
async function readListing(cluster: Cluster, clock: Clock, query: Query, { output }: GetOptions): Promise<Result> {
  // The doctor checks change nothing in a row but the reason of a Service, which they replace with its root cause.
  const showsReason = query.kind === 'service' && output !== 'table' && output !== 'name'
  const buildRows: RowBuilder = showsReason
    ? buildClusterStatus
    : async ({ sources }) => (await buildSnapshot(sources)).overview

  let reading: StatusReading
  try {
    reading = await readStatus(cluster, clock, query, buildRows)
  } catch (error) {
    if (!isForbidden(error)) throw error
    if (query.kind !== 'service') {
      // Try to list the kind that the user asked for. If that kind is forbidden too, this request throws, and its error
      // names the more relevant permission.
      const namespace = query.kind === 'node' ? {} : { namespace: await cluster.findMetallbNamespace() }
      await listObjects<unknown>(cluster.api, PRIMARY_RESOURCES[query.kind], namespace)
      throw error
    }

    const listing = listServices(await readTenantServiceRows(cluster, query.namespace), query)
    const warning = `the announcing nodes and the controller's state are unknown: ${describeMissingPermission(error)}`
    return { listing, warnings: [warning], status: EXIT_CODE.ok }
  }

  const { view } = reading.sources
  const { rows: requiredInputs, cells: optionalInputs } = INPUTS[query.kind]
  const reason = findUnreadableReason(view, ...requiredInputs)
  if (reason !== undefined) throw new OperationalError({ code: 'unread' }, reason)
  const unreadable = optionalInputs.flatMap((input) => view.unreadable?.[input] ?? [])

  return {
    listing: buildListing(reading, query),
    objectExists: view.configuration.objects.some(
      ({ kind, metadata }) => kind === CONFIG_KINDS[query.kind] && metadata.name === query.name,
    ),
    warnings: [...new Set([...reading.warnings, ...unreadable])],
    status: reading.controller.missingLeader === null ? EXIT_CODE.ok : EXIT_CODE.problemsFound,
  }
}

/** Reads the status. A query for the Services of one namespace reads no others, unless its rows depend on them. */
async function readStatus(cluster: Cluster, clock: Clock, query: Query, buildRows: RowBuilder): Promise<StatusReading> {
  if (query.kind === 'pool') {
    const reading = await readCluster(cluster, clock, { skipped: UNRELATED_TO_POOLS, skipsHistory: true })
    return { ...reading, status: buildOverview(reading.sources) }
  }

  if (query.kind === 'service' && query.namespace !== '') {
    const reading = await readCluster(cluster, clock, { selection: query, skipsHistory: true })
    const status = await buildRows(reading)
    if (!(await dependsOnOtherServices(status.services, reading, buildRows))) return { ...reading, status }
  }

  const reading = await readCluster(cluster, clock, { skipsHistory: true })
  return { ...reading, status: await buildRows(reading) }
}

/** Reports whether the rows of the selected Services might be different if the other Services had been read too. */
async function dependsOnOtherServices(
  rows: readonly ServiceStatusRow[],
  reading: ClusterReading,
  buildRows: RowBuilder,
): Promise<boolean> {
  // The probes of other Services decide whether a failed probe is blamed on the Service or on its node.
  if (rows.some(({ state }) => state === 'Unreachable')) return true
  if (!rows.some(({ announcers }) => announcers?.some(({ protocol }) => protocol === 'bgp'))) return false

  // With many Services, the ServiceBGPStatus objects are only a sample. The number of Services is unknown here, so
  // check whether sampling would change the rows.
  const sampled = await buildRows({ ...reading, sources: { ...reading.sources, isBgpSampled: true } })
  return !isDeepStrictEqual(sampled.services, rows)
}

function buildListing({ sources, status }: StatusReading, query: Query): Listing {
  const { services, pools, nodes, sessions, configured } = status
  const { configuration, unreadable } = sources.view
  if (query.kind === 'service') return listServices(services, query)

  if (!configured) {
    throw new OperationalError({ code: 'unread' }, 'no configuration is in use, because an IPAddressPool is invalid')
  }
  if (query.kind === 'pool') return listNamed(pools, query, renderPoolTable)
  if (query.kind === 'node') return listNamed(nodes, query, renderNodeTable)

  const known = { sessions, hasNodes: unreadable?.Node === undefined }
  const peers = configuration.model?.peers.map((peer) => buildPeerRow(peer, known)) ?? []
  return listNamed(peers, query, renderPeerTable)
}

function listNamed<Row extends Readonly<{ name: string }>>(
  rows: readonly Row[],
  query: Query,
  render: (rows: readonly Row[], options: TableOptions) => string,
): Listing {
  const selected = rows
    .filter(({ name }) => query.name === '' || name === query.name)
    .toSorted((a, b) => compareStrings(a.name, b.name))

  // Unresponsive nodes come first. Only their rows have the field `unresponsive`.
  const isUnresponsive = (row: Row): boolean => 'unresponsive' in row
  const items = [...selected.filter(isUnresponsive), ...selected.filter((row) => !isUnresponsive(row))]
  return { items, names: items.map(({ name }) => name), render: (options) => render(items, options) }
}

function listServices(rows: readonly ServiceStatusRow[], { namespace, name }: Query): Listing {
  const isSelected = ({ service }: ServiceStatusRow): boolean => {
    if (name !== '') return service === `${namespace}/${name}`
    return namespace === '' || service.startsWith(`${namespace}/`)
  }

  const items = rows.filter(isSelected).toSorted((a, b) => compareStrings(a.service, b.service))
  const names = items.map(({ service }) => service.slice(service.indexOf('/') + 1))
  return { items, names, render: (options) => renderServiceTable(items, options) }
}

/**
 * Builds rows from nothing but the Services of a namespace. The controller's classes are unknown, so a Service with a
 * class is listed only if the controller has left a condition or a pool annotation on it.
 */
async function readTenantServiceRows({ api }: Cluster, namespace: string): Promise<readonly ServiceStatusRow[]> {
  const trimmer = new ObjectTrimmer(SERVICES)
  const objects = await listObjects(api, SERVICES, namespace === '' ? {} : { namespace })
  return objects.flatMap((raw) => {
    const object = trimmer.trim(raw)
    if (!object || raw.spec?.type !== 'LoadBalancer') return []

    const current = parseServiceStatus(object)
    const hasClass = Boolean(raw.spec.loadBalancerClass)
    const isMarkedByController = current.condition !== null || current.pool !== null
    if (hasClass && !isMarkedByController) return []

    const key = `${object.metadata.namespace}/${object.metadata.name}`
    return buildServiceRow({ service: { key }, current, object })
  })
}
