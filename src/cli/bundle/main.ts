// SPDX-License-Identifier: Apache-2.0
/** Implements `doctor --bundle`, which writes a support archive that is safe to post in public. */

import * as v from 'valibot'
import { Incident } from '../../findings/incident-history.ts'
import { BGP_PEERS, EVENTS, PODS, SERVICES } from '../../kube/api-resources.ts'
import { OperationalError } from '../../lib/errors.ts'
import { COMMIT, formatBuild, VERSION } from '../../lib/version.ts'
import { LoadBalancerStatusFields } from '../../model/object-schemas.ts'
import { lenientObject, parseOrNull, RawText } from '../../model/schema.ts'
import { FOREIGN_ADDRESS_ANNOTATIONS } from '../../model/service/foreign-address-annotations.ts'
import type { Cluster } from '../cluster/cluster.ts'
import { describeError } from '../cluster/describe-error.ts'
import type { CommandContext } from '../command-context.ts'
import { readHistory } from '../history/read-history.ts'
import { buildClusterStatus, type ClusterReading } from '../status/read-cluster.ts'
import { collectLogs, MAX_LOG_LINES } from './collect-logs.ts'
import {
  type BundleSource,
  CopyMetadata,
  collectObjects,
  type ObjectLists,
  tolerateFailure,
} from './collect-objects.ts'
import { Scrubber } from './scrubber.ts'
import { FieldSelector } from './select-fields.ts'
import { packArchive, validateArchivePath, writePrivateFile } from './write-archive.ts'

/** What `doctor` has read from the cluster and what it has concluded. */
export type DoctorResult = Readonly<{ reading: ClusterReading; response: unknown }>

const ServerVersion = lenientObject({ gitVersion: RawText })

const DIRECTORY = 'metallb-support'
const MAX_RESULT_CHARS = 16 * 1024 * 1024
const MAX_PRINTED_OMISSIONS = 10
const CONTENT_NOTICE =
  'It contains IP and MAC addresses, host names, AS numbers, and the names of nodes, namespaces, Services, Pods and images.'
const README = `This is a support bundle of metallb-ts, written by "doctor --bundle".

${CONTENT_NOTICE}
It contains no Secrets, passwords, tokens or kubeconfigs, no ConfigMap but the history, and only selected fields, labels and annotations.
Removed values read <redacted>. Equal sharing keys have the same <sharing-key-N>.

  doctor.json, status.json  the results of these commands
  history.json              the incidents of the past 30 days
  versions.json             the versions of the CLI, the controller and Kubernetes
  objects/                  one list for each kind; a kind that could not be read has no file
  logs/                     up to ${MAX_LOG_LINES} recent lines of each daemon
`

/**
 * Runs `doctor` and then writes the bundle, even if `doctor` throws an OperationalError. `runDoctor` passes its result
 * to the callback. Returns the exit status of `doctor` or rethrows its error. Throws a usage error if `file` cannot be
 * written.
 */
export async function runWithBundle(
  context: CommandContext,
  file: string,
  runDoctor: (onResult: (result: DoctorResult) => void) => Promise<number>,
): Promise<number> {
  validateArchivePath(file)
  const cluster = await context.connect()

  const outcome: { result?: DoctorResult } = {}
  let status: number
  try {
    status = await runDoctor((result) => {
      outcome.result = result
    })
  } catch (error) {
    if (error instanceof OperationalError) {
      await writeBundle(context, cluster, { file, doctor: outcome.result ?? describeError(error) })
    }
    throw error
  }

  await writeBundle(context, cluster, { file, doctor: outcome.result ?? 'there is no result' })
  return status
}

/**
 * Collects the bundle, writes it to `file`, and tells the user what it lacks. `doctor` is the result of that command,
 * or a string that says why there is no result.
 */
async function writeBundle(
  { io, clock, trapInterrupts }: CommandContext,
  cluster: Cluster,
  { file, doctor }: Readonly<{ file: string; doctor: DoctorResult | string }>,
): Promise<void> {
  io.showProgress('collecting the support bundle')
  const { files, omissions } = await collectFiles(cluster, doctor)

  const missing =
    omissions.length === 0
      ? 'Nothing is missing.\n'
      : `Not included:\n${omissions.map((line) => `  ${line}\n`).join('')}`
  const entries = [['README.txt', `${README}\n${missing}`] as const, ...files]
  const filesByPath = new Map(entries.map(([name, text]) => [`${DIRECTORY}/${name}`, text]))
  const archive = await packArchive(filesByPath, new Date(clock.wallMs()))

  trapInterrupts() // A signal must not end the process while the temporary file exists.
  writePrivateFile(file, archive)

  for (const line of omissions.slice(0, MAX_PRINTED_OMISSIONS)) io.warn(`not in the bundle: ${line}`)
  if (omissions.length > MAX_PRINTED_OMISSIONS) {
    io.warn(`not in the bundle: ${omissions.length - MAX_PRINTED_OMISSIONS} more, which its README.txt lists`)
  }

  io.warn(`Wrote the support bundle ${file}, without Secrets, passwords and sharing keys.`)
  io.warn(CONTENT_NOTICE)
}

/**
 * Returns the scrubbed files of the bundle by name, and a line for each thing that is missing. If `doctor` is a string,
 * it says why that command has no result. Everything is read before anything is scrubbed, because a secret from any
 * object may occur in any text.
 */
