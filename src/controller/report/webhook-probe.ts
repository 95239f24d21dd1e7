// SPDX-License-Identifier: Apache-2.0
/** Sends a dry-run request to check whether the API server can call the admission webhooks. */
import type { KubeApiWithNamespace } from '../../daemon/last-good-configmap.ts'
import { KubeError, MIN_WRITE_TIMEOUT_MS } from '../../kube/api.ts'
import { COMMUNITIES } from '../../kube/api-resources.ts'
import { createObject, listPage } from '../../kube/objects.ts'
import {
  WEBHOOK_CONFIGURATION_NAME,
  WEBHOOK_CONFIGURATION_RESOURCE,
  WEBHOOK_PROBE_OBJECT_NAME,
} from '../webhooks/ca-injection.ts'

/**
 * Text in the message of a webhook's denial. Nothing else distinguishes that denial from one by RBAC, because both have
 * status 403. If the text is absent, the result of the check is unknown.
 */
const DENIED = 'denied the request'
/** Precedes the cause of a failed call, which the API server reports as an internal error like any other. */
const REASON_PREFIX = 'failed to call webhook: '

/**
 * Returns why the API server cannot call the webhooks, or null if it can or none is registered. It creates, as a dry
 * run, an invalid Community that only a webhook denies. Throws KubeError.
 */
export async function checkWebhookReachability({ api, namespace }: KubeApiWithNamespace): Promise<string | null> {
  const query = { fieldSelector: `metadata.name=${WEBHOOK_CONFIGURATION_NAME}` }
  const registered = await listPage(api, WEBHOOK_CONFIGURATION_RESOURCE, { query })
  if (registered.items.length === 0) return null

  const metadata = { name: WEBHOOK_PROBE_OBJECT_NAME, namespace }
  const object = { metadata, spec: { communities: [{ name: 'wrong', value: 'wrong' }] } }
  try {
    await createObject(api, COMMUNITIES, {
      namespace,
      query: { dryRun: 'All' },
      object,
      timeoutMs: MIN_WRITE_TIMEOUT_MS,
    })
    return 'it accepted an invalid object in a dry run'
  } catch (error) {
    if (!(error instanceof KubeError)) throw error
    return parseFailureReason(error)
  }
}

/**
 * Returns why the API server could not call the webhook, given the dry run's error. Returns null if the webhook
 * denied the object, which proves that it is reachable. Throws KubeError if the dry run failed for an unrelated reason.
 */
function parseFailureReason(error: KubeError): string | null {
  const { kind } = error
  // The result is published in the report, and the path of a webhook's URL is a credential of the API server. So
  // `https://host:443/path` is shortened to `https://host:443`.
  const message = error.reason.replaceAll(/(https:\/\/[^\s"/]+)\/[^\s"]*/g, '$1')

  if (message.includes(DENIED)) return null
  if (kind.code === 'timeout') return `no response within ${MIN_WRITE_TIMEOUT_MS / 1000} s`

  const prefixIndex = message.indexOf(REASON_PREFIX)
  if (prefixIndex < 0) throw new KubeError(kind, `the dry run failed: ${message}`)
  return message.slice(prefixIndex + REASON_PREFIX.length)
}
