// SPDX-License-Identifier: Apache-2.0
/**
 * Injects the CA bundle and a secret URL path into the objects from which the API server learns how to call the
 * webhooks. The path authenticates the caller as an API server, because only administrators may read webhook
 * configurations.
 */

import { randomBytes } from 'node:crypto'
import * as v from 'valibot'
import { type ApiResource, CUSTOM_RESOURCE_DEFINITIONS, defineClusterResource } from '../../kube/api-resources.ts'
import type { KubeObject } from '../../lib/kube-object.ts'
import { lenientObject, listOf, RawText } from '../../model/schema.ts'
import { isCertificateInBundle } from './certificate-secret.ts'

export const WEBHOOK_CONFIGURATION_RESOURCE: ApiResource = defineClusterResource(
  'admissionregistration.k8s.io/v1',
  'validatingwebhookconfigurations',
  'ValidatingWebhookConfiguration',
)
/** Names of the webhook configuration and the CRD with a conversion webhook, the same as in MetalLB. */
export const WEBHOOK_CONFIGURATION_NAME = 'metallb-webhook-configuration'
export const BGP_PEER_CRD_NAME = 'bgppeers.metallb.io'
/**
 * The webhook whose URL path is secret. It has `failurePolicy: Ignore`, because with any other policy an error message
 * would reveal the path.
 */
const COMPARISON_WEBHOOK_NAME = 'comparisonwebhook.metallb.io'

const Webhook = lenientObject({
  name: RawText,
  clientConfig: lenientObject({ caBundle: RawText, service: lenientObject({ path: RawText }) }),
})
const Webhooks = listOf(Webhook)
const CrdSpec = lenientObject({ conversion: lenientObject({ strategy: RawText, webhook: Webhook }) })

/**
 * Returns the secret URL path in the webhook configuration, which only API servers and administrators know, or null if
 * none is set.
 */
export function parseWebhookAuthUrlPath(configuration: KubeObject | undefined): string | null {
  const comparison = v.parse(Webhooks, configuration?.['webhooks']).find(({ name }) => name === COMPARISON_WEBHOOK_NAME)
  const path = comparison?.clientConfig.service.path ?? ''
  return /^\/[0-9a-f]{32}$/.test(path) ? path : null
}

/** Returns whether the caBundle of every webhook in a webhook configuration or CRD contains the given CA. */
export function hasCaInAllBundles(object: KubeObject, ca: string): boolean {
  const bundles = listWebhooks(object).map((webhook) => webhook.clientConfig.caBundle)
  return bundles.every((caBundle) => isCertificateInBundle(Buffer.from(caBundle, 'base64').toString(), ca))
}

/** Returns whether all webhooks of a webhook configuration or CRD have a caBundle, and one lacks the given CA. */
export function hasForeignBundle(object: KubeObject, ca: string): boolean {
  return (
    !hasCaInAllBundles(object, ca) && listWebhooks(object).every(({ clientConfig }) => clientConfig.caBundle !== '')
  )
}

/**
 * Builds a strategic merge patch that sets the caBundle of each webhook to `bundle` where it differs, together with a
 * new secret URL path that authenticates the API server. Returns null if nothing needs to change. Pass '' if the CA
 * bundles are managed externally.
 */
export function buildCaInjectionPatch(object: KubeObject, bundle: string): object | null {
  const caBundle = Buffer.from(bundle).toString('base64')
  const isManagedExternally = bundle === ''

  const changes = listWebhooks(object).flatMap((webhook) => {
    const { name } = webhook
    const needsBundle = !isManagedExternally && webhook.clientConfig.caBundle !== caBundle
    // Only one webhook has the secret path. That webhook gets a new path whenever it gets a new bundle, and also if it
    // has no valid path.
    const needsPath = name === COMPARISON_WEBHOOK_NAME && (needsBundle || parseWebhookAuthUrlPath(object) === null)
    if (!needsBundle && !needsPath) return []

    const clientConfig = {
      ...(needsBundle && { caBundle }),
      ...(needsPath && { service: { path: `/${randomBytes(16).toString('hex')}` } }),
    }
    return [{ ...(name && { name }), clientConfig }]
  })
  if (changes.length === 0) return null

  // A CRD has a single conversion webhook without a name. A webhook configuration has a list, which is merged by name.
  const { resourceVersion } = object.metadata
  const isCrd = object.kind === CUSTOM_RESOURCE_DEFINITIONS.kind
  const content = isCrd ? { spec: { conversion: { webhook: changes[0] } } } : { webhooks: changes }
  return { metadata: { resourceVersion }, ...content }
}

/** Returns the webhooks of a webhook configuration or CRD. A CRD has one only if its conversion strategy is Webhook. */
function listWebhooks({ kind, spec, webhooks }: KubeObject): v.InferOutput<typeof Webhooks> {
  if (kind !== CUSTOM_RESOURCE_DEFINITIONS.kind) return v.parse(Webhooks, webhooks)
  const { strategy, webhook } = v.parse(CrdSpec, spec).conversion
  return strategy === 'Webhook' ? [webhook] : []
}

/** Name of the invalid object that the controller creates as a dry run to probe the webhooks. */
export const WEBHOOK_PROBE_OBJECT_NAME = 'metallb-doctor'
