// SPDX-License-Identifier: Apache-2.0
/**
 * Client configuration: the API server's address and the credentials, from the in-cluster environment or a kubeconfig
 * (see daemon/kubeconfig.ts).
 */

import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { getErrorCode, getErrorMessage, OperationalError } from '../lib/errors.ts'
import { formatHostPort } from '../net/ip.ts'

/**
 * Error codes of loading the client configuration. `noCluster` means that the process is not in a Pod and no kubeconfig
 * was given.
 */
export type KubeConfigErrorDetails = Readonly<{ code: 'badKubeConfig' | 'noCluster' }>

/** A credential given either as inline text or as the path of a file whose content may change. */
export type DataOrFile = Readonly<{ text: string }> | Readonly<{ file: string }>

export type KubeConfig = Readonly<{
  /** URL of the API server: https, or http for a server without authentication. */
  server: URL
  /** CA bundle in PEM for verifying the server certificate, or null to use the system roots. */
  ca: DataOrFile | null
  /** Whether to skip verification of the server certificate (insecure-skip-tls-verify in a kubeconfig). */
  insecure: boolean
  /** Name expected in the server certificate, or null to use the host of `server`. */
  serverName: string | null
  token: DataOrFile | null
  /** Client certificate and key in PEM. */
  certificate: Readonly<{ certificate: DataOrFile; key: DataOrFile }> | null
  /** Whether the kubeconfig has credentials that are omitted here, because `server` has no TLS. */
  hasUnsentCredentials?: boolean
  /** Namespace of this Pod, or the default namespace of the kubeconfig context. */
  namespace: string
}>

/** The directory in which a Pod finds the token, CA and namespace of its service account. */
export const SERVICE_ACCOUNT_DIR = '/var/run/secrets/kubernetes.io/serviceaccount'

/**
 * Loads the client configuration from the Pod's service account and environment. Tests override `root` and `env`.
 * Throws OperationalError outside a Pod.
 */
export function loadInClusterConfig({ root = '/', env = process.env }: InClusterOptions = {}): KubeConfig {
  const host = env['KUBERNETES_SERVICE_HOST'] ?? ''
  const port = env['KUBERNETES_SERVICE_PORT'] || '443'
  if (host === '') {
    const message =
      'KUBERNETES_SERVICE_HOST is not set; expected to run in a Kubernetes Pod. ' +
      'Outside a cluster, specify a kubeconfig or a directory of manifests'
    throw new OperationalError<KubeConfigErrorDetails>({ code: 'noCluster' }, message)
  }

  const resolvePath = (name: string) => join(root, SERVICE_ACCOUNT_DIR, name)
  // Read both files now, so that a missing service account is reported with its likely cause.
  for (const name of ['token', 'ca.crt']) {
    readDataOrFile(
      { file: resolvePath(name) },
      'the service account; does the Pod set automountServiceAccountToken: false?',
    )
  }

  return {
    server: parseServerUrl(`https://${formatHostPort(host, port)}`, 'KUBERNETES_SERVICE_HOST and _PORT'),
    ca: { file: resolvePath('ca.crt') },
    insecure: false,
    serverName: null,
    token: { file: resolvePath('token') },
    certificate: null,
    namespace: readDataOrFile({ file: resolvePath('namespace') }, 'the namespace of the service account').trim(),
  }
}

type InClusterOptions = Readonly<{ root?: string; env?: Readonly<Record<string, string | undefined>> }>

/** Returns the source that a pair of fields such as `client-key-data` and `client-key` names, or null if both are ''. */
export function toDataOrFile(base64: string, file: string): DataOrFile | null {
  if (base64) return { text: Buffer.from(base64, 'base64').toString() }
  return file ? { file } : null
}

/**
 * Returns the inline text or the current content of the file, or '' without a source. Throws OperationalError if the
 * file is unreadable or empty; `what` describes the expected content in the message.
 */
export function readDataOrFile(source: DataOrFile | null, what: string): string {
  if (!source) return ''
  return 'text' in source ? source.text : readRequiredFile(source.file, what).toString()
}

/** Returns the bytes of a file. Throws like `readDataOrFile`. */
export function readRequiredFile(path: string, what: string): Buffer {
  try {
    const bytes = readFileSync(path)
    if (bytes.toString().trim() === '') throw new Error('it is empty')
    return bytes
  } catch (thrown) {
    const reason = MESSAGE_BY_ERRNO[getErrorCode(thrown)] ?? getErrorMessage(thrown)
    throw createKubeConfigError(`cannot read ${path}: ${reason}; expected ${what}`, thrown)
  }
}

/**
 * Parses the http or https URL of an API server. Throws OperationalError; `where` names the origin of the value in the
 * message.
 */
function parseServerUrl(text: string, where: string): URL {
  const url = URL.parse(text)
  if (!url || !['http:', 'https:'].includes(url.protocol)) {
    throw createKubeConfigError(
      `${where}: "${text}" is not a valid API server URL; expected a URL such as https://192.0.2.1:6443`,
    )
  }
  return url
}

/** Creates an OperationalError with code `badKubeConfig` for an invalid client configuration. */
export function createKubeConfigError(message: string, cause?: unknown): OperationalError<KubeConfigErrorDetails> {
  return new OperationalError({ code: 'badKubeConfig' }, message, cause)
}

const MESSAGE_BY_ERRNO: Readonly<Record<string, string>> = {
  ENOENT: 'it does not exist',
  EACCES: 'permission denied',
  EISDIR: 'it is a directory',
  ENOTDIR: 'a component of its path is not a directory',
}
