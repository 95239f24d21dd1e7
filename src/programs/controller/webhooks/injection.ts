// SPDX-License-Identifier: Apache-2.0
/**
 * Injects the CA bundle and a secret URL path into the objects from which the API server learns how to call the
 * webhooks. The path authenticates the caller as an API server, because only administrators may read webhook
 * configurations.
 */
import { randomBytes } from 'node:crypto'
import { CUSTOM_RESOURCE_DEFINITIONS, type Resource, resourceOf } from '../../../kube/resource.ts'
import type { KubeObject } from '../../../lib/object.ts'
import { fieldAt, listAt, textAt } from '../../../lib/unchecked.ts'
import { bundleHas } from './certificate-state.ts'

export const WEBHOOK_CONFIGURATIONS: Resource = {
  ...resourceOf('admissionregistration.k8s.io/v1', 'validatingwebhookconfigurations', 'ValidatingWebhookConfiguration'),
  namespaced: false,
}
/** Names of the webhook configuration and the CRD with a conversion webhook, the same as in MetalLB. */
export const CONFIGURATION_NAME = 'metallb-webhook-configuration'
export const CRD_NAME = 'bgppeers.metallb.io'
/**
 * The webhook whose URL path is secret. It has `failurePolicy: Ignore`, because with any other policy an error message
 * would reveal the path.
 */
const COMPARISON = 'comparisonwebhook.metallb.io'

/**
 * Returns the secret URL path in the webhook configuration, which only API servers and administrators know, or null if
 * none is set.
 */
export function secretPathIn(configuration: KubeObject | undefined): string | null {
  const comparison = listAt(configuration, 'webhooks').find((webhook) => textAt(webhook, 'name') === COMPARISON)
  const path = textAt(comparison, 'clientConfig', 'service', 'path')
  return /^\/[0-9a-f]{32}$/.test(path) ? path : null
}

/** Returns whether the caBundle of every webhook in a webhook configuration or CRD contains the given CA. */
export function trusts(object: KubeObject, authority: string): boolean {
  const bundles = callsIn(object).map((call) => textAt(call, 'clientConfig', 'caBundle'))
  return bundles.every((caBundle) => bundleHas(Buffer.from(caBundle, 'base64').toString(), authority))
}

/**
 * Builds a strategic merge patch that sets `bundle` wherever the caBundle differs, together with a new secret path.
 * Returns null if nothing needs to change. Pass '' if the bundles are managed externally.
 */
export function injectionOf(object: KubeObject, bundle: string): object | null {
  const caBundle = Buffer.from(bundle).toString('base64')
  const changes = callsIn(object).flatMap((call) => {
    const name = textAt(call, 'name')
    const isNew = bundle !== '' && textAt(call, 'clientConfig', 'caBundle') !== caBundle
    const needsPath = name === COMPARISON && (isNew || secretPathIn(object) === null)
    const path = needsPath && { service: { path: `/${randomBytes(16).toString('hex')}` } }
    return isNew || path ? [{ ...(name && { name }), clientConfig: { ...(isNew && { caBundle }), ...path } }] : []
  })
  if (changes.length === 0) return null
  const { resourceVersion } = object.metadata
  const isConversion = object.kind === CUSTOM_RESOURCE_DEFINITIONS.kind
  const content = isConversion ? { spec: { conversion: { webhook: changes[0] } } } : { webhooks: changes }
  return { metadata: { resourceVersion }, ...content }
}

/** Returns the webhooks of a webhook configuration or CRD. A CRD has one only if its conversion strategy is Webhook. */
function callsIn({ kind, spec, ...object }: KubeObject): readonly unknown[] {
  if (kind !== CUSTOM_RESOURCE_DEFINITIONS.kind) return listAt(object, 'webhooks')
  const isWebhook = fieldAt(spec, 'conversion', 'strategy') === 'Webhook'
  return isWebhook ? [fieldAt(spec, 'conversion', 'webhook')] : []
}

/** Name of the invalid object that the controller creates as a dry run to probe the webhooks. */
export const TRIAL_NAME = 'metallb-doctor'
