// SPDX-License-Identifier: Apache-2.0
/**
 * Implements `uninstall`: prints the plan, asks for confirmation, removes the leftovers and waits until they are gone.
 */
import { hasKubeErrorCode, ignoreNotFound, type KubeApi } from '../../kube/api.ts'
import { BGP_PEERS, CUSTOM_RESOURCE_DEFINITIONS, NODES, SERVICES } from '../../kube/api-resources.ts'
import { deleteObject, getObject, patchObject } from '../../kube/objects.ts'
import { OperationalError } from '../../lib/errors.ts'
import { findCondition } from '../../lib/kube-object.ts'
import { formatPluralizedCount } from '../../lib/plural.ts'
import { getNestedString } from '../../lib/unstructured.ts'
import { formatList } from '../../model/message-format.ts'
import { findFormerNamespace } from '../cluster/discovery.ts'
import type { CommandContext } from '../command-context.ts'
import { EXIT_CODE } from '../exit-codes-and-output.ts'
import { pollUntil } from '../poll.ts'
import type { Deletion } from './namespace-contents.ts'
import { NODE_ANNOTATIONS, planUninstall, type UninstallPlan } from './plan.ts'
import { requireDaemonsStopped } from './require-stopped.ts'
import { planServiceCleanup, type ServiceCleanup } from './service-cleanup.ts'

export type UninstallOptions = Readonly<{
  /** The namespace that the user has named, if any. */
  namespace: string | undefined
  keepsNamespace: boolean
  /** Time limit for the Pods to stop, and again for the deleted objects to disappear. */
  timeoutMs: number
  isDryRun: boolean
  isConfirmed: boolean
}>

const MAX_LINES_PER_SECTION = 20
const MAX_SERVICE_WRITE_ATTEMPTS = 5
const POLL_INTERVAL_MS = 500

/** Removes what remains after `helm uninstall`. Resolves with the exit status. Throws OperationalError. */
export async function runUninstall(context: CommandContext, options: UninstallOptions): Promise<number> {
  const { io } = context
  const cluster = await context.connect()
  const namespace = options.namespace ?? (await findFormerNamespace(cluster.api))
  await requireDaemonsStopped(context, cluster, { ...options, namespace })

  const plan = await planUninstall(cluster.api, { ...options, namespace })
  const where = `context ${JSON.stringify(cluster.contextName)}`
  const lines = formatPlan(plan, options.isDryRun ? Number.POSITIVE_INFINITY : MAX_LINES_PER_SECTION)
  if (lines.length === 0) {
    for (const line of [`Nothing of metallb-ts is left in ${where}.`, ...plan.kept]) io.print(line)
    return EXIT_CODE.ok
  }

  for (const line of [`To remove metallb-ts from ${where}, this command will:`, ...lines, '', ...plan.kept]) {
    io.print(line)
  }
  if (options.isDryRun) {
    io.print('This was a dry run, so nothing was changed.')
    return EXIT_CODE.ok
  }

  const answer = options.isConfirmed || (await io.confirm('This cannot be undone. Continue?'))
  if (answer !== true) {
    // The answer is null if the user could not be asked.
    const hint = answer === null ? ' To accept the above, add --yes.' : ''
    io.warn(`Nothing was changed.${hint}`)
    return EXIT_CODE.problemsFound
  }

  // The prompt may have been open while somebody, or a GitOps tool, installed the release again.
  await requireDaemonsStopped(context, cluster, { ...options, namespace })
  const wasPrompted = !options.isConfirmed
  const finalPlan = wasPrompted ? await keepNamespaceIfUsed(context, cluster.api, plan) : plan
  await execute(context, cluster.api, { plan: finalPlan, timeoutMs: options.timeoutMs })
  io.print('metallb-ts has been removed.')
  return EXIT_CODE.ok
}

/** Takes the namespace out of the plan if somebody has created an object in it while the prompt was open. */
async function keepNamespaceIfUsed({ io }: CommandContext, api: KubeApi, plan: UninstallPlan): Promise<UninstallPlan> {
  if (!plan.namespace) return plan

  const freshPlan = await planUninstall(api, { namespace: plan.namespace.name, keepsNamespace: false })
  const isStillDeletable = freshPlan.namespace !== null
  if (isStillDeletable) return plan

  const newlyKept = freshPlan.kept.filter((line) => !plan.kept.includes(line))
  for (const line of newlyKept) io.print(line)
  return { ...plan, namespace: null }
}

function formatPlan(plan: UninstallPlan, maxLinesPerSection: number): readonly string[] {
  const { services, nodes, objects, namespace, crds, configuration, unlistedKinds } = plan
  const lines: string[] = []
  const addSection = (title: string, items: readonly string[]): void => {
    if (items.length === 0) return

    lines.push('', `${title}:`)
    for (const item of items.slice(0, maxLinesPerSection)) lines.push(`  ${item}`)
    const omitted = items.length - maxLinesPerSection
    if (omitted > 0) lines.push(`  and ${omitted} more, which --dry-run lists`)
  }

  const withAddresses = services.filter(({ addresses }) => addresses.length > 0).map(formatService)
  const withoutAddresses = services.filter(({ addresses }) => addresses.length === 0).map(formatService)
  const configurationItems = [
    ...unlistedKinds.map((kind) => `every ${kind}, which cannot be listed at present`),
    ...configuration.map(formatDeletion),
  ]
  const crdNames = crds.map(({ name }) => name).toSorted()
  const leftovers = namespace ? [...objects, namespace] : objects

  const count = formatPluralizedCount
  addSection(`Remove the external addresses of ${count(withAddresses.length, 'Service')}`, withAddresses)
  addSection(
    `Remove only its conditions and annotations from ${count(withoutAddresses.length, 'Service')}`,
    withoutAddresses,
  )
  addSection(`Remove its annotations from ${count(nodes.length, 'Node')}`, nodes)
  addSection('Delete your configuration', configurationItems)
  addSection(`Delete ${count(crds.length, 'CRD')} with all their objects`, crdNames)
  addSection('Delete what else is left', leftovers.map(formatDeletion))
  return lines
}

