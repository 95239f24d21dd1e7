// SPDX-License-Identifier: Apache-2.0
/** Implements `logs`, which merges what all Pods of the installation logged about one Service or address. */

import type { V1Pod } from '@kubernetes/client-node'
import { type KubeApi, KubeError } from '../kube/api.ts'
import { PODS } from '../kube/api-resources.ts'
import { listObjects, streamPodLog } from '../kube/objects.ts'
import { compareStrings } from '../lib/compare.ts'
import type { Json } from '../lib/kube-json.ts'
import { formatPluralizedCount } from '../lib/plural.ts'
import { getNestedString, isRecord, tryParseJson } from '../lib/unstructured.ts'
import { formatIp, parseIp } from '../net/ip.ts'
import type { CommandContext } from './command-context.ts'
import { createUsageError, EXIT_CODE } from './exit-codes-and-output.ts'
import { joinKindAndName, parseNamespacedName, SERVICE_KIND_NAMES } from './object-arguments.ts'
import { suggestServiceNamespaces } from './other-namespaces.ts'

/** `since` is in milliseconds. A negative `tail` selects all lines. */
export type LogsOptions = Readonly<{ since?: number; tail?: number; previous?: boolean }>

type Container = Readonly<{ namespace: string; pod: string; name: string }>
type LogFilter = LogsOptions & Readonly<{ subject: string }>
type LogEntry = Readonly<{ time: string; text: string }>

const MAX_CONCURRENT_LOGS = 16
/** A Pod may be compromised, so these bound the memory that its log can take. */
const MAX_LINE_CHARS = 64 * 1024
const MAX_MESSAGE_CHARS = 2000
const MAX_ENTRIES_PER_CONTAINER = 10_000
/** The subject may be an item of a list in the field `details`. */
const MAX_FIELD_DEPTH = 3

/**
 * Prints the matching log lines, and returns 0 if there are any. Otherwise, returns 1 if every log was searched, or 2
 * if a log was unreadable or there is no log. Throws an OperationalError.
 */
export async function runLogs(context: CommandContext, args: readonly string[], options: LogsOptions): Promise<number> {
  const { io } = context
  const cluster = await context.connect()
  const subject = parseSubject(args, cluster.objectNamespace)

  const namespace = await cluster.findMetallbNamespace()
  const pods = await listObjects(cluster.api, PODS, { namespace, labelSelector: 'app=metallb' })
  const containers = pods.flatMap((pod) => listContainers(pod, options))

  const logs = await readLogs(context, cluster.api, containers, { ...options, subject })
  const entries = logs.flat().toSorted((a, b) => compareStrings(a.time, b.time))
  for (const { time, text } of entries) io.print(`${time} ${text}`)
  if (entries.length > 0) return EXIT_CODE.ok

  // The user may have meant a Service in another namespace. A hint about it begins with its own full stop.
  const isAddress = Boolean(parseIp(subject))
  const hint = isAddress
    ? ''
    : await suggestServiceNamespaces(context, cluster, { key: subject, buildArgs: (service) => ['logs', service] })
  const searched = formatPluralizedCount(logs.length, 'container')
  io.warn(`No log lines about ${subject} found in ${searched} in namespace ${namespace}${hint || '.'}`)

  const hasReadAllLogs = logs.length === containers.length && containers.length > 0
  return hasReadAllLogs ? EXIT_CODE.problemsFound : EXIT_CODE.fatal
}

/**
 * Reads several logs at a time, and returns the matching entries of each log that could be read. Warns about the other
 * logs, but throws if the user is not authenticated or lacks the permission.
 */
async function readLogs(
  { io }: CommandContext,
  api: KubeApi,
  containers: readonly Container[],
  filter: LogFilter,
): Promise<readonly (readonly LogEntry[])[]> {
  const queue = [...containers]
  const logs: (readonly LogEntry[])[] = []

  const runWorker = async (): Promise<void> => {
    for (let container = queue.shift(); container; container = queue.shift()) {
      const source = `container ${container.name} of Pod ${container.pod}`
      try {
        const entries = await readMatchingEntries(api, container, filter)
        if (entries.length === MAX_ENTRIES_PER_CONTAINER) {
          io.warn(`Warning: showing only the first ${entries.length} lines of ${source}; use --since or --tail`)
        }
        logs.push(entries)
      } catch (error) {
        if (!(error instanceof KubeError)) throw error
        if (error.kind.code === 'forbidden' || error.kind.code === 'unauthorized') throw error
        io.warn(`Warning: cannot read the log of ${source}: ${error.reason}`)
      }
    }
  }

  await Promise.all(Array.from({ length: MAX_CONCURRENT_LOGS }, runWorker))
  return logs
}

