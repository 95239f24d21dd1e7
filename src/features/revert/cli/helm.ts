// SPDX-License-Identifier: Apache-2.0
/** Runs Helm, without a shell, against the cluster and as the user that the command line selects. */

import { type ExecFileException, execFile } from 'node:child_process'
import * as v from 'valibot'
import type { ConnectionOptions } from '../../../cli/cluster/cluster.ts'
import { createUsageError } from '../../../cli/exit-codes-and-output.ts'
import { SECRETS } from '../../../kube/api-resources.ts'
import { listObjects } from '../../../kube/objects.ts'
import { getErrorCode, OperationalError } from '../../../lib/errors.ts'
import { runToCompletion } from '../../../lib/steps.ts'
import { getNestedField, getNestedString, tryParseJson } from '../../../lib/unstructured.ts'
import { parseDocument, splitDocuments } from '../../../manifests/parse-documents.ts'
import { formatList, quoteUserString } from '../../../model/message-format.ts'
import { WorkloadFields } from '../../../model/object-schemas.ts'
import { lenientObject, RawText } from '../../../model/schema.ts'
import type { Installation } from './read-cluster.ts'
import { formatKubectl } from './report.ts'
import { findContainer } from './target.ts'

const MAX_OUTPUT_BYTES = 64 * 2 ** 20
const MAX_ERROR_LENGTH = 4000
const ON_DELETE_FLAG = '--set=speaker.updateStrategy.type=OnDelete'
const RELEASE_NAME = /^[a-z0-9][a-z0-9.-]{0,52}$/

/** Matches the kinds in MetalLB's chart that belong to no namespace. */
const CLUSTER_SCOPED_KIND =
  /^(?:CustomResourceDefinition|ClusterRole(?:Binding)?|\w+WebhookConfiguration|PodSecurityPolicy)$/

/** Flags of `helm upgrade` that must not be passed on, and why. */
const RESERVED_FLAGS = [
  { pattern: /^--(?:wait|atomic|rollback-on-failure)/, reason: 'this command waits for each node itself' },
  { pattern: /^--dry-run/, reason: 'put --dry-run before "--"' },
  { pattern: /^(?:--kube|--namespace|-n)/, reason: 'Helm gets the cluster and the namespace from this command' },
  { pattern: /^(?:--output|-o)/, reason: "this command reads Helm's output" },
]

/** Matches `-f`, `--values` or `--set-file`, optionally with its value attached. */
const FILE_FLAG = /^(?:-f|--values|--set-file)=?(?<value>.*)$/s
/** Matches a list of files, or of `key=file` pairs, in which one is stdin or a shell's process substitution. */
const STREAM = /(?:^|[,=])\s*(?:-|\/dev\/stdin|\/dev\/fd\/\d+)\s*(?:,|$)/

/** Runs Helm and resolves with its stdout. Throws an OperationalError with code `helmFailed`. */
export type HelmRunner = (args: readonly string[]) => Promise<string>

/** The arguments of `helm upgrade` that the user chose. */
export type HelmUpgrade = Readonly<{ release: string; chart: string; flags: readonly string[] }>

/** Throws a usage error if the arguments are incomplete, or would defeat the node-by-node replacement. */
export function validateHelmUpgrade({ release, chart, flags }: HelmUpgrade): void {
  if (!RELEASE_NAME.test(release)) {
    throw createUsageError(`${quoteUserString(release)} is not the name of a Helm release`)
  }
  if (chart === '' || chart.startsWith('-')) throw createUsageError("name MetalLB's chart after the release")
  if (!flags.some((flag) => /^(?:-f|--values)/.test(flag))) {
    throw createUsageError('the values for MetalLB are missing; name the file that you saved before the switch with -f')
  }

  for (const [index, flag] of flags.entries()) {
    if (readsFromStream(flag, flags[index + 1])) {
      throw createUsageError(
        'the values cannot come from stdin or a pipe, because Helm runs several times; save them in a file',
      )
    }

    const reserved = RESERVED_FLAGS.find(({ pattern }) => pattern.test(flag))
    if (reserved) throw createUsageError(`leave out Helm's flag ${quoteUserString(flag)}: ${reserved.reason}`)
  }
}

/** Returns whether a flag makes Helm read stdin or a pipe. The flag's value is attached, or is the next argument. */
function readsFromStream(flag: string, nextArgument = ''): boolean {
  const attachedValue = FILE_FLAG.exec(flag)?.groups?.['value']
  if (attachedValue === undefined) return false
  return STREAM.test(attachedValue || nextArgument)
}

/** Translates kubectl's connection flags into Helm's. */
export function buildHelmConnectionFlags({ kubeconfig, context, as, asGroup = [] }: ConnectionOptions): string[] {
  return [
    ...(kubeconfig === undefined ? [] : [`--kubeconfig=${kubeconfig}`]),
    ...(context === undefined ? [] : [`--kube-context=${context}`]),
    ...(as === undefined ? [] : [`--kube-as-user=${as}`]),
    ...asGroup.map((group) => `--kube-as-group=${group}`),
  ]
}

