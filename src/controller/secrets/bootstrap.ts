// SPDX-License-Identifier: Apache-2.0
/**
 * Creates the bootstrap Secrets that other Pods mount and wait for. The first controller creates each Secret, and its
 * keys never change.
 */
import { randomBytes } from 'node:crypto'
import type { DaemonKubeClient } from '../../daemon/kube-client.ts'
import type { ControllerFlags } from '../../flags/daemon-flags.ts'
import { hasKubeErrorCode, type KubeApi, KubeError } from '../../kube/api.ts'
import { buildResourcePath, DEPLOYMENTS, SECRETS } from '../../kube/api-resources.ts'
import { computeRetryDelayMs } from '../../kube/retry-backoff.ts'
import type { OwnerReference } from '../../kube/status-writer.ts'
import { runInBackground } from '../../lib/background-task.ts'
import { systemClock as clock, sleep } from '../../lib/clock.ts'
import { generateMtlsKeys } from '../../lib/dns-haproxy-mtls-keys.ts'
import { OperationalError } from '../../lib/errors.ts'
import type { Log } from '../../lib/log.ts'
import { getNestedList, getNestedString } from '../../lib/unstructured.ts'

type SecretDeps = DaemonKubeClient & Readonly<{ log: Log }>
type SecretData = Readonly<Record<string, string>>
type BootstrapSecret = Readonly<{
  name: string
  /** Description of the Secret for log messages. */
  description: string
  /** Name of the Deployment that owns the Secret, or '' for no owner. */
  deployment: string
  generate(): SecretData | Promise<SecretData>
}>

/** Length of the memberlist encryption key in bytes. */
const KEY_BYTES = 16

/**
 * Creates the Secrets that the controller's flags name and that other Pods mount. It works in the background and
 * retries until they exist. Startup does not wait for this, because an RBAC permission may be missing.
 */
export function ensureBootstrapSecrets(flags: ControllerFlags, deps: SecretDeps, signal: AbortSignal): void {
  const secrets = [
    { name: flags['ml-secret-name'], description: 'the memberlist Secret', generate: generateMemberlistKey },
    { name: flags['control-secret-name'], description: 'the control port Secret', generate: generateMtlsKeys },
  ]
  for (const secret of secrets.filter(({ name }) => name !== '')) {
    runInBackground(
      `creating ${secret.description}`,
      ensureSecretWithRetry({ ...secret, deployment: flags.deployment }, deps, signal),
    )
  }
}

/**
 * Generates the memberlist key as standard base64 without padding, as MetalLB does. Speakers use the text without
 * decoding it.
 */
function generateMemberlistKey(): SecretData {
  return { secretkey: randomBytes(KEY_BYTES).toString('base64').replaceAll('=', '') }
}

async function ensureSecretWithRetry(secret: BootstrapSecret, deps: SecretDeps, signal: AbortSignal): Promise<void> {
  for (let failures = 1; !signal.aborted; failures++) {
    try {
      return await ensureSecret(secret, deps)
    } catch (error) {
      if (!(error instanceof OperationalError)) throw error
      deps.log.warn(`failed to create ${secret.description}, will be retried`, {
        object: `Secret/${deps.namespace}/${secret.name}`,
        error: error.message,
      })
      const retryAfterMs = error instanceof KubeError ? error.kind.retryAfterMs : null
      await sleep(clock, computeRetryDelayMs(failures + 1, retryAfterMs, Math.random()), signal)
    }
  }
}

/**
 * Creates the Secret unless it exists. If the owning Deployment cannot be read, the Secret is created without an owner,
 * because Pods are waiting for it. Throws KubeError, or an OperationalError if a certificate cannot be issued.
 */
async function ensureSecret(
  { name, description, deployment, generate }: BootstrapSecret,
  { api, namespace, log }: SecretDeps,
): Promise<void> {
  const path = buildResourcePath(SECRETS, { namespace })
  const found = await api.request({ method: 'GET', path, query: { fieldSelector: `metadata.name=${name}` } })
  if (getNestedList(found, 'items').length > 0) return
  const owner = deployment === '' ? null : await fetchOwnerReference(api, namespace, deployment)
  const isOwned = owner !== null && !(owner instanceof KubeError)
  const metadata = { name, namespace, ...(isOwned ? { ownerReferences: [owner] } : {}) }
  const body = { apiVersion: 'v1', kind: 'Secret', metadata, type: 'Opaque', stringData: await generate() }
  try {
    await api.request({ method: 'POST', path, body })
    const object = `Secret/${namespace}/${name}`
    log.info(`created ${description}`, { object })
    if (owner instanceof KubeError) {
      const message = `the Deployment ${deployment} of --deployment cannot be read, so the Secret will not be deleted with it`
      log.warn(message, { object, error: owner.message })
    }
  } catch (error) {
    if (!hasKubeErrorCode(error, 'alreadyExists')) throw error
  }
}

/**
 * Returns an owner reference to the Deployment. Returns the error instead of throwing it if it is permanent (not found
 * or forbidden).
 */
async function fetchOwnerReference(api: KubeApi, namespace: string, name: string): Promise<OwnerReference | KubeError> {
  try {
    const deployment = await api.request({ method: 'GET', path: buildResourcePath(DEPLOYMENTS, { namespace, name }) })
    return { apiVersion: 'apps/v1', kind: 'Deployment', name, uid: getNestedString(deployment, 'metadata', 'uid') }
  } catch (error) {
    if (hasKubeErrorCode(error, 'notFound', 'forbidden')) return error
    throw error
  }
}
