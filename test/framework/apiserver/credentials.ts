// SPDX-License-Identifier: Apache-2.0
/** Generates the users, tokens, certificates and kubeconfigs for the test API server. */
import { randomBytes } from 'node:crypto'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { run } from '../netns/run-command.ts'

export type ApiServerUser = Readonly<{ name: string; groups: readonly string[]; token: string }>

export const ADMIN_USER = 'admin'
export const NAMESPACE = 'metallb-system'

/** Returns the API server user that represents a service account, with a new token. */
export function createServiceAccountUser(name: string, namespace: string = NAMESPACE): ApiServerUser {
  const groups = ['system:serviceaccounts', `system:serviceaccounts:${namespace}`, 'system:authenticated']
  return { name: `system:serviceaccount:${namespace}:${name}`, groups, token: generateToken() }
}

/** Returns a user in the system:masters group, with a new token. */
export function createAdminUser(): ApiServerUser {
  return { name: ADMIN_USER, groups: ['system:masters', 'system:authenticated'], token: generateToken() }
}

/** Returns a cryptographically random bearer token. */
export function generateToken(): string {
  return randomBytes(24).toString('hex')
}

/** Renders the CSV file for `--token-auth-file`. */
export function renderTokenFile(users: readonly ApiServerUser[]): string {
  return users.map(({ name, groups, token }) => `${token},${name},${name},"${groups.join(',')}"\n`).join('')
}

export type CertificateFiles = Readonly<{
  /** The CA that has signed `certFile`. Clients get only this file. */
  caFile: string
  certFile: string
  keyFile: string
  serviceAccountKeyFile: string
}>

export type CaOptions = Readonly<{
  /** Makes the cluster's CA a root. By default it is an intermediate, which version 0.1.0 cannot use. */
  hasSelfSignedCa?: boolean
}>

/** Writes NAME.crt and NAME.key into `directory`. `issuer` is the NAME of an earlier certificate, if there is one. */
export async function issueTestCertificate(
  directory: string,
  name: string,
  settings: Readonly<{ commonName?: string; issuer?: string | undefined; extensions: readonly string[] }>,
): Promise<Readonly<{ certFile: string; keyFile: string }>> {
  const { commonName = name, issuer, extensions } = settings
  const certFile = join(directory, `${name}.crt`)
  const keyFile = join(directory, `${name}.key`)

  const key = ['-newkey', 'ec', '-pkeyopt', 'ec_paramgen_curve:P-256', '-nodes', '-keyout', keyFile]
  const content = ['-subj', `/CN=${commonName}`, '-days', '30', ...extensions.flatMap((text) => ['-addext', text])]
  const signer = issuer ? ['-CA', join(directory, `${issuer}.crt`), '-CAkey', join(directory, `${issuer}.key`)] : []

  await run(['openssl', 'req', '-x509', ...key, ...content, ...signer, '-out', certFile])
  return { certFile, keyFile }
}

/**
 * Generates a company's root CA, the cluster's CA, the API server's certificate and the service account signing key.
 * Their names in `directory` are `root`, `ca`, `server` and `service-account`.
 */
export async function generateCertificates(
  directory: string,
  addresses: readonly string[],
  { hasSelfSignedCa = false }: CaOptions = {},
): Promise<CertificateFiles> {
  const caExtensions = ['keyUsage=keyCertSign']
  const issuer = hasSelfSignedCa ? undefined : 'root'
  if (issuer) await issueTestCertificate(directory, issuer, { extensions: caExtensions })
  const ca = await issueTestCertificate(directory, 'ca', { issuer, extensions: caExtensions })

  const names = ['kubernetes', 'kubernetes.default', 'kubernetes.default.svc', 'localhost'].map((name) => `DNS:${name}`)
  const altNames = [...names, ...addresses.map((address) => `IP:${address}`)].join(',')
  const extensions = ['basicConstraints=CA:FALSE', `subjectAltName=${altNames}`]
  const serviceAccountKeyFile = join(directory, 'service-account.key')

  const [server] = await Promise.all([
    issueTestCertificate(directory, 'server', { commonName: 'kube-apiserver', issuer: 'ca', extensions }),
    run(['openssl', 'ecparam', '-name', 'prime256v1', '-genkey', '-noout', '-out', serviceAccountKeyFile]),
  ])
  return { ...server, caFile: ca.certFile, serviceAccountKeyFile }
}

/**
 * Writes a kubeconfig whose namespace is `default` for the administrator and metallb-system for other users. It is
 * JSON, which kubectl accepts and the daemons can read without loading a YAML library.
 */
export function writeKubeconfig(
  file: string,
  { url, caFile, user }: { url: string; caFile: string; user: ApiServerUser },
): void {
  const namespace = user.name === ADMIN_USER ? 'default' : NAMESPACE
  const config = {
    apiVersion: 'v1',
    kind: 'Config',
    clusters: [{ name: 'lab', cluster: { server: url, 'certificate-authority': caFile } }],
    users: [{ name: user.name, user: { token: user.token } }],
    contexts: [{ name: 'lab', context: { cluster: 'lab', user: user.name, namespace } }],
    'current-context': 'lab',
  }
  writeFileSync(file, JSON.stringify(config, null, 2), { mode: 0o600 })
}
