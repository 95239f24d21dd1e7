// SPDX-License-Identifier: Apache-2.0
/**
 * Where an API server looks up how to call us: whom to trust, and a path by which we know that it is an API server. Only
 * administrators may read the configuration of webhooks.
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
/** The names are MetalLB's. */
export const CONFIGURATION_NAME = 'metallb-webhook-configuration'
export const CRD_NAME = 'bgppeers.metallb.io'
/** The webhook whose path is a secret. It has `failurePolicy: Ignore`, because others put the path into an error message. */
const COMPARISON = 'comparisonwebhook.metallb.io'

/** Returns the path that only API servers and administrators know; null while there is none. */
export function secretPathIn(configuration: KubeObject | undefined): string | null {
  const comparison = listAt(configuration, 'webhooks').find((webhook) => textAt(webhook, 'name') === COMPARISON)
  const path = textAt(comparison, 'clientConfig', 'service', 'path')
  return /^\/[0-9a-f]{32}$/.test(path) ? path : null
}

/** Whether all callers that use this object trust what `authority` has signed. */
export function trusts(object: KubeObject, authority: string): boolean {
  const bundles = callsIn(object).map((call) => textAt(call, 'clientConfig', 'caBundle'))
  return bundles.every((caBundle) => bundleHas(Buffer.from(caBundle, 'base64').toString(), authority))
}

/**
 * Returns a strategic merge patch that sets `bundle` wherever it differs, and with it a new secret path; null if nothing
 * is to change. '': somebody else sets the bundles.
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

/** Without conversion by webhook, a CRD causes no calls. */
function callsIn({ kind, spec, ...object }: KubeObject): readonly unknown[] {
  if (kind !== CUSTOM_RESOURCE_DEFINITIONS.kind) return listAt(object, 'webhooks')
  const isWebhook = fieldAt(spec, 'conversion', 'strategy') === 'Webhook'
  return isWebhook ? [fieldAt(spec, 'conversion', 'webhook')] : []
}

/** Name of the wrong object with which a controller tries the webhooks, in a dry run. */
export const TRIAL_NAME = 'metallb-doctor'
