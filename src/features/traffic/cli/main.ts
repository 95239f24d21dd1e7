// SPDX-License-Identifier: Apache-2.0
/** Implements `top services`, which shows the current traffic of LoadBalancer Services, summed over all nodes. */

import type { CommandContext, CommandIo } from '../../../cli/command-context.ts'
import { EXIT_CODE } from '../../../cli/exit-codes-and-output.ts'
import { parseKindAndName } from '../../../cli/explain/parse-target.ts'
import { type GetOptions, readTenantServiceRows, resolveQuery } from '../../../cli/get/main.ts'
import { requireLiveApiToken } from '../../../cli/live/client.ts'
import { formatStructuredOutput } from '../../../cli/structured-output.ts'
import type { ServiceStatusRow } from '../../../diagnostics/status-response.ts'
import { compareStrings } from '../../../lib/compare.ts'
import { formatPluralizedCount } from '../../../lib/plural.ts'
import { quoteUserString } from '../../../model/message-format.ts'
import { hasRates, type SummedServiceRates, type SummedTrafficRates, sumBytes } from '../rates.ts'
import { measureTraffic } from './measure-traffic.ts'
import { describeUnmeasuredNodes, renderTrafficTable, type TrafficRow } from './render.ts'

/** `interval` is the time between the two samples in milliseconds. */
export type TopOptions = GetOptions & Readonly<{ interval: number; sortBy: keyof typeof SORT_VALUES }>

type Rates = NonNullable<TrafficRow['perSecond']>

/** Rows are sorted by this value in descending order, and then by name. */
const SORT_VALUES = {
  name: () => 0,
  bytes: ({ bytesIn, bytesOut }: Rates) => bytesIn + bytesOut,
  packets: ({ packetsIn, packetsOut }: Rates) => packetsIn + packetsOut,
  connections: ({ connections }: Rates) => connections,
}
const IDLE: Rates = { bytesIn: 0, bytesOut: 0, packetsIn: 0, packetsOut: 0, connections: 0 }

/** Runs `top`. Returns 1 if the named Service does not exist or has no address, and 2 if any node's traffic is unknown. */
export async function runTop(context: CommandContext, args: readonly string[], options: TopOptions): Promise<number> {
  const { io } = context
  const { output, allNamespaces = false, interval: intervalMs } = options
  const target = parseKindAndName(args, ['service'])
  const cluster = await context.connect()
  const { namespace, name } = resolveQuery(target, allNamespaces ? '' : cluster.objectNamespace)
  await requireLiveApiToken(cluster)
  const listed = await readTenantServiceRows(cluster, namespace)
  const selected = listed.filter(({ service }) => name === '' || service === `${namespace}/${name}`)
  // Without our pool annotation, the address is from another load balancer, and speakers may not count its traffic.
  const services = selected.filter(({ addresses, pool }) => addresses.length > 0 && pool !== null)
  const scope = namespace === '' ? '' : ` in namespace ${namespace}`
  if (name !== '' && services.length === 0) {
    const problem = selected.length === 0 ? `not found${scope}` : `has no address from metallb-ts${scope}`
    io.warn(`error: LoadBalancer Service ${quoteUserString(name)} ${problem}`)
    return EXIT_CODE.problemsFound
  }
  const measured =
    services.length === 0
      ? { nodes: [], services: [] }
      : await measureTraffic(context, cluster, { namespace, name, intervalMs })
  const nodes = measured.nodes.toSorted((a, b) => compareStrings(a.node, b.node))
  const isComplete = nodes.every(({ state }) => state === 'measured')
  const items = sortRows(buildRows(services, measured.services, isComplete), options.sortBy)
  const result = { ...(name === '' ? { items } : items[0]), intervalSeconds: intervalMs / 1000, isComplete, nodes }
  const structured = await formatStructuredOutput(result, output)
  if (structured !== null) io.write(structured)
  else if (items.length === 0) io.warn(`No LoadBalancer Services with an address found${scope}.`)
  else if (nodes.some(hasRates)) {
    const table = renderTrafficTable(items, { isWide: output === 'wide', hasNamespace: allNamespaces })
    io.write(options.headers === false ? table.slice(table.indexOf('\n') + 1) : table)
  }
  if (isComplete) return EXIT_CODE.ok
  warnAboutNodes(io, nodes)
  return EXIT_CODE.fatal
}

/** Builds a row for each Service that the API server has listed, so a speaker cannot add a name to the output. */
function buildRows(
  services: readonly ServiceStatusRow[],
  measured: readonly SummedServiceRates[],
  isComplete: boolean,
): readonly TrafficRow[] {
  const ratesByService = new Map(measured.map((rates) => [rates.service, rates]))
  return services.map(({ service, addresses }) => {
    const rates = ratesByService.get(service)
    if (!rates) return { service, addresses, perSecond: isComplete ? IDLE : null, nodeCount: 0, busiestNode: null }
    const { bytesIn, bytesOut, packetsIn, packetsOut, connections, nodeCount } = rates
    const share = Math.round((rates.busiestNodeBytes / (sumBytes(rates) || 1)) * 100) / 100
    const perSecond = { bytesIn, bytesOut, packetsIn, packetsOut, connections }
    return { service, addresses, perSecond, nodeCount, busiestNode: { name: rates.busiestNode, share } }
  })
}

function sortRows(rows: readonly TrafficRow[], sortBy: TopOptions['sortBy']): readonly TrafficRow[] {
  const getValue = ({ perSecond }: TrafficRow) => SORT_VALUES[sortBy](perSecond ?? IDLE)
  return rows.toSorted((a, b) => getValue(b) - getValue(a) || compareStrings(a.service, b.service))
}

/** The warnings follow the table, so that a long table does not scroll them away. */
function warnAboutNodes(io: CommandIo, nodes: SummedTrafficRates['nodes']): void {
  const count = nodes.filter(({ state }) => state !== 'measured').length
  const total = formatPluralizedCount(nodes.length, 'node')
  io.warn(
    nodes.some(hasRates)
      ? `Warning: the rates may be too low, because the traffic of ${count} of ${total} is unknown:`
      : 'error: no node has measured its traffic:',
  )
  for (const cause of describeUnmeasuredNodes(nodes)) io.warn(`  ${cause}`)
}
