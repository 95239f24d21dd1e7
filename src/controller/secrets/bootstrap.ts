// SPDX-License-Identifier: Apache-2.0
/**
 * Creates the bootstrap Secrets that other Pods mount and wait for. The first controller creates each Secret, and its
 * keys never change. A Secret has no owner: if it were garbage-collected, running and restarted Pods would have
 * different keys. `metallb uninstall` deletes it.
 */
import { randomBytes } from 'node:crypto'
import type { ControllerFlags } from '../../flags/daemon-flags.ts'
import { hasKubeErrorCode, type KubeApi, KubeError } from '../../kube/api.ts'
import { SECRETS } from '../../kube/api-resources.ts'
import { createObject, listPage } from '../../kube/objects.ts'
import { computeRetryDelayMs } from '../../kube/retry-backoff.ts'
import { runInBackground } from '../../lib/background-task.ts'
import { systemClock as clock, sleep } from '../../lib/clock.ts'
import { OperationalError } from '../../lib/errors.ts'
import type { Log } from '../../lib/log.ts'

type SecretDeps = Readonly<{ api: Pick<KubeApi, 'request'>; namespace: string; log: Log }>
type SecretData = Readonly<Record<string, string>>
export type BootstrapSecret = Readonly<{
  name: string
  /** Description of the Secret for log messages. */
  description: string
  generate(): SecretData | Promise<SecretData>
}>

/** Length of the memberlist encryption key in bytes. */
const KEY_BYTES = 16

/**
 * Creates the Secrets that the controller's flags name and that other Pods mount. It works in the background and
 * retries until they exist. Startup does not wait for this, because an RBAC permission may be missing.
 */
export function ensureBootstrapSecrets(
  flags: Pick<ControllerFlags, 'ml-secret-name'>,
  featureSecrets: readonly BootstrapSecret[],
  deps: SecretDeps,
  signal: AbortSignal,
): void {
  const secrets = [
    { name: flags['ml-secret-name'], description: 'the memberlist Secret', generate: generateMemberlistKey },
    ...featureSecrets,
  ]

  for (const secret of secrets.filter(({ name }) => name !== '')) {
    runInBackground(`creating ${secret.description}`, ensureSecretWithRetry(secret, deps, signal))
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

      // The backoff retries a first failure at once. Counting one failure more gives every retry a delay.
      const retryAfterMs = error instanceof KubeError ? error.kind.retryAfterMs : null
      const delayMs = computeRetryDelayMs(failures + 1, retryAfterMs, Math.random())
      await sleep(clock, delayMs, signal)
    }
  }
}

/** Creates the Secret unless it exists. Throws KubeError, or an OperationalError if a certificate cannot be issued. */
async function ensureSecret(
  { name, description, generate }: BootstrapSecret,
  { api, namespace, log }: SecretDeps,
): Promise<void> {
  const found = await listPage(api, SECRETS, { namespace, query: { fieldSelector: `metadata.name=${name}` } })
  if (found.items.length > 0) return

  const object = { metadata: { name, namespace }, type: 'Opaque', stringData: await generate() }
  try {
    await createObject(api, SECRETS, { namespace, object })
    log.info(`created ${description}`, { object: `Secret/${namespace}/${name}` })
  } catch (error) {
    if (!hasKubeErrorCode(error, 'alreadyExists')) throw error
  }
}