/**
 * Returns the value by which log fields refer to the argument: an IP address in canonical form, or `namespace/name`.
 */
function parseSubject(args: readonly string[], defaultNamespace: string): string {
  const [text = '', ...others] = joinKindAndName(args, SERVICE_KIND_NAMES)
  if (others.length > 0) throw createUsageError('specify one Service or IP address')

  const ip = parseIp(text)
  if (ip) return formatIp(ip)

  const { namespace, name } = parseNamespacedName(text, defaultNamespace)
  return `${namespace}/${name}`
}

/** Returns the containers whose logs to read. Only a container that has restarted has a log for `--previous`. */
function listContainers(pod: Json<V1Pod>, { previous }: LogsOptions): readonly Container[] {
  const containers = previous
    ? (pod.status?.containerStatuses ?? []).filter((status) => status.restartCount !== 0)
    : (pod.spec?.containers ?? [])

  return containers.map((container) => ({
    namespace: pod.metadata?.namespace ?? '',
    pod: pod.metadata?.name ?? '',
    name: container.name,
  }))
}

/**
 * Reads a container's log, which has one JSON record per line. Returns the first `MAX_ENTRIES_PER_CONTAINER` records
 * that mention `subject`.
 */
async function readMatchingEntries(
  api: KubeApi,
  { namespace, pod, name }: Container,
  { subject, since = 0, tail = -1, previous }: LogFilter,
): Promise<readonly LogEntry[]> {
  const query = {
    container: name,
    ...(since > 0 && { sinceSeconds: String(Math.ceil(since / 1000)) }),
    ...(tail >= 0 && { tailLines: String(tail) }),
    ...(previous && { previous: 'true' }),
  }

  const entries: LogEntry[] = []
  for await (const line of splitLines(streamPodLog(api, { namespace, name: pod, query }))) {
    // The substring search avoids parsing most lines. It also matches 192.0.2.10 for 192.0.2.1, so the fields are then
    // compared exactly.
    const record = line.includes(subject) ? tryParseJson(line) : null
    if (!isRecord(record) || !hasValue(record, subject)) continue

    entries.push(toLogEntry(record, pod))
    if (entries.length === MAX_ENTRIES_PER_CONTAINER) break
  }
  return entries
}

function toLogEntry(record: unknown, pod: string): LogEntry {
  const getField = (key: string): string => getNestedString(record, key).slice(0, MAX_MESSAGE_CHARS)

  const service = getField('service')
  const serviceSuffix = service === '' ? '' : ` ${service}`
  const text = `${pod} ${getField('level')}${serviceSuffix}: ${getField('msg')}`

  // The time is printed before the Pod's name, so a time with spaces could imitate a line of another Pod.
  const time = /^[\d:.TZ+-]{1,35}$/.test(getField('ts')) ? getField('ts') : '-'
  return { time, text }
}

/** Reports whether a log field, or an item or entry of one, equals `subject`. */
function hasValue(value: unknown, subject: string, depth = MAX_FIELD_DEPTH): boolean {
  if (typeof value !== 'object' || value === null) return value === subject
  return depth > 0 && Object.values(value).some((item) => hasValue(item, subject, depth - 1))
}

/**
 * Yields the lines of a UTF-8 stream. To bound the memory, only the first `MAX_LINE_CHARS` characters of an unfinished
 * line are kept until the next chunk arrives, so a very long line loses its middle.
 */
export async function* splitLines(chunks: AsyncIterable<Buffer>): AsyncGenerator<string> {
  const decoder = new TextDecoder()
  let partial = ''
  for await (const chunk of chunks) {
    const lines = (partial + decoder.decode(chunk, { stream: true })).split('\n')
    partial = (lines.pop() ?? '').slice(0, MAX_LINE_CHARS)
    yield* lines
  }
  yield partial
}
