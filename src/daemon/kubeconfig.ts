// SPDX-License-Identifier: Apache-2.0
/** Loads the kubeconfig of a daemon, which may contain only static credentials. */

import { existsSync } from 'node:fs'
import { delimiter, dirname } from 'node:path'
import {
  createKubeConfigError,
  type DataOrFile,
  type KubeConfig,
  parseServerUrl,
  readRequiredFile,
  resolveKubeconfigPaths,
  toDataOrFile,
} from '../kube/config.ts'
import { getErrorMessage } from '../lib/errors.ts'
import { isRecord, tryParseJson, type UnstructuredObject } from '../lib/unstructured.ts'

/** Maximum size of a kubeconfig file. */
const MAX_FILE_BYTES = 2 ** 20
/** User fields that configure a credential plugin. */
const CREDENTIAL_PLUGIN_FIELDS = ['exec', 'auth-provider']
/** Unsupported user fields that must be rejected rather than silently ignored, each with a description. */
const UNSUPPORTED_USER_FIELDS: readonly (readonly [string, string])[] = [
  ['username', 'basic authentication (removed in Kubernetes 1.19)'],
  ['as', 'impersonation'],
]

/**
 * Loads the current context from a YAML or JSON kubeconfig, or from a colon-separated list of them. As in kubectl,
 * missing files in a list are skipped, and the first file that defines an entry or current-context wins. Throws an
 * OperationalError that names the invalid entry.
 */
export async function readKubeconfig(path: string): Promise<KubeConfig> {
  const paths = path.split(delimiter)
  const existingPaths = paths.filter((candidate) => existsSync(candidate))

  // If no file exists, the attempt to read the first one produces the error.
  const pathsToRead = existingPaths.length > 0 ? existingPaths : paths.slice(0, 1)
  const files = await Promise.all(pathsToRead.map(readFile))
  return new KubeconfigResolver(path, files).resolve()
}

/**
 * Parses a kubeconfig stored in a cluster object; `name` identifies that object in error messages. File references are
 * rejected, because they would send local secrets to whichever server the kubeconfig names. Throws an OperationalError
 * that never quotes the content.
 */
export async function parseKubeconfig(bytes: Buffer, name: string): Promise<KubeConfig> {
  const root = await parse(bytes).catch(() => undefined)
  if (!isRecord(root)) {
    throw createKubeConfigError(`${name}: invalid kubeconfig; expected a map with contexts, clusters and users`)
  }

  const config = new KubeconfigResolver(name, [{ directory: '', root }]).resolve()
  const { ca, token, certificate } = config
  const credentials = [ca, token, certificate?.certificate, certificate?.key]
  if (credentials.some((credential) => credential && 'file' in credential)) {
    throw createKubeConfigError(
      `${name}: file references are not supported; embed the files with: kubectl config view --raw --flatten`,
    )
  }

  return config
}

type KubeconfigFile = Readonly<{ directory: string; root: UnstructuredObject }>

async function readFile(path: string): Promise<KubeconfigFile> {
  const root = await parseFile(path)
  if (!isRecord(root)) {
    throw createKubeConfigError(`${path}: expected a kubeconfig: a map with contexts, clusters and users`)
  }
  return { directory: dirname(path), root }
}

async function parseFile(path: string): Promise<unknown> {
  const bytes = readRequiredFile(path, 'a kubeconfig')

  try {
    return await parse(bytes)
  } catch (thrown) {
    throw createKubeConfigError(`${path}: ${getErrorMessage(thrown)}; expected a kubeconfig in YAML or JSON`, thrown)
  }
}

async function parse(bytes: Buffer): Promise<unknown> {
  if (bytes.length > MAX_FILE_BYTES) throw new Error('it is larger than 1 MiB')

  // The YAML parser would stay in the daemon's memory, so it is not loaded for JSON.
  const json = tryParseJson(bytes.toString())
  if (json !== undefined) return json

  const { parseFirstDocument } = await import('../manifests/parse-documents.ts')
  const document = parseFirstDocument(bytes)
  if (!document.ok) throw new Error(document.message.replace(/\.$/, ''))
  return document.value
}

class KubeconfigResolver {
  readonly #path: string
  readonly #files: readonly KubeconfigFile[]

  constructor(path: string, files: readonly KubeconfigFile[]) {
    this.#path = path
    this.#files = files
  }