/** Returns a runner for the `helm` program in PATH. */
export function createHelmRunner(options: ConnectionOptions): HelmRunner {
  // Variables such as HELM_KUBECONTEXT would send Helm to another cluster than the one that was checked.
  const env = Object.fromEntries(Object.entries(process.env).filter(([name]) => !name.startsWith('HELM_KUBE')))
  return (args) =>
    new Promise((resolve, reject) => {
      const allArgs = [...buildHelmConnectionFlags(options), ...args]
      execFile('helm', allArgs, { env, maxBuffer: MAX_OUTPUT_BYTES }, (error, stdout, stderr) => {
        if (error) reject(new OperationalError({ code: 'helmFailed' }, describeHelmFailure(error, stderr)))
        else resolve(stdout)
      })
    })
}

function describeHelmFailure(error: ExecFileException, stderr: string): string {
  if (getErrorCode(error) === 'ENOENT') return 'there is no program helm in PATH; install Helm 3.13 or later'

  // The error's own message repeats the command line, which may contain a repository password.
  const cause = stderr.trim().slice(-MAX_ERROR_LENGTH) || `it ended with ${error.signal ?? error.code}`
  return `Helm failed: ${cause}`
}

/** `helm upgrade` prints `manifest`, and `helm get metadata` the other fields. `namespace` is that of the objects. */
const HelmOutput = lenientObject({ applyMethod: RawText, namespace: RawText, status: RawText, manifest: RawText })

/** A release, and the namespace of the Secrets in which Helm stores it. */
type StoredRelease = v.InferOutput<typeof HelmOutput> & Readonly<{ storageNamespace: string }>

/**
 * Finds the release that has installed into the installation's namespace. Flux stores it in the namespace of the
 * HelmRelease instead, where Helm finds it only if told. Throws an OperationalError unless there is exactly one.
 */
async function findRelease(
  runHelm: HelmRunner,
  { api, namespace }: Installation,
  name: string,
): Promise<StoredRelease> {
  const read = async (storageNamespace: string) => {
    const output = await runHelm(['get', 'metadata', name, `--namespace=${storageNamespace}`, '--output=json'])
    return { ...v.parse(HelmOutput, tryParseJson(output)), storageNamespace }
  }

  const secrets = await listObjects(api, SECRETS, { labelSelector: `owner=helm,name=${name}` })
  const candidates = new Set(secrets.map(({ metadata }) => metadata?.namespace ?? ''))
  const releases = await Promise.all([...candidates].map(read))
  const [found, ...others] = releases.filter((release) => release.namespace === namespace)

  // Without such a Secret, the release has another storage driver, or Helm reports that it does not exist.
  if (!found) return await read(namespace)
  if (others.length === 0) return found

  const places = formatList([found, ...others].map(({ storageNamespace }) => storageNamespace))
  throw new OperationalError(
    { code: 'helmFailed' },
    `the namespaces ${places} each store a Helm release ${name} for namespace ${namespace}. Compare them with helm ` +
      `history, and delete the Secrets with the labels owner=helm,name=${name} of the outdated one`,
  )
}

function parseManifests(text: string): readonly unknown[] {
  return Array.from(
    splitDocuments(text),
    ({ start, end }) => runToCompletion(parseDocument(text.slice(start, end))).value,
  )
}

/** Returns the first DaemonSet of a YAML stream that has a container of this name. */
function findDaemonSet(text: string, container: string): unknown {
  return parseManifests(text).find(
    (item) => v.parse(WorkloadFields, item).kind === 'DaemonSet' && findContainer(item, container),
  )
}

/** Returns the speaker DaemonSet of a YAML stream. Throws an OperationalError with code `unknownTarget`. */
export function findSpeakerManifest(text: string, source: string): unknown {
  const found = findDaemonSet(text, 'speaker')
  if (found !== undefined) return found

  throw new OperationalError(
    { code: 'unknownTarget' },
    `${source} has no speaker DaemonSet; check that it is MetalLB's, with speakers enabled`,
  )
}

/** Throws a usage error if objects of a YAML stream lack a namespace, so that Helm would create them in this one. */
function requireExplicitNamespaces(text: string, storageNamespace: string): void {
  const misplaced = parseManifests(text).flatMap((object) => {
    const kind = getNestedString(object, 'kind')
    const isPlaced = kind === '' || CLUSTER_SCOPED_KIND.test(kind) || getNestedString(object, 'metadata', 'namespace')
    return isPlaced ? [] : `${kind} ${getNestedString(object, 'metadata', 'name')}`
  })
  if (misplaced.length === 0) return

  throw createUsageError(
    `the chart gives ${formatList(misplaced)} no namespace, so Helm would use ${storageNamespace}, where the release ` +
      'is stored. Turn these objects off in the values for this command, or choose a newer version of the chart',
  )
}

type OpenOptions = Readonly<{
  connection?: ConnectionOptions
  isResumed?: boolean
  /** The managedFields of the live speaker DaemonSet. */
  managedFields?: readonly Readonly<{ manager?: string; operation?: string }>[] | undefined
}>

