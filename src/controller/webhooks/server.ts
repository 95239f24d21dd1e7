// SPDX-License-Identifier: Apache-2.0
/** Runs the admission and conversion webhooks of one replica: the HTTPS server, its certificate and its readiness. */

import { X509Certificate } from 'node:crypto'
import { WebhookServer } from '../../kube/webhook-server.ts'
import { runInBackground } from '../../lib/background-task.ts'
import type { Clock } from '../../lib/clock.ts'
import { limitAcceptRate } from '../../os/accept-rate-limit.ts'
import type { ReadinessChecks } from '../../server/readiness.ts'
import { watchCertificateDirectory } from '../../server/serving-certificate.ts'
import type { TlsSettings } from '../../server/tls-settings.ts'
import { CertRotator } from './cert-rotator.ts'
import type { ServingCertificate } from './certificate-secret.ts'
import { createWebhookRoute, type WebhookRouteDeps } from './routes.ts'

/** Port of the webhook server, to which the webhook Service in the manifests forwards. */
export const WEBHOOK_PORT = 9443
const READINESS_CONDITION = 'webhooks'

export type WebhooksOptions = WebhookRouteDeps &
  Readonly<{
    clock: Clock
    /** Returns a random number in [0, 1), used for jitter. */
    random(): number
    /**
     * Source of the serving certificate: either a self-managed one in a Secret (--webhook-secret) for the webhook Service
     * (--cert-service-name), or an external one in a directory (--disable-cert-rotation, --cert-dir), whose owner also
     * injects its CA.
     */
    certificate: Readonly<{ secretName: string; serviceName: string }> | Readonly<{ directory: string }>
    tls: TlsSettings
    /** Port to listen on; 0 selects any free port. */
    port: number
    /** Address to listen on; defaults to all addresses. */
    host?: string
    /** The readiness check to which the condition `webhooks` is added. */
    readiness: ReadinessChecks
  }>

export interface RunningWebhookServer {
  readonly port: number
  /** Returns whether the webhooks are serving a certificate that the API server trusts. */
  isReady(): boolean
  /**
   * Returns the expiry of the serving certificate in milliseconds since the Unix epoch, or null while there is none.
   */
  expiresAtMs(): number | null
  /** Stops accepting webhook calls and waits for those in progress. */
  close(): Promise<void>
}

/**
 * Starts the webhook server and resolves when its port is open. It becomes ready later, because setting up the
 * certificate needs the API server. Throws OperationalError if the port is in use.
 */
export async function startWebhooks(options: WebhooksOptions): Promise<RunningWebhookServer> {
  const { tls, port, host, readiness, log } = options
  readiness.markNotReady(READINESS_CONDITION, 'there is no certificate yet')

  let secretPath: string | null = null
  const server = new WebhookServer({
    getRoute: (path) => createWebhookRoute(path, path === secretPath, options),
    identity: null,
    tls,
    port,
    ...(host !== undefined && { host }),
    prepare: limitAcceptRate,
    onFailure: ({ status, message }) => {
      // Client errors are logged at debug level, because any client can send an invalid request.
      const logAtLevel = status < 500 ? log.debug : log.warn
      logAtLevel?.(`webhook call failed with status ${status}`, { error: message })
    },
  })

  let isReady = false
  const reportReadiness = (notReadyReason: string | null) => {
    const wasReady = isReady
    isReady = notReadyReason === null
    if (isReady !== wasReady) log.info(isReady ? 'webhooks are ready' : 'webhooks are not ready', {})

    if (notReadyReason === null) readiness.markReady(READINESS_CONDITION)
    else readiness.markNotReady(READINESS_CONDITION, notReadyReason)
  }

  const boundPort = await server.listen()

  let expiresAtMs: number | null = null
  const onIdentity = (identity: ServingCertificate['identity']) => {
    server.setCertificate(identity)
    expiresAtMs = new X509Certificate(identity.cert).validToDate.getTime()
  }
  const onSecretPath = (path: string | null) => {
    secretPath = path
  }
  const certificateSource = startCertificateSource(options, { onIdentity, reportReadiness, onSecretPath })

  log.debug?.(`webhooks listen on port ${boundPort}`)
  const close = async () => {
    await certificateSource.stop()
    await server.close()
  }
  return { port: boundPort, isReady: () => isReady, expiresAtMs: () => expiresAtMs, close }
}

type Listeners = Readonly<{
  onIdentity(identity: ServingCertificate['identity']): void
  onSecretPath(path: string | null): void
  reportReadiness(notReadyReason: string | null): void
}>

type CertificateSource = Readonly<{ stop(): Promise<void> }>

/** Starts providing the serving certificate, from a directory if it is external and otherwise from a Secret. */
function startCertificateSource(options: WebhooksOptions, listeners: Listeners): CertificateSource {
  const { certificate, namespace } = options
  const { onIdentity, onSecretPath, reportReadiness } = listeners
  const isExternal = 'directory' in certificate

  const watcher = isExternal
    ? watchCertificateDirectory({
        ...options,
        directory: certificate.directory,
        onChange: onIdentity,
        onState: reportReadiness,
      })
    : null

  // The rotator also runs with an external certificate. Without a Secret name it maintains only the secret URL path,
  // and the directory watcher reports the readiness.
  const rotator = new CertRotator({
    ...options,
    secretName: isExternal ? '' : certificate.secretName,
    host: isExternal ? '' : `${certificate.serviceName}.${namespace}.svc`,
    onIdentity,
    onState: isExternal ? () => undefined : reportReadiness,
    onSecretPath,
  })
  runInBackground('watching the webhook certificate', rotator.start())

  const stop = async () => {
    watcher?.close()
    await rotator.stop()
  }
  return { stop }
}
