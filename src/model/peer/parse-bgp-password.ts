// SPDX-License-Identifier: Apache-2.0
import type { KubeObject } from '../../lib/kube-object.ts'
import { asRecord, getNestedField } from '../../lib/unstructured.ts'
import type { ProblemReporter } from '../config/problem-collector.ts'
import { formatList, quoteUserString, truncateName } from '../message-format.ts'
import type { BGPPeerSpec } from '../resources.generated.ts'

const PASSWORD_SECRET_TYPES: ReadonlySet<unknown> = new Set(['kubernetes.io/basic-auth', 'Opaque'])
/** Secret key that holds the BGP password if passwordSecret.key is unset. */
export const DEFAULT_PASSWORD_SECRET_KEY = 'password'
const BASE64 = /^[A-Za-z0-9+/]*={0,2}$/

/** Returns the keys of a Secret's `data` and `stringData`. */
export function listSecretKeys({ data, stringData }: KubeObject): string[] {
  return Object.keys({ ...asRecord(data), ...asRecord(stringData) })
}

/** Returns whether a Secret of this type may hold a BGP password. */
export function isPasswordSecretType(type: unknown = 'Opaque'): boolean {
  return PASSWORD_SECRET_TYPES.has(type)
}

/**
 * Removes leading and trailing whitespace from a BGP password, such as the newline that `echo` or an editor adds.
 * MetalLB writes the password into a line of FRR's configuration, which drops such whitespace.
 */
export function trimPassword(password: string): string {
  return password.trim()
}

/**
 * Returns the password of a BGPPeer, from spec.password or from its Secret in MetalLB's namespace. Returns null if
 * there is none.
 */
export function parseBgpPassword(
  spec: Partial<BGPPeerSpec>,
  findSecret: (name: string) => KubeObject | undefined,
  reporter: ProblemReporter,
): string | null {
  const { name = '', key = DEFAULT_PASSWORD_SECRET_KEY } = spec.passwordSecret ?? {}
  if (name === '') return trimPassword(spec.password ?? '') || null

  if (spec.password) {
    const message = `Both password and passwordSecret ${truncateName(name)} are set. Remove password.`
    reporter.error('conflictingPassword', 'spec.password', message)
  }

  const secret = findSecret(name)
  if (!secret) {
    const message = `There is no Secret ${truncateName(name)} in the namespace of this BGPPeer. Create it with the key ${truncateName(key)}.`
    reporter.transient('unknownSecret', 'spec.passwordSecret.name', message)
    return null
  }

  // A speaker holds this placeholder until the controller has copied the Secret (bgp-passwords-secret.ts).
  const isPlaceholder = secret['awaited'] === true
  if (isPlaceholder) {
    const message = `Secret ${truncateName(name)} has not reached this speaker. Speakers get their BGP passwords from the controller. Check that a controller is running.`
    reporter.transient('secretPending', 'spec.passwordSecret.name', message)
    return null
  }

  const { type } = secret
  if (!isPasswordSecretType(type)) {
    const found = typeof type === 'string' ? type : JSON.stringify(type)
    const message = `Secret ${name} is of type ${quoteUserString(found)}. Recreate it with the type kubernetes.io/basic-auth or Opaque.`
    reporter.error('invalidSecret', 'spec.passwordSecret.name', message)
  }

  const value = readKey(secret, key)
  if (value.ok) return trimPassword(value.password) || null
  reporter.error('invalidSecret', 'spec.passwordSecret.key', `Secret ${name} ${value.error}`)
  return null
}

type PasswordResult = { ok: true; password: string } | { ok: false; error: string }

/**
 * Reads one key of a Secret. `stringData` is plain text and takes precedence over `data`, which is base64. Error
 * messages must never contain a value.
 */
function readKey(secret: KubeObject, key: string): PasswordResult {
  const password = getNestedField(secret.stringData, key)
  if (password !== undefined) {
    if (typeof password === 'string') return { ok: true, password }
    return {
      ok: false,
      error: `has a value that is not a string under the stringData key ${quoteUserString(key)}. Put the value in quotes.`,
    }
  }

  const value = getNestedField(secret.data, key)
  if (value === undefined) {
    const keys = listSecretKeys(secret).toSorted()
    const others = keys.length === 0 ? 'It is empty.' : `It has only ${formatList(keys)}.`
    return {
      ok: false,
      error: `has no key ${quoteUserString(key)}. ${others} Add the key, or set passwordSecret.key to the key that holds the password.`,
    }
  }

  // The API server accepts line breaks in base64, and a YAML block ends with one.
  const encoded = typeof value === 'string' ? value.replace(/[\r\n]/g, '') : null
  if (encoded === null || encoded.length % 4 !== 0 || !BASE64.test(encoded)) {
    return {
      ok: false,
      error: `has a value that is not base64 under the data key ${quoteUserString(key)}. Encode the value as base64.`,
    }
  }

  return { ok: true, password: Buffer.from(encoded, 'base64').toString('utf8') }
}
