// SPDX-License-Identifier: Apache-2.0
/** Keeps the ciphertext or the placeholders of a Secret from being judged as a BGP password. */

import type { KubeObject } from '../../lib/kube-object.ts'
import type { ManifestEntry, ManifestFile } from '../../manifests/parse-manifest.ts'
import { containsPlaceholder } from '../../manifests/unrelated-and-template-documents.ts'
import { listSecretKeys } from '../../model/peer/parse-bgp-password.ts'
import { buildPlaceholderSecret } from '../../model/peer/redact-bgp-passwords.ts'

/** Matches the references that only Secrets have: `<key>` of the Argo CD Vault plugin, and `ref+…://` of vals. */
const SECRET_REFERENCE_PATTERN = /"<[\w| .-]+>"|"ref\+\w+:\/\//

/**
 * Replaces the values of each encrypted or templated Secret with unknown passwords, and marks it as `unrendered`. Its
 * keys and its type can still be checked. If even the keys are unknown, the Secret is left out.
 */
export function maskUnrenderedSecrets(file: ManifestFile): ManifestFile {
  return { ...file, entries: file.entries.flatMap(maskEntry) }
}

/** Reports whether an object is a Secret whose values `maskUnrenderedSecrets` has replaced. */
export function isUnrenderedSecret(object: KubeObject): boolean {
  return object.kind === 'Secret' && 'unrendered' in object
}

function maskEntry(entry: ManifestEntry): readonly ManifestEntry[] {
  if (entry.object?.kind !== 'Secret') return [entry]

  const { metadata, type, data, stringData } = entry.object
  if (!isUnrendered([type, data, stringData])) return [entry]

  const keys = listSecretKeys(entry.object)
  if (keys.length === 0 || isUnrendered(keys)) return []

  const isTypeKnown = type !== undefined && !isUnrendered([type])
  const object = { ...buildPlaceholderSecret(metadata, keys), ...(isTypeKnown && { type }), unrendered: true }
  return [{ ...entry, object }]
}

function isUnrendered(values: readonly unknown[]): boolean {
  const text = JSON.stringify(values)
  return containsPlaceholder(text) || SECRET_REFERENCE_PATTERN.test(text)
}