function formatService({ namespace, name, addresses }: ServiceCleanup): string {
  const key = `${namespace}/${name}`
  return addresses.length > 0 ? `${key} (${addresses.join(', ')})` : key
}

function formatDeletion({ resource, namespace, name }: Deletion): string {
  const qualifiedName = namespace === '' ? name : `${namespace}/${name}`
  return `${resource.kind} ${qualifiedName}`
}

/**
 * Carries out the plan and waits until the deleted objects are gone. Throws an OperationalError with code
 * `deletionPending` after `timeoutMs`.
 *
 * The Services are cleaned first and the CRDs are deleted last. With this order, a second run can find what an
 * interrupted run has left.
 */
async function execute(
  { io, clock, formatCommand }: CommandContext,
  api: KubeApi,
  { plan, timeoutMs }: Readonly<{ plan: UninstallPlan; timeoutMs: number }>,
): Promise<void> {
  io.showProgress('Removing the leftovers')
  for (const service of plan.services) await cleanService(api, service, plan.hasReplacedMetallb)

  const annotations = Object.fromEntries(NODE_ANNOTATIONS.map((key) => [key, null]))
  for (const name of plan.nodes) {
    await ignoreNotFound(patchObject(api, NODES, { name, patch: { metadata: { annotations } } }))
  }

  let remaining = [...plan.objects, ...(plan.namespace ? [plan.namespace] : []), ...plan.crds]
  for (const deletion of remaining) await deleteIfUnchanged(api, deletion)

  const { outcome } = await pollUntil({ clock, timeoutMs, intervalMs: POLL_INTERVAL_MS }, async () => {
    const found = await Promise.all(remaining.map((deletion) => getObject(api, deletion.resource, deletion)))
    for (const object of found) await requeueFailedCrdDeletion(api, object)

    // An object is gone if it no longer exists, or if one with another UID has replaced it.
    remaining = remaining.filter(({ uid }, index) => {
      const object = found[index]
      return object !== null && (object?.metadata?.uid ?? '') === uid
    })
    return remaining.length === 0 ? true : undefined
  })

  if (outcome === 'done') return
  const message =
    `Kubernetes has not finished deleting ${formatList(remaining.map(formatDeletion))}. metallb-ts sets no finalizers, so look ` +
    `for those of other tools with "kubectl describe". Then run "${formatCommand('uninstall')}" again`
  throw new OperationalError({ code: 'deletionPending' }, message)
}

/**
 * Applies the cleanup of a Service. The patch has a resourceVersion precondition, because another load balancer may be
 * taking the Service over. After a conflict, the cleanup is planned again from the current Service.
 */
async function cleanService(api: KubeApi, planned: ServiceCleanup, hasReplacedMetallb: boolean): Promise<void> {
  const { namespace, name } = planned
  let cleanup: ServiceCleanup | null = planned
  for (let attempt = 1; cleanup; attempt++) {
    try {
      await ignoreNotFound(patchObject(api, SERVICES, { namespace, name, subresource: 'status', patch: cleanup.patch }))
      return
    } catch (error) {
      if (!hasKubeErrorCode(error, 'conflict') || attempt === MAX_SERVICE_WRITE_ATTEMPTS) throw error
      const service = await getObject(api, SERVICES, { namespace, name })
      // The result is null, which ends the loop, if the Service is gone or has nothing of ours left.
      cleanup = service && planServiceCleanup(service, hasReplacedMetallb)
    }
  }
}

/**
 * Deletes an object, unless one with another UID has replaced it since the plan was made. For the BGPPeer CRD, first
 * turns off its conversion webhook.
 */
async function deleteIfUnchanged(api: KubeApi, { resource, namespace, name, uid }: Deletion): Promise<void> {
  // The API server cannot delete BGPPeers that are stored as v1beta1 without the conversion webhook, which is gone.
  const isBgpPeerCrd = name === `${BGP_PEERS.plural}.${BGP_PEERS.group}`
  if (isBgpPeerCrd) {
    const patch = { spec: { conversion: { strategy: 'None', webhook: null } } }
    await ignoreNotFound(patchObject(api, resource, { name, patch }))
  }

  try {
    await deleteObject(api, resource, { namespace, name, body: { preconditions: { uid } } })
  } catch (error) {
    // A conflict means that the object was replaced since the plan, or that the namespace is already being deleted.
    if (!hasKubeErrorCode(error, 'notFound', 'conflict')) throw error
  }
}

/**
 * The API server's CRD finalizer fails while the kind's watch cache starts, and drops its retry after a conflict. The
 * CRD then stays until the next resync, up to five minutes later. A change to the CRD makes the finalizer retry at
 * once.
 */
async function requeueFailedCrdDeletion(api: KubeApi, object: unknown): Promise<void> {
  const { reason } = findCondition(object, 'Terminating')
  if (reason !== 'InstanceDeletionFailed' && reason !== 'InstanceDeletionCheck') return

  const name = getNestedString(object, 'metadata', 'name')
  const annotations = { 'metallb.io/requeued': getNestedString(object, 'metadata', 'resourceVersion') }
  await ignoreNotFound(patchObject(api, CUSTOM_RESOURCE_DEFINITIONS, { name, patch: { metadata: { annotations } } }))
}
