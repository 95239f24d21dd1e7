// SPDX-License-Identifier: Apache-2.0
/**
 * Replaces BGP passwords with placeholders, for readers that may see neither BGPPeers nor Secrets. Loading the
 * configuration from the redacted objects reports the same problems as from the originals.
 */

import type { KubeObject } from '../../lib/kube-object.ts'
import { asRecord, getNestedString } from '../../lib/unstructured.ts'
import type { BGPPeerSpec } from '../resources.generated.ts'
import type { EntriesOf } from '../schema.ts'
import { listPasswordSecretKeys, MAX_BGP_PASSWORD_BYTES } from './bgp-passwords-secret.ts'
import { trimPassword } from './parse-bgp-password.ts'
import type { Peer } from './peer.ts'

const PLACEHOLDER = 'redacted'

/** Returns the BGPPeers and the existing Secrets that they reference, without passwords and without status. */
export function redactBgpPasswords(
  peers: readonly KubeObject[],
  findSecret: (name: string) => KubeObject | undefined,
): readonly KubeObject[] {
  const secrets = [...listPasswordSecretKeys(peers)].flatMap(([name, keys]) => {
    const secret = findSecret(name)
    return secret ? redactSecret(secret, keys) : []
  })

  return [...peers.map(redactPeer), ...secrets]
}

/** Returns a Secret with a valid password under each key, which stands in for a Secret whose content is unknown. */
export function buildPlaceholderSecret(
  { namespace, name }: Readonly<{ namespace: string; name: string }>,
  keys: Iterable<string>,
): KubeObject {
  const data = Object.fromEntries(Array.from(keys, (key) => [key, btoa(PLACEHOLDER)]))
  return { apiVersion: 'v1', kind: 'Secret', metadata: { name, namespace, labels: {}, annotations: {} }, data }
}

/** Returns a placeholder for each Secret that a BGPPeer among `objects` references, and that is not among them. */
export function buildAssumedSecrets(objects: readonly KubeObject[], namespace: string): readonly KubeObject[] {
  const own = objects.filter(({ metadata }) => metadata.namespace === namespace)
  const given = new Set(own.flatMap(({ kind, metadata }) => (kind === 'Secret' ? metadata.name : [])))

  return [...listPasswordSecretKeys(own.filter(({ kind }) => kind === 'BGPPeer'))]
    .filter(([name]) => !given.has(name))
    .map(([name, keys]) => buildPlaceholderSecret({ namespace, name }, keys))
}

/** Returns whether a peer has a placeholder instead of its password. */
export function hasUnknownPassword({ password }: Peer): boolean {
  return password === PLACEHOLDER
}

function redactPeer({ apiVersion, kind, metadata, spec }: KubeObject): KubeObject {
  const { name, namespace, labels, annotations } = metadata
  const { password, ...otherFields }: EntriesOf<BGPPeerSpec> = asRecord(spec)
  const redacted = password === undefined ? otherFields : { ...otherFields, password: redactPassword(password) }
  return { apiVersion, kind, metadata: { name, namespace, labels, annotations }, spec: redacted }
}

/**
 * Returns a Secret with placeholders for the referenced `keys`. The names of its other keys are kept only if a
 * referenced key is missing, because the error about a missing key lists the existing keys.
 */
function redactSecret({ metadata, type, data }: KubeObject, keys: ReadonlySet<string>): KubeObject {
  const values = asRecord(data)
  const hasAllReferencedKeys = [...keys].every((key) => Object.hasOwn(values, key))

  const entries: [key: string, base64: string][] = []
  for (const key of Object.keys(values)) {
    if (keys.has(key)) {
      const password = Buffer.from(getNestedString(values, key), 'base64').toString()
      entries.push([key, btoa(redactPassword(password))])
    } else if (!hasAllReferencedKeys) {
      entries.push([key, ''])
    }
  }

  return {
    ...buildPlaceholderSecret(metadata, []),
    ...(type !== undefined && { type }),
    data: Object.fromEntries(entries),
  }
}

/** Preserves only what validation depends on: whether a password is empty, blank or too long. */
function redactPassword(password: unknown): string {
  if (typeof password !== 'string') return PLACEHOLDER
  const trimmed = trimPassword(password)
  if (trimmed === '') return password === '' ? '' : ' '
  return Buffer.byteLength(trimmed) > MAX_BGP_PASSWORD_BYTES ? 'x'.repeat(MAX_BGP_PASSWORD_BYTES + 1) : PLACEHOLDER
}