async function collectFiles(cluster: Cluster, doctor: DoctorResult | string) {
  const { api } = cluster
  const scrubber = createScrubber(cluster)
  const omissions = typeof doctor === 'string' ? [`doctor.json and status.json: ${doctor}`] : []
  const doctorResult = typeof doctor === 'string' ? null : doctor

  const namespace = await tolerateFailure('objects and logs', cluster.findMetallbNamespace(), omissions)
  const report = doctorResult?.reading.controller.report
  let lists: ObjectLists = new Map()
  let logs: ReadonlyMap<string, string> = new Map()
  if (namespace !== null) {
    const source = { api, namespace, selector: new FieldSelector(scrubber), omissions }
    // Only the controller's report can rule out that static Pods announce a virtual IP for the API server.
    const mayHaveVip = !report || (report.controlPlane ?? []).length > 0
    const collected = await collectObjects(source, { mayHaveVip })
    lists = addReportedPeers(collected.lists, source, doctorResult)
    logs = await collectLogs(source, collected.pods)
  }
  if (!lists.has(PODS)) omissions.push('logs: the Pods are unknown')

  const versionRequest = api.request({ method: 'GET', path: '/version' })
  const serverVersion = await tolerateFailure('version of Kubernetes', versionRequest, omissions)
  const versions = {
    cli: formatBuild(VERSION, COMMIT),
    controller: report ? formatBuild(report.version, report.commit) : null,
    kubernetes: v.parse(ServerVersion, serverVersion).gitVersion || null,
  }
  const commandOutputs = doctorResult && {
    doctor: doctorResult.response,
    status: await buildClusterStatus(doctorResult.reading),
  }

  const history = namespace === null ? null : await collectHistory(cluster, omissions)

  for (const name of listPublicNames(lists)) scrubber.addPublicName(name)

  const files = new Map<string, string>()
  for (const [name, value] of Object.entries({ ...commandOutputs, ...(history && { history }), versions })) {
    const text = `${JSON.stringify(scrubber.scrubValue(value), null, 1)}\n`
    if (text.length > MAX_RESULT_CHARS) omissions.push(`${name}.json: it exceeds the size limit`)
    else files.set(`${name}.json`, text)
  }
  for (const [{ plural }, objects] of lists) files.set(`objects/${plural}.json`, formatScrubbedList(objects, scrubber))
  for (const [path, text] of logs) files.set(path, scrubber.scrubLog(text))

  const host = URL.parse(cluster.server)?.hostname || cluster.server
  const scrubbedOmissions = omissions.map((line) => scrubber.scrubText(line.replaceAll(host, '<api-server>')))
  return { files, omissions: scrubbedOmissions.toSorted() }
}

/** Returns the history without the fields that only a later release knows, or null after noting why it is missing. */
async function collectHistory(cluster: Cluster, omissions: string[]): Promise<object | null> {
  const history = await readHistory(cluster)
  if ('error' in history) {
    omissions.push(`history.json: ${history.error}`)
    return null
  }

  const incidents = history.value.incidents.flatMap((incident) => parseOrNull(Incident, incident) ?? [])
  return { ...history.value, incidents }
}

/** Formats objects as a Kubernetes List in JSON, with one object on each line. */
function formatScrubbedList(objects: readonly unknown[], scrubber: Scrubber): string {
  const lines = objects.map((object) => `\n${JSON.stringify(scrubber.scrubValue(object))}`)
  return `{"apiVersion":"v1","kind":"List","items":[${lines.join()}\n]}\n`
}

/**
 * Creates a scrubber that also removes the address of the API server, which errors quote and which may be reachable
 * from the internet. An IP address is removed only together with its port, because it may be that of a node.
 */
function createScrubber({ server }: Cluster): Scrubber {
  const scrubber = new Scrubber()
  const url = URL.parse(server)
  if (!url) return scrubber

  const isDomainName = /\.[a-z]/.test(url.hostname)
  scrubber.addSecret(isDomainName ? url.hostname : `${url.hostname}:${url.port || 443}`)
  return scrubber
}

/**
 * Fills in the BGPPeers if they could not be listed, which a read-only role does not allow. They are taken from the
 * controller's report, which has copies without passwords.
 */
function addReportedPeers(
  lists: ObjectLists,
  { selector, omissions }: BundleSource,
  doctor: DoctorResult | null,
): ObjectLists {
  const reported = doctor?.reading.controller.report?.redactedObjects
  if (lists.has(BGP_PEERS) || !reported) return lists

  omissions.push("bgppeers: the file has the copies from the controller's last report instead, without status")
  const peers = reported
    .filter(({ kind }) => kind === BGP_PEERS.kind)
    .map((peer) => ({ apiVersion: peer.apiVersion, kind: peer.kind, ...selector.select(peer.kind, peer) }))
  return new Map([...lists, [BGP_PEERS, peers]])
}

/**
 * Lists the names and namespaces of all objects but Events, and the assigned and requested addresses of the Services.
 * The bundle shows these in any case, so the scrubber must not treat them as secrets.
 */
function listPublicNames(lists: ObjectLists): ReadonlySet<string> {
  const objects = [...lists].flatMap(([resource, items]) => (resource === EVENTS ? [] : items))
  const addresses = (lists.get(SERVICES) ?? []).flatMap(({ metadata, status }) => {
    const { annotations } = v.parse(CopyMetadata, metadata)
    const assigned = v.parse(LoadBalancerStatusFields, status).loadBalancer.ingress.map(({ ip }) => ip)
    const requested = ['metallb.io/loadBalancerIPs', ...FOREIGN_ADDRESS_ANNOTATIONS].map(
      (key) => annotations[key] ?? '',
    )
    return [...assigned, ...requested]
  })

  const names = objects
    .map(({ metadata }) => v.parse(CopyMetadata, metadata))
    .flatMap(({ name, namespace }) => [name, namespace])
  return new Set([...names, ...addresses])
}