/** The upgrade of one release to MetalLB's chart. Every method throws an OperationalError if Helm fails. */
export class HelmRelease {
  readonly name: string
  readonly #runHelm: HelmRunner
  readonly #args: readonly string[]
  /** The namespace in which the release is stored, or null if that is the namespace of its objects. */
  readonly #foreignStorage: string | null
  /** The YAML stream that `renderSpeakers` has rendered. */
  #manifest = ''

  /** `args` is the complete command line of the upgrade, which `open` builds. */
  constructor(name: string, runHelm: HelmRunner, args: readonly string[], foreignStorage: string | null) {
    this.name = name
    this.#runHelm = runHelm
    this.#args = args
    this.#foreignStorage = foreignStorage
  }

  /**
   * Looks up an existing release. Throws if an operation on it is pending, as after Helm was killed, or if its last
   * upgrade has failed. With `isResumed`, a failed upgrade is accepted, because it was part of this revert.
   */
  static async open(
    runHelm: HelmRunner,
    installation: Installation,
    { release, chart, flags }: HelmUpgrade,
    { connection = {}, isResumed = false, managedFields = [] }: OpenOptions = {},
  ): Promise<HelmRelease> {
    const { applyMethod, status, storageNamespace } = await findRelease(runHelm, installation, release)

    if (status === 'pending-upgrade' || status === 'pending-rollback') {
      const selector = `owner=helm,name=${release},status=${status}`
      const deleteCommand = formatKubectl(['-n', storageNamespace, 'delete', 'secret', '-l', selector], connection)
      throw new OperationalError(
        { code: 'helmFailed' },
        `the Helm release ${release} has the status ${status}. If no Helm is running, do not use helm rollback, but delete ` +
          `that revision and repeat the command that was interrupted: ${deleteCommand}`,
      )
    }

    // Helm removes only the objects of its last successful revision. After a take-over has timed out, that revision is
    // still MetalLB's, so our objects would stay.
    if (status === 'failed' && !isResumed) {
      throw new OperationalError(
        { code: 'helmFailed' },
        `the last upgrade of the Helm release ${release} has failed, so Helm would not undo its changes. First upgrade ` +
          'to the chart of metallb-ts again, with your values and without --wait',
      )
    }

    // MetalLB's charts up to 0.14 set a caBundle that the controllers own, which is a conflict for server-side apply.
    // With client-side apply, Helm refuses --force-conflicts.
    // Server-side apply also keeps the fields of other managers, such as the containers that Flux has applied.
    const hasOtherManager = managedFields.some(({ manager, operation }) => operation === 'Apply' && manager !== 'helm')
    const applyFlags = applyMethod === 'ssa' ? [hasOtherManager ? '--server-side=false' : '--force-conflicts'] : []

    // Helm renders the chart for the namespace in the stored release, whatever --namespace is.
    const args = [
      'upgrade',
      release,
      chart,
      `--namespace=${storageNamespace}`,
      ...flags,
      ...applyFlags,
      '--reset-values',
    ]
    return new HelmRelease(
      release,
      runHelm,
      args,
      storageNamespace === installation.namespace ? null : storageNamespace,
    )
  }

  /** Returns the speaker DaemonSet that `upgradeExceptSpeakers` would apply, without changing anything. */
  async renderSpeakers(): Promise<unknown> {
    const output = await this.#runHelm([...this.#args, ON_DELETE_FLAG, '--dry-run=server', '--output=json'])
    // Some Helm versions report the download of an OCI chart on stdout, before the JSON document.
    const jsonStart = Math.max(0, output.search(/^\{/m))
    const release = tryParseJson(output.slice(jsonStart))
    this.#manifest = v.parse(HelmOutput, release).manifest
    if (this.#foreignStorage) requireExplicitNamespaces(this.#manifest, this.#foreignStorage)

    const daemonSet = findSpeakerManifest(this.#manifest, 'the chart with these values')
    if (v.parse(WorkloadFields, daemonSet).spec.updateStrategy.type === 'OnDelete') return daemonSet
    throw createUsageError(
      'the chart ignores speaker.updateStrategy.type, so Helm would replace all speakers without verification. Upgrade ' +
        "the release yourself with the speakers' update strategy OnDelete, and then run this command without a release",
    )
  }

  /** Returns the affinity that the user's values give to the Pods with FRR, if any. `renderSpeakers` must have run. */
  getFrrAffinity(): unknown {
    return getNestedField(findDaemonSet(this.#manifest, 'frr'), 'spec', 'template', 'spec', 'affinity')
  }

  /** Installs MetalLB, but leaves the running speakers in place. */
  async upgradeExceptSpeakers(): Promise<void> {
    await this.#runHelm([...this.#args, ON_DELETE_FLAG])
  }

  /** Applies exactly the user's values, which restores the update strategy of the speakers. */
  async upgrade(): Promise<void> {
    await this.#runHelm(this.#args)
  }
}
