// SPDX-License-Identifier: Apache-2.0
/**
 * Builds the Secrets with which other clusters access a cluster. An administrator applies them to those clusters, so
 * every value that comes from the cluster is validated.
 */

import type { Cluster } from '../../../cli/cluster/cluster.ts'
import { createUsageError } from '../../../cli/exit-codes-and-output.ts'
import { SECRETS } from '../../../kube/api-resources.ts'
import { getObject } from '../../../kube/objects.ts'
import { KUBECONFIG_SECRET_CLUSTER_LABEL, NAME_SERVER_ANNOTATION } from '../../../model/fleet/fleet-objects.ts'
import { quoteUserString } from '../../../model/message-format.ts'
import { parseIp } from '../../../net/ip.ts'
import { type FleetInstallation, getFlagValues } from './fleet-installation.ts'
import type { FleetMember } from './fleet-members.ts'
import { createCommandError, createInvalidValueError } from './global-services.ts'

export type KubeconfigSecret = Readonly<{
  metadata: Readonly<{
    name: string
    labels: Readonly<Record<string, string>>
    annotations: Readonly<Record<string, string>>
  }>
  /** URL of the API server in the kubeconfig. */
  server: string
  /** The kubeconfig in JSON, so that the fleet controller need not load a YAML parser. */
  kubeconfig: string
}>

/** The URL at which other clusters reach an API server, if the user gave one, and how the user would give it. */
export type ServerOverride = Readonly<{ url: string | undefined; flagPrefix: string }>

/** A ServiceAccount, whose token is in the Secret of the same name. */
type Account = Readonly<{ namespace: string; name: string }>

const READER_ACCOUNT = 'metallb-fleet-reader'
const TOKEN_PATTERN = /^[A-Za-z\d][\w.-]{0,16383}$/
const SERVER_PATTERN = /^https?:\/\/[\w:/.[\]~%-]+$/
const LOOPBACK_SERVER_PATTERN = /\/\/(?:127\.|localhost|\[::1\])/

/** Builds the Secret with which other clusters read this one. Throws an OperationalError. */
export async function buildReaderSecret(member: FleetInstallation, server: ServerOverride): Promise<KubeconfigSecret> {
  const { name, namespace } = member
  const secretName = `metallb-fleet-${name}`
  if (secretName === READER_ACCOUNT) {
    throw createCommandError(`a cluster cannot be named ${name}, because the Secret ${secretName} has another purpose`)
  }

  // The entries of the flag look like `a=192.0.2.53`. The Secret passes on the addresses of this cluster's own DNS
  // server, so that the other clusters can list it in their zones.
  const nameServers = getFlagValues(member, '--dns-name-servers').flatMap((entry) =>
    entry.startsWith(`${name}=`) ? entry.slice(name.length + 1) : [],
  )
  if (!nameServers.every((address) => parseIp(address))) {
    throw createInvalidValueError(`the DNS server address of cluster ${name}`, 'an IP address')
  }

  const metadata = {
    name: secretName,
    labels: { [KUBECONFIG_SECRET_CLUSTER_LABEL]: name },
    annotations: { [NAME_SERVER_ANNOTATION]: nameServers.join(',') },
  }

  const account = { namespace, name: READER_ACCOUNT }
  const token = await readToken(member.cluster, account)
  return { metadata, ...buildKubeconfig(member, { ...account, token }, server) }
}

async function readToken({ api }: Cluster, account: Account): Promise<string> {
  const secret = await getObject(api, SECRETS, account)
  if (secret === null) {
    throw createCommandError(
      `the Secret ${account.namespace}/${account.name} does not exist; install the fleet controller again`,
    )
  }

  const token = Buffer.from(secret.data?.['token'] ?? '', 'base64').toString()
  if (token === '') {
    throw createCommandError(`Kubernetes has not put a token into the Secret ${account.name} yet; try again`)
  }

  if (TOKEN_PATTERN.test(token)) return token
  throw createInvalidValueError(`the token in the Secret ${account.name}`, 'only letters, digits, ".", "_" and "-"')
}

function buildKubeconfig(
  { name, cluster }: FleetMember,
  { name: user, namespace, token }: Account & Readonly<{ token: string }>,
  { url, flagPrefix }: ServerOverride,
): Omit<KubeconfigSecret, 'metadata'> {
  const server = url ?? cluster.server
  const example = `${flagPrefix}https://ADDRESS:6443`
  if (url === undefined && LOOPBACK_SERVER_PATTERN.test(server)) {
    throw createUsageError(`other clusters cannot reach ${server}, the address in your kubeconfig; pass ${example}`)
  }
  if (!SERVER_PATTERN.test(server) || !URL.canParse(server)) {
    throw createUsageError(`invalid API server URL ${quoteUserString(server)}; pass ${example}`)
  }
  if (server.startsWith('http:')) {
    throw createUsageError(`other clusters would send no token to ${server}, which has no TLS; pass ${example}`)
  }

  const authority = cluster.readCertificateAuthority()
  const config = {
    apiVersion: 'v1',
    kind: 'Config',
    clusters: [{ name, cluster: { server, ...(authority !== '' && { 'certificate-authority-data': authority }) } }],
    users: [{ name: user, user: { token } }],
    contexts: [{ name, context: { cluster: name, user, namespace } }],
    'current-context': name,
  }
  return { server, kubeconfig: `${JSON.stringify(config, null, 2)}\n` }
}
