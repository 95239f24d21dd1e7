// SPDX-License-Identifier: Apache-2.0
/**
 * Creates the bootstrap Secrets that other Pods mount and wait for. The first controller creates each Secret, and its
 * keys never change.
 */
import { randomBytes } from 'node:crypto'
import { hasCode, type KubeApi, KubeFault } from '../../kube/api.ts'
import { pauseMs } from '../../kube/backoff.ts'
import { DEPLOYMENTS, pathOf, SECRETS } from '../../kube/resource.ts'
import type { Owner } from '../../kube/sink.ts'
import { systemClock as clock, sleep } from '../../lib/clock.ts'
import { makeControlKeys } from '../../lib/control-keys.ts'
import type { Log } from '../../lib/log.ts'
import { supervise } from '../../lib/supervise.ts'
import { listAt, textAt } from '../../lib/unchecked.ts'
import type { OpenApi } from '../daemon/open-api.ts'
import type { ControllerFlags } from '../flags/daemon-flags.ts'

type SecretPlace = OpenApi & Readonly<{ log: Log }>
type Files = Readonly<Record<string, string>>
type LastingSecret = Readonly<{
  name: string
  /** Description of the Secret for log messages. */
  what: string
  /** Name of the Deployment that owns the Secret, or '' for no owner. */
  deployment: string
  make(): Files | Promise<Files>
}>

/** Length of the memberlist encryption key in bytes. */
const KEY_BYTES = 16

/**
 * Creates the Secrets named by the flags in the background, retrying until they exist. Startup does not wait for this,
 * because an RBAC permission may be missing.
 */
export function keepSecrets(flags: ControllerFlags, place: SecretPlace, signal: AbortSignal): void {
  const secrets = [
    { name: flags['ml-secret-name'], what: 'the Secret of the member list', make: makeRingKey },
    { name: flags['control-secret-name'], what: 'the Secret of the control ports', make: makeControlKeys },
  ]
  for (const secret of secrets.filter(({ name }) => name !== '')) {
    supervise(`keeping ${secret.what}`, keepSecret({ ...secret, deployment: flags.deployment }, place, signal))
  }
}

/**
 * Generates the memberlist key as standard base64 without padding, as MetalLB does. Speakers use the text without
 * decoding it.
 */
function makeRingKey(): Files {
  return { secretkey: randomBytes(KEY_BYTES).toString('base64').replaceAll('=', '') }
}

async function keepSecret(secret: LastingSecret, place: SecretPlace, signal: AbortSignal): Promise<void> {
  for (let failures = 1; !signal.aborted; failures++) {
    try {
      return await ensureSecret(secret, place)
    } catch (thrown) {
      if (!(thrown instanceof KubeFault)) throw thrown
      place.log.warn(`${secret.what} could not be made, will be retried`, {
        object: `Secret/${place.namespace}/${secret.name}`,
        error: thrown.message,
      })
      await sleep(clock, pauseMs(failures + 1, thrown.kind.retryAfterMs, Math.random()), signal)
    }
  }
}

/**
 * Creates the Secret unless it exists. If the owning Deployment cannot be read, the Secret is created without an owner,
 * because Pods are waiting for it. Throws KubeError.
 */
async function ensureSecret(
  { name, what, deployment, make }: LastingSecret,
  { api, namespace, log }: SecretPlace,
): Promise<void> {
  const path = pathOf(SECRETS, { namespace })
  const found = await api.request({ method: 'GET', path, query: { fieldSelector: `metadata.name=${name}` } })
  if (listAt(found, 'items').length > 0) return
  const owner = deployment === '' ? null : await ownerOf(api, namespace, deployment)
  const isOwned = owner !== null && !(owner instanceof KubeFault)
  const metadata = { name, namespace, ...(isOwned ? { ownerReferences: [owner] } : {}) }
  const body = { apiVersion: 'v1', kind: 'Secret', metadata, type: 'Opaque', stringData: await make() }
  try {
    await api.request({ method: 'POST', path, body })
    const object = `Secret/${namespace}/${name}`
    log.info(`created ${what}`, { object })
    if (owner instanceof KubeFault) {
      const why = `the Deployment ${deployment} of --deployment cannot be read, so the Secret will not be deleted with it`
      log.warn(why, { object, error: owner.message })
    }
  } catch (thrown) {
    if (!hasCode(thrown, 'alreadyExists')) throw thrown
  }
}

/**
 * Returns an owner reference to the Deployment. Returns the error instead of throwing it if it is permanent (not found
 * or forbidden).
 */
async function ownerOf(api: KubeApi, namespace: string, name: string): Promise<Owner | KubeFault> {
  try {
    const deployment = await api.request({ method: 'GET', path: pathOf(DEPLOYMENTS, { namespace, name }) })
    return { apiVersion: 'apps/v1', kind: 'Deployment', name, uid: textAt(deployment, 'metadata', 'uid') }
  } catch (thrown) {
    if (hasCode(thrown, 'notFound', 'forbidden')) return thrown
    throw thrown
  }
}
