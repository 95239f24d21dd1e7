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

export type CertificateFiles = Readonly<{ certFile: string; keyFile: string; serviceAccountKeyFile: string }>

/**
 * Generates the API server's self-signed certificate, which clients also use as their CA, and the service account
 * signing key.
 */
export async function generateCertificates(directory: string, addresses: readonly string[]): Promise<CertificateFiles> {
  const certFile = join(directory, 'server.crt')
  const keyFile = join(directory, 'server.key')
  const serviceAccountKeyFile = join(directory, 'service-account.key')

  const names = ['kubernetes', 'kubernetes.default', 'kubernetes.default.svc', 'localhost'].map((name) => `DNS:${name}`)
  const altNames = [...names, ...addresses.map((address) => `IP:${address}`)].join(',')
  const curve = ['-newkey', 'ec', '-pkeyopt', 'ec_paramgen_curve:P-256', '-nodes']
  const subject = ['-subj', '/CN=kube-apiserver', '-days', '30', '-addext', `subjectAltName=${altNames}`]

  await Promise.all([
    run(['openssl', 'req', '-x509', ...curve, ...subject, '-keyout', keyFile, '-out', certFile]),
    run(['openssl', 'ecparam', '-name', 'prime256v1', '-genkey', '-noout', '-out', serviceAccountKeyFile]),
  ])
  return { certFile, keyFile, serviceAccountKeyFile }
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