  /** Returns the client configuration of the current context. */
  resolve(): KubeConfig {
    const contextName = this.getCurrentContext()
    if (contextName === '') {
      throw this.createError('it has no current-context; choose one by `kubectl config use-context`')
    }

    const context = this.getEntry('contexts', 'context', contextName)
    const cluster = this.getEntry('clusters', 'cluster', this.getString(context, 'cluster', 'the context'))
    const userName = this.getString(context, 'user', 'the context')
    const user = userName === '' ? {} : this.getEntry('users', 'user', userName)
    this.rejectUnsupported(cluster, user, userName)

    const server = this.getString(cluster, 'server', 'the cluster')
    return {
      server: parseServerUrl(server, `${this.#path}, server of the cluster`),
      ca: this.getDataOrFile(cluster, 'certificate-authority'),
      insecure: cluster['insecure-skip-tls-verify'] === true,
      serverName: this.getString(cluster, 'tls-server-name', 'the cluster') || null,
      token: this.getToken(user),
      certificate: this.getCertificate(user, userName),
      namespace: this.getString(context, 'namespace', 'the context') || 'default',
    }
  }

  createError(reason: string) {
    return createKubeConfigError(`${this.#path}: ${reason}`)
  }

  /** Returns the first current-context among the files, or '' if there is none. */
  getCurrentContext(): string {
    const names = this.#files.map(({ root }) => this.getString(root, 'current-context', 'the current-context'))
    return names.find((name) => name !== '') ?? ''
  }

  /**
   * Returns the fields of a named entry from the first file that has it. Throws if there is none. Entries have the form
   * `<listKey>: [{name: <name>, <fieldsKey>: {…}}]`, for example `clusters: [{name: prod, cluster: {server: …}}]`.
   */
  getEntry(listKey: string, fieldsKey: string, name: string): UnstructuredObject {
    for (const { directory, root } of this.#files) {
      const entries = root[listKey]
      if (!Array.isArray(entries)) continue

      const named: unknown = entries.find((entry: unknown) => isRecord(entry) && entry['name'] === name)
      const fields: unknown = isRecord(named) ? named[fieldsKey] : undefined
      if (isRecord(fields)) return resolveKubeconfigPaths(fields, directory)
    }

    throw this.createError(
      `${listKey} has no entry "${name}" with a ${fieldsKey}; expected one, as the current context names it`,
    )
  }

  /** Returns a string field, or '' if it is missing. Throws if it has another type. */
  getString(fields: UnstructuredObject, key: string, where: string): string {
    const value = fields[key] ?? ''
    if (typeof value !== 'string') throw this.createError(`${key} of ${where} must be a string`)
    return value
  }

  /** Returns the base64-decoded `<key>-data` field if it is set, and otherwise the file that `key` refers to. */
  getDataOrFile(fields: UnstructuredObject, key: string): DataOrFile | null {
    return toDataOrFile(this.getString(fields, `${key}-data`, 'its entry'), this.getString(fields, key, 'its entry'))
  }

  getToken(user: UnstructuredObject): DataOrFile | null {
    // As in kubectl, tokenFile takes precedence over token.
    const file = this.getString(user, 'tokenFile', 'the user')
    const text = this.getString(user, 'token', 'the user')
    if (file) return { file }
    return text ? { text } : null
  }

  getCertificate(user: UnstructuredObject, name: string): KubeConfig['certificate'] {
    const certificate = this.getDataOrFile(user, 'client-certificate')
    const key = this.getDataOrFile(user, 'client-key')
    if (!certificate && !key) return null
    if (certificate && key) return { certificate, key }

    const missing = certificate ? 'client-key' : 'client-certificate'
    throw this.createError(`user "${name}" has no ${missing}; client-certificate and client-key must be set together`)
  }

  rejectUnsupported(cluster: UnstructuredObject, user: UnstructuredObject, name: string): void {
    const plugin = CREDENTIAL_PLUGIN_FIELDS.find((key) => user[key] !== undefined)
    if (plugin !== undefined) {
      throw this.createError(
        `user "${name}" authenticates with ${plugin}, but credential plugins are not supported; ` +
          'use a token, a tokenFile or a client certificate',
      )
    }

    for (const [key, what] of UNSUPPORTED_USER_FIELDS) {
      if (user[key] !== undefined) throw this.createError(`user "${name}" uses ${what}, which is not supported`)
    }

    if (cluster['proxy-url'] !== undefined) {
      throw this.createError('its cluster has a proxy-url, which is not supported')
    }
  }
}
